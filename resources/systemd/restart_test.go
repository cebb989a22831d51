package systemd

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestStateDuringRestart lets a restart advance by any number of steps between the requests to systemd. The result must
// be one of those steps, and never a stopped unit without a job.
func TestStateDuringRestart(t *testing.T) {
	type step struct {
		state string
		job   uint32
	}
	restart := []step{{"active", 0}, {"active", 7}, {"deactivating", 7}, {"inactive", 7}, {"activating", 7}, {"active", 0}}
	for first := range restart {
		for stride := range restart {
			position := first - stride
			next := func() step {
				position = min(position+stride, len(restart)-1)
				return restart[position]
			}
			p, err := readStateAndJob(
				func() (string, error) { return next().state, nil },
				func() (uint32, error) { return next().job, nil })
			if got := (step{p.ActiveState, p.Job}); err != nil || !slices.Contains(restart, got) {
				t.Errorf("from step %d, with %d steps per request: got %v, %v, want one of %v", first, stride, got, err, restart)
			}
		}
	}
}

// TestCgroupReadDuringRestart checks that Monitor finds the processes of a service that had no cgroup at the last refresh.
func TestCgroupReadDuringRestart(t *testing.T) {
	m := newFakeManager(t, Props{ID: webUnit, ActiveState: "active", RemainAfterExit: true})
	m.groups = map[string]string{webUnit: "/web"}
	u := m.newUnit(t, webUnit)
	u.running, u.lastRefresh = []runningService{{name: webUnit, requiresProcesses: true}}, time.Now().Add(time.Hour)

	m.writeFile(t, "/sys/fs/cgroup/web/cgroup.procs", "4711\n")
	if err := u.Monitor(t.Context()); err != nil {
		t.Errorf("Monitor failed after the restart: %v", err)
	}
	m.writeFile(t, "/sys/fs/cgroup/web/cgroup.procs", "")
	if err := u.Monitor(t.Context()); err == nil {
		t.Error("Monitor succeeded although the processes have exited")
	}
}

// TestRestartOutlastsMonitor checks that a slow restart counts as a timeout, of which the runner tolerates two.
func TestRestartOutlastsMonitor(t *testing.T) {
	m := newFakeManager(t, Props{ID: webUnit, ActiveState: "deactivating", Job: 7})
	u := m.newUnit(t, webUnit)
	u.running = []runningService{{name: webUnit}}
	if err := u.checkActive(wait.Context(t, time.Millisecond), m); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the check returned %v, want a timeout", err)
	}
}
