package replicas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kinds"
)

const (
	// commitTimeout limits the wait for a replica's report to be committed. retryDelay is the delay after a
	// report has failed or a step has given way to a demotion.
	commitTimeout = 2 * time.Second
	retryDelay    = 200 * time.Millisecond
	// idleInterval is the delay of a reconciler that has no replica to manage, and haltRetryDelay is the delay
	// after a removed replica has failed to stop.
	idleInterval   = time.Hour
	haltRetryDelay = 5 * time.Second
)

// reconciler manages this node's replica of one resource. It serializes the calls on the replica and reports
// the replica's status to the Raft log. It also implements resources.Cluster for that replica.
type reconciler struct {
	*Replicas
	id        ids.Resource
	startOnce sync.Once
	callLock  chan struct{} // semaphore that is held during a call on the replica
	wakeCh    chan struct{}
	// nextRestartRequest is guarded by callLock.
	nextRestartRequest time.Duration

	mu               sync.Mutex
	local            localReplica
	lastView         resources.View     // the view for which the reconciler was last woken
	cancelStep       context.CancelFunc // cancels the step in progress
	pendingDemotions int                // demotions that are waiting for callLock or running
	// unresolvedIncludes lists the Include commands whose outcome was unknown when Include returned.
	unresolvedIncludes []state.ReplicaSet
}

// localReplica is a replica together with its configuration and last known state.
type localReplica struct {
	resources.Replica // nil if there is no replica
	conf              state.ResourceConfig
	lastStatus        resources.ReplicaStatus
	halted, passive   bool
	tended            bool           // Tend has been called, so even an interrupted step may have started the replica
	laterClones       []ids.Resource // the clones that start after this one
	// checkedUntil is when lastStatus is outdated. It is zero once the replica is being stopped or demoted.
	checkedUntil time.Duration
	// measured is the latest measurement that this replica took as a primary.
	measured lagMeasurement
	// lag is the primary's latest report on this replica, which is valid until lagUntil.
	lag      lagReport
	lagUntil time.Duration
}

func (rec *reconciler) snapshot() localReplica {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.local
}

func (rec *reconciler) update(mutate func(*localReplica)) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	mutate(&rec.local)
}

// View returns the current view of the resource according to the Raft log.
func (rec *reconciler) View() resources.View {
	s := rec.opts.Cluster.State()
	return rec.plan(&s, rec.id).View
}

// Wake causes the replica to be reconciled soon.
func (rec *reconciler) Wake() { cluster.Wake(rec.wakeCh) }

// wakeIfChanged wakes the reconciler if the state of other nodes, the configuration or the required action has
// changed. It ignores the values that replicas write while they are being reconciled, such as attributes and
// scores. Otherwise agents would wake each other forever.
func (rec *reconciler) wakeIfChanged() {
	s := rec.opts.Cluster.State()
	p := rec.plan(&s, rec.id)
	v := p.View
	v.Attributes = nil
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Name == v.Self {
			n.Copy = state.Copy{}
		} else {
			n.Copy.Score, n.Copy.Position, n.Behind = 0, state.Position{}, state.OutOfSyncNode{}
		}
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if !reflect.DeepEqual(v, rec.lastView) || p.Wanted != (rec.local.Replica != nil) ||
		p.Wanted && (!reflect.DeepEqual(p.Config, rec.local.conf) || p.MustStop() != rec.local.halted) {
		rec.lastView = v
		rec.Wake()
	}
}

// run reconciles the replica periodically and whenever it is woken, until ctx is done.
func (rec *reconciler) run(ctx context.Context) {
	for ctx.Err() == nil {
		t := time.NewTimer(rec.reconcile(ctx))
		select {
		case <-ctx.Done():
		case <-rec.wakeCh:
		case <-t.C:
		}
		t.Stop()
	}
}

// lock acquires callLock, which gives the caller exclusive access to the replica. It fails if ctx is done
// first.
func (rec *reconciler) lock(ctx context.Context) (unlock func(), err error) {
	select {
	case rec.callLock <- struct{}{}:
		return func() { <-rec.callLock }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%s is still busy with an earlier call: %w", rec.id, ctx.Err())
	}
}

// interruptStep cancels the step that is in progress, if any.
func (rec *reconciler) interruptStep() {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if rec.cancelStep != nil {
		rec.cancelStep()
	}
}

