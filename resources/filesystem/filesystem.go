// Package filesystem implements the file system resource, which mounts, monitors and unmounts a file system on
// a shared disk or an NFS export. It calls mount(2) and umount2(2) directly instead of running mount(8), and it
// works only on Linux.
package filesystem

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/blockdev"
	"github.com/picket-ha/picket/resources/meter"
	"github.com/picket-ha/picket/resources/reservation"
)

// DefaultDeviceWait is used when Options.DeviceWait is zero.
const DefaultDeviceWait = 3 * time.Second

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
	// ClaimKey, if not nil, is called instead of Claim. It also returns the log index from which to derive the
	// reservation key, or 0 if the epoch applies.
	ClaimKey func(ctx context.Context, names []state.Claim) (ids.Epoch, error)
	// Known returns the names that the Raft log records for the disk on the group's active node, or none if the
	// group has no active node. Known may be nil.
	Known func() []state.Claim
	// Reserve makes the disk reject writes from all other machines (see package resources/reservation).
	Reserve bool
	// GrantedUntil returns the CLOCK_BOOTTIME reading until which the latest lease grant allows this machine to
	// register with the disk. It is nil if registering requires no grant.
	GrantedUntil func() time.Duration
	// HasFormerOwner is passed to reservation.Hold.
	HasFormerOwner func() bool
	// NotedKeys is the file that records the keys that this machine has registered.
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
	// coveringDisks is the result of state.ResourceConfig.CoveringDisks.
	coveringDisks []string
	// reserveIsProof is set if a failover relies on Options.Reserve instead of on fencing.
	reserveIsProof bool

	// ops runs one start or stop at a time. An operation that hangs in the kernel blocks all later ones, even
	// after its caller has given up. A replacement created by WithOptions shares the runner.
	ops *blockdev.Runner
	// checks does the same for health checks. It is separate so that a hung health check cannot delay a stop.
	checks *blockdev.Runner

	// Everything that an operation learns or acquires belongs in mountState, so that it survives WithOptions.
	*mountState
}

// mountState is what this process knows about one device on one mount point.
type mountState struct {
	mu sync.Mutex
	// refused is a mount that was found on the mount point and does not belong to the group. It applies for as
	// long as that mount exists, and only to refusedType, the type that was configured then. Both are guarded by mu.
	refused     mount
	refusedType string
	// current is the device that this process mounted or adopted. It is zero if nothing is mounted, or if an
	// earlier process mounted the device and it has not been adopted. It is guarded by mu.
	current mountedDevice
	// claimWarningLogged is set while the cluster has not accepted the claim for the mounted device, so that
	// the warning is logged only once. It is guarded by mu.
	claimWarningLogged bool
	// hold is the reservation that keeps other machines from writing to the disk. It is nil unless the file
	// system was started with Options.Reserve. It is guarded by mu.
	hold *reservation.Hold
	// inheritsHold is set if an earlier process has reserved the disk, and no start or stop has followed. It is guarded by mu.
	inheritsHold bool
	// renamedDisks holds the disks that a stop found on the mount point under a name other than the configured
	// one, with the path through which to check each. These disks must be released before that stop, or a retry
	// of it, can succeed. Only the operation running in ops accesses the map.
	renamedDisks map[devno]string
}

// Filesystem deliberately does not implement resources.HolderReporter. The error from Stop already names the
// holders, and another scan of all processes, outside the blockdev.Runner, could hang on an unresponsive disk.
var (
	_ resources.Resource    = (*Filesystem)(nil)
	_ resources.DeepMonitor = (*Filesystem)(nil)
	_ resources.Observable  = (*Filesystem)(nil)
)

// New validates opt and returns the resource. It does not access the device or the mount point.
func New(opt Options) (*Filesystem, error) {
	return newFilesystem(opt, &kernel{}, blockdev.NewRunner(), blockdev.NewRunner())
}

// WithOptions returns a replacement for f that has the same ID but different options. An operation of f that
// hangs in the kernel also blocks the replacement.
//
// If the device and the mount point are unchanged, the replacement also shares the state of the mount with f. In
// particular, its health checks keep verifying the reservation. A change of Options.Reserve takes effect at the next Start.
func (f *Filesystem) WithOptions(opt Options) (*Filesystem, error) {
	next, err := newFilesystem(opt, f.sys, f.ops, f.checks)
	if err == nil && opt.Device == f.opt.Device && opt.Mount == f.opt.Mount {
		next.mountState = f.mountState
	}
	return next, err
}

func newFilesystem(opt Options, sys system, ops, checks *blockdev.Runner) (*Filesystem, error) {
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
	return &Filesystem{opt: opt, flags: flags, data: data, log: log, sys: sys, ops: ops, checks: checks, mountState: &mountState{}}, nil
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
// If Options.Reserve is set, the reservation key is derived from epoch, unless Options.ClaimKey returns a later index.
func (f *Filesystem) Start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	return f.ops.Run(ctx, "mount of "+f.opt.Device+" on "+f.opt.Mount, func(ctx context.Context) error { return f.start(ctx, epoch, adopt) })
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
	return f.wrapIfStillFlushing(ctx, f.ops.Run(ctx, "unmount of "+f.opt.Mount, stop), m)
}

const (
	// mountTimeout is the timeout that the OCF agent Filesystem recommends in its metadata, for both mounting
	// and unmounting.
	mountTimeout = time.Minute
	// fsckTimeout is the timeout for a start that may check the whole file system. For comparison, systemd-fsck
	// has no limit at all.
	fsckTimeout = 30 * time.Minute
)

// Least implements resources.TimeoutAdvisor. It returns the minimum timeouts for mounting and unmounting. A
// stop that needs longer to flush data is given more time (see resources.ErrAdvancing).
func (f *Filesystem) Least(context.Context) (start, stop time.Duration, err error) {
	start = max(mountTimeout, 2*f.opt.DeviceWait) // The wait for the device may use only half of the start timeout.
	if f.opt.Fsck == FsckPreen {
		start = max(start, fsckTimeout)
	}
	return start, mountTimeout, nil
}
