package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// Ready tells a node that it will get a group which its owner, under that epoch, is about to be asked to stop. Until
// then it may do what claims nothing.
type Ready struct {
	Group ids.Group `json:"group"`
	Epoch ids.Epoch `json:"epoch"`
}

const (
	// readyMost is the longest question to the network that a planned stop waits for: an answer does not keep.
	readyMost = 200 * time.Millisecond
	// readyMore is what a node may need besides, to hear of it and to begin.
	readyMore = 10 * time.Millisecond
	// readyAtOnce bounds the groups that are made ready at a time: those for which there is room next.
	readyAtOnce = 2 * maxUnderWay
	// readyAgain is when a node is told again: it makes ready for a second.
	readyAgain = 800 * time.Millisecond
)

// telling is whom the leader told of a group that is to stop, and when first and last.
type telling struct {
	Ready
	to          ids.Node
	first, last time.Duration
}

// readied lets those of a plan's ops through that may be proposed. The stop of a group that is well where it is waits
// until the next owner has asked its network for the addresses: nobody serves them while that is asked after the stop.
func (d *leader) readied(p plan.Plan) []plan.Op {
	told := make(map[ids.Group]telling, len(d.told))
	ops := slices.DeleteFunc(slices.Clone(p.Ops), func(op plan.Op) bool {
		r, ok := op.Cmd.(state.Revoke)
		if !ok {
			return false
		}
		to, ask := p.Next[r.Group], d.asks(r.Group)
		if to == "" || ask == 0 {
			return false
		}
		t, was := d.told[r.Group]
		if !was || t.Epoch != r.Epoch || t.to != to {
			if len(told) >= readyAtOnce {
				return true
			}
			t = telling{Ready{r.Group, r.Epoch}, to, d.now, 0}
		}
		if t.last == 0 || d.passed(t.last, readyAgain) {
			t.last = d.now
			d.do(Send{to, Message{Ready: &t.Ready}})
		}
		told[r.Group] = t
		return !d.passed(t.first, ask+readyMore)
	})
	d.told = told
	return ops
}

// asks is how long a start of the group asks its network whether somebody has an address.
func (d *leader) asks(name ids.Group) (longest time.Duration) {
	g := d.st.Config.Group(name)
	if g == nil {
		return 0
	}
	for i := range g.Resources {
		longest = max(longest, g.Resources[i].ProbeDuration())
	}
	if longest > readyMost {
		return 0
	}
	return longest
}

// makeReady does the part of a start that claims nothing, for a group that another node still runs and gives up.
func (o *owner) makeReady(r Ready) {
	g, conf := o.st.Group(r.Group), o.st.Config.Group(r.Group)
	if o.stage != lifeUp || g == nil || conf == nil || g.Epoch != r.Epoch || g.Owner.Node == o.opt.Self {
		return
	}
	for _, c := range conf.Resources {
		o.do(Prepare{c, g.Owner.Node})
	}
}
