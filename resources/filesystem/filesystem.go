// Package filesystem implements the file system resource, which mounts, monitors and unmounts a file system on
// a shared disk or an NFS export. It calls mount(2) and umount2(2) directly instead of running mount(8), and it
// works only on Linux.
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
	// DefaultDeviceWait is used when Options.DeviceWait is zero.
	DefaultDeviceWait = 3 * time.Second
	// defaultMonitorTimeout bounds a health check whose context has no deadline.
	defaultMonitorTimeout = 5 * time.Second
	// replyMargin is how long before its caller's deadline an operation's own context ends, so that the
	// operation can return its error. The margin is at most an eighth of the available time.
	replyMargin = 100 * time.Millisecond
)

// Options configures a Filesystem.
type Options struct {
	// ID identifies the resource in logs.
	ID ids.Resource
	// Mount is the mount point, an absolute path without symbolic links (see CheckMount). Start creates it with
	// mode 0755 if it does not exist.
	Mount string
	// Device is a path under /dev, UUID=..., LABEL=..., or an NFS export in the form SERVER:/PATH (see
	// CheckDevice and CheckSource).
	Device string
	// Type is the file system type as listed in /proc/filesystems (see CheckType).
	Type string
	// Flags is a comma-separated list of mount(8) options (see ParseOptions).
	Flags string
	// DeviceWait is how long Start waits for a device that udev or iSCSI has not provided yet. Zero means
	// DefaultDeviceWait. Start never waits for more than half of its timeout.
	DeviceWait time.Duration
	// Fsck is FsckOff or FsckPreen. Empty means FsckOff.
	Fsck string
	// Claim asks the cluster to assign the disk to this node. It receives names for the device that are the
	// same on every node, and it is called before each mount and during each health check. It returns nil once
	// the disk is assigned, or an error that names the current owner. If Claim is nil, the disk is not claimed.
	Claim func(ctx context.Context, names []state.Claim) error
	// Known returns the names that the Raft log records for the disk on the group's active node, or none if the
	// group has no active node. Known may be nil.
	Known func() []state.Claim
	// Reserve makes the disk reject writes from all other machines (see package resources/reservation).
	Reserve bool
	// GrantedUntil returns the CLOCK_BOOTTIME reading until which the latest lease grant allows this machine to
	// register with the disk. It is nil if registering requires no grant.
	GrantedUntil func() time.Duration
	// NotedKeys is the file that records the keys that this machine has registered with NVMe disks.
	NotedKeys reservation.KeyFile
	// OnBlocked, if not nil, is called with a description of the file system's users when a stop begins to
	// terminate them.
	OnBlocked func(string)
	// Logger receives warnings and progress messages. If it is nil, they are discarded.
	Logger *slog.Logger
}

// Filesystem is a file system resource. It implements resources.Resource and operates in the mount namespace of
// the process.
type Filesystem struct {
	opt   Options
	flags uintptr
	data  string
	log   *slog.Logger
	sys   system

	// ops runs one start or stop at a time. An operation that hangs in the kernel blocks all later ones, even
	// after its caller has given up. A replacement created by WithOptions shares the runner.
	ops *opRunner
	// checks does the same for health checks. It is separate so that a hung health check cannot delay a stop.
	checks *opRunner

	mu sync.Mutex
	// refused is a mount that was found on the mount point and does not belong to the group. It applies for as
	// long as that mount exists. It is guarded by mu.
	refused mount
	// current is the device that this process mounted or adopted. It is zero if nothing is mounted, or if an
	// earlier process mounted the device and it has not been adopted. It is guarded by mu.
	current mountedDevice
	// claimWarningLogged is set while the cluster has not accepted the claim for the mounted device, so that
	// the warning is logged only once. It is guarded by mu.
	claimWarningLogged bool
	// hold is the reservation that keeps other machines from writing to the disk. It is nil unless
	// Options.Reserve is set and the file system is mounted. It is guarded by mu.
	hold *reservation.Hold
	// renamedDisks holds the disks that a stop found on the mount point under a name other than the configured
	// one, with the path through which to check each. These disks must be released before that stop, or a retry
	// of it, can succeed. Only the operation running in ops accesses the map.
	renamedDisks map[devno]string
}

// Filesystem deliberately does not implement resources.HolderReporter. The error from Stop already names the
// holders, and another scan of all processes, outside the opRunner, could hang on an unresponsive disk.
var (
	_ resources.Resource    = (*Filesystem)(nil)
	_ resources.DeepMonitor = (*Filesystem)(nil)
)

// New validates opt and returns the resource. It does not access the device or the mount point.
func New(opt Options) (*Filesystem, error) {
	return newFilesystem(opt, &kernel{}, newOpRunner(), newOpRunner())
}

// WithOptions returns a replacement for f that has the same ID but different options. An operation of f that
// hangs in the kernel also blocks the replacement.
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

// Describe returns a description such as "file system /webdata (/dev/vdb, ext4)".
func (f *Filesystem) Describe() string {
	return fmt.Sprintf("file system %s (%s, %s)", f.opt.Mount, f.opt.Device, f.opt.Type)
}

