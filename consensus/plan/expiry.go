package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// ExpiryAge is the age of a [state.PendingExpiry], such as an operator's temporary override. The age counts
// from when this leader applied the entry, or from when its process started if the entry came in a snapshot.
// Unlike the ages used for failure detection, it includes time during which the leader's process did not run.
type ExpiryAge struct {
	Entry uint64        `json:"entry"`
	Age   time.Duration `json:"age"`
}

// pendingExpiryAge returns the age of the pending expiry that was created at the given log index, or 0 if the leader
// does not know it.
func (f Facts) pendingExpiryAge(entry uint64) time.Duration {
	i, ok := slices.BinarySearchFunc(f.Endings, entry, func(w ExpiryAge, e uint64) int { return cmp.Compare(w.Entry, e) })
	if !ok {
		return 0
	}
	return f.Endings[i].Age
}

// dueExpiryOps returns an Expire operation for each pending expiry that is due.
func dueExpiryOps(s state.State, f Facts) []Op {
	var ops []Op
	for _, e := range s.PendingExpiries() {
		if f.pendingExpiryAge(e.Entry) < e.For {
			continue
		}
		if x, known := f.node(e.Node); e.Well && known && x.Well < e.For {
			continue
		}
		if overrideProtectsManualPrimary(&s, e.Entry) {
			continue
		}
		key := fmt.Sprintf("expire/%d", e.Entry)
		if e.Node != "" && e.Group == "" { // A crash has two expiries with different durations, which need different keys.
			key += "/" + e.For.String()
		}
		ops = append(ops, Op{key, state.Expire{Entry: e.Entry, Group: e.Group, Node: e.Node}})
	}
	return ops
}

// overrideProtectsManualPrimary reports whether the override with the given log index keeps picket from demoting a primary
// that an operator has promoted by hand. Such an override does not expire, because the demotion can lose
// writes.
func overrideProtectsManualPrimary(s *state.State, entry uint64) bool {
	return slices.ContainsFunc(s.UnexpectedPrimaries(), func(p state.Primary) bool {
		return s.Group(p.Group).UnmanagedTerm.Entry == entry || s.Node(p.Node).MaintenanceTerm.Entry == entry
	})
}
