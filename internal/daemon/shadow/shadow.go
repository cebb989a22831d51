package shadow

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	// idleInterval and busyInterval are the times between two polls of the machines. busyInterval applies while
	// the Judge is unsettled.
	idleInterval, busyInterval = time.Second, 200 * time.Millisecond
	// callTimeout bounds the RPCs to other nodes. It is slightly longer than a probe may take.
	callTimeout = probeTimeout + 500*time.Millisecond
	// MaxRecords is the number of records that are kept. The oldest are discarded first.
	MaxRecords = 1000
	// RecordsFile is the name of the file in the state directory that stores the records.
	RecordsFile = "shadow-records.json"
)

// The RPC methods of shadow mode.
const (
	// callObserve asks a node for its Observation. The request carries the leader's Judge, in case that node
	// becomes the next leader.
	callObserve  = "shadow-sight"
	callAnnounce = "shadow-told" // callAnnounce sends an announcement from the leader, which every node stores.
	callSummary  = "shadow"      // callSummary asks the leader for the report that "picket shadow" prints.
)

// Options holds the dependencies of a Comparison.
type Options struct {
	cluster.Cluster
	// Name is the name of the cluster.
	Name string
	// Made is when the cluster was created.
	Made time.Time
	// Machine is the real boot ID of this machine.
	Machine ids.Boot
	// Here reports whether a resource is running on this machine.
	Here func(ctx context.Context, c state.ResourceConfig) (bool, error)
	// View returns the core's current view of the cluster.
	View func(context.Context) (core.View, error)
	// Tell emits an event and logs its reason.
	Tell func(e control.Event, r reason.Reason)
	// Keep persists the records, so that they survive a restart.
	Keep func([]control.ShadowRecord)
	Log  *slog.Logger
}

// Comparison observes which resources are really running on a node. On the leader, it also collects the
// observations of all nodes and compares them with picket's decisions.
type Comparison struct {
	Options
	observer observer

	mu            sync.Mutex
	records       []control.ShadowRecord // oldest first
	judge         *Judge                 // nil unless this node is the leader
	leaderJudge   *Judge                 // the latest Judge received from a leader
	leaderJudgeAt time.Time
	groups        []GroupSnapshot  // from the latest poll, while this node is the leader
	conditions    []plan.Condition // from the same poll
}

// announcement carries an event, a record or the Judge from the leader to every node.
type announcement struct {
	Group  ids.Group             `json:"group,omitempty"`
	Node   ids.Node              `json:"node,omitempty"`
	Say    reason.Reason         `json:"say,omitzero"`
	Record *control.ShadowRecord `json:"record,omitempty"`
	// Judge is the leader's Judge, as in a callObserve request.
	Judge *Judge `json:"judge,omitempty"`
}

// New returns a Comparison that starts with the records in past, and registers its RPC handlers in calls.
func New(opts Options, past []control.ShadowRecord, calls cluster.CallMux) *Comparison {
	r := &Comparison{Options: opts, observer: observer{isRunning: opts.Here}, records: past}
	calls.Handle(callObserve, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		var j Judge
		if err := json.Unmarshal(c.Body, &j); err != nil {
			return nil, fmt.Errorf("cannot decode the leader's observations: %w", err)
		}
		r.saveLeaderJudge(&j)
		return json.Marshal(r.observe(ctx))
	})
	calls.Handle(callSummary, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(r.summary()) })
	calls.Handle(callAnnounce, func(_ context.Context, c cluster.Call) ([]byte, error) {
		var t announcement
		if err := json.Unmarshal(c.Body, &t); err != nil {
			return nil, fmt.Errorf("cannot decode the leader's response: %w", err)
		}
		if t.Judge != nil {
			r.saveLeaderJudge(t.Judge)
		}
		r.applyAnnouncement(t)
		return nil, nil
	})
	return r
}

