package filesystem

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
)

const (
	// termGracePeriod is the time between SIGTERM and SIGKILL, further limited to a quarter of the stop's
	// timeout. It is short because, in the fast timing profile, a stop after a lost lease has only 0.5 s in
	// total. A program that needs longer to shut down cleanly must be a resource of the group, listed after the
	// file system.
	termGracePeriod = 300 * time.Millisecond
	// unmountRetryInterval is the time between attempts to unmount, and holderScanInterval the time between
	// scans for processes that use the file system.
	unmountRetryInterval = 10 * time.Millisecond
	holderScanInterval   = 150 * time.Millisecond
	// searchLead is the longest time before a stop's deadline at which the search for other mounts of a busy
	// device begins.
	searchLead = 2 * time.Second
	// maxRespawns is the number of scans that must find new processes in place of killed ones, despite attempts
	// to kill their cgroup, before the file system is unmounted lazily.
	maxRespawns = 3
	// maxListedUsers is the maximum number of users that a message names.
	maxListedUsers = 5
	// stepUnmount and stepSync are the blockdev.Runner steps in which the kernel flushes cached data.
	stepUnmount = "umount2(2)"
	stepSync    = "syncfs(2)"
)

// holder is a process that prevents a file system from being unmounted.
type holder struct {
	pid   int
	name  string
	usage string // "cwd", "root", "exe", "file", "map" or "socket"
}

func (h holder) String() string { return fmt.Sprintf("%s (pid %d, %s)", h.name, h.pid, h.usage) }

// stop implements Stop. It keeps trying to unmount the file system and release its disks until it succeeds or
// ctx ends.
func (f *Filesystem) stop(ctx context.Context) error {
	initialTable, err := readMountsFor(f.sys, f.opt.Mount)
	if err != nil {
		return err
	}
	d := f.deviceToRelease(initialTable)
	dev, node := d.dev, d.node
	s := stopState{f: f, began: time.Now()}
	disks := map[devno]string{} // These disks must be released in the end. The values are the paths through which to check them.
	if dev != (devno{}) {
		disks[dev] = node
	}
	maps.Copy(disks, f.renamedDisks)
	// isExport is true for the device numbers of mounts of the configured NFS export.
	unmounted, seen, isExport := len(f.renamedDisks) > 0, map[int]bool{}, map[devno]bool{}
	for {
		table, err := readMountsFor(f.sys, f.opt.Mount)
		if err != nil {
			return err
		}
		t := planUnmount(table, f.opt.Mount, dev, f.foreignMountPredicate(table))
		t.reclaimKnownStrays(table, seen)
		if len(t.ours)+len(t.strays) == 0 {
			for _, m := range t.foreign {
				f.log.Warn("leaving a mount in place because it does not belong to this group",
					"code", reason.ForeignResourceKept, "point", m.point, "source", m.source)
			}
			if !s.detached && isSystemDevice(table, dev) {
				// The configuration names the system's own disk by mistake. That disk stays in use and never
				// belonged to the group.
				delete(disks, dev)
			}
			break
		}
		for _, m := range t.ours {
			isExport[m.dev] = isExport[m.dev] || f.matchesExport(m)
			// The disk may have been renamed or removed since it was mounted.
			if m.point == f.opt.Mount && disks[m.dev] == "" && m.dev.major != 0 && !isSystemDevice(table, m.dev) {
				disks[m.dev] = m.source
				if f.renamedDisks == nil {
					f.renamedDisks = map[devno]string{}
				}
				f.renamedDisks[m.dev] = m.source
			}
		}
		unmounted = true
		s.canVerifyRelease = !slices.ContainsFunc(t.ours, func(m mount) bool { return disks[m.dev] == "" || isSystemDevice(table, m.dev) })
		if err := s.tryUnmount(ctx, t); err != nil {
			return err
		}
	}
	// Something else has unmounted the file system. If it did so lazily, processes may still be using it.
	if !unmounted && f.getMountedDevice().dev != (devno{}) {
		s.detached, s.devs = true, []devno{f.getMountedDevice().dev}
	}
	for dev, export := range isExport {
		if !export {
			continue
		}
		if err := f.waitUnmountedInOtherNamespaces(ctx, dev); err != nil {
			return err
		}
	}
	for dev, node := range disks {
		if err := s.waitUntilDeviceUnused(ctx, dev, node, unmounted); err != nil {
			return err
		}
	}
	f.renamedDisks = nil
	f.setMountedDevice(mountedDevice{})
	f.replaceReservation(nil)
	return nil
}

