package driver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// These constants limit the time and the queue space that actions may use.
const (
	proposeTimeout = 5 * time.Second
	memberTimeout  = 5 * time.Second
	sendTimeout    = time.Second
	sendQueueLen   = 256
)

// execute carries out one action and reports whether the driver may continue. Only core.Record and
// core.SetAddressDeadlines block the loop: they write to memory, and must finish before the next action. If either
// fails, execute returns false, because no resource may be started without its record and its deadline.
func (d *Driver) execute(a core.Action) bool {
	switch a := a.(type) {
	case core.Propose:
		d.queueProposal(a)
	case core.Barrier:
		d.spawn(func() {
			ctx, cancel := context.WithTimeout(d.ctx, proposeTimeout)
			defer cancel()
			d.post(core.BarrierDone{Term: a.Term, OK: d.log.Barrier(ctx) == nil})
		})
	case core.Verify:
		d.spawn(func() {
			ctx, cancel := context.WithTimeout(d.ctx, sendTimeout)
			defer cancel()
			// Read the commit index before the round. It then covers every intent that other nodes already know
			// of.
			commit := d.log.Committed()
			d.post(core.Verified{Nonce: a.Nonce, OK: d.log.VerifyLeader(ctx) == nil, Commit: commit})
		})
	case core.Send:
		d.enqueueMessage(a)
	case core.Record:
		if err := d.machine.Record(a.Entries); err != nil && a.IsOptional {
			d.opts.Logger.Warn("failed to save the number of inconclusive health checks; a restarted daemon would count them again",
				"code", reason.StateFileNotSaved, "err", err)
		} else if err != nil {
			d.machine.Fatal(err)
			return false
		}
	case core.SetAddressDeadlines:
		if err := d.opts.AddressFilter.Set(a); err != nil {
			d.machine.Fatal(err)
			return false
		}
	case core.SetServiceDeadline:
		if d.opts.SetServiceDeadline != nil {
			d.opts.SetServiceDeadline(a)
		}
	case core.SilencePrimaries:
		if d.opts.SilencePrimaries != nil {
			d.opts.SilencePrimaries(a)
		}
	case core.Run:
		d.runResourceOp(a)
	case core.Prepare:
		d.spawn(func() {
			ctx, cancel := context.WithTimeout(d.ctx, sendTimeout)
			defer cancel()
			d.machine.Prepare(ctx, a.Resource, a.Former)
			<-ctx.Done() // The preparation lasts as long as its context.
		})
	case core.IdentifyDisks:
		d.spawn(func() {
			ctx, cancel := context.WithTimeout(d.ctx, sendTimeout)
			defer cancel()
			d.post(core.DisksIdentified{Serial: a.Serial, Group: a.Group, Disks: d.machine.Look(ctx, a.Resources)})
		})
	case core.ProbeService:
		d.probeService(a)
	case core.Power:
		d.runPowerAttempt(a)
	case core.GateAnswer:
		d.answerGate(a)
	case core.DiskAnswer:
		d.answerDiskClaim(a)
	case core.ReplicaAnswer:
		d.answerReplicaRequest(a)
	case core.Membership:
		d.changeMembership(a)
	case core.ChangeVote:
		d.changeVote(a)
	case core.Consult:
		d.spawn(func() { d.post(d.machine.Consult(d.ctx, a)) })
	case core.StepDown:
		d.stepDown(a)
	case core.WatchdogHold, core.WatchdogFeed, core.WatchdogRelax:
		d.sendWatchdogAction(a)
	case core.Exit:
		d.exit(a.Clean)
	default:
		d.executeInline(a)
	}
	return true
}

// executeInline carries out the actions that are a direct call and need no goroutine.
func (d *Driver) executeInline(a core.Action) {
	switch a := a.(type) {
	case core.NotifyCommit:
		d.log.Nudge()
	case core.SendHeartbeat:
		d.network.Kick()
	case core.Journal:
		d.machine.Journal(a)
	case core.LinkChanged:
		d.machine.LinkChanged(a)
	case core.SelfReset:
		d.machine.Reset(a.Why)
	case core.Hold:
		d.machine.Hold(a)
	case core.EnableAddressFilter:
		d.opts.AddressFilter.Enable(a)
	case core.ExtendAddresses:
		d.machine.Extend(a.Until, a.Groups)
	}
}

// spawn runs f in a goroutine that Stop waits for. The core limits the number of such goroutines: it has at
// most one proposal per key, one operation per resource and one attempt per fence device in progress.
func (d *Driver) spawn(f func()) {
	d.wg.Add(1)
	go func() {
		defer d.wg.Done()
		f()
	}()
}

