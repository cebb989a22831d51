// Package filesystem mounts a file system of a disk that nodes share, watches it and unmounts it again,
// with mount(2) and umount2(2) and no program. Linux only.
package filesystem

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
	"github.com/picket-ha/picket/resources/reservation"
)

const (
	// DefaultDeviceWait is Options.DeviceWait where that is 0.
	DefaultDeviceWait = 3 * time.Second
	// defaultMonitorTimeout bounds the look at a mounted file system in a monitor without an earlier deadline.
	defaultMonitorTimeout = 5 * time.Second
	// replyMargin is the part of the time that is kept for the answer, an eighth of it at most.
	replyMargin = 100 * time.Millisecond
)

// Options say what is mounted where.
type Options struct {
	// ID is the resource's id in logs.
	ID ids.Resource
	// Mount is the mount point, an absolute path without symbolic links (CheckMount). It is made, mode 0755,
	// where it does not exist.
	Mount string
	// Device is a path below /dev, or UUID=... or LABEL=..., or SERVER:/PATH of an NFS server (CheckDevice,
	// CheckSource).
	Device string
	// Type is the file system's, as in /proc/filesystems (CheckType).
	Type string
	// Flags are options in the words of mount(8), with commas between them (ParseOptions).
	Flags string
	// DeviceWait is how long a start waits for a device that is not there yet (udev, iSCSI); 0 stands for 3 s. Never
	// more than half of the start's time.
	DeviceWait time.Duration
	// Fsck is FsckOff, also where it is empty, or FsckPreen.
	Fsck string
	// Claim is called with the names of the device, which are the same on every node, before it is mounted, and with
	// each monitor. It returns when the cluster gives the disk to this node. An error says who has it. Nil asks nobody.
	Claim func(ctx context.Context, names []state.Claim) error
	// Known are the names by which the cluster's log knows the disk of the group's owner; nil, or no names, if nobody
	// has it.
	Known func() []state.Claim
	// Reserve has the disk refuse all other machines (resources/reservation). GrantedUntil is how long the newest grant of the
	// lease allows this one to register with it, a reading of CLOCK_BOOTTIME; nil if that needs no grant.
	Reserve      bool
	GrantedUntil func() time.Duration
	// NotedKeys is where the keys are noted that this machine has registered with NVMe disks.
	NotedKeys reservation.KeyFile
	// OnBlocked receives one sentence when a stop begins to end processes that use the file system; nil discards it.
	OnBlocked func(string)
	// Logger receives what was found on the way; nil discards it.
	Logger *slog.Logger
}

// Filesystem is one file system; it implements resources.Resource. Its calls belong to the mount
// namespace of the process.
type Filesystem struct {
	opt   Options
	flags uintptr
	data  string
	log   *slog.Logger
	sys   system

	// ops lets one start or stop run at a time. A call that hangs in the kernel keeps it: nothing else is begun, even
	// after its caller has given up. A resource that replaces this one shares it (Again).
	ops *opRunner
	// checks does the same for checks of a mounted file system, so that one that hangs holds up no stop.
	checks *opRunner

	mu      sync.Mutex
	refused mount         // what was found on the mount point and is somebody else's, as long as it is there; guarded by mu
	current mountedDevice // zero while nothing is mounted, or if an earlier process mounted it; guarded by mu
	// claimWarningLogged says that the log has not accepted the claim of what is mounted, and that this was logged; guarded by
	// mu
	claimWarningLogged bool
	// hold is what keeps others from the disk; nil without Reserve, and while nothing is mounted. Guarded by mu.
	hold *reservation.Hold
	// renamedDisks are disks that a stop has unmounted under another name than the configured one, with the path to check
	// them by. They have to be free before a stop is done, also the next one. Only the operation in the lane uses it.
	renamedDisks map[devno]string
}

