package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// runningService is a service that ran once the unit was started: a monitor expects to find it again.
type runningService struct {
	name, group string
	main        int // its main process, 0 for none
	// lasting says that it counts as active even when it has ended (RemainAfterExit=yes), and has left processes that
	// do the work. If it left none, as a packet filter does, systemd's word is enough.
	lasting bool
}

// minLife is how long a process has to live after a start to count as the service, and not as a helper of the script
// that started it.
const minLife = time.Second

// waitRunning waits until every service of a started family is active, and notes what runs.
func (u *Unit) waitRunning(ctx context.Context, m Manager, f family) error {
	var runs []runningService
	for i, n := range f.needs() {
		p, err := u.waitActive(ctx, m, n.ID)
		if err != nil {
			return err
		}
		if p.ActiveState != "active" && i > 0 {
			if p, err = m.Unit(ctx, n.ID); err != nil {
				return fmt.Errorf("cannot query systemd about %s: %w", n.ID, err)
			}
			// It has done its work, or a condition of it does not hold here.
			if p.ActiveState == "inactive" && (n.Type == "oneshot" || !p.Tried || !p.Condition) {
				continue
			}
		}
		if p.ActiveState != "active" {
			_ = m.Service(ctx, n.ID, &p) // for the sentence only
			return fmt.Errorf("%s is %s%s", u.title(n.ID), p.ActiveState, p.why())
		}
		r := runningService{name: n.ID}
		if r.group, r.main, err = m.Group(ctx, n.ID); err != nil {
			return fmt.Errorf("cannot query systemd about %s: %w", n.ID, err)
		}
		if n.RemainAfterExit {
			if r.lasting, err = u.hasProcesses(ctx, r); err != nil {
				return err
			}
		}
		runs = append(runs, r)
	}
	if f.top.idle && len(runs) == 1 {
		return fmt.Errorf("%s %w, and none of the units that it starts is running: see systemctl list-dependencies %s", u.opt.Unit,
			errEmpty, u.opt.Unit)
	}
	u.runs = runs
	return nil
}

// waitActive waits for a unit that is being started, also one that systemctl restart has just stopped, as needrestart
// does after an upgrade of a library.
func (u *Unit) waitActive(ctx context.Context, m Manager, name string) (Props, error) {
	for {
		p, err := m.State(ctx, name)
		if err != nil {
			return p, fmt.Errorf("cannot query systemd about %s: %w", name, err)
		}
		switch p.ActiveState {
		case "reloading", "refreshing":
			p.ActiveState = "active"
		}
		if p.ActiveState == "active" || p.ActiveState != "activating" && p.Job == 0 {
			return p, nil
		}
		select {
		case <-ctx.Done():
			return p, fmt.Errorf("%s is %s and has not become active", u.title(name), p.ActiveState)
		case <-time.After(poll):
		}
	}
}

// title names a service of the family for the begin of a sentence.
func (u *Unit) title(name string) string {
	if name == u.opt.Unit {
		return name
	}
	return name + ", which " + u.opt.Unit + " starts,"
}

// hasProcesses reports whether a service has processes that stay. A file beside the drop-in remembers that for the next
// daemon: processes that have ended meanwhile leave no other trace.
func (u *Unit) hasProcesses(ctx context.Context, r runningService) (bool, error) {
	known := u.has(u.mark(r.name)[len(u.opt.Root):])
	for end := time.Now().Add(minLife); ; {
		pids, err := u.processesOf(r)
		if err != nil {
			return false, fmt.Errorf("cannot list the processes of %s: %w", r.name, err)
		}
		if len(pids) == 0 {
			if known {
				return false, u.ended(r.name)
			}
			return false, nil
		}
		if known {
			return true, nil
		}
		if time.Now().After(end) {
			_, err := put(u.mark(r.name), r.group+"\n")
			return true, err
		}
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(poll / 4):
		}
	}
}

