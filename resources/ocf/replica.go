package ocf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const (
	// minRestartDelay is the time between the failure of a copy and its next start. It doubles up to maxRestartDelay, and begins
	// anew after calm without a failure.
	minRestartDelay, maxRestartDelay, restartDelayResetAfter = 500 * time.Millisecond, time.Minute, 10 * time.Minute
	// maxInconclusiveMonitors is how many monitors in a row that cannot tell make a failure, as for any resource.
	maxInconclusiveMonitors = 3
	// electionPollInterval is the pause between monitors while agents choose a primary, which takes some of them several.
	electionPollInterval = time.Second
)

// replica is this node's copy of an agent that promotes.
type replica struct {
	*Agent
	cluster   resources.Cluster
	agentLock chan struct{} // full while the agent is called

	// These belong to whoever has the turn.
	notifiedActive []ids.Node // the active nodes of which the agent was told
	hasBaseline    bool       // known is no longer empty for want of a look
	adopted        bool       // the service ran unpromoted before picket had to do with it
	// notifiedDemotion is the promotion whose end the agent was notified of, until the Raft log has recorded that.
	notifiedDemotion string
	// wasLastPrimary is set from a clean demotion until the replica restarts or any node is promoted. In that time no other
	// replica can have newer data.
	wasLastPrimary bool

	// These belong to the keeper's calls, which never overlap.
	mayBePromoted          bool      // Start has promoted it, and no Stop has come since
	crashedEpoch           ids.Epoch // under which the primary was found gone
	hadScore               map[ids.Node]bool
	lastMonitorAt          time.Time // of the last monitor
	lastMonitorLeftNoScore bool      // that one has left it without a score
	lastMonitorFailed      bool      // that one failed
	lastStatus             resources.ReplicaStatus
	inconclusiveMonitors   int
	restartDelay           time.Duration
	lastFailureAt          time.Time // of the last failure
}

var (
	_ resources.Replica  = (*replica)(nil)
	_ resources.Answerer = (*replica)(nil)
	_ resources.Cleaner  = (*replica)(nil)
)

func newReplica(a *Agent, c resources.Cluster) *replica {
	return &replica{Agent: a, cluster: c, agentLock: make(chan struct{}, 1), hadScore: map[ids.Node]bool{}}
}

// Tend starts the copy, checks it, or restarts it. What takes time is told to the log first, so that no takeover waits
// for it.
func (r *replica) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	c := r.reconcile(ctx, v)
	if ctx.Err() == nil {
		r.lastStatus = c
	}
	return c
}

var startingStatus = resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is starting"}

func (r *replica) reconcile(ctx context.Context, v resources.View) resources.ReplicaStatus {
	primary := resources.ReplicaStatus{Is: state.CopyReady, Primary: true, Origin: string(v.Self)}
	switch {
	case r.opt.Cluster == nil || v.Passive && !v.Founded:
		return r.probeWithoutCluster(ctx, primary)
	case r.mayBePromoted && v.Owner == v.Self: // what is wrong with it Monitor says
		needsSetChange := func(p resources.Peer) bool {
			return p.Name != v.Self && p.Complete != (r.exclusionReason(r.clusterView(), p.Name) == "")
		}
		isOutOfSync := func(p resources.Peer) bool { return p.Up && !p.Complete }
		if slices.ContainsFunc(v.Nodes, needsSetChange) || !r.lastMonitorFailed && (slices.ContainsFunc(v.Nodes, isOutOfSync) || time.Since(r.lastMonitorAt) > r.opt.Interval) {
			_, _ = r.monitorAndRecord(ctx)
		}
		return primary
	case r.lastStatus.Is == state.CopyFailed && time.Since(r.lastFailureAt) < r.restartDelay:
		return r.lastStatus
	}
	r.mayBePromoted = false
	code, err := r.monitorAndRecord(ctx)
	if errors.Is(err, resources.ErrUnsure) {
		if !errors.Is(err, resources.ErrNotAsked) {
			r.inconclusiveMonitors++
		}
		if r.inconclusiveMonitors < maxInconclusiveMonitors {
			c := r.lastStatus
			c.Is = cmp.Or(c.Is, state.CopyBusy)
			return c
		}
	}
	r.inconclusiveMonitors = 0
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return r.lastStatus
	case err == nil && isPromotedCode(code):
		return primary
	case err == nil:
		return r.reconcileUnpromoted(ctx, v)
	case v.Passive, !v.Founded && code != codeNotRunning && !r.opt.Supervisor.IsTracked(r.opt.ID): // it may be somebody's primary
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
	case v.Awaits != "" && code == codeNotRunning && !r.opt.Supervisor.IsTracked(r.opt.ID):
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is waiting for " + string(v.Awaits)}
	case code == codeNotRunning && r.mustWaitForPrimary():
		_ = r.setOwnAttribute(ctx, rolePrefix, "") // the start tries again
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is waiting for a primary so that it keeps its replication position"}
	case r.lastStatus.Is != state.CopyFailed && r.lastStatus.Why != startingStatus.Why:
		if code != codeNotRunning || r.opt.Supervisor.IsTracked(r.opt.ID) {
			return r.recordFailure(ctx, err)
		}
		r.cluster.Wake()
		return startingStatus
	case !v.Founded && slices.ContainsFunc(v.Nodes, func(p resources.Peer) bool { return p.Copy.Is == "" || p.Copy.Primary }):
		return startingStatus // a start may replace its data by that of a primary, and nobody has said yet which counts
	}
	if err := r.restart(ctx, code, err); err != nil {
		return r.recordFailure(ctx, err)
	}
	return r.reconcileUnpromoted(ctx, v)
}

