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

// Observer returns what this node sees now.
type Observer struct {
	Driver  *driver.Driver
	Reports *Reports
	// ShutOut names the peers that this node does not listen to.
	ShutOut func() []plan.Condition
}

// View returns what the core sees. On the leader it also has which nodes do not listen to each other, because
// the core's own facts do not say that.
func (o *Observer) View(ctx context.Context) (core.View, error) {
	v, err := o.Driver.View(ctx)
	if err != nil || !v.Leading {
		return v, err
	}
	list := o.ShutOut()
	for _, x := range v.State.Nodes {
		r := o.Reports.Latest(x.Name)
		list = append(list, r.Conditions...)
		for _, to := range r.Shut { // if one of the two gets through, it can lead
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

// Conditions collects the conditions that the parts of this node report.
type Conditions struct{ sources []func() []plan.Condition }

// Add adds parts. It is called before the node answers anybody.
func (c *Conditions) Add(sources ...func() []plan.Condition) {
	c.sources = append(c.sources, sources...)
}

// All lists the conditions that hold now.
func (c *Conditions) All() []plan.Condition {
	var out []plan.Condition
	for _, conditions := range c.sources {
		out = append(out, conditions()...)
	}
	return out
}