// It is no resources.HolderReporter: an error of Stop names who is in the way already, and another look at all processes,
// outside of the lane, may hang on the disk that does not answer.
var (
	_ resources.Resource    = (*Filesystem)(nil)
	_ resources.DeepMonitor = (*Filesystem)(nil)
)

// New checks the options; nothing is touched yet.
func New(opt Options) (*Filesystem, error) {
	return newFilesystem(opt, &kernel{}, newOpRunner(), newOpRunner())
}

// WithOptions returns a resource with other options for the same id. An operation of the old one that hangs
// in the kernel keeps the new one waiting too.
func (f *Filesystem) WithOptions(opt Options) (*Filesystem, error) {
	next, err := newFilesystem(opt, f.sys, f.ops, f.checks)
	if err == nil && opt.Device == f.opt.Device && opt.Mount == f.opt.Mount {
		next.current = f.getMounted()
	}
	return next, err
}

func newFilesystem(opt Options, sys system, ops, checks *opRunner) (*Filesystem, error) {
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	if opt.DeviceWait == 0 {
		opt.DeviceWait = DefaultDeviceWait
	}
	flags, data, err := ParseOptions(opt.Flags)
	if err := errors.Join(CheckMount(opt.Mount), CheckDevice(opt.Device), CheckType(opt.Type), CheckFsck(opt.Fsck, opt.Type), CheckSource(opt.Device, opt.Type), checkReserveOption(opt), err); err != nil {
		return nil, err
	}
	log := opt.Logger.With("resource", string(opt.ID), "mount", opt.Mount, "device", opt.Device)
	return &Filesystem{opt: opt, flags: flags, data: data, log: log, sys: sys, ops: ops, checks: checks}, nil
}

// Describe names the resource: "file system /webdata (/dev/vdb, ext4)".
func (f *Filesystem) Describe() string {
	return fmt.Sprintf("file system %s (%s, %s)", f.opt.Mount, f.opt.Device, f.opt.Type)
}

// Start mounts the device. It is an error if the device is missing, used by anything else on this node, or carries
// another kind of file system, or if something else is mounted at, or below, the mount point. A mount that is exactly
// right already is taken over; that is logged unless adopt is set. The kernel replays the journal of an ext file
// system. The epoch is the key with which the disk is reserved, if it is.
func (f *Filesystem) Start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	return f.ops.run(ctx, "mount of "+f.opt.Device+" on "+f.opt.Mount, func(ctx context.Context) error { return f.start(ctx, epoch, adopt) })
}

// Stop unmounts what lies below the mount point, then the file system, then other views of it, and ends the processes
// that use them: SIGTERM, a moment later SIGKILL. If others come again and again, the path is taken away from them (a
// lazy unmount). It returns nil only when the mount table does not show the file system and nothing on this machine
// uses the device. An error names what uses it, or says that the kernel still writes (resources.ErrAdvancing). Nothing
// mounted is success.
func (f *Filesystem) Stop(ctx context.Context) error { return f.runStop(ctx, f.stop) }

// runStop runs a stop in the lane, and marks an error if the stop makes progress.
func (f *Filesystem) runStop(ctx context.Context, stop func(context.Context) error) error {
	m := meter.Start(f.bytesWritten, 1)
	defer m.Close()
	return f.markIfAdvancing(ctx, f.ops.run(ctx, "unmount of "+f.opt.Mount, stop), m)
}

// Monitor checks that the device is mounted at the mount point, that the kernel has not turned it read-only after an
// error, that its root directory can be opened and its size be asked for, and that a block of the disk can be read,
// past the page cache.
func (f *Filesystem) Monitor(ctx context.Context) error { return f.MonitorDepth(ctx, 0) }

// withMonitorDeadline gives a look at the file system an end where it has none.
func withMonitorDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, defaultMonitorTimeout)
}

