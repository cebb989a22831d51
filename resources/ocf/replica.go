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
	"github.com/picket-ha/picket/resources/process"
)

const (
	// The delay between the failure of a replica and its next start doubles from minRestartDelay up to
	// maxRestartDelay. It is reset once restartDelayResetAfter has passed without a failure.
	minRestartDelay, maxRestartDelay, restartDelayResetAfter = 500 * time.Millisecond, time.Minute, 10 * time.Minute
	// maxInconclusiveMonitors is the number of consecutive inconclusive monitors that count as a failure, as
	// for any other resource.
	maxInconclusiveMonitors = 3
	// electionPollInterval is the time between monitors while the agents elect a primary. Some agents need
	// several monitors for that.
	electionPollInterval = time.Second
)

// replica is the local instance of a promotable resource. It implements [resources.Replica].
type replica struct {
	*Agent
	cluster   resources.Cluster
	server    server        // nil if only the agent can read the service's data
	agentLock chan struct{} // semaphore that serializes calls to the agent

	// The following fields are guarded by agentLock.
	notifiedActive []ids.Node // active nodes as last reported to the agent
	hasBaseline    bool       // notifiedActive has been initialized
	adopted        bool       // the service was found already running unpromoted
	// notifiedDemotion is the ID of a promotion whose end the agent has been notified of. It is cleared once
	// the Raft log has recorded that.
	notifiedDemotion string
	// wasLastPrimary is set from a clean demotion until the replica restarts or any node is promoted. During
	// that time, no other replica can have newer data.
	wasLastPrimary bool

	// The following fields need no lock. Only the methods of resources.Replica and CleanUp use them, and those
	// calls never overlap.
	mayBePromoted bool      // Start has promoted the replica, or tried to, since the last Stop
	crashedEpoch  ids.Epoch // epoch in which the primary was found to have crashed
	// hadScore holds the nodes that have had a positive score while following this node's current promotion.
	hadScore               map[ids.Node]bool
	lastMonitorAt          time.Time // when the last monitor ended
	lastMonitorLeftNoScore bool
	lastMonitorFailed      bool
	lastStatus             resources.ReplicaStatus
	inconclusiveMonitors   int
	restartDelay           time.Duration
	lastFailureAt          time.Time
}

var (
	_ resources.Replica        = (*replica)(nil)
	_ resources.Answerer       = (*replica)(nil)
	_ resources.Cleaner        = (*replica)(nil)
	_ resources.IntervalSetter = (*replica)(nil)
)

func newReplica(a *Agent, c resources.Cluster) *replica {
	r := &replica{Agent: a, cluster: c, agentLock: make(chan struct{}, 1), hadScore: map[ids.Node]bool{}}
	if newServer := servers[a.opt.Provider+":"+a.opt.Agent]; newServer != nil {
		r.server = newServer(r)
	}
	return r
}

// Tend implements [resources.Replica]. It starts, monitors or restarts the local replica and returns its
// status. Before a slow operation such as a start, it first returns a busy or failed status and acts in the
// next call, so that the Raft log shows the status and no failover waits for this replica.
func (r *replica) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	c := r.reconcile(ctx, v)
	if ctx.Err() == nil {
		r.lastStatus = c
	}
	return c
}

var startingStatus = resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is starting"}

