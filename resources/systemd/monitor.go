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
	name, cgroup string
	mainPID      int // its main process, 0 for none
	// requiresProcesses says that it counts as active even when it has ended (RemainAfterExit=yes), and has left processes that
	// do the work. If it left none, as a packet filter does, systemd's word is enough.
	requiresProcesses bool
}

// minProcessLifetime is how long a process has to live after a start to count as the service, and not as a helper of the script
// that started it.
const minProcessLifetime = time.Second

// waitRunning waits until every service of a started family is active, and notes what runs.
func (u *Unit) waitRunning(ctx context.Context, m Manager, f unitFamily) error {
	var running []runningService
	for i, n := range f.requiredServices() {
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
			return fmt.Errorf("%s is %s%s", u.describeMember(n.ID), p.ActiveState, p.resultSuffix())
		}
		r := runningService{name: n.ID}
		if r.cgroup, r.mainPID, err = m.Group(ctx, n.ID); err != nil {
			return fmt.Errorf("cannot query systemd about %s: %w", n.ID, err)
		}
		if n.RemainAfterExit {
			if r.requiresProcesses, err = u.hasLastingProcesses(ctx, r); err != nil {
				return err
			}
		}
		running = append(running, r)
	}
	if f.root.isWrapper && len(running) == 1 {
		return fmt.Errorf("%s %w, and none of the units that it starts is running: see systemctl list-dependencies %s", u.opt.Unit,
			errNoOwnProcess, u.opt.Unit)
	}
	u.running = running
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
			return p, fmt.Errorf("%s is %s and has not become active", u.describeMember(name), p.ActiveState)
		case <-time.After(pollInterval):
		}
	}
}

// describeMember names a service of the family for the begin of a sentence.
func (u *Unit) describeMember(name string) string {
	if name == u.opt.Unit {
		return name
	}
	return name + ", which " + u.opt.Unit + " starts,"
}

// hasLastingProcesses reports whether a service has processes that stay. A file beside the drop-in remembers that for the next
// daemon: processes that have ended meanwhile leave no other trace.
func (u *Unit) hasLastingProcesses(ctx context.Context, r runningService) (bool, error) {
	known := u.pathExists(u.processMarkerFile(r.name)[len(u.opt.Root):])
	for end := time.Now().Add(minProcessLifetime); ; {
		pids, err := u.serviceProcesses(r)
		if err != nil {
			return false, fmt.Errorf("cannot list the processes of %s: %w", r.name, err)
		}
		if len(pids) == 0 {
			if known {
				return false, u.processesExitedError(r.name)
			}
			return false, nil
		}
		if known {
			return true, nil
		}
		if time.Now().After(end) {
			_, err := writeIfChanged(u.processMarkerFile(r.name), r.cgroup+"\n")
			return true, err
		}
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(pollInterval / 4):
		}
	}
}

// serviceProcesses lists the processes of a service, also those in login sessions.
func (u *Unit) serviceProcesses(r runningService) (pids []int, err error) {
	for _, g := range append(u.recordedSessions(r.name), r.cgroup) {
		if filepath.Clean("/"+g) == "/" { // a service without processes has no group any more
			continue
		}
		l, err := u.cgroupProcesses(g)
		if err != nil {
			return nil, err
		}
		pids = append(pids, l...)
	}
	return pids, nil
}

// processesExitedError is the error for a service that counts as active and has no process.
func (u *Unit) processesExitedError(name string) error {
	return fmt.Errorf("%s is reported as active (RemainAfterExit=yes), but its processes have exited", u.describeMember(name))
}

// processMarkerFile is the file that remembers that a service left processes; systemd reads *.conf only.
func (u *Unit) processMarkerFile(name string) string {
	return u.runtimePath(name + ".d/picket-processes")
}

// clearRunState removes what was noted of a family that does not run.
func (u *Unit) clearRunState(f unitFamily) {
	for _, p := range f.requiredServices() {
		_ = os.Remove(u.processMarkerFile(p.ID))
		_ = os.Remove(u.sessionsFile(p.ID))
	}
	u.running = nil
}

// Monitor returns nil while the unit and the services that it needs are active. It waits for one that is being started.
func (u *Unit) Monitor(ctx context.Context) error {
	return u.withLock(ctx, func(m *reconnectingManager) error {
		err := u.checkActive(ctx, m)
		if errors.Is(err, errNoResponse) && u.processesAlive() {
			return fmt.Errorf("%w; the unit's processes are still running: %w", resources.ErrNotAsked, err)
		}
		return err
	})
}

func (u *Unit) checkActive(ctx context.Context, m Manager) error {
	if u.running == nil {
		p, err := m.Unit(ctx, u.opt.Unit)
		if err != nil {
			return fmt.Errorf("cannot query systemd about %s: %w", u.opt.Unit, err)
		}
		f, err := u.loadFamily(ctx, m, p)
		if err != nil {
			return err
		}
		return u.waitRunning(ctx, m, f)
	}
	names := []string{u.opt.Unit}
	for _, r := range u.running {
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
			return fmt.Errorf("%s is %s%s", u.describeMember(name), p.ActiveState, p.resultSuffix())
		}
	}
	u.refreshIfDue(ctx, m)
	for _, r := range u.running {
		if !r.requiresProcesses {
			continue
		}
		if pids, err := u.serviceProcesses(r); err != nil || len(pids) == 0 {
			return errors.Join(u.processesExitedError(r.name), err)
		}
	}
	return nil
}

// processesAlive reports whether the kernel shows the processes by which the unit ran when systemd last answered.
func (u *Unit) processesAlive() bool {
	found := false
	for _, r := range u.running {
		if r.mainPID == 0 && !r.requiresProcesses {
			continue // it has none
		}
		pids, err := u.serviceProcesses(r)
		if err != nil || len(pids) == 0 || r.mainPID != 0 && !slices.Contains(pids, r.mainPID) {
			return false
		}
		found = true
	}
	return found
}

// refreshIfDue sees, now and then, whether a running unit has another main process. It logs once if something else would start
// the unit at the next boot, beside its owner. That alone is no failure: what runs here was granted to this node.
func (u *Unit) refreshIfDue(ctx context.Context, m Manager) {
	if time.Since(u.lastRefresh) < refreshInterval {
		return
	}
	u.lastRefresh = time.Now()
	for i := range u.running {
		if group, main, err := m.Group(ctx, u.running[i].name); err == nil {
			u.running[i].cgroup, u.running[i].mainPID = group, main
		}
	}
	p, err := m.Unit(ctx, u.opt.Unit)
	if err != nil || u.opt.Clone {
		return
	}
	visited := map[string]bool{resourcesTarget: true}
	for _, r := range u.running {
		visited[r.name] = true
	}
	source, err := u.findBootAutostart(ctx, m, p, visited)
	if err != nil || (source != nil) == u.autostartWarned {
		return
	}
	if u.autostartWarned = source != nil; u.autostartWarned {
		u.log.Warn("the unit is "+source.description+", so this node would start it independently of the cluster",
			"code", reason.UnitAutostarts, "unit", u.opt.Unit, "action", source.fixCommand)
	}
}