func (f *Filesystem) start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	if f.isRemote() {
		return f.startRemote(ctx, adopt)
	}
	f.setMounted(mountedDevice{})
	f.renamedDisks = nil
	dev, node, err := f.waitForDevice(ctx)
	if err != nil {
		return fmt.Errorf("cannot use device %s: %w", f.opt.Device, err)
	}
	table, err := f.sys.Mounts()
	if err != nil {
		return err
	}
	d, err := f.chooseDevice(table, device{dev, node}, f.sys.Alike(devicePath(f.opt.Device), dev))
	if err != nil {
		return err
	}
	if at := topMount(table, f.opt.Mount); at != nil {
		return f.adoptMount(ctx, *at, d, epoch, adopt)
	}
	if err := f.checkUnused(table, d); err != nil {
		return err
	}
	if err := f.prepareMountPoint(); err != nil {
		return err
	}
	return f.claimAndMount(ctx, d, epoch)
}

// checkUnused refuses a device that is mounted elsewhere, and a mount point with a mount below it.
func (f *Filesystem) checkUnused(table []mount, d device) error {
	for _, m := range table {
		switch {
		case m.isOfDevice(d.dev):
			return fmt.Errorf("device %s is already mounted on %s on this node: unmount it, and remove it from /etc/fstab",
				f.opt.Device, m.point)
		case isWithin(m.point, f.opt.Mount):
			return fmt.Errorf("%s is mounted below %s and would be hidden: unmount it first", m.point, f.opt.Mount)
		}
	}
	return nil
}

// claimAndMount claims the device in the cluster, looks at it once more, since another node may have had it until then, and
// mounts it.
func (f *Filesystem) claimAndMount(ctx context.Context, d device, epoch ids.Epoch) error {
	head, err := f.inspectDevice(d.node)
	if err != nil {
		return err
	}
	o := mountedDevice{d, f.deviceClaims(d.dev, head)}
	f.ops.setStep("waiting for the Raft log")
	if err := f.claimInCluster(ctx, o); err != nil {
		return fmt.Errorf("%s was not mounted: %w", f.opt.Device, err)
	}
	if err := f.reserve(ctx, d, epoch, false); err != nil {
		return fmt.Errorf("%s was not mounted: %w", f.opt.Device, err)
	}
	if _, err := f.inspectDevice(d.node); err != nil {
		return err
	}
	if err := f.runFsck(ctx, d.node); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%s was not mounted: %w", f.opt.Device, err)
	}
	f.ops.setStep("mount(2)")
	if err := f.sys.Mount(d.node, f.opt.Mount, f.opt.Type, f.flags, f.data); err != nil {
		return fmt.Errorf("mount of %s on %s as %s failed: %w%s", f.opt.Device, f.opt.Mount, f.opt.Type, err, mountHint(err))
	}
	f.setMounted(o)
	table, err := f.sys.Mounts()
	if err != nil {
		return fmt.Errorf("cannot verify that %s is mounted: %w", f.opt.Mount, err)
	}
	return f.verifyMount(table, d.dev)
}

// adoptMount decides about what is on the mount point already.
func (f *Filesystem) adoptMount(ctx context.Context, at mount, d device, epoch ids.Epoch, adopt bool) error {
	if !at.isOfDevice(d.dev) || f.isRefused(at) {
		f.setRefused(at)
		return fmt.Errorf("%s is already mounted on %s on this node: unmount it, or correct the mount point in the cluster configuration",
			at.source, f.opt.Mount)
	}
	if err := f.verifyMount([]mount{at}, d.dev); err != nil {
		return err
	}
	head, err := f.sys.Head(d.node)
	if err != nil {
		return fmt.Errorf("cannot read device %s of %s: %w; see dmesg", d.node, f.opt.Mount, err)
	}
	o := mountedDevice{d, f.deviceClaims(d.dev, head)}
	if err := f.claimInCluster(ctx, o); err != nil {
		return fmt.Errorf("%s is already mounted on %s, but the disk could not be claimed for this group: %w", f.opt.Device, f.opt.Mount, err)
	}
	if err := f.reserve(ctx, d, epoch, true); err != nil {
		return fmt.Errorf("%s is already mounted on %s, but the disk may belong to another node: %w", f.opt.Device, f.opt.Mount, err)
	}
	f.setMounted(o)
	if !adopt {
		f.log.Warn("the file system is already mounted and is now managed by picket; make sure that /etc/fstab does not mount it at boot",
			"code", reason.ResourceAlreadyActive)
	}
	return nil
}