// Start mounts the device. It fails if the device is missing, is in use on this node or contains a different
// type of file system, or if something else is mounted at or below the mount point. For an ext file system, the
// kernel replays the journal.
//
// If the device is already mounted correctly, Start adopts the mount, and logs a warning unless adopt is set.
// If Options.Reserve is set, the reservation key is derived from epoch.
func (f *Filesystem) Start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	return f.ops.run(ctx, "mount of "+f.opt.Device+" on "+f.opt.Mount, func(ctx context.Context) error { return f.start(ctx, epoch, adopt) })
}

// Stop unmounts the file system, its bind mounts and everything mounted on top of them. It terminates the
// processes that use them, first with SIGTERM and shortly afterward with SIGKILL. If new processes keep
// appearing, it unmounts lazily so that they can no longer reach the file system.
//
// Stop returns nil only when the mount table no longer lists the file system and nothing on this machine uses
// the device, which includes the case that nothing was mounted. An error either names the remaining users or
// wraps resources.ErrAdvancing, if the kernel is still writing data.
func (f *Filesystem) Stop(ctx context.Context) error { return f.runStop(ctx, f.stop) }

// runStop runs stop in f.ops and wraps its error in resources.ErrAdvancing if the stop is still making
// progress.
func (f *Filesystem) runStop(ctx context.Context, stop func(context.Context) error) error {
	m := meter.Start(f.bytesWritten, 1)
	defer m.Close()
	return f.markIfAdvancing(ctx, f.ops.run(ctx, "unmount of "+f.opt.Mount, stop), m)
}

// Monitor checks that the device is mounted on the mount point, that the kernel has not made it read-only after
// an error, that statfs(2) succeeds, that its root directory can be opened, and that a block can be read from
// the disk, bypassing the page cache.
func (f *Filesystem) Monitor(ctx context.Context) error { return f.MonitorDepth(ctx, 0) }

// withMonitorDeadline applies defaultMonitorTimeout to ctx if it has no deadline.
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

// checkUnused returns an error if the device is mounted elsewhere or if something is mounted below the mount
// point.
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

// claimAndMount claims the device in the cluster, reserves it if configured, and mounts it. It inspects the
// device again after the claim, because another node may have written to it until then.
func (f *Filesystem) claimAndMount(ctx context.Context, d device, epoch ids.Epoch) error {
	head, err := f.inspectDevice(d.node)
	if err != nil {
		return err
	}
	mounted := mountedDevice{d, f.deviceClaims(d.dev, head)}
	f.ops.setStep("waiting for the Raft log")
	if err := f.claimInCluster(ctx, mounted); err != nil {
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
	f.setMounted(mounted)
	table, err := f.sys.Mounts()
	if err != nil {
		return fmt.Errorf("cannot verify that %s is mounted: %w", f.opt.Mount, err)
	}
	return f.verifyMount(table, d.dev)
}

// adoptMount handles a start that finds the mount at already on the mount point. It adopts a healthy mount of
// d, provided that the disk can be claimed and, if configured, reserved. Otherwise it returns an error.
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
	mounted := mountedDevice{d, f.deviceClaims(d.dev, head)}
	if err := f.claimInCluster(ctx, mounted); err != nil {
		return fmt.Errorf("%s is already mounted on %s, but the disk could not be claimed for this group: %w", f.opt.Device, f.opt.Mount, err)
	}
	if err := f.reserve(ctx, d, epoch, true); err != nil {
		return fmt.Errorf("%s is already mounted on %s, but the disk may belong to another node: %w", f.opt.Device, f.opt.Mount, err)
	}
	f.setMounted(mounted)
	if !adopt {
		f.log.Warn("the file system is already mounted and is now managed by picket; make sure that /etc/fstab does not mount it at boot",
			"code", reason.ResourceAlreadyActive)
	}
	return nil
}

// prepareMountPoint creates the mount point if necessary and checks that it is a directory whose path contains
// no symbolic link.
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

// inspectDevice briefly opens the device exclusively, which fails while anything on this machine uses it, and
// checks that its contents match the configuration.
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

// verifyMount returns an error unless table shows dev mounted on the mount point, in full and without a failure
// that made it unwritable.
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

// isRefused reports whether m is the mount recorded in f.refused. It also compares the device number, because
// the kernel reuses mount IDs.
func (f *Filesystem) isRefused(m mount) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.refused.id != 0 && f.refused.id == m.id && f.refused.deviceNumber() == m.deviceNumber()
}

// mountHint returns a suffix that explains an error from mount(2) on a block device, or "" if it has no
// explanation.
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

// opRunner runs one operation at a time. Each operation runs in its own goroutine, which may outlive the caller
// because a system call on a dead disk cannot be interrupted.
type opRunner struct {
	// sem holds a token while an operation runs.
	sem       chan struct{}
	mu        sync.Mutex
	operation string // description of the running operation
	step      string // its current step, usually a system call
	// stepStart is the time of the last call to setStep.
	stepStart time.Time
}

func newOpRunner() *opRunner { return &opRunner{sem: make(chan struct{}, 1)} }

// run waits for the previous operation to finish and then calls op. If ctx ends first, run returns an error
// that names the blocked operation and step. The deadline of op is slightly earlier than that of ctx, so that
// op can report the cause of a delay itself.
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

// setStep records the step that the running operation is about to begin.
func (l *opRunner) setStep(step string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.step, l.stepStart = step, time.Now()
}

// isFlushing reports whether the operation is in a system call that flushes data to the disk. The call must
// have lasted longer than replyMargin, because one that the kernel rejects returns immediately.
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