func (d *Driver) probeService(a core.ProbeService) {
	if d.opts.ProbeService == nil {
		return
	}
	d.spawn(func() {
		ctx, cancel := context.WithTimeout(d.ctx, a.Check.Timeout)
		defer cancel()
		d.post(d.opts.ProbeService(ctx, a))
	})
}

func (d *Driver) stepDown(a core.StepDown) {
	d.spawn(func() {
		ctx, cancel := context.WithTimeout(d.ctx, proposeTimeout)
		defer cancel()
		if err := d.log.StepDown(ctx, a.To); err != nil {
			d.opts.Logger.Warn("failed to transfer leadership", "code", reason.RaftChangeFailed, "err", err)
		}
	})
}

func (d *Driver) changeMembership(a core.Membership) {
	d.spawn(func() {
		ctx, cancel := context.WithTimeout(d.ctx, memberTimeout)
		defer cancel()
		var err error
		switch {
		case a.Remove:
			err = d.log.RemoveServer(ctx, a.Name)
		case a.Voter:
			err = d.log.AddVoter(ctx, a.Name)
		default:
			err = d.log.AddNonvoter(ctx, a.Name)
		}
		if err != nil {
			d.opts.Logger.Warn("failed to change the set of voters", "code", reason.RaftChangeFailed, "node", a.Name, "err", err)
		}
		d.postAfterConfigChange(core.MembershipDone{Name: a.Name})
	})
}

func (d *Driver) changeVote(a core.ChangeVote) {
	d.spawn(func() {
		ctx, cancel := context.WithTimeout(d.ctx, memberTimeout)
		defer cancel()
		if err := d.log.ChangeVote(ctx, a.From, a.To); err != nil {
			d.opts.Logger.Warn("failed to change the witness vote", "code", reason.RaftChangeFailed, "err", err)
		}
		d.postAfterConfigChange(core.VoteChanged{})
	})
}

// postAfterConfigChange reports the result of a Raft configuration change to the core. It reports the current
// configuration first.
func (d *Driver) postAfterConfigChange(result core.Event) {
	select {
	case d.queue <- func() { d.pollServers(); d.step(result) }:
	case <-d.ctx.Done():
	}
}

// resourceOp is a resource operation in progress.
type resourceOp struct {
	cancel context.CancelFunc
	done   chan struct{} // closed once the result has been queued for the core
}

type resourceOpKey struct{ serial, seq uint64 }

// runResourceOp runs a resource operation in the background and posts its result. If the request supersedes an
// operation that is still running, that operation is canceled first.
func (d *Driver) runResourceOp(a core.Run) {
	ctx, cancelWithCause := context.WithCancelCause(d.ctx)
	ctx, cancel := context.WithTimeout(ctx, a.Request.Timeout)
	supersede := cancel
	if a.Request.Op == resources.OpStart {
		supersede = func() { cancelWithCause(resources.ErrSuperseded) }
	}
	key, op := resourceOpKey{a.Serial, a.Request.Seq}, resourceOp{supersede, make(chan struct{})}
	d.mu.Lock()
	previous, supersedes := d.running[resourceOpKey{a.Serial, a.Request.Ends}]
	d.running[key] = op
	d.mu.Unlock()
	cohort := d.cohort
	d.spawn(func() {
		defer cancelWithCause(nil)
		defer cancel()
		if supersedes {
			previous.cancelAndWait(a.Request.Timeout)
		}
		r := resources.Result{Seq: a.Request.Seq, Group: a.Request.Group, Resource: a.Request.Resource, Op: a.Request.Op}
		info, err := d.machine.RunResource(ctx, a.Resource, a.Request, d.newDiskClaim(a))
		if r.StartInfo = info; err != nil {
			r.Err, r.Advancing = err.Error(), errors.Is(err, resources.ErrAdvancing)
			r.Unsure = errors.Is(err, resources.ErrUnsure) || errors.Is(err, context.DeadlineExceeded)
			r.Unasked = errors.Is(err, resources.ErrNotAsked)
		}
		d.results.finish(cohort, core.RunDone{Serial: a.Serial, Result: r})
		d.mu.Lock()
		delete(d.running, key)
		d.mu.Unlock()
		close(op.done)
	})
}

// cancelAndWait cancels the operation in favor of another one on the same resource, whose timeout is given. It
// waits for the operation to return, for at most a quarter of that timeout and at most a second.
func (op resourceOp) cancelAndWait(timeout time.Duration) {
	op.cancel()
	select {
	case <-op.done:
	case <-time.After(min(timeout/4, time.Second)):
	}
}