// prepareMountPoint makes sure that the mount point is a directory that no symbolic link leads away from.
func (f *Filesystem) prepareMountPoint() error {
	p, err := f.sys.Place(f.opt.Mount)
	switch {
	case err != nil:
		return fmt.Errorf("cannot use mount point %s: %w", f.opt.Mount, err)
	case p.path != f.opt.Mount:
		return errors.New(f.symlinkMessage(p.path))
	case p.created:
		f.log.Info("created the missing mount point")
	case !p.empty:
		f.log.Warn("the mount point is not empty; its contents are hidden while the file system is mounted",
			"code", reason.MountPointNotEmpty)
	}
	return nil
}

// inspectDevice claims the device for a moment, which fails while anything on this machine has it, and looks
// at what is on it.
func (f *Filesystem) inspectDevice(node string) (deviceHead, error) {
	f.ops.setStep("open(2) of the device")
	head, err := f.sys.Claim(node)
	switch {
	case errors.Is(err, unix.EBUSY):
		return head, fmt.Errorf("device %s is in use on this node by a RAID, LVM or multipath device, by fsck, "+
			"or in another mount namespace: release the device first", f.opt.Device)
	case err != nil:
		return head, fmt.Errorf("cannot read device %s: %w", f.opt.Device, err)
	case head.readOnly && f.flags&unix.MS_RDONLY == 0:
		return head, fmt.Errorf("device %s is write-protected: make it writable, or mount it with the option ro", f.opt.Device)
	}
	found := head.fsType()
	switch {
	case strings.HasPrefix(f.opt.Type, "ext") && found != "ext", f.opt.Type == "xfs" && found != "xfs", f.opt.Type == "btrfs" && found != "btrfs":
		return head, fmt.Errorf("device %s contains no %s file system%s: check 'device' and 'type' in the cluster configuration",
			f.opt.Device, f.opt.Type, map[bool]string{true: " (found " + found + ")"}[found != ""])
	case head.isMultiDevice():
		return head, fmt.Errorf("the btrfs file system on %s spans several devices, and picket can ensure exclusive access to only "+
			"one: use a single device, which may be a RAID volume", f.opt.Device)
	case head.hasRecordedErrors():
		f.log.Warn("the kernel has recorded errors in this file system; unmount it on every node and run fsck soon",
			"code", reason.FilesystemErrors)
	}
	return head, nil
}

// verifyMount says what is wrong with the file system as the table shows it.
func (f *Filesystem) verifyMount(table []mount, dev devno) error {
	at := topMount(table, f.opt.Mount)
	switch {
	case at == nil:
		return fmt.Errorf("%s is not mounted", f.opt.Mount)
	case !at.isOfDevice(dev):
		return fmt.Errorf("%s is mounted instead of %s on %s", at.source, f.opt.Device, f.opt.Mount)
	case at.root != "/" && at.dev.major != 0:
		return fmt.Errorf("only the directory %s of %s is mounted on %s", at.root, f.opt.Device, f.opt.Mount)
	}
	t := at.unwritableOption()
	if t == "shutdown" || t != "" && f.flags&unix.MS_RDONLY == 0 {
		return fmt.Errorf("%s is no longer writable (%s in the mount table), which usually follows a disk or file system error: "+
			"see dmesg, and run fsck while no node has it mounted", f.opt.Mount, t)
	}
	return nil
}

