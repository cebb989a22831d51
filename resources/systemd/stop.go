package systemd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources/meter"
)

// These are the job modes in use (see StartUnit in org.freedesktop.systemd1(5)).
const (
	modeReplace = "replace"
	// modeIgnoreDependencies is used during a shutdown. The unit then already has a stop job, which waits for
	// picket to stop (see resourcesTarget), and only this mode lets the job run first. The units that depend on
	// it are being stopped anyway.
	modeIgnoreDependencies = "ignore-dependencies"
)

// Stop stops the unit and the units that belong to it. It returns nil only if systemd reports all of them as
// stopped and their cgroups are empty, or if the machine does not run systemd.
func (u *Unit) Stop(ctx context.Context) error {
	err := u.withConnection(ctx, func(m Manager) error {
		p, err := m.Unit(ctx, u.opt.Unit)
		if err != nil {
			return fmt.Errorf("cannot query systemd about %s: %w", u.opt.Unit, err)
		}
		f, err := u.loadFamily(ctx, m, p)
		if err != nil {
			return err
		}
		if err := u.addFormerFamilyMembers(ctx, m, &f); err != nil {
			return err
		}
		groups, err := u.appendCgroups(ctx, m, f, nil)
		if err != nil {
			return err
		}
		u.writeMeter = u.startWriteMeter(groups)
		defer u.writeMeter.Close()
		killAt := killTime(ctx)
		if err := u.stopFamily(ctx, m, f, killAt); err != nil {
			return err
		}
		var sessions []string
		for _, n := range f.requiredServices() {
			sessions = append(sessions, u.recordedSessions(n.ID)...)
		}
		if err := u.waitCgroupsEmpty(ctx, sessions, time.Time{}, killAt); err != nil {
			return err
		}
		// A service that was starting may have gained a cgroup since.
		if groups, err = u.appendCgroups(ctx, m, f, groups); err != nil {
			return err
		}
		// With KillMode=process, systemd has signaled only the main process, so the others get SIGTERM at once.
		// With KillMode=none, the unit's stop command has asked all processes to exit, so they get time to do
		// that first.
		termAt, end := time.Time{}, killAt
		if f.root.KillMode == "none" {
			termAt, end = killAt, halfwayToDeadline(ctx, killAt)
		}
		if err := u.waitCgroupsEmpty(ctx, groups, termAt, end); err != nil {
			return err
		}
		u.grace.Reset()
		if err := u.killLeftovers(ctx, append(groups, sessions...)...); err != nil {
			return err
		}
		if err := u.checkContainersStopped(ctx, m, f); err != nil {
			return err
		}
		u.clearRunState(f)
		u.stopSlice(ctx, m, f)
		return nil
	})
	if errors.Is(err, errNoSystemd) {
		return nil
	}
	return err
}

// startWriteMeter starts measuring how much the processes in the cgroups write.
func (u *Unit) startWriteMeter(groups []string) *meter.Meter {
	groups = slices.Clone(groups)
	return meter.Start(meter.WriteCounter(func() []int {
		var out []int
		for _, g := range groups {
			if path.Clean("/"+g) != "/" {
				pids, _ := u.cgroupProcesses(g) // Processes that cannot be listed show no progress.
				out = append(out, pids...)
			}
		}
		return out
	}), meter.WriteStep)
}

// addFormerFamilyMembers adds to f the services that were running after the start but no longer belong to the family.
// The unit file may have been changed, masked or removed in the meantime.
func (u *Unit) addFormerFamilyMembers(ctx context.Context, m Manager, f *unitFamily) error {
	for _, r := range u.running {
		if r.name == u.opt.Unit || slices.ContainsFunc(f.parts, func(p familyMember) bool { return p.ID == r.name }) {
			continue
		}
		p, err := m.Unit(ctx, r.name)
		if err != nil {
			return fmt.Errorf("cannot query systemd about %s: %w", r.name, err)
		}
		f.parts = append(f.parts, familyMember{Props: p, startedWithRoot: true, required: true})
	}
	return nil
}

