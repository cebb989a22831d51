package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// ExpiryAge is the age of something that ends by itself (state.PendingExpiry), such as an operator's order: the time since this
// leader applied its entry, or since it was started where it found it in a snapshot. It runs by the clock, also while the
// leader itself did not.
type ExpiryAge struct {
	Entry uint64        `json:"entry"`
	Age   time.Duration `json:"age"`
}

// entryAge is how old an order is; 0 where the leader does not know.
func (f Facts) entryAge(entry uint64) time.Duration {
	i, ok := slices.BinarySearchFunc(f.Endings, entry, func(w ExpiryAge, e uint64) int { return cmp.Compare(w.Entry, e) })
	if !ok {
		return 0
	}
	return f.Endings[i].Age
}

// expiryOps ends what has had its time.
func expiryOps(s state.State, f Facts) []Op {
	var ops []Op
	for _, e := range s.PendingExpiries() {
		if f.entryAge(e.Entry) < e.For {
			continue
		}
		if x, known := f.node(e.Node); e.Well && known && x.Well < e.For {
			continue
		}
		if protectsPrimary(&s, e.Entry) {
			continue
		}
		key := fmt.Sprintf("expire/%d", e.Entry)
		if e.Node != "" && e.Group == "" { // a fall means two things, each for a time of its own
			key += "/" + e.For.String()
		}
		ops = append(ops, Op{key, state.Expire{Entry: e.Entry, Group: e.Group, Node: e.Node}})
	}
	return ops
}

// protectsPrimary reports whether the order with the given log index keeps picket from demoting a primary that an operator has
// promoted by hand. Such an order does not expire, because the demotion can lose writes.
func protectsPrimary(s *state.State, entry uint64) bool {
	return slices.ContainsFunc(s.UnexpectedPrimaries(), func(p state.Primary) bool {
		return s.Group(p.Group).UnmanagedTerm.Entry == entry || s.Node(p.Node).MaintenanceTerm.Entry == entry
	})
}