// saveLeaderJudge stores the leader's Judge, in case this node becomes the next leader.
func (r *Comparison) saveLeaderJudge(j *Judge) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leaderJudge, r.leaderJudgeAt = j, time.Now()
}

func (r *Comparison) observe(ctx context.Context) Observation {
	s := r.observer.observe(ctx, r.State(), r.Self())
	s.Machine = r.Machine
	return s
}

// applyAnnouncement stores the record of an announcement and emits its event.
func (r *Comparison) applyAnnouncement(t announcement) {
	if t.Record != nil {
		r.mu.Lock()
		i := slices.IndexFunc(r.records, func(o control.ShadowRecord) bool { return o.ID == t.Record.ID })
		if i >= 0 {
			r.records = slices.Clone(r.records)
			r.records[i] = *t.Record
		} else {
			r.records = append(r.records[max(0, len(r.records)-MaxRecords+1):len(r.records):len(r.records)], *t.Record)
		}
		list := r.records
		r.mu.Unlock()
		r.Keep(list)
	}
	if !t.Say.IsZero() {
		ev := control.NewEvent("group", t.Say)
		if ev.Group, ev.Node = string(t.Group), string(t.Node); t.Node != "" {
			ev.Kind = "fence"
		}
		r.Tell(ev, t.Say)
	}
}

// Run polls until ctx ends. The leader polls all machines and compares the results; a follower observes only
// its own machine.
func (r *Comparison) Run(ctx context.Context) error {
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		if !r.Leads() {
			r.mu.Lock()
			r.judge, r.groups, r.conditions = nil, nil, nil
			r.mu.Unlock()
			r.observe(ctx) // keeps track of how long each resource has been running
			return idleInterval
		}
		return r.pollAsLeader(ctx)
	})
}

// pollAsLeader observes all machines once, compares the results with picket's decisions and announces the
// findings. It returns the time to wait before the next poll.
func (r *Comparison) pollAsLeader(ctx context.Context) time.Duration {
	v, err := r.View(ctx)
	if err != nil || !v.Leading || v.State.Revision == 0 {
		return idleInterval
	}
	r.mu.Lock()
	if r.judge == nil {
		if r.judge = r.leaderJudge; r.judge == nil {
			r.judge = &Judge{}
		} else {
			r.judge.Last = r.leaderJudgeAt // use this node's clock, not the previous leader's
		}
	}
	j, past := r.judge, r.records
	r.mu.Unlock()
	observations := r.observeAll(ctx, v, j)
	var groups []GroupSnapshot
	for _, gc := range v.State.Config.Groups {
		g := snapshotGroup(v, gc, observations)
		groups = append(groups, g)
		if cmd := nextInSyncCommand(&v.State, g); cmd != nil {
			if _, err := r.Propose(ctx, cmd); err != nil {
				r.Log.Debug("a replica is not considered in sync yet", "group", g.Name, "why", err)
			}
		}
	}
	now, was := time.Now(), j.placementKey()
	found := append(j.CompareGroups(now, groups, past), j.CompareFences(now, v.State, observations, past)...)
	if j.placementKey() != was { // replicate the change before it becomes visible on this node
		r.applyAndBroadcast(ctx, v, announcement{Judge: j})
	}
	r.mu.Lock()
	r.groups, r.conditions = groups, j.Conditions()
	r.mu.Unlock()
	for _, f := range found {
		if f.Record != nil || !f.Say.IsZero() {
			r.applyAndBroadcast(ctx, v, announcement{Group: f.Group, Node: f.Node, Say: f.Say, Record: f.Record})
		}
		r.moveGroupToObservedNode(ctx, f)
	}
	if j.HasTransitionOrAnomaly() {
		return busyInterval
	}
	return idleInterval
}

