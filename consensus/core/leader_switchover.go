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
	// maxProbeWait is the longest question to the network that a planned stop waits for: an answer does not keep.
	maxProbeWait = 200 * time.Millisecond
	// prepareMargin is what a node may need besides, to hear of it and to begin.
	prepareMargin = 10 * time.Millisecond
	// maxPrepareNotices bounds the groups that are made ready at a time: those for which there is room next.
	maxPrepareNotices = 2 * maxInFlight
	// prepareResendInterval is when a node is told again: it makes ready for a second.
	prepareResendInterval = 800 * time.Millisecond
)

// prepareNotice is whom the leader told of a group that is to stop, and when first and last.
type prepareNotice struct {
	Ready
	to                  ids.Node
	firstSent, lastSent time.Duration
}

// delayRevokesForPrepare lets those of a plan's ops through that may be proposed. The stop of a group that is well where it is waits
// until the next owner has asked its network for the addresses: nobody serves them while that is asked after the stop.
func (d *leader) delayRevokesForPrepare(p plan.Plan) []plan.Op {
	notices := make(map[ids.Group]prepareNotice, len(d.notices))
	ops := slices.DeleteFunc(slices.Clone(p.Ops), func(op plan.Op) bool {
		r, ok := op.Cmd.(state.Revoke)
		if !ok {
			return false
		}
		to, probe := p.Next[r.Group], d.probeDuration(r.Group)
		if to == "" || probe == 0 {
			return false
		}
		t, known := d.notices[r.Group]
		if !known || t.Epoch != r.Epoch || t.to != to {
			if len(notices) >= maxPrepareNotices {
				return true
			}
			t = prepareNotice{Ready{r.Group, r.Epoch}, to, d.now, 0}
		}
		if t.lastSent == 0 || d.hasElapsed(t.lastSent, prepareResendInterval) {
			t.lastSent = d.now
			d.emit(Send{to, Message{Ready: &t.Ready}})
		}
		notices[r.Group] = t
		return !d.hasElapsed(t.firstSent, probe+prepareMargin)
	})
	d.notices = notices
	return ops
}

// probeDuration is how long a start of the group asks its network whether somebody has an address.
func (d *leader) probeDuration(name ids.Group) (longest time.Duration) {
	g := d.st.Config.Group(name)
	if g == nil {
		return 0
	}
	for i := range g.Resources {
		longest = max(longest, g.Resources[i].ProbeDuration())
	}
	if longest > maxProbeWait {
		return 0
	}
	return longest
}

// prepareSwitchover does the part of a start that claims nothing, for a group that another node still runs and gives up.
func (o *owner) prepareSwitchover(r Ready) {
	g, conf := o.st.Group(r.Group), o.st.Config.Group(r.Group)
	if o.stage != lifeUp || g == nil || conf == nil || g.Epoch != r.Epoch || g.Owner.Node == o.opt.Self {
		return
	}
	for _, c := range conf.Resources {
		o.emit(Prepare{c, g.Owner.Node})
	}
}