// errGateDenied is the error that the gate returns to a fence device that must not send its command.
var errGateDenied = errors.New("the leader did not confirm that this fencing attempt is still valid")

// runPowerAttempt runs one power attempt in the background and posts its report. Before each command, the
// device's gate asks the core for permission, and the core asks the leader. A permission expires at a time on
// this node's clock, and the device's context is canceled at that time.
func (d *Driver) runPowerAttempt(a core.Power) {
	d.spawn(func() {
		ctx, cancel := context.WithTimeout(d.ctx, a.Deadline+5*time.Second)
		defer cancel()
		var timer *time.Timer
		gate := func(gctx context.Context) error {
			ans, err := d.requestPowerPermission(gctx, a)
			if err != nil {
				return err
			}
			remaining := ans.Until - d.opts.Clock()
			if remaining <= 0 {
				return errGateDenied
			}
			if timer != nil {
				timer.Stop()
			}
			timer = time.AfterFunc(remaining, cancel)
			return nil
		}
		rep := d.machine.Power(ctx, a, gate)
		if timer != nil {
			timer.Stop()
		}
		d.post(core.PowerDone{Fence: a.Fence, N: a.N, Report: rep})
	})
}

// requestPowerPermission asks the core whether the next command of a power attempt may be sent, and waits for
// the answer. It returns errGateDenied if permission is denied.
func (d *Driver) requestPowerPermission(ctx context.Context, a core.Power) (core.GateAnswer, error) {
	ch := make(chan core.GateAnswer, 1)
	d.mu.Lock()
	d.lastToken++
	t := d.lastToken
	d.gateWaiters[t] = ch
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		delete(d.gateWaiters, t)
		d.mu.Unlock()
	}()
	d.post(core.GateAsked{Fence: a.Fence, N: a.N, Token: t})
	select {
	case ans := <-ch:
		if !ans.OK {
			return ans, errGateDenied
		}
		return ans, nil
	case <-ctx.Done():
		return core.GateAnswer{}, ctx.Err()
	case <-d.ctx.Done():
		return core.GateAnswer{}, d.ctx.Err()
	}
}

// answerGate passes the core's answer to the waiting requestPowerPermission, if there still is one. It never
// blocks.
func (d *Driver) answerGate(a core.GateAnswer) {
	d.mu.Lock()
	ch := d.gateWaiters[a.Token]
	d.mu.Unlock()
	if ch != nil {
		select {
		case ch <- a:
		default:
		}
	}
}

// CommitReplicaCommand commits a command on behalf of one of this node's replicas (see core.ReplicaRequest), and
// returns when this node has applied it. After an error other than a refusal, the command may still be
// committed.
func (d *Driver) CommitReplicaCommand(ctx context.Context, cmd state.Command, after uint64) error {
	return d.requestForReplica(ctx, cmd, after, func(token uint64) core.Event { return core.ReplicaAbandoned{Token: token} })
}

// TryReplicaCommand is like CommitReplicaCommand, but withdraws the request when ctx ends (see core.ReplicaWithdrawn).
func (d *Driver) TryReplicaCommand(ctx context.Context, cmd state.Command, after uint64) error {
	return d.requestForReplica(ctx, cmd, after, func(token uint64) core.Event { return core.ReplicaWithdrawn{Token: token} })
}

func (d *Driver) requestForReplica(ctx context.Context, cmd state.Command, after uint64, onCancel func(token uint64) core.Event) error {
	answer := make(chan reason.Reason, 1)
	d.mu.Lock()
	d.lastToken++
	token := d.lastToken
	d.replicaWaiters[token] = answer
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		delete(d.replicaWaiters, token)
		d.mu.Unlock()
	}()
	d.post(core.ReplicaRequest{Token: token, Cmd: cmd, After: after})
	select {
	case why := <-answer:
		if !why.IsZero() {
			return errors.New(why.Text())
		}
		return nil
	case <-ctx.Done():
		d.post(onCancel(token))
		return fmt.Errorf("the cluster did not commit the change in time: %w", ctx.Err())
	case <-d.ctx.Done():
		return d.ctx.Err()
	}
}

func (d *Driver) answerReplicaRequest(a core.ReplicaAnswer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if answer := d.replicaWaiters[a.Token]; answer != nil {
		delete(d.replicaWaiters, a.Token)
		answer <- a.Refused // The channel has room for the one answer.
	}
}
