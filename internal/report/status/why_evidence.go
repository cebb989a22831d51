package status

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	// callFailedActions requests a node's failed actions of the group that the body names.
	callFailedActions = "failed-actions"
	// outputWindow is how long the output of a failure is shown once it no longer affects its group.
	outputWindow = time.Hour
	// maxShownActions limits the failed actions in an explanation.
	maxShownActions = 6
)

// addEvidence adds to an explanation what the Raft log does not record, so it does not depend on a leader.
func (r *Status) addEvidence(ctx context.Context, e *control.Explanation) {
	if e.Kind == "node" {
		e.Lines = append(resetLines(r.Log.All(), e.Subject, time.Now()), e.Lines...)
		return
	}
	s, _ := r.node().Known()
	g := s.Group(ids.Group(e.Subject))
	if g == nil || r.FailedActions == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	all, silent := r.localFailedActions(g.Name), r.Silent()
	others := slices.DeleteFunc(cluster.AnnouncedNodesExcept(s, r.node().Self()), func(n ids.Node) bool { return slices.Contains(silent, n) })
	for _, reply := range cluster.CallAll(ctx, others, r.node().CallIdempotent, callFailedActions, []byte(g.Name)) {
		var list []control.FailedAction
		if reply.Err == nil && json.Unmarshal(reply.Body, &list) == nil {
			all = append(all, list...)
		}
	}
	if e.Service.Outage {
		all = dropSettledActions(all, g, r.Log.All())
	}
	e.FailedActions = mergeFailedActions(slices.DeleteFunc(all, func(a control.FailedAction) bool {
		matters := e.Service.Outage || slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return slices.Contains(a.Nodes, string(f.Node)) })
		return time.Since(a.Time) > outputWindow && (a.Recovered || !matters)
	}))
}

// dropSettledActions removes the actions that cannot explain a current outage, because the group has started since and they no
// longer count against their node. Recovered does not show this, because a node may never have retried the action.
func dropSettledActions(all []control.FailedAction, g *state.Group, events []*control.Event) []control.FailedAction {
	var startedAt time.Time
	for _, e := range events {
		if e.Group == string(g.Name) && e.Code == string(reason.GroupRuns) {
			startedAt = e.Time
		}
	}
	return slices.DeleteFunc(all, func(a control.FailedAction) bool {
		counts := slices.ContainsFunc(g.Failures, func(f state.Failure) bool {
			return slices.Contains(a.Nodes, string(f.Node)) && (f.Start || a.Action != "start" && f.RecentCount() > 0)
		})
		isReplicaFailing := a.Action == "replica" && !a.Recovered
		return a.Time.Before(startedAt) && !counts && !isReplicaFailing
	})
}

func (r *Status) handleFailedActions(_ context.Context, c cluster.Call) ([]byte, error) {
	return json.Marshal(r.localFailedActions(ids.Group(c.Body)))
}

func (r *Status) localFailedActions(name ids.Group) (out []control.FailedAction) {
	s, _ := r.node().Known()
	g := s.Group(name)
	if g == nil || r.FailedActions == nil {
		return nil
	}
	own := slices.Concat(g.Held, g.Dropped) // A resource can fail to stop after its removal.
	if conf := s.Config.Group(name); conf != nil {
		own = append(own, conf.Resources...)
	}
	for _, a := range r.FailedActions() {
		if len(a.Output) > 0 && slices.ContainsFunc(own, func(c state.ResourceConfig) bool { return string(c.ID) == a.Resource }) {
			a.Nodes = []string{string(r.node().Self())}
			out = append(out, a)
		}
	}
	return out
}

// mergeFailedActions sorts the actions newest first, and merges those that have the same output.
func mergeFailedActions(all []control.FailedAction) (out []control.FailedAction) {
	slices.SortStableFunc(all, func(a, b control.FailedAction) int { return b.Time.Compare(a.Time) })
	text := func(a control.FailedAction) string {
		return reason.MaskRunDetails(strings.Join(a.Output, "\n"))
	}
	for _, a := range all {
		i := slices.IndexFunc(out, func(o control.FailedAction) bool {
			return o.Resource == a.Resource && o.Action == a.Action && o.Recovered == a.Recovered && text(o) == text(a)
		})
		if i >= 0 {
			out[i].Nodes = slices.Sorted(slices.Values(slices.Concat(out[i].Nodes, a.Nodes)))
		} else if len(out) < maxShownActions {
			out = append(out, a)
		}
	}
	return out
}

// detachVerdict states whether the standbys of resource r have fenced its primary on the lost owner of g.
func detachVerdict(s *state.State, g *state.Group, r ids.Resource) (verdict, text string) {
	if nodes := s.DetachedStandbys(g, r); len(nodes) > 0 {
		return verdictHarmless, fmt.Sprintf("%s cannot acknowledge writes, because %s detached from it", g.Owner.Node, state.JoinNodes(nodes))
	}
	if nodes := s.InSyncStandbys(g, r); len(nodes) > 0 {
		return verdictWaits, fmt.Sprintf("an in-sync standby (%s) must detach from %s", state.JoinNodes(nodes), g.Owner.Node)
	}
	return verdictWaits, fmt.Sprintf("%s must return or be fenced, because it has no in-sync standby", g.Owner.Node)
}

// proofName returns the value of the key "proof" that gives a group the given kind of proof, or "" for fencing.
func proofName(kind state.ProofKind) string {
	switch kind {
	case state.ProofReplication:
		return "replication"
	case state.ProofReservation, state.ProofAddress, state.ProofNone:
		return "expiry"
	case state.ProofFencing:
	}
	return ""
}