// stopState is the state of a single stop.
type stopState struct {
	f            *Filesystem
	began        time.Time
	sentSIGTERM  bool
	syncedRemote bool // whether the cached data of an NFS file system has been flushed
	lastScan     time.Time
	killRounds   int // number of scans that were followed by SIGKILL
	holders      []holder
	kernelUses   []kernelUse
	respawns     int // number of scans after a SIGKILL that found new holders
	// canVerifyRelease is set if every mount has a disk that can be checked for remaining users at the end,
	// which a lazy unmount requires. detached is set after a lazy unmount, while the stop waits for the disk to
	// be released.
	canVerifyRelease, detached bool
	// devs holds the device numbers of the detached file systems. They identify the remaining users, which can
	// no longer be found by path.
	devs []devno
}

// tryUnmount makes one attempt to unmount everything in t, and evicts the users if a mount is busy. A nil
// result means that the caller must read the mount table again.
func (s *stopState) tryUnmount(ctx context.Context, t unmountPlan) error {
	busy := ""
	if s.f.isRemote() && !s.syncedRemote && hasMountPoint(t.ours, s.f.opt.Mount) {
		// The NFS client counts sent bytes per mount, so progress would be invisible while umount2(2) flushes
		// the data. Flush it first.
		s.syncedRemote = true
		s.sync()
	}
	for _, m := range slices.Concat(t.ours, t.strays) {
		s.f.ops.SetStep(stepUnmount)
		switch err := s.f.sys.Unmount(m.point); {
		case err == nil, errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOENT):
			// The mount is gone. The caller reads the table again.
		case errors.Is(err, unix.EBUSY):
			if busy == "" {
				busy = m.point
			}
		default:
			return fmt.Errorf("unmount of %s failed: %w", m.point, err)
		}
	}
	if busy == "" {
		if ctx.Err() != nil {
			return fmt.Errorf("%s is still mounted: %w", s.f.opt.Mount, ctx.Err())
		}
		return nil
	}
	if len(t.ours) == 0 {
		return fmt.Errorf("device %s is mounted and in use on %s, where picket did not mount it: unmount it, and remove it from /etc/fstab",
			s.f.opt.Device, busy)
	}
	if err := s.evictUsers(ctx, t); err != nil {
		return err
	}
	if s.respawns >= maxRespawns && s.canVerifyRelease && len(s.kernelUses) == 0 {
		return s.unmountLazily(t)
	}
	select {
	case <-ctx.Done():
		err := fmt.Errorf("%s is still in use: %s", busy, s.describeUsers())
		if s.isWaitingOnlyForKernel() {
			return writebackError{err}
		}
		return err
	case <-time.After(unmountRetryInterval):
		return nil
	}
}

// unmountLazily lazily unmounts a file system whose users respawn faster than they can be killed. New processes can no
// longer reach the file system, and waitUntilDeviceUnused kills the remaining ones. The stop is not complete until the
// disk is released, because it can still be written even though the mount table no longer lists it.
func (s *stopState) unmountLazily(t unmountPlan) error {
	for _, m := range t.ours {
		s.f.log.Warn("unmounting lazily because new processes keep using the file system; the stop waits until they have released the disk",
			"code", reason.UnmountBlocked, "point", m.point, "processes", s.describeUsers())
		s.f.ops.SetStep(stepUnmount)
		if err := s.f.sys.UnmountLazily(m.point); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("lazy unmount of %s failed: %w", m.point, err)
		}
	}
	s.detached, s.devs = true, t.devs
	return nil
}