// probeWithoutCluster asks the agent without the log: another cluster manager may be at work.
func (r *replica) probeWithoutCluster(ctx context.Context, primary resources.ReplicaStatus) resources.ReplicaStatus {
	opt := r.opt
	opt.Cluster = nil
	a, err := New(opt)
	isPrimary := false
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, r.actionTimeout(ctx, "monitor"))
		defer cancel()
		isPrimary, err = a.isPrimary(ctx)
	}
	switch {
	case err != nil:
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
	case isPrimary:
		return primary
	case opt.Cluster == r.opt.Cluster: // a shadow cluster knows no score, and shows what it would do with any
		return resources.ReplicaStatus{Is: state.CopyReady}
	}
	return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is not a primary, and picket may not start resources on that node"}
}

// reconcileUnpromoted tells the agent of a copy that runs what it has missed, and says whether it could be promoted.
func (r *replica) reconcileUnpromoted(ctx context.Context, v resources.View) resources.ReplicaStatus {
	err := r.withAgentLock(ctx, func() error {
		follows := r.clusterView().followedPromotion(v.Self)
		if !v.Passive {
			if err := r.sendMissedNotifications(ctx); err != nil {
				return err
			}
		}
		return r.checkReplication(ctx, follows) // sendMissedNotifications has checked a newer promotion
	})
	b := r.clusterView()
	c, faulty := b.faultStatus()
	switch {
	case faulty:
		return c
	case errors.Is(err, errReceiving):
		c = resources.ReplicaStatus{Is: state.CopyBusy, Why: err.Error()}
	case err != nil:
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is not following the primary: " + err.Error()}
	case r.usesGTID():
		c = r.gtidStatus(ctx, b)
	default:
		c = b.unpromotedStatus()
	}
	if !b.Founded && len(b.activeNodes()) == len(b.Nodes) || b.Owner == "" && b.Node(b.Self).Complete && c.Is != state.CopyReady {
		time.AfterFunc(electionPollInterval, r.cluster.Wake)
	}
	return c
}

// recordFailure notes a failure of the copy, and has it tended again after a pause.
func (r *replica) recordFailure(ctx context.Context, err error) resources.ReplicaStatus {
	if time.Since(r.lastFailureAt) > restartDelayResetAfter {
		r.restartDelay = 0
	}
	r.restartDelay, r.lastFailureAt = min(max(2*r.restartDelay, minRestartDelay), maxRestartDelay), time.Now()
	time.AfterFunc(r.restartDelay, r.cluster.Wake)
	_ = r.setOwnAttribute(ctx, rolePrefix, "") // the stop tries again
	return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
}