// reconcile does the work of Tend.
func (r *replica) reconcile(ctx context.Context, v resources.View) resources.ReplicaStatus {
	primary := resources.ReplicaStatus{Is: state.CopyReady, Primary: true, Origin: string(v.Self)}
	if v.Owner == v.Self {
		primary.Unreplicated = r.switchoverLoss()
	}
	switch {
	case r.opt.Cluster == nil || v.Passive && !v.Founded:
		return r.probeWithoutRaftLog(ctx, primary)
	case r.mayBePromoted && v.Owner == v.Self: // Monitor reports any problem with the primary.
		needsSetChange := func(p resources.Peer) bool {
			return p.Name != v.Self && p.Complete != (r.exclusionReason(r.clusterView(), p.Name) == "")
		}
		isOutOfSync := func(p resources.Peer) bool { return p.Up && !p.Complete }
		if slices.ContainsFunc(v.Nodes, needsSetChange) || !r.lastMonitorFailed && (slices.ContainsFunc(v.Nodes, isOutOfSync) || time.Since(r.lastMonitorAt) > r.monitorInterval()) {
			_, _ = r.monitorAndRecordRole(ctx)
		}
		return primary
	case r.lastStatus.Is == state.CopyFailed && time.Since(r.lastFailureAt) < r.restartDelay:
		return r.lastStatus
	}
	r.mayBePromoted = false
	code, err := r.monitorAndRecordRole(ctx)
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
	v.Passive = v.Passive || r.cluster.View().Passive // Maintenance mode may have begun during the monitor.
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return r.lastStatus
	case err == nil && isPromotedCode(code):
		if !v.Founded {
			return r.initialStatus(ctx, primary)
		}
		return primary
	case err == nil, r.outlivesMonitor(ctx):
		return r.reconcileUnpromoted(ctx, v)
	case v.Passive, !v.Founded && code != codeNotRunning && !r.opt.Supervisor.IsTracked(r.opt.ID):
		// The service may be a primary that picket does not manage.
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
	case v.Awaits != "" && code == codeNotRunning && !r.opt.Supervisor.IsTracked(r.opt.ID):
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is waiting for " + string(v.Awaits)}
	case code == codeNotRunning && r.mustWaitForPrimary():
		_ = r.setOwnAttribute(ctx, rolePrefix, "") // If this write fails, the start repeats it.
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is waiting for a primary so that it keeps its replication position"}
	case r.lastStatus.Is != state.CopyFailed && r.lastStatus.Why != startingStatus.Why:
		if code != codeNotRunning || r.opt.Supervisor.IsTracked(r.opt.ID) {
			return r.recordFailure(ctx, err)
		}
		r.cluster.Wake()
		return startingStatus
	case !v.Founded && slices.ContainsFunc(v.Nodes, r.clusterView().mayHavePrimaryWithData):
		// A start may overwrite the local data with that of a primary, and it is not yet decided whose data is
		// authoritative.
		return startingStatus
	}
	if err := r.stopAfterFailure(ctx, code, err); err != nil {
		return r.recordFailure(ctx, err)
	}
	if r.cluster.View().Passive { // An administrator may be replacing the data by now.
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
	}
	if err := r.startUnpromoted(ctx); err != nil {
		return r.recordFailure(ctx, err)
	}
	return r.reconcileUnpromoted(ctx, v)
}

// probeWithoutRaftLog probes the agent without giving it access to the Raft log, because another cluster
// manager may be in control. It returns primary if the service is promoted.
func (r *replica) probeWithoutRaftLog(ctx context.Context, primary resources.ReplicaStatus) resources.ReplicaStatus {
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
	case opt.Cluster == r.opt.Cluster:
		// In shadow mode no score is known, so the replica is reported as ready to show what picket would do.
		return resources.ReplicaStatus{Is: state.CopyReady}
	}
	return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replica is not a primary, and picket may not start resources on that node"}
}

