package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

// renderUpgrade describes an upgrade that has not been finalized, or returns nil if there is none. An open
// upgrade is deliberately not a condition: a script that waits for all conditions to clear after an upgrade
// would wait for days. due is when it is finalized automatically, or zero if that is unknown.
func renderUpgrade(s *state.State, due time.Time) *control.Upgrade {
	if s.FormatEnabled(state.Format) || !slices.ContainsFunc(s.Nodes, func(n state.Node) bool { return n.SupportsFormat(state.Format) }) {
		return nil
	}
	u := &control.Upgrade{BackTo: s.OldestCompatibleVersion(), Older: []string{}, Action: "to complete the upgrade, run: picket upgrade finalize"}
	var versions []string
	nodes := map[string][]string{}
	for _, n := range s.Nodes {
		v := cmp.Or(n.ProductVersion(), "an unknown version")
		if nodes[v] == nil {
			versions = append(versions, v)
		}
		nodes[v] = append(nodes[v], string(n.Name))
		if !n.SupportsFormat(state.Format) {
			u.Older = append(u.Older, string(n.Name))
		}
	}
	for i, v := range versions {
		versions[i] = v + " on " + strings.Join(nodes[v], ", ")
	}
	if len(u.Older) > 0 {
		u.Action = "upgrade " + strings.Join(u.Older, ", ") + ", then run: picket upgrade finalize"
	} else if !due.IsZero() {
		u.FinalizeAt = due
		u.Action += "; picket does that at " + due.Format(time.RFC3339) + ", unless you run: picket upgrade postpone"
	}
	u.Text = strings.Join(versions, "; ") + ": you can still downgrade to " + u.BackTo + ", and fencing and failover follow the rules of that version"
	return u
}

func (r *Status) finalizeDue(s *state.State) time.Time {
	if r.FinalizeDue == nil {
		return time.Time{}
	}
	return r.FinalizeDue(s)
}