// monitorAndRecord runs a monitor, and notes the role that it finds. The owner keeps the set around it: the agent of a primary may
// give up on a node then, and corrects the scores that were left behind.
func (r *replica) monitorAndRecord(ctx context.Context) (code int, err error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.cluster.View().Config.MonitorTimeout, r.actionTimeout(ctx, "monitor")))
	defer cancel()
	code = codeError
	err = r.withAgentLock(ctx, func() (err error) {
		b := r.clusterView()
		primary, _ := b.primary()
		owns := b.Owner == b.Self && primary == b.Self
		if owns {
			_ = r.excludeLaggingReplicas(ctx) // the agent's own word on a score waits for the log, too
		}
		// Some agents set a score only in a probe.
		_, has := b.score(b.Self)
		probe := b.role(b.Self) == "" || !has && !r.lastMonitorLeftNoScore
		r.shimState.setRecurringMonitor(primary != "")
		code, err = r.runMonitor(ctx, invocation{action: "monitor", probe: probe, expectPrimary: owns})
		r.shimState.setRecurringMonitor(false)
		_, has = r.clusterView().score(b.Self)
		r.lastMonitorLeftNoScore = !has
		switch {
		case owns && (code == codeNotRunning || code == codeFailedPromoted):
			r.crashedEpoch = b.Epoch
		case owns && err == nil && !isPromotedCode(code): // something has restarted it behind the agent's back
			r.crashedEpoch = b.Epoch
			r.recordRunningRole(ctx, b, code)
		case err != nil:
		case owns && isPromotedCode(code):
			if !b.Passive {
				_ = r.sendMissedNotifications(ctx) // the next look tries again
			}
			_ = r.recordFault(ctx, replicationFault{}) // the primary's data counts, whatever it missed as a replica
			r.updateInSyncSet(ctx, b)
		default:
			r.recordRunningRole(ctx, b, code)
		}
		return err
	})
	r.lastMonitorAt, r.lastMonitorFailed = time.Now(), err != nil
	return code, err
}

// recordRunningRole notes the role of a service that runs, whoever has started it. It has the agent's turn.
func (r *replica) recordRunningRole(ctx context.Context, b clusterView, code int) {
	if !r.opt.Supervisor.IsTracked(r.opt.ID) {
		r.opt.Supervisor.RecordStarted(r.opt.ID)
	}
	switch role := b.role(b.Self); {
	case !isPromotedCode(code):
		r.adopted = r.adopted || role == ""
		_ = r.setOwnAttribute(ctx, rolePrefix, unpromotedRole) // the next look tries again
	case role == "" || role == unpromotedRole:
		_ = errors.Join(r.setOwnAttribute(ctx, followsPrefix, ""), r.setOwnAttribute(ctx, rolePrefix, promotionID(b.Self, 0)))
	}
}

// setOwnAttribute writes an attribute of this node's copy, or deletes it for "".
func (r *replica) setOwnAttribute(ctx context.Context, prefix, value string) error {
	k := attributeKey{node: r.opt.Node, name: prefix + r.opt.Instance}
	if value == "" {
		return r.setAttribute(ctx, k, nil)
	}
	return r.setAttribute(ctx, k, &value)
}

func (r *replica) exclusionReason(b clusterView, n ids.Node) string {
	// The mariadb agent's score is the result of an election, and a replica that restarts never gets it back.
	if score, _ := b.score(n); score > 0 && b.followedPromotion(n) == b.role(b.Self) && !r.usesGTID() {
		r.hadScore[n] = true
	}
	return b.exclusionReason(n, r.hadScore[n])
}

// excludeLaggingReplicas takes the nodes out of the set that may miss the next write. One that is not heard loses its score, too: that
// would say nothing of it when it is back.
func (r *replica) excludeLaggingReplicas(ctx context.Context) (err error) {
	b := r.clusterView()
	for _, p := range b.Nodes {
		why := r.exclusionReason(b, p.Name)
		if p.Name == b.Self || !p.Complete || why == "" {
			continue
		}
		if err := r.cluster.Exclude(ctx, p.Name, why, 0); err != nil {
			return fmt.Errorf("cannot remove %s from the in-sync replicas: %w", p.Name, err)
		}
		if name := scorePrefix + b.instance; !p.Up {
			err = errors.Join(err, r.cluster.SetAttribute(ctx, p.Name, name, false, nil), r.cluster.SetAttribute(ctx, p.Name, name, true, nil))
		}
	}
	return err
}

// updateInSyncSet puts the nodes into the set that were fit before a monitor of the primary, and are so after it.
func (r *replica) updateInSyncSet(ctx context.Context, before clusterView) {
	err := errors.Join(r.excludeLaggingReplicas(ctx), r.excludeDisconnected(ctx, before))
	for _, p := range before.Nodes {
		switch b := r.clusterView(); {
		case p.Name == b.Self || b.Node(p.Name).Complete || r.exclusionReason(b, p.Name) != "":
		case r.exclusionReason(before, p.Name) != "":
			r.cluster.Wake()
		default:
			err = errors.Join(err, r.cluster.Include(ctx, p.Name, b.View))
		}
	}
	if err != nil {
		r.log.Debug("the in-sync replicas are not yet recorded in the Raft log", "error", err)
	}
}

