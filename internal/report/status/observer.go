package status

import (
	"context"
	"slices"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// Observer provides this node's current view of the cluster.
type Observer struct {
	Driver  *driver.Driver
	Reports *Reports
	// ShutOut returns a condition for each peer whose messages this node rejects.
	ShutOut func() []plan.Condition
}

// View returns the core's current view. On the leader it adds the pairs of nodes that reject or cannot connect
// to each other, which the core's own facts do not include.
func (o *Observer) View(ctx context.Context) (core.View, error) {
	v, err := o.Driver.View(ctx)
	if err != nil || !v.Leading {
		return v, err
	}
	list := o.ShutOut()
	for _, x := range v.State.Nodes {
		r := o.Reports.Latest(x.Name)
		list = append(list, r.Conditions...)
		for _, to := range r.Shut { // Require both directions to be blocked: a node that can connect to the other can lead.
			if x.Name < to && slices.Contains(o.Reports.Latest(to).Shut, x.Name) {
				v.Facts.Deaf = append(v.Facts.Deaf, plan.BlockedPeerFact{Node: x.Name, To: to, TCP: true})
			}
		}
	}
	for _, c := range list {
		f := plan.BlockedPeerFact{Node: ids.Node(c.Reason.Get("by")), To: ids.Node(c.Reason.Get("node"))}
		if c.Reason.Code == reason.NodeShutOut && !slices.Contains(v.Facts.Deaf, f) {
			v.Facts.Deaf = append(v.Facts.Deaf, f)
		}
	}
	return v, nil
}

// Conditions collects the conditions that the components of this node report.
type Conditions struct{ sources []func() []plan.Condition }

// Add registers sources of conditions. It must be called before the node serves any request.
func (c *Conditions) Add(sources ...func() []plan.Condition) {
	c.sources = append(c.sources, sources...)
}

// All returns the current conditions of all sources.
func (c *Conditions) All() []plan.Condition {
	var out []plan.Condition
	for _, conditions := range c.sources {
		out = append(out, conditions()...)
	}
	return out
}
