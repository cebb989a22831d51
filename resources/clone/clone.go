// Package clone runs a service on every node of its group, by wrapping a resources.Resource as a
// resources.Replica.
package clone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const (
	// minRestartDelay is the delay between a failure and the next start. The delay doubles with each failure up
	// to maxRestartDelay, and is reset once the service has been healthy for backoffResetAfter.
	minRestartDelay, maxRestartDelay, backoffResetAfter = 500 * time.Millisecond, time.Minute, 10 * time.Minute
	// maxUnsureChecks is the number of consecutive inconclusive health checks that count as a failure. It is
	// the same as for any other resource.
	maxUnsureChecks = 3
)

// Clone is this node's instance of a cloned service. The instance on the group's owner is no different from the
// others.
type Clone struct {
	// IsPassive, if it is not nil, returns the current value of View.Passive, which can change while a failed service is being stopped.
	IsPassive func() bool

	service resources.Resource
	running func(context.Context) (bool, error)
	wake    func()

	conf         state.ResourceConfig // from the latest view
	started      bool                 // the service was started or adopted, and has not failed since
	unsureCount  int
	failure      error // nil unless a failed service still has to be stopped
	restartDelay time.Duration
	changedAt    time.Time // time of the last start or failure
}

// New returns a Clone of service. running reports whether the service is running, regardless of who started it.
// wake must cause Tend to be called soon.
func New(service resources.Resource, running func(context.Context) (bool, error), wake func()) *Clone {
	return &Clone{service: service, running: running, wake: wake}
}

// SetMonitorInterval implements resources.IntervalSetter by passing the interval to a service that uses it.
func (c *Clone) SetMonitorInterval(d time.Duration) {
	if s, ok := c.service.(resources.IntervalSetter); ok {
		s.SetMonitorInterval(d)
	}
}

// Tend starts, checks or restarts the service. It reports a failure before it tries to recover, so that groups
// that depend on the clone can leave the node at once.
func (c *Clone) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	c.conf = v.Config
	switch {
	case v.Passive:
		return c.unmanagedStatus(ctx)
	case c.started:
		return c.statusAndScheduleRestart(c.check(ctx))
	case c.failure != nil && time.Since(c.changedAt) < c.restartDelay:
		return failedStatus(c.failure)
	case c.failure != nil:
		if err := c.Halt(ctx); err != nil {
			return c.statusAndScheduleRestart(fmt.Errorf("the failed clone could not be stopped: %w", err))
		}
		if c.IsPassive != nil && c.IsPassive() {
			return c.unmanagedStatus(ctx)
		}
	}
	if v.Awaits != "" && !c.isRunning(ctx) {
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the clone is waiting for " + string(v.Awaits)}
	}
	return c.statusAndScheduleRestart(c.start(ctx))
}

// unmanagedStatus reports the state of a service that picket may not control at the moment. When picket resumes
// control, it adopts the service in whatever state it finds it.
func (c *Clone) unmanagedStatus(ctx context.Context) resources.ReplicaStatus {
	c.started, c.failure = false, nil
	if !c.isRunning(ctx) {
		return resources.ReplicaStatus{Is: state.CopyStopped, Why: "the clone is not running, and picket may not start resources on that node"}
	}
	return resources.ReplicaStatus{Is: state.CopyReady}
}

func (c *Clone) isRunning(ctx context.Context) bool {
	running, err := c.running(ctx)
	return running && err == nil
}

// statusAndScheduleRestart converts the result of a start or health check to a status. After a failure it schedules the
// restart.
func (c *Clone) statusAndScheduleRestart(err error) resources.ReplicaStatus {
	if err == nil {
		return resources.ReplicaStatus{Is: state.CopyReady}
	}
	if c.started && time.Since(c.changedAt) >= backoffResetAfter {
		c.restartDelay = 0
	}
	c.restartDelay = min(max(2*c.restartDelay, minRestartDelay), maxRestartDelay)
	c.started, c.failure, c.changedAt = false, err, time.Now()
	time.AfterFunc(c.restartDelay, c.wake)
	return failedStatus(err)
}

func failedStatus(err error) resources.ReplicaStatus {
	return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
}

// start starts the service, or adopts it if it is running. If the service is a resources.Settler, start also
// verifies that it stays up.
func (c *Clone) start(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, c.conf.StartTimeout)
	defer cancel()
	if err := c.service.Start(limited, 0, true); err != nil {
		return err
	}
	c.started, c.unsureCount, c.changedAt = true, 0, time.Now()
	if s, ok := c.service.(resources.Settler); ok && s.Settles() > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(s.Settles()):
			return c.check(ctx)
		}
	}
	return nil
}

// check runs a health check, and returns an error only if the service counts as failed.
func (c *Clone) check(ctx context.Context) error {
	var advisedTimeout time.Duration
	if p, ok := c.service.(resources.MonitorAdvisor); ok {
		_, advisedTimeout = p.Checks(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.conf.MonitorTimeout, advisedTimeout, c.conf.Monitor))
	defer cancel()
	switch err := c.service.Monitor(ctx); {
	case err == nil:
		c.unsureCount = 0
	case errors.Is(err, resources.ErrNotAsked), errors.Is(ctx.Err(), context.Canceled):
	case !errors.Is(err, resources.ErrUnsure) && ctx.Err() == nil:
		return err
	default:
		if c.unsureCount++; c.unsureCount >= maxUnsureChecks {
			return fmt.Errorf("%w, %d times in a row", err, c.unsureCount)
		}
	}
	return nil
}

// Halt stops the service.
func (c *Clone) Halt(ctx context.Context) error {
	if c.conf.StopTimeout > 0 { // The timeout is unknown before the first Tend.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.conf.StopTimeout)
		defer cancel()
	}
	c.started = false
	err := c.service.Stop(ctx)
	if err == nil {
		c.failure = nil
	}
	return err
}

// Start does nothing, because a group is assigned only to a node whose clones are healthy.
func (c *Clone) Start(context.Context, ids.Epoch, bool) error { return nil }

// Stop does nothing. The service keeps running when the group leaves the node.
func (c *Clone) Stop(context.Context) error { return nil }

// Monitor does nothing, because Tend performs the health checks.
func (c *Clone) Monitor(context.Context) error { return nil }

// Describe returns the description of the service.
func (c *Clone) Describe() string { return c.service.Describe() }

// Answer forwards a request to the service, if that implements resources.Answerer.
func (c *Clone) Answer(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	if a, ok := c.service.(resources.Answerer); ok {
		return a.Answer(ctx, from, args)
	}
	return "", 0, fmt.Errorf("%s does not accept requests", c.Describe())
}

// Close closes the wrapped resource, if that implements io.Closer. The service keeps running.
func (c *Clone) Close() error {
	if x, ok := c.service.(io.Closer); ok {
		return x.Close()
	}
	return nil
}