// restart starts a copy whose monitor has ended with a code and a failure, after a stop of what may be left of it.
func (r *replica) restart(ctx context.Context, code int, failure error) error {
	if code != codeNotRunning || r.opt.Supervisor.IsTracked(r.opt.ID) {
		if err := r.stopService(ctx, "start"); err != nil {
			return fmt.Errorf("%w; stopping the replica also failed: %w", failure, err)
		}
	}
	return r.runWithNotifications(ctx, notifyEvent{action: "start", node: r.opt.Node}, func(ctx context.Context) error {
		b := r.clusterView()
		_, promotion := b.primary()
		if err := errors.Join(r.setOwnAttribute(ctx, rolePrefix, ""), r.setOwnAttribute(ctx, followsPrefix, "")); err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, cmp.Or(b.Config.StartTimeout, r.actionTimeout(ctx, "start")))
		defer cancel()
		if err := r.Agent.Start(limited, b.Epoch, false); err != nil {
			return err
		}
		r.adopted, r.hasBaseline, r.wasLastPrimary = false, true, false
		r.notifiedActive = slices.DeleteFunc(b.activeNodes(), func(n ids.Node) bool { return n == b.Self })
		if promotion == b.role(b.Self) { // its own, from before a crash
			promotion = ""
		}
		if err := r.checkReplication(ctx, promotion); err != nil {
			return err
		}
		return errors.Join(r.setOwnAttribute(ctx, followsPrefix, promotion), r.setOwnAttribute(ctx, rolePrefix, unpromotedRole))
	})
}

// Start promotes the copy. A primary that runs already is taken as it is.
func (r *replica) Start(ctx context.Context, epoch ids.Epoch, _ bool) error {
	r.epoch.Store(uint64(epoch))
	b := r.clusterView()
	code, err := codeSuccess, error(nil)
	if b.role(b.Self) != unpromotedRole || r.lastMonitorFailed {
		code, err = r.monitorAndRecord(ctx)
		// A primary that is slow to answer is not restarted for that.
		for i := 1; i < maxInconclusiveMonitors && errors.Is(err, resources.ErrUnsure) && ctx.Err() == nil; i++ {
			code, err = r.monitorAndRecord(ctx)
		}
	}
	canTakeOver := func(p resources.Peer) bool {
		return p.Name != b.Self && p.Up && p.Complete && p.Copy.Is == state.CopyReady
	}
	switch i := slices.IndexFunc(b.Nodes, canTakeOver); {
	case isPromotedCode(code) && err == nil, errors.Is(err, resources.ErrUnsure) && b.role(b.Self) == promotionID(b.Self, epoch):
		r.mayBePromoted = true
		return r.withAgentLock(ctx, func() error { return r.excludeLaggingReplicas(ctx) })
	case r.crashedEpoch == epoch && i >= 0: // it may come back with less than the others have, and would have them follow that
		return fmt.Errorf("the primary crashed on this node and may have lost writes that the replica on %s has", b.Nodes[i].Name)
	case err != nil:
		if err := r.restart(ctx, code, err); err != nil {
			return err
		}
	}
	clear(r.hadScore)
	r.crashedEpoch = 0
	err = r.runWithNotifications(ctx, notifyEvent{action: "promote", node: b.Self}, func(ctx context.Context) error {
		if err := r.excludeLaggingReplicas(ctx); err != nil {
			return err
		}
		r.mayBePromoted = true // from here on a stop has to demote it
		if err := r.runServiceAction(ctx, "promote"); err != nil {
			return err
		}
		r.wasLastPrimary = false
		return r.setOwnAttribute(ctx, rolePrefix, promotionID(b.Self, epoch))
	})
	if err == nil {
		err = r.Monitor(ctx)
	}
	if err != nil {
		return err
	}
	return r.withAgentLock(ctx, func() error { return r.excludeLaggingReplicas(ctx) })
}

// Monitor checks that the copy is the primary.
func (r *replica) Monitor(ctx context.Context) error {
	code, err := r.monitorAndRecord(ctx)
	if err == nil && !isPromotedCode(code) {
		return fmt.Errorf("%s is running but is not promoted", r.name())
	}
	return err
}

