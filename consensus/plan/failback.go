package plan

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// A failback stops a service that works, so it requires positive knowledge of the preferred node. A failover does not,
// because trying an unknown node is better than having no service.

// Inspection is the result of the leader's latest check of which nodes could start the groups that have failback enabled.
type Inspection struct {
	// Revision is the revision of the configuration that was checked.
	Revision uint64 `json:"revision,omitempty"`
	// Passed lists the checks that found the group's storage and programs in place.
	Passed []PassedCheck `json:"passed,omitempty"`
}

// PassedCheck says that one incarnation of a node has everything that a group needs.
type PassedCheck struct {
	Group ids.Group       `json:"group"`
	Node  ids.Incarnation `json:"node"`
}

// NeedsFailbackInspection reports whether a group fails back only to nodes that have passed an inspection. Virtual IPs and
// replicated resources do not need one, because every node reports on them continuously. The exception is a virtual
// IP that is announced with BGP, because a node that has just booted may not have a BGP session yet.
func NeedsFailbackInspection(g *state.GroupConfig) bool {
	return g.MovesBack() && slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool {
		return r.IP == nil && r.Copies == "" || r.AnnouncedWithBGP()
	})
}

// unmetFailbackCondition returns the condition for which a failback to the best node is waiting, or an empty string.
func (p *placement) unmetFailbackCondition(owner ids.Node) string {
	return cmp.Or(p.unmetClientCheckCondition(), p.connectivity.unmetFailbackCondition(p.best.Node, owner), p.failbackPending)
}

// missingFailbackEvidence returns what must still be shown about the best node before a failback, or an empty
// string.
func (p *placement) missingFailbackEvidence(s *state.State, x *Inspection) string {
	switch {
	case x == nil || !p.conf.MovesBack():
	case len(p.connectivity.nics) > 0 && !p.connectivity.byNode[p.best.Node].carriersKnown:
		return "that node has reported the state of its network interfaces"
	case NeedsFailbackInspection(p.conf) && (x.Revision != s.Revision || !slices.Contains(x.Passed, PassedCheck{p.conf.Name, p.best})):
		return "a check has found the group's storage and programs there"
	}
	return ""
}
