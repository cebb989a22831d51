package machine

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// InaccessibleFilters reports the groups on this node that are blocked by a packet filter which the daemon has inherited and cannot
// open. In maintenance mode, no failed start or health check reveals that outage. Both filters are nil in a shadow cluster.
func InaccessibleFilters(s state.State, self ids.Node, addresses *AddressDeadlines, services *ServiceDeadlines) (out []plan.Condition) {
	if addresses == nil {
		return nil
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Owner.Node != self {
			continue
		}
		for _, r := range g.Held {
			var err error
			if r.IsExpiringAddress() {
				err = addresses.adoptionError()
			} else if r.HasServiceDeadline() {
				err = services.adoptionError(r.ID)
			}
			if err != nil {
				why := reason.New(reason.FilterInaccessible, "group", string(g.Name), "node", string(self), "resource", string(r.ID),
					"why", flattenError(err).Error(), "age", time.Since(addresses.created).Round(time.Second).String())
				out = append(out, plan.Condition{Subject: string(g.Name), Reason: why})
				break
			}
		}
	}
	return out
}
