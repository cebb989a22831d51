package systemd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources/meter"
)

// The modes of a stop (org.freedesktop.systemd1(5), StartUnit).
const (
	modeReplace = "replace"
	// While the machine goes down the unit has a stop job already, which waits for picket's (resourcesTarget): only this mode
	// lets it go first. What depends on the unit is being stopped as well then.
	modeIgnoreDependencies = "ignore-dependencies"
)

// Stop stops the unit, and returns nil only when nothing of it runs: systemd says so of it and of all that belongs
// to it, and their cgroups are empty.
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
		if err := u.addFormerMembers(ctx, m, &f); err != nil {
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
		if groups, err = u.appendCgroups(ctx, m, f, groups); err != nil { // it may have been starting
			return err
		}
		// KillMode=process: systemd has asked the main process alone. KillMode=none: the unit's own program has asked
		// all.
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
		u.clearRunState(f)
		return nil
	})
	if errors.Is(err, errNoSystemd) {
		return nil
	}
	return err
}

// startWriteMeter follows what the processes of cgroups write.
func (u *Unit) startWriteMeter(groups []string) *meter.Meter {
	groups = slices.Clone(groups)
	return meter.Start(meter.WriteCounter(func() []int {
		var out []int
		for _, g := range groups {
			if path.Clean("/"+g) != "/" {
				pids, _ := u.cgroupProcesses(g) // what cannot be listed moves nothing
				out = append(out, pids...)
			}
		}
		return out
	}), meter.WriteStep)
}

// addFormerMembers adds units that ran when the unit was started, and no longer belong to it: its file may have been changed,
// masked or removed since.
func (u *Unit) addFormerMembers(ctx context.Context, m Manager, f *unitFamily) error {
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

// stopFamily stops what runs of a family, all at once: systemd keeps the order.
func (u *Unit) stopFamily(ctx context.Context, m Manager, f unitFamily, killAt time.Time) error {
	busy := f.root.isActiveOrPending()
	var names []string
	for _, p := range f.parts {
		// What rests beside a unit that rests may be needed by others: an exporter is part of a web server that
		// runs elsewhere.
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
	u.stopTriggers(ctx, m, f, mode)
	done := make([]<-chan string, len(names))
	for i, name := range names {
		var err error
		if done[i], err = m.Stop(ctx, name, mode); err != nil {
			// Of a unit whose file is gone systemd refuses the stop once it has ended by itself.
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

// stopTriggers stops sockets, timers and paths that would start the unit again: none was active when picket started it.
func (u *Unit) stopTriggers(ctx context.Context, m Manager, f unitFamily, mode string) {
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

// maxKillReserve is the part of a stop's time that is kept for killing what does not end, a quarter of it at most.
const maxKillReserve = 10 * time.Second

// halfwayToDeadline is the middle between the time to kill and the end of a stop.
func halfwayToDeadline(ctx context.Context, killAt time.Time) time.Time {
	deadline, _ := ctx.Deadline()
	return killAt.Add(deadline.Sub(killAt) / 2)
}

// killTime is when a stop begins to kill.
func killTime(ctx context.Context) time.Time {
	deadline, ok := ctx.Deadline()
	if !ok {
		return time.Time{}
	}
	return deadline.Add(-min(maxKillReserve, time.Until(deadline)/4))
}

// isStopped reports whether systemd runs nothing of the unit, busy whether it does, or is about to.
func (p Props) isStopped() bool { return p.ActiveState == "inactive" || p.ActiveState == "failed" }

func (p Props) isActiveOrPending() bool { return !p.isStopped() || p.Job != 0 }

// appendCgroups adds the cgroups of a family's services, but for those that rest and are not its own.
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

// killLeftovers kills what is left in the unit's cgroups when its time is over, until they are empty: those processes use what
// another node is about to get.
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
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s has stopped but left the processes %v behind (see KillMode= in the unit)", u.opt.Unit,
				left)
		case <-time.After(pollInterval / 10):
		}
	}
}
