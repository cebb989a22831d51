// Package check implements the built-in health checks: the kinds http, tcp and command, which appear under
// 'checks' in a group.
//
// A check is a resource that runs nothing. Its Start waits until the check passes, and each call of Monitor makes
// one probe. The runner counts those probes toward rise and fall (see resources.CheckSpec).
package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
)

// startPollInterval is the longest pause after a failed probe while a start waits for the service. It is
// independent of the check's interval, because the wait adds to the failover time.
const startPollInterval = 100 * time.Millisecond

// A prober tests a service in one particular way.
type prober interface {
	// probe makes one attempt, which may take until the timeout. It returns an unavailableError if a problem of this
	// node prevented the attempt. The error must not contain secrets, or details that differ each time.
	probe(ctx context.Context, timeout time.Duration) error
	// examine returns the problem of this node that would prevent an attempt, or nil.
	examine() error
}

// unavailableError means that a probe could not be made, which says nothing about the service.
type unavailableError struct{ error }

func (e unavailableError) Unwrap() []error { return []error{e.error, resources.ErrNotAsked} }

// check is a health check that runs on the active node of its group.
type check struct {
	conf   state.ResourceConfig
	prober prober
}

// Start returns once the check has passed. It waits for a service as long as ctx allows, but a precondition
// fails with its first failed probe, so that the group tries another node without delay.
//
// After a restart of the daemon, the service is already in use, so only Monitor may decide that it has failed.
func (c *check) Start(ctx context.Context, _ ids.Epoch, adopt bool) error {
	if adopt || c.conf.OnFail == state.OnFailIgnore {
		return nil
	}
	var failure error
	for successes := 0; ctx.Err() == nil; {
		pause := c.conf.Monitor
		switch err := c.Monitor(ctx); {
		case err == nil:
			if successes++; successes == c.conf.Check.Rise {
				return nil
			}
		case hasEnded(ctx): // The probe was cut short, so an earlier one is more informative.
		case c.conf.Check.Precondition:
			return err
		default:
			failure, successes, pause = err, 0, min(pause, startPollInterval)
		}
		bounded.Sleep(ctx, pause)
	}
	if failure == nil && c.conf.Check.Rise == 1 {
		failure = errors.New("its first probe did not finish")
	} else if failure == nil {
		failure = fmt.Errorf("it needs %d successful probes in a row, but they did not finish", c.conf.Check.Rise)
	}
	return fmt.Errorf("the check did not pass within the start timeout: %v", failure)
}

// hasEnded reports whether ctx has ended. A connection can notice the deadline before the context does.
func hasEnded(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}

// Stop does nothing, because a probe ends with its context.
func (c *check) Stop(context.Context) error { return nil }

// Monitor makes one probe.
func (c *check) Monitor(ctx context.Context) error {
	return c.prober.probe(ctx, cmp.Or(c.conf.MonitorTimeout, DefaultTimeout))
}

// Probe implements resources.Prober.
func (c *check) Probe(ctx context.Context) error {
	p := c.prober
	if cmd, ok := p.(commandProber); ok {
		cmd.job += ":examine" // The probes of one job run one at a time, so this one would delay a regular probe.
		p = cmd
	}
	timeout := cmp.Or(c.conf.MonitorTimeout, DefaultTimeout)
	deadline, limited := ctx.Deadline()
	short := limited && time.Until(deadline) < timeout
	err := p.probe(ctx, timeout)
	if _, timedOut := errors.AsType[timeoutError](err); timedOut && short || ctx.Err() != nil && !timedOut {
		return nil
	}
	return err
}

// timeoutError means that a probe did not finish in time.
type timeoutError struct{ error }

// Examine reports the files, programs and users that the check needs and this node lacks. For a check that the
// node must pass before the group starts, it also makes a probe.
func (c *check) Examine(ctx context.Context) *resources.Obstacle {
	ignored := c.conf.OnFail == state.OnFailIgnore
	if err := c.prober.examine(); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: !ignored, Works: ignored, Absent: errors.Is(err, fs.ErrNotExist)}
	}
	if c.conf.Check.Precondition && !ignored {
		if err := c.Probe(ctx); err != nil {
			return &resources.Obstacle{Text: "the check fails: " + err.Error(), Failing: true}
		}
	}
	return nil
}

// Describe returns the name of the check, such as "http check web:127.0.0.1/health".
func (c *check) Describe() string { return strings.Replace(string(c.conf.ID), ":", " check ", 1) }

// Observe implements [resources.Observable].
func (c *check) Observe(ids.Epoch) {}
