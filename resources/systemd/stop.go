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
	// While the machine goes down the unit has a stop job already, which waits for picket's (ourTarget): only this mode
	// lets it go first. What depends on the unit is being stopped as well then.
	modeIgnore = "ignore-dependencies"
)

// Stop stops the unit, and returns nil only when nothing of it runs: systemd says so of it and of all that belongs
// to it, and their cgroups are empty.
func (u *Unit) Stop(ctx context.Context) error {
	err := u.with(ctx, func(m Manager) error {
		p, err := m.Unit(ctx, u.opt.Unit)
		if err != nil {
			return fmt.Errorf("cannot query systemd about %s: %w", u.opt.Unit, err)
		}
		f, err := u.family(ctx, m, p)
		if err != nil {
			return err
		}
		if err := u.addKnown(ctx, m, &f); err != nil {
			return err
		}
		groups, err := u.groups(ctx, m, f, nil)
		if err != nil {
			return err
		}
		u.writes = u.follows(groups)
		defer u.writes.Close()
		kill := killAt(ctx)
		if err := u.stopFamily(ctx, m, f, kill); err != nil {
			return err
		}
		var sessions []string
		for _, n := range f.needs() {
			sessions = append(sessions, u.sessions(n.ID)...)
		}
		if err := u.emptySessions(ctx, sessions, time.Time{}, kill); err != nil {
			return err
		}
		if groups, err = u.groups(ctx, m, f, groups); err != nil { // it may have been starting
			return err
		}
		// KillMode=process: systemd has asked the main process alone. KillMode=none: the unit's own program has asked
		// all.
		ask, end := time.Time{}, kill
		if f.top.KillMode == "none" {
			ask, end = kill, halfway(ctx, kill)
		}
		if err := u.emptySessions(ctx, groups, ask, end); err != nil {
			return err
		}
		u.grace.Reset()
		if err := u.empty(ctx, append(groups, sessions...)...); err != nil {
			return err
		}
		u.forget(f)
		return nil
	})
	if errors.Is(err, errNone) {
		return nil
	}
	return err
}

// follows follows what the processes of cgroups write.
func (u *Unit) follows(groups []string) *meter.Meter {
	groups = slices.Clone(groups)
	return meter.Start(meter.WriteCounter(func() []int {
		var out []int
		for _, g := range groups {
			if path.Clean("/"+g) != "/" {
				pids, _ := u.processes(g) // what cannot be listed moves nothing
				out = append(out, pids...)
			}
		}
		return out
	}), meter.WriteStep)
}

// addKnown adds units that ran when the unit was started, and no longer belong to it: its file may have been changed,
// masked or removed since.
func (u *Unit) addKnown(ctx context.Context, m Manager, f *family) error {
	for _, r := range u.runs {
		if r.name == u.opt.Unit || slices.ContainsFunc(f.parts, func(p part) bool { return p.ID == r.name }) {
			continue
		}
		p, err := m.Unit(ctx, r.name)
		if err != nil {
			return fmt.Errorf("cannot query systemd about %s: %w", r.name, err)
		}
		f.parts = append(f.parts, part{Props: p, own: true, needed: true})
	}
	return nil
}

// stopFamily stops what runs of a family, all at once: systemd keeps the order.
func (u *Unit) stopFamily(ctx context.Context, m Manager, f family, kill time.Time) error {
	busy := f.top.busy()
	var names []string
	for _, p := range f.parts {
		// What rests beside a unit that rests may be needed by others: an exporter is part of a web server that
		// runs elsewhere.
		if p.busy() && (busy || p.own || p.ActiveState == "deactivating") {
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
		mode = modeIgnore
	}
	u.stopTriggers(ctx, m, f, mode)
	done := make([]<-chan string, len(names))
	for i, name := range names {
		var err error
		if done[i], err = m.Stop(ctx, name, mode); err != nil {
			// Of a unit whose file is gone systemd refuses the stop once it has ended by itself.
			if now, serr := m.State(ctx, name); serr != nil || now.busy() {
				return fmt.Errorf("cannot stop %s: %w", name, err)
			}
		}
	}
	for i, name := range names {
		if done[i] == nil {
			continue
		}
		p, result, err := u.settle(ctx, m, name, done[i], kill)
		if err != nil {
			return fmt.Errorf("cannot stop %s: %w", name, err)
		}
		if !p.rests() {
			return fmt.Errorf("%s is %s after the stop (%s)", name, p.ActiveState, result)
		}
	}
	return nil
}

// stopTriggers stops sockets, timers and paths that would start the unit again: none was active when picket started it.
func (u *Unit) stopTriggers(ctx context.Context, m Manager, f family, mode string) {
	for _, n := range f.needs() {
		for _, t := range n.Triggers {
			if p, err := m.State(ctx, t); err != nil || p.rests() {
				continue
			}
			_, err := m.Stop(ctx, t, mode)
			u.log.Warn("also stopping a unit that would restart the stopped unit",
				"code", reason.UnitAutostarts, "unit", n.ID, "trigger", t,
				"err", err)
		}
	}
}

// ending is the part of a stop's time that is kept for killing what does not end, a quarter of it at most.
const ending = 10 * time.Second

// halfway is the middle between the time to kill and the end of a stop.
func halfway(ctx context.Context, kill time.Time) time.Time {
	by, _ := ctx.Deadline()
	return kill.Add(by.Sub(kill) / 2)
}

// killAt is when a stop begins to kill.
func killAt(ctx context.Context) time.Time {
	by, ok := ctx.Deadline()
	if !ok {
		return time.Time{}
	}
	return by.Add(-min(ending, time.Until(by)/4))
}

// rests reports whether systemd runs nothing of the unit, busy whether it does, or is about to.
func (p Props) rests() bool { return p.ActiveState == "inactive" || p.ActiveState == "failed" }

func (p Props) busy() bool { return !p.rests() || p.Job != 0 }

// groups adds the cgroups of a family's services, but for those that rest and are not its own.
func (u *Unit) groups(ctx context.Context, m Manager, f family, groups []string) ([]string, error) {
	for _, p := range append([]part{f.top}, f.parts...) {
		if p.ID != f.top.ID && (!p.service() || !p.own && (!f.top.busy() || !p.busy())) {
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

// empty kills what is left in the unit's cgroups when its time is over, until they are empty: those processes use what
// another node is about to get.
func (u *Unit) empty(ctx context.Context, groups ...string) error {
	slices.Sort(groups)
	groups = slices.DeleteFunc(slices.Compact(groups), func(g string) bool { return path.Clean("/"+g) == "/" })
	told := false
	for {
		var left []int
		for _, g := range groups {
			pids, err := u.processes(g)
			if err != nil {
				return fmt.Errorf("cannot list the remaining processes of %s: %w", u.opt.Unit, err)
			}
			left = append(left, pids...)
		}
		if len(left) == 0 {
			return nil
		}
		if !told {
			told = true
			u.log.Warn("the unit has stopped but left processes behind (KillMode=); killing them", "code", reason.StopForced, "unit",
				u.opt.Unit, "processes", fmt.Sprint(left))
		}
		for _, g := range groups {
			u.kill(g)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s has stopped but left the processes %v behind (see KillMode= in the unit)", u.opt.Unit,
				left)
		case <-time.After(poll / 10):
		}
	}
}