// Stop demotes the copy, and stops it unless it runs unpromoted after that. It ignores the owner in the
// view, which names no owner while a restarted daemon has not read the log.
func (r *replica) Stop(ctx context.Context) error {
	defer r.beginTeardown()()
	if !r.mayBePromoted && r.provesNotPromoted(r.monitorExitCode(ctx)) {
		return nil
	}
	return r.demote(ctx)
}

// CleanUp demotes a copy that is a primary, or was one when Tend last looked. It leaves any other failed copy to Tend,
// because the agent pgsqlms cannot stop the remains of a crash, and that must not keep the node from joining.
func (r *replica) CleanUp(ctx context.Context) error {
	defer r.beginTeardown()()
	if !r.mayBePromoted {
		if code, b := r.monitorExitCode(ctx), r.clusterView(); r.provesNotPromoted(code) || b.Owner != b.Self && !isPromotedCode(code) && !r.lastStatus.Primary {
			return nil
		}
	}
	return r.demote(ctx)
}

// provesNotPromoted reports whether the exit code of a monitor shows that no primary runs. An error or a timeout does not.
func (r *replica) provesNotPromoted(code int) bool {
	return code == codeSuccess || code == codeDegraded || code == codeNotRunning && !r.opt.Supervisor.IsTracked(r.opt.ID)
}

func (r *replica) demote(ctx context.Context) error {
	b := r.clusterView()
	r.mayBePromoted, r.lastStatus = false, resources.ReplicaStatus{}
	e := notifyEvent{action: "demote", node: b.Self}
	if r.crashedEpoch == b.Epoch && b.Owner == b.Self {
		e.nextAction = "promote"
	}
	half, cancel := withTimeoutFraction(ctx, 2, time.Hour)
	defer cancel()
	down := false
	err := r.runWithNotifications(half, e, func(ctx context.Context) error {
		if err := r.runServiceAction(ctx, "demote"); err != nil {
			return err
		}
		switch code := r.monitorExitCode(ctx); code {
		case codeSuccess, codeDegraded:
			if e.nextAction == "" { // after a crash, a disconnected replica must still be able to take over
				r.recordBinlogEnd(ctx, b.role(b.Self))
				if primary, _ := b.primary(); primary == b.Self {
					r.wasLastPrimary = true
				}
			}
			return r.setOwnAttribute(ctx, rolePrefix, unpromotedRole)
		case codeNotRunning:
			down = true
			return r.setOwnAttribute(ctx, rolePrefix, "")
		default:
			return fmt.Errorf("%s: demote succeeded, but monitor exited with code %d (%s)", r.name(), code, describeExitCode(code))
		}
	})
	if err != nil {
		r.log.Warn("failed to demote the replica; stopping it instead", "code", reason.ReplicaActionFailed, "error", err)
	} else if !down {
		return nil
	}
	return r.stopService(ctx, "")
}

// monitorExitCode returns the exit code of a monitor that has a part of the time. It writes nothing.
func (r *replica) monitorExitCode(ctx context.Context) int {
	ctx, cancel := withTimeoutFraction(ctx, 3, r.actionTimeout(ctx, "monitor"))
	defer cancel()
	out, err := r.invoke(ctx, invocation{action: "monitor"})
	if err != nil {
		return codeError
	}
	return out.Code
}

// Halt stops the copy.
func (r *replica) Halt(ctx context.Context) error {
	if r.opt.Cluster == nil {
		return nil
	}
	r.lastStatus = resources.ReplicaStatus{}
	return r.stopService(ctx, "")
}

func (r *replica) stopService(ctx context.Context, nextAction string) error {
	defer r.beginTeardown()()
	return r.runWithNotifications(ctx, notifyEvent{"stop", r.opt.Node, nextAction}, func(ctx context.Context) error {
		if err := r.Agent.Stop(ctx); err != nil {
			return err
		}
		return errors.Join(r.setOwnAttribute(ctx, rolePrefix, ""), r.setOwnAttribute(ctx, followsPrefix, ""))
	})
}

// beginTeardown has the agent's writes not wait for a log that does not answer, until the result is called.
func (r *replica) beginTeardown() (done func()) {
	if r.shimState.tearingDown.Swap(true) {
		return func() {}
	}
	r.shimState.logUnavailable.Store(false)
	return func() { r.shimState.tearingDown.Store(false) }
}