// reconcileUnpromoted sends missed notifications to a replica that runs unpromoted, and returns a status that
// says whether the replica may be promoted.
func (r *replica) reconcileUnpromoted(ctx context.Context, v resources.View) resources.ReplicaStatus {
	err := r.withAgentLock(ctx, func() error {
		follows := r.clusterView().followedPromotion(v.Self)
		if !v.Passive {
			if err := r.sendMissedNotifications(ctx); err != nil {
				return err
			}
		}
		_ = r.updateLastPrimary(ctx)                  // The next call tries again.
		return r.recordReplicationState(ctx, follows) // sendMissedNotifications has already checked any newer promotion.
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
	switch {
	case !b.Founded:
		c = r.initialStatus(ctx, c)
	case b.Owner == "" && b.Node(b.Self).Complete && c.Is == state.CopyReady:
		if err := r.checkNewest(ctx); errors.As(err, &behindError{}) { // The node leaves the in-sync set, unless it is the last.
			c = resources.ReplicaStatus{Is: state.CopyLost, Cause: state.CauseBehindStop, Why: err.Error()}
		} else if err != nil {
			c = resources.ReplicaStatus{Is: state.CopyBusy, Why: err.Error()}
		}
	}
	if !b.Founded && len(b.reachableReplicaNodes()) == len(b.Nodes) || b.Owner == "" && b.Node(b.Self).Complete && c.Is != state.CopyReady {
		time.AfterFunc(electionPollInterval, r.cluster.Wake)
	}
	return c
}

// recordFailure records a failure of the replica, schedules the next call of Tend after the restart delay, and
// returns the failed status.
func (r *replica) recordFailure(ctx context.Context, err error) resources.ReplicaStatus {
	if time.Since(r.lastFailureAt) > restartDelayResetAfter {
		r.restartDelay = 0
	}
	r.restartDelay, r.lastFailureAt = min(max(2*r.restartDelay, minRestartDelay), maxRestartDelay), time.Now()
	time.AfterFunc(r.restartDelay, r.cluster.Wake)
	_ = r.setOwnAttribute(ctx, rolePrefix, "") // If this write fails, the stop repeats it.
	return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
}

// monitorAndRecordRole runs a monitor and records the role that it finds. On the owner, it updates the in-sync set
// both before and after the monitor, because that is when the primary's agent may give up on a replica and when
// it corrects stale scores.
func (r *replica) monitorAndRecordRole(ctx context.Context) (code int, err error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.cluster.View().Config.MonitorTimeout, r.actionTimeout(ctx, "monitor")))
	defer cancel()
	code = codeError
	err = r.withAgentLock(ctx, func() (err error) {
		b := r.clusterView()
		primary, _ := b.primary()
		owns := b.Owner == b.Self && primary == b.Self
		if owns {
			// If this fails, setAttribute still excludes a node before the agent can revoke its score.
			_ = r.excludeLaggingReplicas(ctx)
		}
		// Some agents set a score only during a probe.
		_, has := b.score(b.Self)
		probe := b.role(b.Self) == "" || !has && !r.lastMonitorLeftNoScore
		r.shimState.setRecurringMonitor(primary != "")
		monitor := invocation{action: "monitor", probe: probe, expectPrimary: owns}
		code, err = r.runMonitor(ctx, monitor)
		if owns && code == codeError && !errors.Is(err, resources.ErrUnsure) {
			code, err = r.recheckForCrash(ctx, monitor, err)
		}
		r.shimState.setRecurringMonitor(false)
		_, has = r.clusterView().score(b.Self)
		r.lastMonitorLeftNoScore = !has
		switch {
		case owns && isCrashCode(code):
			r.crashedEpoch = b.Epoch
		case owns && err == nil && !isPromotedCode(code): // Something other than the agent has restarted the service.
			r.crashedEpoch = b.Epoch
			r.recordRunningRole(ctx, b, code)
		case err != nil:
		case owns && isPromotedCode(code):
			// The next monitor repeats whatever fails here.
			_ = errors.Join(r.recordLastPrimary(ctx, lastPrimary{Node: b.Self}), r.recordSource(ctx, b.role(b.Self), position{}, true))
			if !b.Passive {
				_ = r.sendMissedNotifications(ctx)
			}
			_ = r.recordFault(ctx, replicationFault{}) // The primary's data is authoritative, whatever it missed as a replica.
			r.updateInSyncSet(ctx, b)
		default:
			r.recordRunningRole(ctx, b, code)
		}
		return err
	})
	r.lastMonitorAt, r.lastMonitorFailed = time.Now(), err != nil
	return code, err
}

// recheckForCrash repeats a monitor of the primary that has failed with a generic error, which is all that an agent can report
// if the service crashes between two of its queries. It returns that failure unless the second monitor shows a crash.
func (r *replica) recheckForCrash(ctx context.Context, monitor invocation, failure error) (code int, err error) {
	if ctx.Err() != nil {
		return codeError, failure
	}
	out, err := r.invoke(ctx, monitor)
	if err != nil || !isCrashCode(out.Code) {
		return codeError, failure
	}
	return out.Code, r.actionError("monitor", out)
}

// recordRunningRole records the role of a running service, regardless of who started it. The caller must hold
// agentLock.
func (r *replica) recordRunningRole(ctx context.Context, b clusterView, code int) {
	if !r.opt.Supervisor.IsTracked(r.opt.ID) {
		r.opt.Supervisor.RecordStarted(r.opt.ID)
	}
	switch role := b.role(b.Self); {
	case !isPromotedCode(code):
		r.adopted = r.adopted || role == ""
		_ = r.setOwnAttribute(ctx, rolePrefix, unpromotedRole) // The next monitor tries again.
	case role == "" || role == unpromotedRole:
		_ = errors.Join(r.setOwnAttribute(ctx, followsPrefix, ""), r.setOwnAttribute(ctx, rolePrefix, promotionID(b.Self, 0)))
	}
}

