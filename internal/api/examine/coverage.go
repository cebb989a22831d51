package examine

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// examineCoverage adds to an obstacle, which may be nil, that this node cannot apply the deadline that service x needs.
func (r *Examiner) examineCoverage(x state.ResourceConfig, o *resources.Obstacle) *resources.Obstacle {
	if r.Deadline == nil {
		return o
	}
	err := r.Deadline(x)
	if err == nil {
		return o
	}
	text := fmt.Sprintf("the deadline cannot cut %s off from the network (%v), so it could serve outdated data after a failover; "+
		"remove 'proof' from the group and configure fencing, or accept that with 'may_run_twice: true'", x.ID, err)
	if o == nil {
		return &resources.Obstacle{Text: text, Works: true, Unsafe: true}
	}
	o.Text, o.Unsafe = o.Text+"; "+text, true
	return o
}

// beginsToNeedCoverage reports whether service r of group g needs coverage, did not in old, which may be nil, and keeps running.
func beginsToNeedCoverage(old *state.GroupConfig, g state.GroupConfig, r state.ResourceConfig) bool {
	if old == nil || !state.NeedsCoverage(g.Resources, &r) {
		return false
	}
	i := slices.IndexFunc(state.WithGainedDeadlines(old.Resources, g.Resources), func(o state.ResourceConfig) bool { return state.SameParameters(o, r) })
	return i >= 0 && !state.NeedsCoverage(old.Resources, &old.Resources[i])
}
