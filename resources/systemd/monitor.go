package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
)

// runningService is a service that was running after the unit had started, and that Monitor expects to keep
// running.
type runningService struct {
	name, cgroup string
	mainPID      int // 0 if the service has no main process
	// requiresProcesses is set if the service stays active after its commands exit (RemainAfterExit=yes) and
	// has left processes that do the work. For a service that left none, such as a packet filter, the state
	// that systemd reports is sufficient.
	requiresProcesses bool
}

// minProcessLifetime is how long a process must stay alive after a start to count as the service, and not as a
// helper of the script that started it.
const minProcessLifetime = time.Second

// waitRunning waits until every required service of a started family is active, and records those services in
// u.running.
func (u *Unit) waitRunning(ctx context.Context, m Manager, f unitFamily) error {
	var running []runningService
	for i, n := range f.requiredServices() {
		p, err := u.waitActiveOrSettled(ctx, m, n.ID)
		if err != nil {
			return err
		}
		if p.ActiveState != "active" && i > 0 {
			if p, err = m.Unit(ctx, n.ID); err != nil {
				return fmt.Errorf("cannot query systemd about %s: %w", n.ID, err)
			}
			// The service has finished its work, or one of its conditions is not met on this node.
			if p.ActiveState == "inactive" && (n.Type == "oneshot" || !p.Tried || !p.Condition) {
				continue
			}
		}
		if p.ActiveState != "active" {
			_ = m.Service(ctx, n.ID, &p) // The properties only improve the error message.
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
	u.running, u.confinement.escape = running, u.findFamilyEscape(f)
	return nil
}

// waitActiveOrSettled waits until a unit is active, or is neither activating nor has a job. It therefore also waits for
// a unit that "systemctl restart" has just stopped, as happens when needrestart runs after a library upgrade. A
// reloading unit is returned as active.
func (u *Unit) waitActiveOrSettled(ctx context.Context, m Manager, name string) (Props, error) {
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
		if !bounded.Sleep(ctx, pollInterval) {
			return p, fmt.Errorf("%s is %s and has not become active: %w", u.describeMember(name), p.ActiveState, ctx.Err())
		}
	}
}

// describeMember names a service of the family, for use as the subject of a message.
func (u *Unit) describeMember(name string) string {
	if name == u.opt.Unit {
		return name
	}
	return name + ", which " + u.opt.Unit + " starts,"
}

// hasLastingProcesses reports whether a service has processes that stay alive for minProcessLifetime. It
// records a positive result in a marker file next to the drop-in, because a restarted daemon would otherwise
// find no trace of processes that have exited in the meantime. It returns an error if the marker exists but the
// processes are gone.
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
		if !bounded.Sleep(ctx, pollInterval/4) {
			return false, ctx.Err()
		}
	}
}

// serviceProcesses lists the processes of a service, including those that moved to login sessions.
func (u *Unit) serviceProcesses(r runningService) (pids []int, err error) {
	for _, g := range append(u.recordedSessions(r.name), r.cgroup) {
		if filepath.Clean("/"+g) == "/" { // A service without processes no longer has a cgroup.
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

// processesExitedError returns the error for a service that systemd reports as active although its processes
// have exited.
func (u *Unit) processesExitedError(name string) error {
	return fmt.Errorf("%s is reported as active (RemainAfterExit=yes), but its processes have exited", u.describeMember(name))
}

// processMarkerFile returns the path of the file which records that a service left processes behind. The file
// is in the drop-in directory, where systemd reads only *.conf files.
func (u *Unit) processMarkerFile(name string) string {
	return u.runtimePath(name + ".d/picket-processes")
}

// clearRunState removes the marker files, the session files and the list of running services of a family that
// is not running.
func (u *Unit) clearRunState(f unitFamily) {
	for _, p := range f.requiredServices() {
		_ = os.Remove(u.processMarkerFile(p.ID))
		_ = os.Remove(u.sessionsFile(p.ID))
	}
	u.running = nil
}

// Monitor returns nil if the unit and its required services are active. It waits for a service that is being
// started. If systemd does not respond but the unit's processes are alive, the error wraps
// [resources.ErrNotAsked].
func (u *Unit) Monitor(ctx context.Context) error {
	return u.withLock(ctx, func(m *reconnectingManager) error {
		err := u.checkActive(ctx, m)
		if errors.Is(err, errNoResponse) && u.processesAlive() {
			return fmt.Errorf("%w; the unit's processes are still running: %w", resources.ErrNotAsked, err)
		}
		return err
	})
}

// Observe implements [resources.Observable].
func (u *Unit) Observe(ids.Epoch) {}

// checkActive returns an error unless all services in u.running are active and have the processes that they
// require. If u.running is nil, it first determines which services must run.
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
		p, err := u.waitActiveOrSettled(ctx, m, name)
		if err != nil {
			return err
		}
		if p.ActiveState != "active" {
			_ = m.Service(ctx, name, &p) // The properties only improve the error message.
			return fmt.Errorf("%s is %s%s", u.describeMember(name), p.ActiveState, p.resultSuffix())
		}
	}
	u.refreshServiceInfoIfDue(ctx, m)
	for i, r := range u.running {
		if !r.requiresProcesses {
			continue
		}
		if err := u.checkProcesses(ctx, m, &u.running[i]); err != nil {
			return err
		}
	}
	return nil
}

// checkProcesses returns an error if a service that was just reported as active has no processes.
func (u *Unit) checkProcesses(ctx context.Context, m Manager, r *runningService) error {
	if pids, err := u.serviceProcesses(*r); err == nil && len(pids) > 0 {
		return nil
	}
	// A restart may have begun since that report. The service has neither processes nor a cgroup in the middle of it.
	if _, err := u.waitActiveOrSettled(ctx, m, r.name); err != nil {
		return err
	}
	cgroup, mainPID, err := m.Group(ctx, r.name)
	if err != nil {
		return fmt.Errorf("cannot query systemd about %s: %w", r.name, err)
	}
	r.cgroup, r.mainPID = cgroup, mainPID
	if pids, err := u.serviceProcesses(*r); err != nil || len(pids) == 0 {
		return errors.Join(u.processesExitedError(r.name), err)
	}
	return nil
}

// processesAlive reports whether the processes that the unit had when systemd last responded are still alive.
// It reads the cgroups directly, and returns false for a unit without processes.
func (u *Unit) processesAlive() bool {
	found := false
	for _, r := range u.running {
		if r.mainPID == 0 && !r.requiresProcesses {
			continue // The service has no processes.
		}
		pids, err := u.serviceProcesses(r)
		if err != nil || len(pids) == 0 || r.mainPID != 0 && !slices.Contains(pids, r.mainPID) {
			return false
		}
		found = true
	}
	return found
}

// refreshServiceInfoIfDue refreshes the cgroup and main process of each running service, at most once per refreshInterval.
// It also logs one warning if something would start the unit at the next boot, in addition to the instance on
// the owner. That alone is not a failure, because the instance that is running here was granted to this node.
func (u *Unit) refreshServiceInfoIfDue(ctx context.Context, m Manager) {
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
