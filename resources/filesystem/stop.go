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
)

const (
	// termGracePeriod is how long processes have between SIGTERM and SIGKILL, at most a quarter of what the stop may take. It
	// is short, since a stop after a lost lease has 0.5 s in all in the fast profile. What needs longer to end well has
	// to be a resource of the group itself, after the file system.
	termGracePeriod = 300 * time.Millisecond
	// unmountRetryInterval is the pause between two attempts to unmount, and holderScanInterval between two looks at who uses the
	// file system.
	unmountRetryInterval = 10 * time.Millisecond
	holderScanInterval   = 150 * time.Millisecond
	// searchLead is how long before the end of a stop, at most, the search for other mounts of a busy device begins.
	searchLead = 2 * time.Second
	// maxRespawns is how often new processes may come in the place of killed ones, also after their cgroup was killed,
	// before the path is taken away from them.
	maxRespawns = 3
	// maxListedUsers is how many processes one sentence names.
	maxListedUsers = 5
	// What the lane is in while the kernel writes what is in memory only.
	stepUnmount = "umount2(2)"
	stepSync    = "syncfs(2)"
)

// holder is a process that keeps a file system from being unmounted.
type holder struct {
	pid   int
	name  string
	usage string // cwd, root, exe, file, map or socket
}

func (h holder) String() string { return fmt.Sprintf("%s (pid %d, %s)", h.name, h.pid, h.usage) }

