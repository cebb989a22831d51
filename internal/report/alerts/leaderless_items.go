package alerts

import (
	"context"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/headline"
)

// unloggedItems returns what a node reports when no leader can, and the groups that are not known to be served. The caller
// must not hold r.mu, because rendering a status calls Conditions.
func (r *Notifier) unloggedItems(ctx context.Context, v core.View, isStuck bool) (items []state.AlertItem, down []ids.Group) {
	if why, ok := r.Defects.Recent(taskCompose, steadyAfter); ok {
		return []state.AlertItem{defectItem(why)}, nil
	}
	st := r.Render(v)
	if v.Leader == "" {
		return leaderlessItems(&v.State, &st)
	}
	if !v.Leading && r.LeaderStatus != nil {
		if fromLeader, err := r.LeaderStatus(ctx); err == nil {
			st = fromLeader
		}
	}
	items, down = mutedLeaderItems(&v.State, &st)
	if !isStuck {
		return items, down
	}
	// The status depends on the log. It cannot show that a database waits for a standby that nobody can remove.
	if len(items) > 0 {
		items[0].Groups = withWantedGroups(items[0].Groups, &v.State)
	} else if items, down = leaderlessItems(&v.State, &st); len(items) > 0 {
		items[0].Parts.Why = append(items[0].Parts.Why, "the leader cannot write to the Raft log, so nothing can fail over")
	} else if len(st.Conditions) == 0 {
		items = []state.AlertItem{defectItem(reason.New(reason.LeaderCommitStalled))}
	}
	return items, down
}

// defectItem reports that this node cannot tell whether there is an outage. It uses nothing of the status, which may be what fails.
func defectItem(why reason.Reason) state.AlertItem {
	h := control.Headline{Text: why.Text(), Remedy: why.Problem("").Remedy, Act: control.ActNow}
	return state.AlertItem{
		Kind: state.AlertProblem, Code: why.Code, Severity: reason.Critical, Text: h.Text, Action: why.Advice(), Parts: headlineParts(h, ""),
	}
}

// mutedLeaderItems returns the critical outages in the status of a leader that cannot report them.
func mutedLeaderItems(s *state.State, st *control.Status) (items []state.AlertItem, down []ids.Group) {
	for _, t := range headline.MergeSimilarTroubles(st.Troubles) {
		delay, _ := pageDelay(s, t)
		if !t.IsOutage() || t.ForMS < delay.Milliseconds() {
			continue
		}
		i := outageItem(st, t)
		i.Parts.Why = append(i.Parts.Why, "the leader keeps changing or cannot write to the Raft log")
		items, down = append(items, i), append(down, i.Groups...)
	}
	return items, down
}

// leaderlessItems returns the item for a status without a leader, which concerns every group that should be running. It
// returns nil if there is no condition, or if this node was removed from the cluster.
func leaderlessItems(s *state.State, st *control.Status) (items []state.AlertItem, down []ids.Group) {
	if len(st.Conditions) == 0 || slices.Contains([]string{string(reason.NodeRemoved), string(reason.NodeReplaced)}, st.Conditions[0].Code) {
		return nil, nil
	}
	i := conditionItem(s, st, st.Conditions[0])
	if len(st.Troubles) > 0 {
		i = outageItem(st, st.Troubles[0]) // The first trouble is the most severe.
	}
	i.Kind, i.Severity, i.Subject, i.Parts.Act = state.AlertDown, reason.Critical, "", control.ActNow
	if s.IsReplicaOnly(ids.Node(st.Node)) {
		i.Parts.Why = slices.Insert(i.Parts.Why, 0, st.Node+" has lost contact with the main site, which may still be serving, "+
			"so check that before you promote a replica")
	}
	i.Groups = withWantedGroups(i.Groups, s)
	for n := range s.Groups {
		g := &s.Groups[n]
		if t := st.TroubleOf(string(g.Name)); t != nil && t.IsOutage() {
			down = append(down, g.Name)
		}
	}
	return []state.AlertItem{i}, down
}

// withWantedGroups returns groups followed by the other groups that should be running.
func withWantedGroups(groups []ids.Group, s *state.State) []ids.Group {
	for n := range s.Groups {
		if g := &s.Groups[n]; !g.Stopped && !slices.Contains(groups, g.Name) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}

// leaderRestoredItem returns the resolution of the given items, of which there are none if another process sent the alert.
// It omits the groups, because the leader reports those that are still down.
func leaderRestoredItem(self ids.Node, reported []state.AlertItem) state.AlertItem {
	i := state.AlertItem{Code: reason.NoQuorum, Severity: reason.Critical, Parts: &state.AlertParts{}}
	if len(reported) > 0 {
		i = reported[0]
	}
	if i.Code == reason.ReportingFailed {
		return compose.ResolvedAs(i, "the leader can send alerts again")
	}
	return compose.ResolvedAs(i, string(self)+" has quorum and a leader again")
}
