package machine

import (
	"strconv"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// mayRepair reports whether a resource may automatically restore something that another program has removed.
func (r *Resources) mayRepair(x *instance) bool {
	req := x.lastStart.Load()
	return req != nil && isStillOwned(r.opts.State(), r.opts.Self, *req)
}

// isStillOwned reports whether self still owns the group under the epoch of the given start request, the grant
// has not been revoked, and the group is still managed.
func isStillOwned(s state.State, self ids.Node, start resources.Request) bool {
	g := s.Group(start.Group)
	return g != nil && g.Owner.Node == self && g.Epoch == start.Epoch && !s.IsUnmanaged(g) &&
		(g.Phase == state.PhaseGranted || g.Phase == state.PhaseStarted)
}

// reportRestoredAddress reports that a removed address was restored. The event names the program that may have removed
// it, and explains how to prevent that.
func (r *Resources) reportRestoredAddress(x *instance, b kind.Restored) {
	req := x.lastStart.Load()
	if req == nil {
		return
	}
	m := linkmon.ManagerOf(b.Interface)
	if x.config.IP != nil {
		m = m.ForAddress(x.config.IP.Prefix.Addr(), x.config.IP.Lifetime > 0)
	}
	r.report(*req, true, reason.New(reason.ResourcePutBack,
		"what", x.resource.Describe(),
		"node", string(r.opts.Self),
		"who", m.DescribeLikelyCulprit(),
		"remedy", m.Remedy(b.Interface),
		"times", strconv.Itoa(b.Times),
		"most", strconv.Itoa(b.Most),
		"within", b.Window(),
	))
}
