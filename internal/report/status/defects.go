package status

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
)

const (
	// defectRetention is how long a panic is shown as a condition, and the minimum time between two stack traces of one task.
	defectRetention = 5 * time.Minute
	// defectRestartDelay is the pause before a task that has panicked runs again.
	defectRestartDelay = 5 * time.Second
)

// Defects keeps a panic in code that only reports on the cluster from ending the daemon. The same facts would make every leader
// panic in turn, and the groups would lose their leases. Code that decides or acts must not use it, because its state could not
// be trusted afterward.
//
// A nil Defects contains nothing.
type Defects struct {
	Self  ids.Node
	Log   *slog.Logger
	Clock func() time.Duration

	mu     sync.Mutex
	byTask map[string]defect
}

// defect holds the times at which a task last panicked, and at which that was last logged.
type defect struct{ at, loggedAt time.Duration }

// Contain calls f, and returns an error if it panics. The name of the task must fit after the word "the".
func (d *Defects) Contain(task string, f func()) (err error) {
	if d != nil {
		defer func() {
			if p := recover(); p != nil {
				d.record(task, p)
				err = fmt.Errorf("the %s failed because of a bug in picket", task) // The panic's value could contain a secret.
			}
		}()
	}
	f()
	return nil
}

func (d *Defects) record(task string, p any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	x, isRepeat := d.byTask[task]
	x.at = d.Clock()
	if !isRepeat || x.at-x.loggedAt >= defectRetention {
		x.loggedAt = x.at
		why := d.reason(task)
		d.Log.Error(why.Text(), "code", why.Code, "action", why.Advice(), "err", fmt.Sprint("panic: ", p), "stack", string(debug.Stack()))
	}
	if d.byTask == nil {
		d.byTask = map[string]defect{}
	}
	d.byTask[task] = x
}

func (d *Defects) reason(task string) reason.Reason {
	return reason.New(reason.ReportingFailed, "task", task, "node", string(d.Self))
}

// Restarting returns a function that is like run, but begins again after a panic.
func (d *Defects) Restarting(task string, run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		runOnce := func() {
			ctx, cancel := context.WithCancel(ctx) // This ends the goroutines that run has started.
			defer cancel()
			err = run(ctx)
		}
		for d.Contain(task, runOnce) != nil {
			if !bounded.Sleep(ctx, defectRestartDelay) {
				return nil
			}
		}
		return err
	}
}

// Recent returns the reason that describes a panic of the task within the given time, if there has been one.
func (d *Defects) Recent(task string, within time.Duration) (reason.Reason, bool) {
	if d == nil {
		return reason.Reason{}, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	x, ok := d.byTask[task]
	return d.reason(task), ok && d.Clock()-x.at < within
}

// Conditions reports the tasks that have panicked recently.
func (d *Defects) Conditions() (out []plan.Condition) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, task := range slices.Sorted(maps.Keys(d.byTask)) {
		if d.Clock()-d.byTask[task].at < defectRetention {
			out = append(out, plan.Condition{Subject: string(d.Self), Reason: d.reason(task)})
		}
	}
	return out
}