// reconcile moves the replica one step toward its desired state, reports its status to the Raft log, and
// returns the delay until the next call. The status from an interrupted step is discarded.
func (rec *reconciler) reconcile(ctx context.Context) time.Duration {
	unlock, err := rec.lock(ctx)
	if err != nil {
		return idleInterval
	}
	// Read the state under callLock, so that no promotion can happen between this read and the check of the
	// replica.
	s := rec.opts.Cluster.State()
	p := rec.plan(&s, rec.id)
	if !p.Wanted || !rec.isAnnounced(&s) {
		defer unlock()
		return rec.retireReplica(ctx, &s)
	}
	stepCtx, cancel := context.WithTimeout(ctx, stepTimeout(&s, p.Config))
	rec.mu.Lock()
	rec.cancelStep = cancel
	demotionPending := rec.pendingDemotions > 0
	rec.mu.Unlock()
	if demotionPending {
		cancel()
		unlock()
		return retryDelay
	}
	began, next := rec.opts.Clock(), cmp.Or(p.Config.Monitor, time.Second)
	stop := p.MustStop()
	if stop {
		if delay := rec.stopDelay(p.View.Group); delay > 0 {
			stop, next = false, min(next, delay)
		}
	}
	status := rec.step(stepCtx, p, stop)
	rec.restartForNewAddress(stepCtx, p.View, status)
	interrupted := errors.Is(stepCtx.Err(), context.Canceled)
	cancel()
	if interrupted {
		unlock()
		return retryDelay
	}
	until := rec.opts.Clock() + checkLifetime(p.Config) + p.Config.MonitorTimeout
	rec.update(func(m *localReplica) { m.recordCheck(status, p.View.Epoch, began, until) })
	unlock()
	if err := rec.reportStatus(ctx, p, status); err != nil {
		rec.opts.Log.Debug("failed to record the state of a replica in the Raft log; will retry", "resource", rec.id, "err", err)
		return retryDelay
	}
	rec.reportLag(ctx, status)
	rec.recordConfirmed(ctx, p, status)
	return next
}

// stepTimeout returns the time limit for one step, which may both stop and start the replica.
func stepTimeout(s *state.State, c state.ResourceConfig) time.Duration {
	start, stop := time.Minute, time.Minute
	if g := s.Config.Group(s.GroupOf(c.ID)); g != nil {
		start, stop = g.StartTimeout, g.StopTimeout
	}
	return cmp.Or(c.StartTimeout, start) + cmp.Or(c.StopTimeout, stop)
}

// step performs the action that the plan requires, and returns the replica's status. It stops the replica only if stop is
// set. The caller must hold callLock.
func (rec *reconciler) step(ctx context.Context, p core.ReplicaPlan, stop bool) resources.ReplicaStatus {
	failed := func(err error) resources.ReplicaStatus {
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
	}
	v, conf := p.View, p.Config
	if old := rec.snapshot(); old.Replica != nil {
		conf = p.ConfigAfter(old.conf)
	}
	x, err := rec.ensureReplica(ctx, conf)
	if err != nil {
		return failed(err)
	}
	if after, ok := p.LaterClones(); ok {
		rec.update(func(m *localReplica) { m.laterClones = after })
	}
	if stop {
		if err := rec.stopReplica(ctx); err != nil {
			return failed(err)
		}
		if o, ok := x.(resources.StoppedObserver); ok {
			return o.ObserveStopped(ctx, v)
		}
		return resources.ReplicaStatus{Is: state.CopyStopped}
	}
	rec.update(func(m *localReplica) { m.halted, m.passive, m.tended = false, v.Passive, true })
	finish := func(bool) {}
	if rec.opts.Watch != nil {
		ctx, finish = rec.opts.Watch(ctx, conf)
	}
	status := x.Tend(ctx, v)
	if status.Is != state.CopyBusy {
		finish(status.Is == state.CopyFailed)
	}
	if p.MustDemote(status) {
		if !p.IsFormerPrimary() {
			rec.Tell(reason.New(reason.SecondPrimary, "node", string(v.Self), "resource", string(rec.id), "group", string(v.Group)))
		}
		if err := demoteOnNonOwner(ctx, x); err != nil {
			return resources.ReplicaStatus{Is: state.CopyFailed, Why: "the replica is a primary and cannot be demoted: " + err.Error(), Primary: true}
		}
		status = x.Tend(ctx, v)
	}
	return status
}

// ensureReplica returns the replica for conf. If the existing replica cannot be reused, it is replaced, and is
// stopped first if its kind cannot apply the new parameters while running. The caller must hold callLock.
func (rec *reconciler) ensureReplica(ctx context.Context, conf state.ResourceConfig) (resources.Replica, error) {
	old := rec.snapshot()
	if old.Replica != nil && kinds.Reuse(old.Replica, old.conf, conf) {
		rec.update(func(m *localReplica) { m.conf = conf })
		return old.Replica, nil
	}
	if kind, _ := kinds.Lookup(conf.Kind()); old.Replica != nil && !kind.Adjusts && !state.SameParameters(old.conf, conf) {
		if err := rec.stopReplica(ctx); err != nil {
			return nil, err
		}
	}
	rec.closeReplica()
	x, err := rec.opts.Make(conf, rec)
	if err == nil {
		rec.update(func(m *localReplica) { m.Replica, m.conf = x, conf })
	}
	return x, err
}

