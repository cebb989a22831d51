// Package clone runs a service on every node of its group: it makes a resources.Replica of any resource.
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
	// minRestartDelay is the time between a failure and the next start. It doubles with each failure up to maxRestartDelay, and
	// begins anew once the service has been well for calm.
	minRestartDelay, maxRestartDelay, backoffResetAfter = 500 * time.Millisecond, time.Minute, 10 * time.Minute
	// maxUnsureChecks is how many checks in a row that cannot tell make a failure, as for any resource.
	maxUnsureChecks = 3
)

// Clone is this node's copy of a service. The owner of the group has nothing that others have not.
type Clone struct {
	service resources.Resource
	running func(context.Context) (bool, error)
	wake    func()

	conf         state.ResourceConfig // of the newest view
	started      bool                 // it was started, or taken as it ran, and has not failed since
	unsureCount  int
	failure      error // nil: nothing of a failed service is left to stop
	restartDelay time.Duration
	changedAt    time.Time // of the last start or failure
}

// New makes a clone of a service. running says whether that runs, whoever has started it; wake has Tend called.
func New(service resources.Resource, running func(context.Context) (bool, error), wake func()) *Clone {
	return &Clone{service: service, running: running, wake: wake}
}

// Tend starts the service, checks it, or restarts it. A failure is told before anything is done about it, so that
// groups can leave at once.
func (c *Clone) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	c.conf = v.Config
	switch {
	case v.Passive:
		return c.observe(ctx)
	case c.started:
		return c.recordResult(c.check(ctx))
	case c.failure != nil && time.Since(c.changedAt) < c.restartDelay:
		return failedStatus(c.failure)
	case c.failure != nil:
		if err := c.Halt(ctx); err != nil {
			return c.recordResult(fmt.Errorf("the failed clone could not be stopped: %w", err))
		}
	}
	if v.Awaits != "" && !c.isRunning(ctx) {
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the clone is waiting for " + string(v.Awaits)}
	}
	return c.recordResult(c.start(ctx))
}

// observe looks at a service that is somebody else's for now. Afterwards it is taken as it is found.
func (c *Clone) observe(ctx context.Context) resources.ReplicaStatus {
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

// recordResult notes what a start or a check has come to.
func (c *Clone) recordResult(err error) resources.ReplicaStatus {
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

// start starts the service, or takes it as it runs, and sees that it stays.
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

// check returns an error for a service that counts as failed.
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
	if c.conf.StopTimeout > 0 { // none before the first look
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

// Start has nothing to do: a group comes only to a node whose clones are well.
func (c *Clone) Start(context.Context, ids.Epoch, bool) error { return nil }

// Stop leaves the service running.
func (c *Clone) Stop(context.Context) error { return nil }

// Monitor has nothing to add to Tend.
func (c *Clone) Monitor(context.Context) error { return nil }

// Describe names the service.
func (c *Clone) Describe() string { return c.service.Describe() }

// Answer lets the service answer its programs.
func (c *Clone) Answer(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	if a, ok := c.service.(resources.Answerer); ok {
		return a.Answer(ctx, from, args)
	}
	return "", 0, fmt.Errorf("%s does not accept requests", c.Describe())
}

// Close releases what the service's resource keeps open.
func (c *Clone) Close() error {
	if x, ok := c.service.(io.Closer); ok {
		return x.Close()
	}
	return nil
}