// setOwnAttribute sets the attribute of the local replica that has the given prefix, until the node reboots. An
// empty value deletes the attribute.
func (r *replica) setOwnAttribute(ctx context.Context, prefix, value string) error {
	k := attributeKey{node: r.opt.Node, name: prefix + r.opt.Instance}
	if value == "" {
		return r.setAttribute(ctx, k, nil)
	}
	return r.setAttribute(ctx, k, &value)
}

// exclusionReason returns why node n must not be in the in-sync set, or "" if it may be. As a side effect, it
// updates hadScore.
func (r *replica) exclusionReason(b clusterView, n ids.Node) string {
	// The mariadb agent's score is the result of an election, and a replica that restarts never gets it back.
	if score, _ := b.score(n); score > 0 && b.followedPromotion(n) == b.role(b.Self) && !r.usesGTID() {
		r.hadScore[n] = true
	}
	return b.exclusionReason(n, r.hadScore[n])
}

// excludeLaggingReplicas removes from the in-sync set the nodes that may miss the next write. It also deletes
// the score of an unreachable node, because that score would be stale when the node returns.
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

// updateInSyncSet updates the in-sync set after a successful monitor of the primary; before is the view from
// before that monitor. It removes the nodes that no longer qualify, and adds those that qualified both before
// and after the monitor.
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

// stopAfterFailure stops whatever may be left of a replica whose monitor returned the given exit code and failure.
func (r *replica) stopAfterFailure(ctx context.Context, code int, failure error) error {
	if code != codeNotRunning || r.opt.Supervisor.IsTracked(r.opt.ID) {
		if err := r.stopService(ctx, "start"); err != nil {
			return fmt.Errorf("%w; stopping the replica also failed: %w", failure, err)
		}
	}
	return nil
}

// startUnpromoted starts a stopped replica.
func (r *replica) startUnpromoted(ctx context.Context) error {
	return r.runWithNotifications(ctx, notifyEvent{action: "start", node: r.opt.Node}, func(ctx context.Context) error {
		b := r.clusterView()
		_, promotion := b.primary()
		if err := errors.Join(r.setOwnAttribute(ctx, rolePrefix, ""), r.setOwnAttribute(ctx, followsPrefix, "")); err != nil {
			return err
		}
		if r.mustStartDetached() {
			if err := r.saveSource(ctx, false); err != nil {
				return err
			}
		}
		limited, cancel := context.WithTimeout(ctx, cmp.Or(b.Config.StartTimeout, r.actionTimeout(ctx, "start")))
		defer cancel()
		if err := r.Agent.Start(limited, b.Epoch, false); err != nil {
			return err
		}
		r.adopted, r.hasBaseline, r.wasLastPrimary = false, true, false
		r.notifiedActive = slices.DeleteFunc(b.reachableReplicaNodes(), func(n ids.Node) bool { return n == b.Self })
		if promotion == b.role(b.Self) { // The promotion is this node's own, from before a crash.
			promotion = ""
		}
		if err := r.recordReplicationState(ctx, promotion); err != nil {
			return err
		}
		return errors.Join(r.setOwnAttribute(ctx, followsPrefix, promotion), r.setOwnAttribute(ctx, rolePrefix, unpromotedRole))
	})
}