// processesOf lists the processes of a service, also those in login sessions.
func (u *Unit) processesOf(r runningService) (pids []int, err error) {
	for _, g := range append(u.sessions(r.name), r.group) {
		if filepath.Clean("/"+g) == "/" { // a service without processes has no group any more
			continue
		}
		l, err := u.processes(g)
		if err != nil {
			return nil, err
		}
		pids = append(pids, l...)
	}
	return pids, nil
}

// ended is the error for a service that counts as active and has no process.
func (u *Unit) ended(name string) error {
	return fmt.Errorf("%s is reported as active (RemainAfterExit=yes), but its processes have exited", u.title(name))
}

// mark is the file that remembers that a service left processes; systemd reads *.conf only.
func (u *Unit) mark(name string) string { return u.runtime(name + ".d/picket-processes") }

// forget removes what was noted of a family that does not run.
func (u *Unit) forget(f family) {
	for _, p := range f.needs() {
		_ = os.Remove(u.mark(p.ID))
		_ = os.Remove(u.sessionsFile(p.ID))
	}
	u.runs = nil
}

// Monitor returns nil while the unit and the services that it needs are active. It waits for one that is being started.
func (u *Unit) Monitor(ctx context.Context) error {
	return u.hold(ctx, func(m *reconnecting) error {
		err := u.watch(ctx, m)
		if errors.Is(err, errLost) && u.processesAlive() {
			return fmt.Errorf("%w; the unit's processes are still running: %w", resources.ErrNotAsked, err)
		}
		return err
	})
}

func (u *Unit) watch(ctx context.Context, m Manager) error {
	if u.runs == nil {
		p, err := m.Unit(ctx, u.opt.Unit)
		if err != nil {
			return fmt.Errorf("cannot query systemd about %s: %w", u.opt.Unit, err)
		}
		f, err := u.family(ctx, m, p)
		if err != nil {
			return err
		}
		return u.waitRunning(ctx, m, f)
	}
	names := []string{u.opt.Unit}
	for _, r := range u.runs {
		if r.name != u.opt.Unit {
			names = append(names, r.name)
		}
	}
	for _, name := range names {
		p, err := u.waitActive(ctx, m, name)
		if err != nil {
			return err
		}
		if p.ActiveState != "active" {
			_ = m.Service(ctx, name, &p) // for the sentence only
			return fmt.Errorf("%s is %s%s", u.title(name), p.ActiveState, p.why())
		}
	}
	u.look(ctx, m)
	for _, r := range u.runs {
		if !r.lasting {
			continue
		}
		if pids, err := u.processesOf(r); err != nil || len(pids) == 0 {
			return errors.Join(u.ended(r.name), err)
		}
	}
	return nil
}

// processesAlive reports whether the kernel shows the processes by which the unit ran when systemd last answered.
func (u *Unit) processesAlive() bool {
	found := false
	for _, r := range u.runs {
		if r.main == 0 && !r.lasting {
			continue // it has none
		}
		pids, err := u.processesOf(r)
		if err != nil || len(pids) == 0 || r.main != 0 && !slices.Contains(pids, r.main) {
			return false
		}
		found = true
	}
	return found
}

// look sees, now and then, whether a running unit has another main process. It logs once if something else would start
// the unit at the next boot, beside its owner. That alone is no failure: what runs here was granted to this node.
func (u *Unit) look(ctx context.Context, m Manager) {
	if time.Since(u.looked) < lookEvery {
		return
	}
	u.looked = time.Now()
	for i := range u.runs {
		if group, main, err := m.Group(ctx, u.runs[i].name); err == nil {
			u.runs[i].group, u.runs[i].main = group, main
		}
	}
	p, err := m.Unit(ctx, u.opt.Unit)
	if err != nil || u.opt.Clone {
		return
	}
	family := map[string]bool{ourTarget: true}
	for _, r := range u.runs {
		family[r.name] = true
	}
	why, err := u.boots(ctx, m, p, family)
	if err != nil || (why != nil) == u.warned {
		return
	}
	if u.warned = why != nil; u.warned {
		u.log.Warn("the unit is "+why.how+", so this node would start it independently of the cluster",
			"code", reason.UnitAutostarts, "unit", u.opt.Unit, "action", why.mend)
	}
}
