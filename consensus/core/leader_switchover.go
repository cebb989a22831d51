package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// Ready notifies a node that it will be granted a group whose current owner, under Epoch, is about to be asked
// to stop it, or to lose it by expiry. Until the grant, the node may only make preparations that claim nothing.
type Ready struct {
	Group ids.Group `json:"group"`
	Epoch ids.Epoch `json:"epoch"`
}

const (
	// maxProbeWait is the longest address probe that a switchover waits for. The result of a probe does not
	// remain valid for long.
	maxProbeWait = 200 * time.Millisecond
	// prepareMargin is the additional time that the next owner may need to receive the notice and begin the
	// probe.
	prepareMargin = 10 * time.Millisecond
	// maxPrepareNotices limits the groups that are prepared at a time to those that will be revoked next. Groups
	// of a few addresses may exceed it, as they exceed the limit on stops.
	maxPrepareNotices = 2 * maxInFlight
	// prepareResendInterval is how often a notice is resent. A preparation lasts for one second.
	prepareResendInterval = 800 * time.Millisecond
)

// prepareNotice records which node the leader has asked to prepare for a group, and when it first and last sent
// that notice.
type prepareNotice struct {
	Ready
	to                  ids.Node
	firstSent, lastSent time.Duration
}

// delayRevokesForPrepare returns the operations of p that may be proposed now. It holds back the Revoke of a
// switchover until the next owner has had time to probe the network for the group's addresses. If the probe ran
// after the stop, it would add to the downtime.
func (d *leader) delayRevokesForPrepare(p plan.Plan) []plan.Op {
	notices := make(map[ids.Group]prepareNotice, len(d.notices))
	free := workBudget{maxPrepareNotices, maxAddressesInProgress}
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
		admitted := free.admit(d.st.Group(r.Group).Held)
		if !known || t.Epoch != r.Epoch || t.to != to {
			if !admitted {
				return true
			}
			t = prepareNotice{Ready{r.Group, r.Epoch}, to, d.now, 0}
		}
		if t.lastSent == 0 || d.elapsedOrWake(t.lastSent, prepareResendInterval) {
			t.lastSent = d.now
			d.emit(Send{to, Message{Ready: &t.Ready}})
		}
		notices[r.Group] = t
		return !d.elapsedOrWake(t.firstSent, probe+prepareMargin)
	})
	d.notices = notices
	return ops
}

// probeDuration returns how long a start of the group spends probing the network for duplicate addresses. It
// returns 0 if that takes longer than maxProbeWait.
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

// prepareSwitchover performs the part of a start that claims nothing, for a group that another node still runs
// and is about to give up.
func (o *owner) prepareSwitchover(r Ready) {
	g, conf := o.st.Group(r.Group), o.st.Config.Group(r.Group)
	if o.stage != lifeUp || g == nil || conf == nil || g.Epoch != r.Epoch || g.Owner.Node == o.opt.Self {
		return
	}
	former := g.Owner.Node
	if g.LapseAt != 0 {
		former = "" // This owner will not confirm a stop, so its reply must count as a conflict.
	}
	for _, c := range conf.Resources {
		o.emit(Prepare{c, former})
	}
}