// evictUsers advances the eviction of the file system's users. The first call sends SIGTERM and flushes the
// file system. Once the grace period is over, later calls send SIGKILL and release swap files and loop devices.
// If holders remain after that, it tries to kill their whole cgroup.
func (s *stopState) evictUsers(ctx context.Context, t unmountPlan) error {
	now := time.Now()
	killAt := s.began.Add(termGracePeriod)
	if end, ok := ctx.Deadline(); ok {
		killAt = s.began.Add(min(termGracePeriod, end.Sub(s.began)/4))
	}
	if s.sentSIGTERM && (now.Before(killAt) || now.Sub(s.lastScan) < holderScanInterval && s.lastScan.After(killAt)) {
		return nil
	}
	var points []string
	for _, m := range t.ours {
		points = append(points, m.point)
	}
	s.f.ops.SetStep("scanning all processes")
	list, err := s.f.sys.Holders(ctx, points, t.devs)
	if err != nil {
		return err
	}
	kernelUses := s.f.sys.KernelUses(points)
	if s.killRounds > 0 && slices.ContainsFunc(list, func(h holder) bool {
		return !slices.ContainsFunc(s.holders, func(x holder) bool { return x.pid == h.pid })
	}) {
		s.respawns++
	}
	// If the scan was cut short and found nothing, keep the previous result for the error message.
	if s.lastScan = now; ctx.Err() == nil || len(list)+len(kernelUses) > 0 {
		s.holders, s.kernelUses = list, kernelUses
	}
	if !s.sentSIGTERM && len(list)+len(s.kernelUses) > 0 && s.f.opt.OnBlocked != nil {
		s.f.opt.OnBlocked(describeUsers(list, s.kernelUses))
	}
	sig := unix.SIGTERM
	if s.sentSIGTERM {
		sig = unix.SIGKILL
		s.killRounds++
		s.releaseKernelUses()
	}
	if err := s.signalHolders(sig, points, t.devs); err != nil {
		return err
	}
	if !s.sentSIGTERM && hasMountPoint(t.ours, s.f.opt.Mount) {
		// Flush cached data now, because the machine is reset if the stop fails.
		s.sync()
	}
	s.sentSIGTERM = true
	return nil
}

func (s *stopState) sync() {
	s.f.ops.SetStep(stepSync)
	if err := s.f.sys.Sync(s.f.opt.Mount); err != nil {
		s.f.log.Warn("failed to flush the file system; some writes may not have reached the disk",
			"code", reason.FilesystemErrors, "error", err)
	}
}

// signalHolders sends sig to the holders from the last scan, except process 1 and picket itself. After the
// first round of SIGKILL, it first tries to kill each holder's cgroup.
func (s *stopState) signalHolders(sig unix.Signal, points []string, devs []devno) error {
	for _, h := range s.holders {
		if h.pid == 1 {
			continue
		}
		if h.pid == os.Getpid() {
			if h.usage == "cwd" { // Any other use by picket itself is reported in the final error.
				if err := s.f.sys.ChdirToRoot(); err != nil {
					return fmt.Errorf("cannot unmount %s because it is picket's working directory: %w", s.f.opt.Mount, err)
				}
			}
			continue
		}
		if s.killRounds > 1 { // The holders were killed after the previous scan, so these are new or cannot be killed.
			group, err := s.f.sys.KillHolderCgroup(h.pid, points, devs)
			if err == nil {
				s.f.log.Warn("killed a whole cgroup because its processes keep blocking the unmount",
					"code", reason.UnmountBlocked, "pid", h.pid, "name", h.name, "cgroup", group)
				continue
			}
			s.f.log.Info("not killing the cgroup of a process that blocks the unmount", "pid", h.pid, "name", h.name, "why", err)
		}
		s.f.log.Warn("terminating a process that blocks the unmount",
			"code", reason.UnmountBlocked, "pid", h.pid, "name", h.name, "uses", h.usage, "signal", unix.SignalName(sig))
		if err := s.f.sys.SignalHolder(h.pid, sig, points, devs); err != nil && !errors.Is(err, unix.ESRCH) {
			s.f.log.Warn("failed to terminate a process that blocks the unmount",
				"code", reason.UnmountBlocked, "pid", h.pid, "error", err)
		}
	}
	return nil
}