// stop tries to get rid of the file system, until ctx ends.
func (f *Filesystem) stop(ctx context.Context) error {
	initialTable, err := f.sys.Mounts()
	if err != nil {
		return err
	}
	d := f.deviceToRelease(initialTable)
	dev, node := d.dev, d.node
	s := stopState{f: f, began: time.Now()}
	disks := map[devno]string{} // what must be free at the end, with the path to ask by
	if dev != (devno{}) {
		disks[dev] = node
	}
	maps.Copy(disks, f.renamedDisks)
	unmounted, seen, isExport := len(f.renamedDisks) > 0, map[int]bool{}, map[devno]bool{} // shown: of a server
	for {
		table, err := f.sys.Mounts()
		if err != nil {
			return err
		}
		t := planUnmount(table, f.opt.Mount, dev, f.foreignMountPredicate(table))
		t.retainOurs(table, seen)
		if len(t.ours)+len(t.strays) == 0 {
			for _, m := range t.foreign {
				f.log.Warn("leaving a mount in place because it does not belong to this group",
					"code", reason.ForeignResourceKept, "point", m.point, "source", m.source)
			}
			if !s.detached && isSystemDevice(table, dev) {
				delete(disks, dev) // the system's own disk, named by mistake: it is in use, and never was ours
			}
			break
		}
		for _, m := range t.ours {
			isExport[m.dev] = isExport[m.dev] || f.matchesExport(m)
			// A disk may have another name than when it was mounted, or none.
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
	if !unmounted && f.getMounted().dev != (devno{}) { // somebody has unmounted it: lazily, where its users are still there
		s.detached, s.devs = true, []devno{f.getMounted().dev}
	}
	for dev, export := range isExport {
		if !export {
			continue
		}
		if err := f.waitForOtherNamespaces(ctx, dev); err != nil {
			return err
		}
	}
	for dev, node := range disks {
		if err := s.waitForRelease(ctx, dev, node, unmounted); err != nil {
			return err
		}
	}
	f.renamedDisks = nil
	f.setMounted(mountedDevice{})
	f.setHold(nil)
	return nil
}

// stopState is the state of one stop.
type stopState struct {
	f            *Filesystem
	began        time.Time
	sentSIGTERM  bool
	syncedRemote bool // data of a server's file system that was in memory only was sent
	lastScan     time.Time
	killRounds   int // looks at which SIGKILL was sent
	holders      []holder
	kernelUses   []kernelUse
	respawns     int // looks that found others than those that were killed before
	// canVerifyRelease says that each of the mounts has a disk that can be checked at the end for other users. lazy says that
	// the stop waits for that now.
	canVerifyRelease, detached bool
	devs                       []devno // the numbers of the file systems, by which users without a path are found
}

// tryUnmount tries to unmount everything once, and then ends those who use it. It returns nil if the mount table has to be
// read again.
func (s *stopState) tryUnmount(ctx context.Context, t unmountPlan) error {
	busy := ""
	if s.f.isRemote() && !s.syncedRemote && hasMountPoint(t.ours, s.f.opt.Mount) {
		// What goes to a server is counted by mount: while umount2(2) sends it, nobody could see that it gets on.
		s.syncedRemote = true
		s.sync()
	}
	for _, m := range slices.Concat(t.ours, t.strays) {
		s.f.ops.setStep(stepUnmount)
		switch err := s.f.sys.Unmount(m.point); {
		case err == nil, errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOENT): // gone; the table is read again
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
		return s.detach(t)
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

// detach takes the path away from processes that come again faster than they can be killed: whoever starts now finds no
// file system, and those that are left are killed by free. The stop is not done before the disk is free: until then it
// is written, whatever the mount table says.
func (s *stopState) detach(t unmountPlan) error {
	for _, m := range t.ours {
		s.f.log.Warn("unmounting lazily because new processes keep using the file system; the stop waits until they have released the disk",
			"code", reason.UnmountBlocked, "point", m.point, "processes", s.describeUsers())
		s.f.ops.setStep(stepUnmount)
		if err := s.f.sys.Detach(m.point); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("lazy unmount of %s failed: %w", m.point, err)
		}
	}
	s.detached, s.devs = true, t.devs
	return nil
}

// evictUsers ends those who use the file system: SIGTERM to each process once, SIGKILL after a moment, and if others come in
// their place the cgroup that they come from. Swap files and loop devices go together with the SIGKILL.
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
	s.f.ops.setStep("scanning all processes")
	list, err := s.f.sys.Holders(ctx, points, t.devs)
	if err != nil {
		return err
	}
	kernelUses := s.f.sys.Pins(points)
	if s.killRounds > 0 && slices.ContainsFunc(list, func(h holder) bool {
		return !slices.ContainsFunc(s.holders, func(x holder) bool { return x.pid == h.pid })
	}) {
		s.respawns++
	}
	if s.lastScan = now; ctx.Err() == nil || len(list)+len(kernelUses) > 0 { // else the look was cut short, and who was seen before is named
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
		// What is in memory only is written now: should the stop fail, the machine is reset.
		s.sync()
	}
	s.sentSIGTERM = true
	return nil
}

func (s *stopState) sync() {
	s.f.ops.setStep(stepSync)
	if err := s.f.sys.Sync(s.f.opt.Mount); err != nil {
		s.f.log.Warn("failed to flush the file system; some writes may not have reached the disk",
			"code", reason.FilesystemErrors, "error", err)
	}
}

// signalHolders ends the holders that were seen last.
func (s *stopState) signalHolders(sig unix.Signal, points []string, devs []devno) error {
	for _, h := range s.holders {
		if h.pid == 1 {
			continue
		}
		if h.pid == os.Getpid() {
			if h.usage == "cwd" { // anything else is named at the end
				if err := s.f.sys.Leave(); err != nil {
					return fmt.Errorf("cannot unmount %s because it is picket's working directory: %w", s.f.opt.Mount, err)
				}
			}
			continue
		}
		if s.killRounds > 1 { // they were killed at the last look: these are new ones, or cannot die
			group, err := s.f.sys.KillGroup(h.pid, points, devs)
			if err == nil {
				s.f.log.Warn("killed a whole cgroup because its processes keep blocking the unmount",
					"code", reason.UnmountBlocked, "pid", h.pid, "name", h.name, "cgroup", group)
				continue
			}
			s.f.log.Info("not killing the cgroup of a process that blocks the unmount", "pid", h.pid, "name", h.name, "why", err)
		}
		s.f.log.Warn("terminating a process that blocks the unmount",
			"code", reason.UnmountBlocked, "pid", h.pid, "name", h.name, "uses", h.usage, "signal", unix.SignalName(sig))
		if err := s.f.sys.Signal(h.pid, sig, points, devs); err != nil && !errors.Is(err, unix.ESRCH) {
			s.f.log.Warn("failed to terminate a process that blocks the unmount",
				"code", reason.UnmountBlocked, "pid", h.pid, "error", err)
		}
	}
	return nil
}

// releaseKernelUses ends swap files and loop devices on the file system.
func (s *stopState) releaseKernelUses() {
	for _, p := range s.kernelUses {
		s.f.ops.setStep("removing " + p.String())
		if err := s.f.sys.Unpin(p); err != nil {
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

// scheduleUserSearch returns a function like system.Elsewhere for the moment when ctx ends. Reading the mount tables of all
// processes can take longer than replyMargin on a busy machine, and the stop would then blame the disk instead of naming
// the namespace. So the search is also run in the background shortly before the deadline, unless cancel is called.
func (f *Filesystem) scheduleUserSearch(ctx context.Context, dev devno) (findUser func() (string, bool), cancel func()) {
	found := make(chan string, 1)
	cancel = func() {}
	if end, ok := ctx.Deadline(); ok {
		left := time.Until(end)
		timer := time.AfterFunc(left-min(left/2, searchLead), func() {
			if who, shown := f.sys.Elsewhere(dev); shown {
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
			return f.sys.Elsewhere(dev)
		}
	}, cancel
}

// waitForRelease verifies that nothing on this machine has the device any more: a mount namespace that was made while the file
// system was mounted (a container) may still show it, and the disk would be written from here.
func (s *stopState) waitForRelease(ctx context.Context, dev devno, node string, unmounted bool) error {
	f := s.f
	findUser, cancel := f.scheduleUserSearch(ctx, dev)
	defer cancel()
	for {
		f.ops.setStep("open(2) of the device")
		if s.detached { // the table proves nothing then: only an exclusive open of the disk does
			if _, err := f.sys.Claim(node); err == nil {
				return nil
			}
		} else if !f.sys.InUse(node) {
			return nil
		}
		if other := f.sys.Stacked(dev); !unmounted && other != "" {
			// Named by mistake: a file system on it could not be mounted as long as that has it.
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
		select {
		case <-ctx.Done():
			shown := s.detached
			if !s.detached {
				who, shown = findUser()
			} else if len(s.holders)+len(s.kernelUses) == 0 { // a mount namespace keeps it without any process that uses it
				if namespace, found := findUser(); found {
					who = namespace
				}
			}
			err := fmt.Errorf("device %s is not mounted but is still in use on this node (%s): release the device", node, who)
			if !shown {
				return writebackError{err}
			}
			return err
		case <-time.After(unmountRetryInterval):
		}
	}
}