// observeAll collects observations from all reachable nodes concurrently, and sends them j. Nodes that do not
// respond are missing from the result.
func (r *Comparison) observeAll(ctx context.Context, v core.View, j *Judge) map[ids.Node]Observation {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	body, err := json.Marshal(j)
	if err != nil {
		r.Log.Error("failed to encode the shadow observations", "code", reason.InternalError, "err", err)
		return nil
	}
	out := map[ids.Node]Observation{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, n := range v.State.Nodes {
		if n.Up.IsZero() || n.Left || isMachineSilent(v, n.Name) {
			continue
		}
		wg.Go(func() {
			var s Observation
			if n.Name == r.Self() {
				s = r.observe(ctx)
			} else if b, err := r.CallIdempotent(ctx, n.Name, callObserve, body); err != nil || json.Unmarshal(b, &s) != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out[n.Name] = s
		})
	}
	wg.Wait()
	return out
}

// applyAndBroadcast applies an announcement locally and sends it to all reachable nodes, so that any of them can serve
// "picket shadow".
func (r *Comparison) applyAndBroadcast(ctx context.Context, v core.View, t announcement) {
	r.applyAnnouncement(t)
	body, err := json.Marshal(t)
	if err != nil {
		r.Log.Error("failed to encode a shadow record", "code", reason.InternalError, "err", err)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, n := range v.State.Nodes {
		if n.Name != r.Self() && !n.Up.IsZero() && !n.Left && !isMachineSilent(v, n.Name) {
			wg.Go(func() { _, _ = r.CallIdempotent(ctx, n.Name, callAnnounce, body) })
		}
	}
	wg.Wait()
}

// shadowOperator is recorded as the operator of the commands that follow the other cluster manager.
const shadowOperator = "picket, after the cluster manager that runs it"

// moveGroupToObservedNode moves a group in the Raft log to where the service is really running, or cancels such a move,
// if the finding calls for it.
func (r *Comparison) moveGroupToObservedNode(ctx context.Context, f Finding) {
	if f.Follow == "" && !f.Forget {
		return
	}
	if _, err := r.Propose(ctx, state.Move{Group: f.Group, To: f.Follow, Operator: shadowOperator}); err != nil {
		r.Log.Info("cannot follow the service to its current node", "group", f.Group, "to", f.Follow, "why", err)
	}
}

// nextInSyncCommand returns the next command that records one of a group's replicas as in sync, or nil if none
// is needed. In shadow mode, no active node maintains the in-sync set, so the leader adds the replicas that are
// ready and the one that the other cluster manager has promoted.
func nextInSyncCommand(s *state.State, snapshot GroupSnapshot) state.Command {
	gc, g := s.Config.Group(snapshot.Name), s.Group(snapshot.Name)
	if snapshot.Unknown != "" {
		return nil
	}
	for _, n := range gc.Nodes {
		id, lacks := s.OutOfSyncResource(gc, n)
		if lacks == nil || s.Replica(id).Version == 0 {
			continue
		}
		serves := slices.Equal(snapshot.Real, []ids.Node{n})
		switch c := s.LatestReplicaReport(id, n); {
		case g.Epoch == 0 && serves:
			return state.ReplicaAccept{Group: snapshot.Name, Node: n, Loss: lacks.Since, Operator: shadowOperator}
		case g.Epoch != 0 && (serves || c != nil && c.Is == state.CopyReady):
			return state.ReplicaSet{Resource: id, Inc: g.Owner, Epoch: g.Epoch, Node: n, Complete: true, Version: s.Replica(id).Version}
		}
	}
	return nil
}

// isMachineSilent reports whether a node's machine does not respond at all: it sends no heartbeats, and its
// kernel does not even refuse connections.
func isMachineSilent(v core.View, n ids.Node) bool {
	return slices.ContainsFunc(v.Facts.Nodes, func(f plan.NodeFact) bool {
		return f.Name == n && f.Ever && f.Silent && !f.Refused && !f.Leaving
	})
}

// snapshotGroup combines picket's view of a group with the observations of the machines.
func snapshotGroup(v core.View, gc state.GroupConfig, observations map[ids.Node]Observation) GroupSnapshot {
	out := locateGroup(gc, observations, func(n ids.Node) bool {
		x := v.State.Node(n)
		return x != nil && !x.Left && isMachineSilent(v, n)
	})
	g := v.State.Group(gc.Name)
	i := slices.IndexFunc(v.Plan.Groups, func(x plan.GroupView) bool { return x.Name == gc.Name })
	switch {
	case g == nil || i < 0:
		out.Unknown = "picket has not chosen a node for the group yet"
		return out
	case v.State.Config.StartDisabledBy(gc.Name) != "":
		out.Unknown = "the cluster configuration has 'start: false' for " + string(v.State.Config.StartDisabledBy(gc.Name))
		return out
	case g.Stopped || g.Unmanaged:
		out.Unknown = "an operator has excluded the group from management by picket"
		return out
	}
	if isMachineSilent(v, g.Owner.Node) {
		out.Lost = g.Owner.Node
	}
	online := slices.ContainsFunc(v.Plan.Nodes, func(x plan.NodeView) bool {
		return x.Name == g.Owner.Node && x.Is(state.NodeOnline)
	})
	if g.Phase == state.PhaseStarted && online {
		out.Picket, out.PicketFor = g.Owner.Node, max(time.Since(time.UnixMilli(g.Since)), 0)
	}
	out.MovedTo = g.MoveTo
	out.Why = placementDifferenceReason(v.Plan.Groups[i], g, out)
	return out
}

// placementDifferenceReason returns picket's reason for not placing a group where it is really running.
func placementDifferenceReason(gv plan.GroupView, g *state.Group, snapshot GroupSnapshot) string {
	for _, x := range gv.Nodes {
		if x.Is == plan.VerdictExcluded && slices.Contains(snapshot.Real, x.Node) {
			return x.Reason.Text()
		}
	}
	if snapshot.Picket != "" && !g.Why.IsZero() {
		return g.Why.Text()
	}
	return gv.Reason.Text()
}

// Conditions returns the current anomalies and differences. It returns nil if this node is not the leader or r
// is nil.
func (r *Comparison) Conditions() []plan.Condition {
	if r == nil {
		return nil // the cluster is not in shadow mode
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.conditions
}

// Shadow returns the report that "picket shadow" prints. Only the leader knows where the groups are running, so
// Shadow queries the leader, and waits for up to callTimeout for one to be elected. If that fails, it returns
// this node's own records.
func (r *Comparison) Shadow(ctx context.Context) (control.Shadow, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	b, _, err := cluster.CallLeader(ctx, r, r.CallIdempotent, callSummary, nil)
	for cluster.IsNoLeader(err) && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(100 * time.Millisecond):
			b, _, err = cluster.CallLeader(ctx, r, r.CallIdempotent, callSummary, nil)
		}
	}
	var fromLeader control.Shadow
	if err == nil && b != nil && json.Unmarshal(b, &fromLeader) == nil {
		return fromLeader, nil
	}
	return r.summary(), nil
}

func (r *Comparison) summary() control.Shadow {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := control.Shadow{
		Cluster:   r.Name,
		Since:     r.Made,
		Decisions: len(r.records),
		Groups:    []control.ShadowGroup{},
		Records:   append([]control.ShadowRecord{}, r.records...),
	}
	for _, x := range r.records {
		if !x.Same {
			out.Differences++
		}
	}
	for _, g := range r.groups {
		x := control.ShadowGroup{
			Group:  string(g.Name),
			On:     []string{},
			Picket: string(g.Picket),
			Text:   strings.TrimPrefix(g.Unknown+g.Lacks, ": "),
		}
		for _, n := range g.Real {
			x.On = append(x.On, string(n))
		}
		out.Groups = append(out.Groups, x)
	}
	return out
}