func (f *Filesystem) monitor(ctx context.Context) error {
	if f.isRemote() {
		return f.monitorRemote(ctx)
	}
	table, err := f.sys.Mounts()
	if err != nil {
		return err
	}
	d, err := f.currentDevice(table)
	if err != nil {
		return fmt.Errorf("device %s has disappeared: %w", f.opt.Device, err)
	}
	if err := f.verifyMount(table, d.dev); err != nil {
		return err
	}
	f.checks.setStep("statfs(2)")
	if err := f.sys.Probe(f.opt.Mount); err != nil {
		return fmt.Errorf("%s does not respond: %w", f.opt.Mount, err)
	}
	f.checks.setStep("read(2) of the device")
	if err := f.sys.ReadTest(d.node); err != nil {
		return fmt.Errorf("cannot read device %s of %s: %w; see dmesg", f.opt.Device, f.opt.Mount, err)
	}
	f.refreshClaim(ctx)
	if err := ctx.Err(); err != nil {
		return err
	}
	return f.checkReservation(ctx)
}

func (f *Filesystem) setRefused(m mount) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refused = m
}

// isRefused compares the device as well: the kernel reuses the id of a mount.
func (f *Filesystem) isRefused(m mount) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.refused.id != 0 && f.refused.id == m.id && f.refused.deviceNumber() == m.deviceNumber()
}

// mountHint says what an error of mount(2) means for a block device, where that is not plain.
func mountHint(err error) string {
	switch {
	case errors.Is(err, unix.ENODEV):
		return " (the kernel does not support this file system type: install its module)"
	case errors.Is(err, unix.EINVAL):
		return " (wrong file system type, damaged file system or unknown option: see dmesg)"
	case errors.Is(err, unix.EUCLEAN):
		return " (the file system is damaged: make sure that no node has it mounted, then run fsck)"
	case errors.Is(err, unix.EBADE):
		return " (another machine has reserved the disk: check whether 'reserve: true' was removed from this resource)"
	case errors.Is(err, unix.EROFS), errors.Is(err, unix.EACCES):
		return " (the device is write-protected)"
	case errors.Is(err, unix.EPERM):
		return " (the daemon lacks CAP_SYS_ADMIN)"
	case errors.Is(err, unix.EIO), errors.Is(err, unix.ENXIO):
		return " (the disk does not respond)"
	}
	return ""
}

// opRunner runs one operation at a time, each in a goroutine of its own that may outlive its caller: a system call on a
// dead disk cannot be interrupted.
type opRunner struct {
	sem       chan struct{}
	mu        sync.Mutex
	operation string // the operation that runs
	step      string // the system call that it is in
	// stepStart is when that call began.
	stepStart time.Time
}

func newOpRunner() *opRunner { return &opRunner{sem: make(chan struct{}, 1)} }

// run calls op when the lane is free. op gets a little less time than the caller has, so that it can say itself what
// held it up.
func (l *opRunner) run(ctx context.Context, operation string, op func(context.Context) error) error {
	select {
	case l.sem <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("an earlier %s, so no new operation was started", l.describeBlocked())
	}
	l.mu.Lock()
	l.operation, l.step = operation, "inspecting the device"
	l.mu.Unlock()
	opCtx, cancel := ctx, context.CancelFunc(func() {})
	if end, ok := ctx.Deadline(); ok {
		opCtx, cancel = context.WithDeadline(ctx, end.Add(-min(replyMargin, time.Until(end)/8)))
	}
	done := make(chan error, 1)
	go func() {
		defer cancel()
		err := op(opCtx)
		<-l.sem
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("the %s: the disk is slow or does not respond", l.describeBlocked())
	}
}

// setStep notes the next system call.
func (l *opRunner) setStep(step string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.step, l.stepStart = step, time.Now()
}

// isFlushing reports whether the lane is in a call that writes data from memory to the disk: one that is refused returns at
// once.
func (l *opRunner) isFlushing() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return (l.step == stepUnmount || l.step == stepSync) && time.Since(l.stepStart) > replyMargin
}

func (l *opRunner) describeBlocked() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.operation + " is blocked in the kernel (" + l.step + ")"
}