// stopReplica stops the replica, unless it has already been stopped. The caller must hold callLock.
func (rec *reconciler) stopReplica(ctx context.Context) error {
	m := rec.snapshot()
	if m.halted {
		return nil
	}
	rec.update(func(m *localReplica) { m.checkedUntil = 0 })
	for _, id := range slices.Backward(m.laterClones) { // Later clones that must also stop do so first.
		rec.ensureReconciler(id).reconcile(ctx)
	}
	if err := m.Halt(ctx); err != nil {
		return fmt.Errorf("the replica failed to stop: %w", err)
	}
	rec.update(func(m *localReplica) { m.halted = true })
	return nil
}

// retireReplica stops and closes a replica that this node should no longer have, and returns the delay until the next
// step. It does not stop the service if this node owns it as an ordinary resource, or if the replica was
// passive or has never been checked. The caller must hold callLock.
func (rec *reconciler) retireReplica(ctx context.Context, s *state.State) time.Duration {
	m := rec.snapshot()
	if m.Replica == nil || !rec.isAnnounced(s) {
		return idleInterval
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout(s, m.conf))
	defer cancel()
	if !rec.plan(s, rec.id).IsOwner() && (m.tended || m.lastStatus.Is != "") && !m.passive {
		if err := rec.stopReplica(ctx); err != nil {
			rec.opts.Log.Warn("failed to stop a replica that was removed from the cluster configuration",
				"code", reason.ReplicaActionFailed, "resource", rec.id, "err", err)
			return haltRetryDelay
		}
	}
	rec.closeReplica()
	return idleInterval
}

// closeReplica forgets the replica and releases whatever it holds open. The service keeps running.
func (rec *reconciler) closeReplica() {
	x := rec.snapshot().Replica
	rec.update(func(m *localReplica) { *m = localReplica{} })
	if c, ok := x.(io.Closer); ok {
		_ = c.Close()
	}
}

// reportStatus writes the replica's status to the Raft log if it has changed, and emits the corresponding
// event.
func (rec *reconciler) reportStatus(ctx context.Context, p core.ReplicaPlan, status resources.ReplicaStatus) error {
	now := rec.opts.Cluster.State()
	cmd, changed := p.ReportEntry(status, &now)
	if !changed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if err := rec.opts.Commit(ctx, cmd); err != nil {
		return err
	}
	if event := p.ChangeReason(now.LatestReplicaReport(rec.id, cmd.Copy.Node), cmd.Copy); !event.IsZero() {
		rec.Tell(event)
	}
	return nil
}

// reportLag writes to the Raft log how far the nodes outside the in-sync set have fallen behind.
func (rec *reconciler) reportLag(ctx context.Context, status resources.ReplicaStatus) {
	if len(status.Lag) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	s := rec.opts.Cluster.State()
	for _, cmd := range rec.plan(&s, rec.id).LagReports(status) {
		_ = rec.opts.Commit(ctx, cmd) // The next step tries again.
	}
}

// Tell emits an event for the resource's group.
func (rec *reconciler) Tell(why reason.Reason) {
	s := rec.opts.Cluster.State()
	rec.opts.Tell(s.GroupOf(rec.id), why)
}

// addressBinder is implemented by a replica that binds its addresses only when it starts.
type addressBinder interface {
	AddressesAwaitingRestart(context.Context) []netip.Addr
}

// restartRequestInterval limits the duration of a request for a restart, and is the minimum time between two requests.
const restartRequestInterval = 5 * time.Second

// restartForNewAddress requests a planned restart of a primary that needs one to serve a virtual IP. Unlike a failed health check, that
// does not count against the restart limit. The address of a read group does not justify it. The caller must hold callLock.
func (rec *reconciler) restartForNewAddress(ctx context.Context, v resources.View, status resources.ReplicaStatus) {
	binder, ok := rec.snapshot().Replica.(addressBinder)
	if !ok || !status.Primary || v.Owner != v.Self || v.Passive || rec.opts.Shadow || rec.opts.Clock() < rec.nextRestartRequest {
		return
	}
	s := rec.opts.Cluster.State()
	g := s.Group(v.Group)
	if g == nil || g.Phase != state.PhaseStarted || len(g.Added)+len(g.Dropped) > 0 || g.RestartAt != 0 {
		return
	}
	waiting := binder.AddressesAwaitingRestart(ctx)
	if len(waiting) == 0 {
		return
	}
	ips := core.VirtualIPsOf(&s.Config, v.Group).Primary
	i := slices.IndexFunc(ips, func(ip netip.Prefix) bool { return slices.Contains(waiting, ip.Addr()) })
	if i < 0 {
		return
	}
	rec.nextRestartRequest = rec.opts.Clock() + restartRequestInterval
	go func() { // The primary must be tended even if the leader does not answer.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restartRequestInterval)
		defer cancel()
		if err := rec.opts.Restart(ctx, v.Group, rec.id, "to listen on "+ips[i].Addr().String()); err != nil {
			rec.opts.Log.Debug("failed to request a restart for a new virtual IP; will retry", "resource", rec.id, "err", err)
		}
	}()
}