// stopFamily stops the running members of a family and waits for their jobs. It queues all jobs at once,
// because systemd orders them.
func (u *Unit) stopFamily(ctx context.Context, m Manager, f unitFamily, killAt time.Time) error {
	busy := f.root.isActiveOrPending()
	var names []string
	for _, p := range f.parts {
		// If the root unit is stopped, leave alone the parts that it does not start, because something else may
		// need them. For example, an exporter may be part of a web server that runs on another node.
		if p.isActiveOrPending() && (busy || p.startedWithRoot || p.ActiveState == "deactivating") {
			names = append(names, p.ID)
		}
	}
	if busy {
		names = append(names, u.opt.Unit)
	}
	if len(names) == 0 {
		return nil
	}
	mode := modeReplace
	if stopping, err := m.Stopping(ctx); err == nil && stopping {
		mode = modeIgnoreDependencies
	}
	u.stopActivatingUnits(ctx, m, f, mode)
	done := make([]<-chan string, len(names))
	for i, name := range names {
		var err error
		if done[i], err = m.Stop(ctx, name, mode); err != nil {
			// If the unit's file is gone and the unit has already exited, systemd refuses the stop request.
			if now, serr := m.State(ctx, name); serr != nil || now.isActiveOrPending() {
				return fmt.Errorf("cannot stop %s: %w", name, err)
			}
		}
	}
	for i, name := range names {
		if done[i] == nil {
			continue
		}
		p, result, err := u.waitForJob(ctx, m, name, done[i], killAt)
		if err != nil {
			return fmt.Errorf("cannot stop %s: %w", name, err)
		}
		if !p.isStopped() {
			return fmt.Errorf("%s is %s after the stop (%s)", name, p.ActiveState, result)
		}
	}
	return nil
}

// stopActivatingUnits stops the socket, timer and path units that would start the family's services again. None of
// them was active when picket started the unit.
func (u *Unit) stopActivatingUnits(ctx context.Context, m Manager, f unitFamily, mode string) {
	for _, n := range f.requiredServices() {
		for _, t := range n.Triggers {
			if p, err := m.State(ctx, t); err != nil || p.isStopped() {
				continue
			}
			_, err := m.Stop(ctx, t, mode)
			u.log.Warn("also stopping a unit that would restart the stopped unit",
				"code", reason.UnitAutostarts, "unit", n.ID, "trigger", t,
				"err", err)
		}
	}
}

// maxKillReserve bounds the time at the end of a stop that is reserved for killing the remaining processes.
const maxKillReserve = 10 * time.Second

// halfwayToDeadline returns the midpoint between killAt and the deadline of ctx.
func halfwayToDeadline(ctx context.Context, killAt time.Time) time.Time {
	deadline, _ := ctx.Deadline()
	return killAt.Add(deadline.Sub(killAt) / 2)
}

// killTime returns the time at which a stop begins to kill processes. It reserves a quarter of the remaining
// time, but at most maxKillReserve. It returns the zero time if ctx has no deadline.
func killTime(ctx context.Context) time.Time {
	deadline, ok := ctx.Deadline()
	if !ok {
		return time.Time{}
	}
	return deadline.Add(-min(maxKillReserve, time.Until(deadline)/4))
}

// isStopped reports whether the unit is inactive or failed.
func (p Props) isStopped() bool { return p.ActiveState == "inactive" || p.ActiveState == "failed" }

// isActiveOrPending reports whether the unit is not stopped or has a job.
func (p Props) isActiveOrPending() bool { return !p.isStopped() || p.Job != 0 }

// appendCgroups appends to groups the cgroups of the services that a stop of the family affects. A part that
// the root unit does not start counts only if both it and the root unit are active or pending.
func (u *Unit) appendCgroups(ctx context.Context, m Manager, f unitFamily, groups []string) ([]string, error) {
	for _, p := range append([]familyMember{f.root}, f.parts...) {
		if p.ID != f.root.ID && (!p.isService() || !p.startedWithRoot && (!f.root.isActiveOrPending() || !p.isActiveOrPending())) {
			continue
		}
		g, _, err := m.Group(ctx, p.ID)
		if err != nil {
			return nil, fmt.Errorf("cannot query systemd about %s: %w", p.ID, err)
		}
		groups = append(groups, g)
	}
	return groups, nil
}

// killLeftovers kills the processes that remain in the cgroups after their time to exit is over, and waits
// until the cgroups are empty. Such processes may be using resources that another node is about to take over.
func (u *Unit) killLeftovers(ctx context.Context, groups ...string) error {
	slices.Sort(groups)
	groups = slices.DeleteFunc(slices.Compact(groups), func(g string) bool { return path.Clean("/"+g) == "/" })
	logged := false
	for {
		var left []int
		for _, g := range groups {
			pids, err := u.cgroupProcesses(g)
			if err != nil {
				return fmt.Errorf("cannot list the remaining processes of %s: %w", u.opt.Unit, err)
			}
			left = append(left, pids...)
		}
		if len(left) == 0 {
			return nil
		}
		if !logged {
			logged = true
			u.log.Warn("the unit has stopped but left processes behind (KillMode=); killing them", "code", reason.StopForced, "unit",
				u.opt.Unit, "processes", fmt.Sprint(left))
		}
		for _, g := range groups {
			u.killCgroup(g)
		}
		if !bounded.Sleep(ctx, pollInterval/10) {
			return fmt.Errorf("%s has stopped but left the processes %v behind (see KillMode= in the unit)", u.opt.Unit,
				left)
		}
	}
}
