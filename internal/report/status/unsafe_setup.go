package status

import (
	"slices"
	"strconv"
	"sync"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// configReview caches the result of reviewConfig until the active revision or the log format changes.
type configReview struct {
	mu         sync.Mutex
	revision   uint64
	format     int
	conditions []plan.Condition
}

func (r *configReview) get(s *state.State) []plan.Condition {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.revision != s.Revision || r.format != s.Format {
		r.revision, r.format, r.conditions = s.Revision, s.Format, reviewConfig(&s.Config)
	}
	return r.conditions
}

// reviewConfig reports what this version would refuse or do differently in a configuration that an older version has applied.
func reviewConfig(active *state.Config) (out []plan.Condition) {
	parsed, err := config.ParseStoredCluster("", []byte(active.Source))
	if err != nil {
		return nil // A revision need not have a text.
	}
	for _, d := range parsed.Unsafe {
		line := strconv.Itoa(d.Line)
		why := reason.New(reason.ConfigUnsafe, "line", line, "why", d.Text+"; "+d.Fix)
		// Alerts and metrics identify a condition by its code and subject.
		if c := (plan.Condition{Subject: "line:" + line, Reason: why}); len(out) == 0 || out[len(out)-1].Subject != c.Subject {
			out = append(out, c)
		}
	}
	if groups := config.OutdatedGroups(active, &parsed.Config); len(out) == 0 && len(groups) > 0 {
		out = append(out, plan.Condition{Reason: reason.New(reason.ConfigOutdated, "groups", plan.FormatGroups(groups))})
	}
	return out
}

// unalertedConditions reports a cluster that holds data and whose failures nobody would hear of. isMonitored reports whether
// something may be reading a node's metrics.
func unalertedConditions(s *state.State, isMonitored func(state.Node) bool) []plan.Condition {
	isUnalerted := func(g state.GroupConfig) bool {
		return slices.ContainsFunc(g.Resources, config.HoldsData) && !slices.ContainsFunc(s.Config.Alerts, func(t state.AlertTarget) bool {
			return t.Keepalive == 0 && (len(t.Groups) == 0 || slices.Contains(t.Groups, g.Name))
		})
	}
	if !slices.ContainsFunc(s.Config.Groups, isUnalerted) || slices.ContainsFunc(s.Nodes, isMonitored) {
		return nil
	}
	return []plan.Condition{{Reason: reason.New(reason.NobodyAlerted)}}
}

// unsafeSetupConditions returns the leader's conditions about a setup that works, but is not safe.
func (r *Status) unsafeSetupConditions(s *state.State) []plan.Condition {
	if r.Shadow {
		return r.review.get(s) // The cluster manager that runs the services has its own alerts.
	}
	return slices.Concat(r.review.get(s), unalertedConditions(s, func(n state.Node) bool { return r.Reports.isMonitored(n.Name) }))
}