// Start promotes the replica, starting it first if necessary. A primary that is already running is adopted as
// it is.
func (r *replica) Start(ctx context.Context, epoch ids.Epoch, _ bool) error {
	r.epoch.Store(uint64(epoch))
	b := r.clusterView()
	code, err := codeSuccess, error(nil)
	if b.role(b.Self) != unpromotedRole || r.lastMonitorFailed {
		code, err = r.monitorAndRecordRole(ctx)
		// A slow response alone is no reason to restart a primary.
		for i := 1; i < maxInconclusiveMonitors && errors.Is(err, resources.ErrUnsure) && ctx.Err() == nil; i++ {
			code, err = r.monitorAndRecordRole(ctx)
		}
	}
	switch i := slices.IndexFunc(b.Nodes, b.canTakeOver); {
	case isPromotedCode(code) && err == nil, errors.Is(err, resources.ErrUnsure) && b.role(b.Self) == promotionID(b.Self, epoch):
		r.mayBePromoted = true
		if err == nil { // An earlier daemon may have begun the promotion.
			r.opt.Supervisor.RecordPromotionEnded(r.opt.ID)
		}
		return r.withAgentLock(ctx, func() error { return r.excludeLaggingReplicas(ctx) })
	case i >= 0 && (r.crashedEpoch == epoch || err != nil && r.wasInterrupted(ctx)):
		// A crashed primary may come back with less data than the other replicas have, and would make them
		// follow it.
		return crashError(b.Nodes[i].Name)
	case err != nil:
		if err := r.restartUnpromoted(ctx, code, err); err != nil {
			return err
		}
	}
	if err := r.checkNewest(ctx); err != nil { // The grant may rest on older reports, and a restart in place rests on none.
		return err
	}
	clear(r.hadScore)
	r.crashedEpoch = 0
	err = r.runWithNotifications(ctx, notifyEvent{action: "promote", node: b.Self}, func(ctx context.Context) error {
		if err := r.excludeLaggingReplicas(ctx); err != nil {
			return err
		}
		if err := r.recordBase(ctx, promotionID(b.Self, epoch)); err != nil {
			return err
		}
		if err := r.promote(ctx); err != nil {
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

// restartUnpromoted restarts the owner's replica, whose monitor returned the given exit code and failure.
func (r *replica) restartUnpromoted(ctx context.Context, code int, failure error) error {
	if code == codeFailedPromoted && r.hasCrashed(r.clusterView()) { // PAF cannot stop a crashed primary, but recovers it for a demotion.
		if err := r.demote(ctx); err != nil {
			return err
		}
		if code, failure = r.monitorAndRecordRole(ctx); failure == nil {
			return nil
		}
	}
	if err := r.stopAfterFailure(ctx, code, failure); err != nil {
		return err
	}
	return r.startUnpromoted(ctx)
}

// hasCrashed reports whether this node is the owner and its primary has crashed since the grant.
func (r *replica) hasCrashed(b clusterView) bool {
	return b.Owner == b.Self && r.crashedEpoch == b.Epoch
}

// promote runs the promote action. The promotion counts as unfinished until a monitor confirms it, unless the agent itself reports
// a failure. PAF does that whenever another replica is ahead, and a restart would make this one forget its position.
func (r *replica) promote(ctx context.Context) error {
	wasUnfinished := r.opt.Supervisor.MayBePromoting(r.opt.ID)
	if err := r.opt.Supervisor.RecordPromoting(r.opt.ID); err != nil {
		return err
	}
	r.mayBePromoted = true // From here on, Stop must demote the replica.
	err := r.runServiceAction(ctx, process.ActionPromote)
	var failure *process.Failure
	if errors.As(err, &failure) && failure.Code <= codeNotRunning && !wasUnfinished {
		r.opt.Supervisor.RecordPromotionEnded(r.opt.ID)
	}
	return err
}

// Monitor returns nil if the replica is running as the primary.
func (r *replica) Monitor(ctx context.Context) error {
	code, err := r.monitorAndRecordRole(ctx)
	if err == nil && !isPromotedCode(code) {
		return fmt.Errorf("%s is running but is not promoted", r.name())
	}
	if err == nil {
		r.opt.Supervisor.RecordPromotionEnded(r.opt.ID)
	}
	return err
}

// Stop demotes the replica, and stops it unless it then runs unpromoted. It does not rely on the owner in the
// view, because the view names no owner until a restarted daemon has read the Raft log.
func (r *replica) Stop(ctx context.Context) error {
	defer r.beginBestEffortWrites()()
	if !r.mustDemote() && r.provesNotPromoted(r.monitorExitCode(ctx)) {
		return nil
	}
	return r.demote(ctx)
}

// CleanUp implements [resources.Cleaner]. It demotes a replica that is a primary, or was one at the last call
// of Tend. It leaves any other failed replica to Tend, because the agent pgsqlms cannot stop the remains of a
// crash, and that must not keep the node from joining.
func (r *replica) CleanUp(ctx context.Context) error {
	defer r.beginBestEffortWrites()()
	if !r.mustDemote() {
		if code, b := r.monitorExitCode(ctx), r.clusterView(); r.provesNotPromoted(code) || b.Owner != b.Self && !isPromotedCode(code) && !r.lastStatus.Primary {
			return nil
		}
	}
	return r.demote(ctx)
}

// mustDemote reports whether a stop must demote the replica whatever a monitor says. A promotion continues after its daemon
// has exited, and the server may complete it even after the agent has been terminated.
func (r *replica) mustDemote() bool {
	return r.mayBePromoted || r.opt.Supervisor.MayBePromoting(r.opt.ID)
}

// provesNotPromoted reports whether the exit code of a monitor proves that no primary runs on this node. An
// error or a timeout does not.
func (r *replica) provesNotPromoted(code int) bool {
	return code == codeSuccess || code == codeDegraded || code == codeNotRunning && !r.opt.Supervisor.IsTracked(r.opt.ID)
}

// demote demotes the replica, using at most half of the remaining time. It stops the service if the demotion
// fails, leaves it not running, or follows a promotion that was never seen to complete.
func (r *replica) demote(ctx context.Context) error {
	b := r.clusterView()
	// A recovery runs the service as a primary. The view alone does not permit that, because it may describe an earlier boot.
	mayRecover := r.mayBePromoted && b.Owner == b.Self && !r.hasCrashed(b)
	r.mayBePromoted, r.lastStatus = false, resources.ReplicaStatus{}
	e := notifyEvent{action: "demote", node: b.Self}
	if r.hasCrashed(b) {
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
			if e.nextAction == "" { // After a crash, a disconnected replica must still be able to take over.
				r.recordLogEnd(ctx, b.role(b.Self))
				if primary, _ := b.primary(); primary == b.Self {
					r.wasLastPrimary = true
					_ = r.recordLastPrimary(ctx, lastPrimary{Node: b.Self, Demoted: true}) // Tend tries again.
				}
			}
			return r.setOwnAttribute(ctx, rolePrefix, unpromotedRole)
		case codeNotRunning:
			down = true
			if primary, _ := b.primary(); primary == b.Self && e.nextAction == "" && !r.lastMonitorFailed { // This agent demotes by stopping.
				_ = r.recordLastPrimary(ctx, lastPrimary{Node: b.Self, Demoted: true})
			}
			return r.setOwnAttribute(ctx, rolePrefix, "")
		default:
			return fmt.Errorf("%s: demote succeeded, but monitor exited with code %d (%s)", r.name(), code, describeExitCode(code))
		}
	})
	// The primary may have crashed since its last monitor. A demotion that hung leaves no time to find out.
	if mayRecover && err != nil && half.Err() == nil && r.monitorExitCode(ctx) == codeFailedPromoted {
		r.crashedEpoch = b.Epoch
		return r.demote(ctx)
	}
	if err != nil {
		r.log.Warn("failed to demote the replica; stopping it instead", "code", reason.ReplicaActionFailed, "error", err)
	} else if !down && !r.opt.Supervisor.MayBePromoting(r.opt.ID) { // Agents do nothing to demote a server that is not a primary yet.
		return nil
	}
	return r.stopService(ctx, "")
}

// monitorExitCode runs a monitor with at most a third of the remaining time and returns its exit code, or
// codeError if the agent could not be run to completion. It does not record the result.
func (r *replica) monitorExitCode(ctx context.Context) int {
	ctx, cancel := withTimeoutFraction(ctx, 3, r.actionTimeout(ctx, "monitor"))
	defer cancel()
	out, err := r.invoke(ctx, invocation{action: "monitor"})
	if err != nil {
		return codeError
	}
	return out.Code
}

// Halt implements [resources.Replica]. It stops the local replica.
func (r *replica) Halt(ctx context.Context) error {
	if r.opt.Cluster == nil {
		return nil
	}
	r.lastStatus = resources.ReplicaStatus{}
	return r.stopService(ctx, "")
}

// stopService stops the service, with notifications, and deletes the replica's role and follows attributes. If
// nextAction is not empty, the notifications announce it as the action that follows.
func (r *replica) stopService(ctx context.Context, nextAction string) error {
	defer r.beginBestEffortWrites()()
	return r.runWithNotifications(ctx, notifyEvent{"stop", r.opt.Node, nextAction}, func(ctx context.Context) error {
		if err := r.Agent.Stop(ctx); err != nil {
			return err
		}
		r.opt.Supervisor.RecordPromotionEnded(r.opt.ID)
		return errors.Join(r.setOwnAttribute(ctx, rolePrefix, ""), r.setOwnAttribute(ctx, followsPrefix, ""))
	})
}

// beginBestEffortWrites makes attribute writes best-effort until done is called, so that an unavailable Raft log cannot
// block a demotion or a stop. Calls may be nested.
func (r *replica) beginBestEffortWrites() (done func()) {
	if r.shimState.tearingDown.Swap(true) {
		return func() {}
	}
	r.shimState.logUnavailable.Store(false)
	return func() { r.shimState.tearingDown.Store(false) }
}