// releaseKernelUses disables the swap files and detaches the loop devices on the file system. It logs those
// uses that it cannot release.
func (s *stopState) releaseKernelUses() {
	for _, p := range s.kernelUses {
		s.f.ops.SetStep("removing " + p.String())
		if err := s.f.sys.ReleaseKernelUse(p); err != nil {
			s.f.log.Warn("failed to remove "+p.String()+", which blocks the unmount", "code", reason.UnmountBlocked, "error", err)
			continue
		}
		s.f.log.Warn("removed "+p.String()+", which blocked the unmount", "code", reason.UnmountBlocked)
	}
}

func hasMountPoint(list []mount, point string) bool {
	return slices.ContainsFunc(list, func(m mount) bool { return m.point == point })
}

func (s *stopState) describeUsers() string {
	if len(s.holders)+len(s.kernelUses) == 0 {
		return "no process or device that uses it was found"
	}
	return "held by " + describeUsers(s.holders, s.kernelUses)
}

// scheduleForeignUseSearch returns a function, findUser, to call in place of system.DescribeForeignUse when ctx ends. On a
// busy machine, reading the mount tables of all processes can take longer than blockdev.ReplyMargin, and the stop would
// then blame the disk instead of naming the namespace. The search therefore also runs in the background shortly
// before the deadline, unless cancel is called.
func (f *Filesystem) scheduleForeignUseSearch(ctx context.Context, dev devno) (findUser func() (string, bool), cancel func()) {
	found := make(chan string, 1)
	cancel = func() {}
	if end, ok := ctx.Deadline(); ok {
		left := time.Until(end)
		timer := time.AfterFunc(left-min(left/2, searchLead), func() {
			if who, shown := f.sys.DescribeForeignUse(dev); shown {
				found <- who
			}
		})
		cancel = func() { timer.Stop() }
	}
	return func() (string, bool) {
		select {
		case who := <-found:
			return who, true
		default:
			return f.sys.DescribeForeignUse(dev)
		}
	}, cancel
}

// waitUntilDeviceUnused waits until nothing on this machine uses the device. A mount namespace that was created while
// the file system was mounted, such as a container's, may still have it, and could write to the disk. The
// argument unmounted tells whether this stop or an earlier attempt found anything to unmount.
func (s *stopState) waitUntilDeviceUnused(ctx context.Context, dev devno, node string, unmounted bool) error {
	f := s.f
	findUser, cancel := f.scheduleForeignUseSearch(ctx, dev)
	defer cancel()
	for {
		f.ops.SetStep("open(2) of the device")
		if s.detached { // After a lazy unmount, only a successful exclusive open proves that the disk is released.
			if _, err := f.sys.Claim(node); err == nil {
				return nil
			}
		} else if !f.sys.InUse(node) {
			return nil
		}
		if other := f.sys.DescribeStackedUse(dev); !unmounted && other != "" {
			// The device was configured by mistake. No file system on it could have been mounted while it is
			// used in this way.
			f.log.Warn("leaving the device alone because it is part of another device and was never mounted by picket",
				"code", reason.ForeignResourceKept, "other", other)
			return nil
		}
		who := ""
		if s.detached {
			if err := s.evictUsers(ctx, unmountPlan{devs: s.devs}); err != nil {
				return err
			}
			who = s.describeUsers()
		}
		if !bounded.Sleep(ctx, unmountRetryInterval) {
			shown := s.detached
			if !s.detached {
				who, shown = findUser()
			} else if len(s.holders)+len(s.kernelUses) == 0 {
				// No process uses the disk, but a mount namespace may still hold it.
				if namespace, found := findUser(); found {
					who = namespace
				}
			}
			err := fmt.Errorf("device %s is not mounted but is still in use on this node (%s): release the device", node, who)
			if !shown {
				return writebackError{err}
			}
			return err
		}
	}
}
