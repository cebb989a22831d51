package status

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/internal/report/history"
)

const (
	callObservations = "observations"
	// maxSharedObservations bounds a message. The newest observations take precedence.
	maxSharedObservations = 1024
	// reportsGrace is the time in which the nodes repeat their reports to a new leader. Until then, every service looks healthy.
	reportsGrace = 5 * time.Second
)

// outageRecorder records the outages for which the Raft log has no entry. The leader adds its observations to its events, and
// exchanges them with the other nodes, so that every node and every later leader reports the same downtime.
type outageRecorder struct {
	log *events.EventLog
	mu  sync.Mutex // serializes merge

	// The remaining fields belong to Status.Run.
	term uint64
	// isWatching is true while an observed outage may be open.
	isWatching bool
	// endedAt holds the ends of outages that a new leader has seen but does not trust yet.
	endedAt map[string]time.Time
	// informed holds the daemons that have all of this node's observations.
	informed map[ids.Node]ids.Incarnation
	// replayed is the history of replayedEvents under the configuration with replayedRevision.
	replayed         *history.History
	replayedEvents   []*control.Event
	replayedRevision uint64
}

// sharedObservation has an age instead of a time, because the clocks of the nodes may differ.
type sharedObservation struct {
	Age   time.Duration `json:"age"`
	Group string        `json:"group"`
	Text  string        `json:"text"`
	Args  []control.Arg `json:"args"`
}

func newOutageRecorder(log *events.EventLog, calls cluster.CallMux) *outageRecorder {
	o := &outageRecorder{log: log, informed: map[ids.Node]ids.Incarnation{}}
	calls.Handle(callObservations, func(_ context.Context, c cluster.Call) ([]byte, error) {
		o.merge(c.Body, time.Now())
		return o.encode(time.Now()), nil
	})
	return o
}

// observeServices records the outages in the leader's view for which the Raft log has no entry.
func (r *Status) observeServices(ctx context.Context, v core.View) {
	o := r.recorder
	if o.term != v.Term {
		o.term, o.isWatching, o.endedAt = v.Term, true, nil
		clear(o.informed)
	}
	// A healthy cluster is spared the cost of a status.
	isOutage := func(t plan.Trouble) bool { return t.Down || t.Silent }
	troubles := r.findTroubles(v, nil)
	if o.isWatching || slices.ContainsFunc(troubles, isOutage) {
		s := r.renderServices(v, troubles)
		o.record(o.replay(&v.State), &s, v.Facts.Settled >= reportsGrace)
	}
	o.exchange(ctx, r.node().CallIdempotent, o.uninformedPeers(v, r.node().Self()))
}

// replay returns the history of the events, which is computed again only if they or the configuration have changed.
func (o *outageRecorder) replay(s *state.State) *history.History {
	events := o.log.All()
	if o.replayed == nil || o.replayedRevision != s.Revision || !slices.Equal(o.replayedEvents, events) {
		o.replayed, o.replayedEvents, o.replayedRevision = history.Replay(events, &s.Config), events, s.Revision
	}
	return o.replayed
}

// renderServices returns the part of the leader's status that shows outages. Unlike Render, it needs no forecast.
func (r *Status) renderServices(v core.View, troubles []plan.Trouble) control.Status {
	s := control.Status{Source: control.SourceLeader, Leader: string(v.Leader), Term: v.Term, Index: v.State.Index, AsOf: time.Now()}
	for i := range v.State.Groups {
		s.Groups = append(s.Groups, renderGroup(v, &v.State.Groups[i], s.Source))
	}
	for _, t := range troubles {
		s.Troubles = append(s.Troubles, renderTrouble(t))
	}
	return s
}

// record adds the new observations to the events. Until hasReports is true, it holds back the ends of outages.
func (o *outageRecorder) record(h *history.History, s *control.Status, hasReports bool) {
	events, heldBack := h.Observe(s), map[string]time.Time{}
	for _, e := range events {
		if at, ok := o.endedAt[e.Group]; ok && history.EndsOutage(&e) {
			e.Time = at
		}
		if history.EndsOutage(&e) && !hasReports {
			heldBack[e.Group] = e.Time
			continue
		}
		o.log.Append(e)
		clear(o.informed)
	}
	o.endedAt, o.isWatching = heldBack, len(events) > 0 || h.AwaitsObservation()
}

func (o *outageRecorder) uninformedPeers(v core.View, self ids.Node) (peers []ids.Incarnation) {
	for _, n := range v.Plan.Nodes {
		if x := v.State.Node(n.Name); x != nil && n.Name != self && n.Is(state.NodeOnline) && o.informed[n.Name] != x.Up {
			peers = append(peers, x.Up)
		}
	}
	return peers
}

// exchange sends this node's observations to peers, and adds theirs.
func (o *outageRecorder) exchange(ctx context.Context, call cluster.CallFunc, peers []ids.Incarnation) {
	if len(peers) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, history.ObservationInterval)
	defer cancel()
	var nodes []ids.Node
	for _, p := range peers {
		nodes = append(nodes, p.Node)
	}
	learned := 0
	for i, a := range cluster.CallAll(ctx, nodes, call, callObservations, o.encode(time.Now())) {
		if a.Err == nil || cluster.IsRemoteError(a.Err) {
			o.informed[a.From] = peers[i]
			learned += o.merge(a.Body, a.At)
		}
	}
	if learned > 0 {
		o.isWatching = true
		clear(o.informed)
	}
}

func (o *outageRecorder) encode(now time.Time) []byte {
	var list []sharedObservation
	for _, e := range o.log.All() {
		if e.Kind == history.ObservationKind {
			list = append(list, sharedObservation{Age: now.Sub(e.Time), Group: e.Group, Text: e.Text, Args: e.Args})
		}
	}
	b, _ := json.Marshal(list[max(0, len(list)-maxSharedObservations):]) // These types always encode.
	return b
}

// merge adds the observations in a peer's message that this node lacks, and returns their number. It skips those that are older
// than all of this node's events, because they may have been discarded here.
func (o *outageRecorder) merge(message []byte, now time.Time) (added int) {
	var list []sharedObservation
	if json.Unmarshal(message, &list) != nil || len(list) == 0 {
		return 0
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	own, known := o.log.All(), map[string]bool{}
	for _, e := range own {
		if e.Kind == history.ObservationKind {
			known[history.ObservationID(e)] = true
		}
	}
	var missed []control.Event
	for _, x := range list {
		e := control.Event{Time: now.Add(-max(x.Age, 0)), Kind: history.ObservationKind, Group: x.Group, Text: x.Text, Args: x.Args}
		if known[history.ObservationID(&e)] || len(own) > 0 && e.Time.Before(own[0].Time) {
			continue
		}
		known[history.ObservationID(&e)] = true
		added++
		if x.Age < 2*reportsGrace { // Clients that follow the events receive only appended ones.
			o.log.Append(e)
		} else {
			missed = append(missed, e)
		}
	}
	if len(missed) > 0 {
		o.log.MergeIntoHistory(missed...)
	}
	return added
}
