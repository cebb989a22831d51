package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/vote"
)

// voteChange stands in leading.changing while the third vote is changed. No node has that name.
const voteChange ids.Node = "the third vote"

// offering is how far the leader of a term has come with the next vote.
type offering struct {
	serial  uint64
	next    vote.Vote
	offered bool
	wish    wish
	wished  time.Duration // since when
	from    vote.Vote     // what the change that is under way replaces
	// round is the nonce of the round that precedes making the vote unavailable, or zero. roundFor is that vote.
	round    uint64
	roundFor vote.Vote
}

// tendVote gives two nodes a third vote that both can take, and takes it from any other number (rule 25). joins says
// that the second node could become a voter; the answer is whether it may.
func (d *leader) tendVote(joins bool) bool {
	voters := len(d.voters())
	switch {
	case d.vote.Epoch != 0 && (voters != 2 || d.st.Witness == "" && d.voter.present()):
		d.changeVote(vote.Vote{})
	case d.st.Witness == "" || len(d.pair()) != 2:
	case voters == 1:
		place, ok := d.voter.best(true)
		return joins && ok && d.offer(place)
	case d.vote.Epoch == 0 && d.offering.offered:
		d.changeVote(d.offering.next)
	case d.vote.Epoch == 0:
		d.changeVote(vote.Vote{Epoch: d.newEpoch()})
	case !d.voter.present():
		d.keepVote()
	case d.voter.contested():
		// The overruled node may still find its claim in the store, so this must not wait for a store to answer.
		d.replaceVote(vote.Vote{Epoch: d.newEpoch(), Place: vote.GivenTo(d.opt.Self)})
	case d.voter.stayer() != "":
		d.giveVote(d.voter.stayer())
	default:
		d.renewVote()
	}
	return false
}

// wish is a reason to replace the vote.
type wish int

const (
	noWish wish = iota
	toRenew
	toGive
	toKeep
)

// wished reports whether the same wish has lasted for a time.
func (d *leader) wished(w wish, span time.Duration) bool {
	if o := &d.offering; o.wish != w {
		o.wish, o.wished = w, d.now
	}
	return w != noWish && d.passed(d.offering.wished, span)
}

// renewVote replaces a vote that is spent, or lies at the wrong place, once the two have been together for a while.
func (d *leader) renewVote() {
	place, ok := d.voter.best(true)
	switch {
	case !ok || d.stage >= lifeLeaving || !d.voter.spent() && place == d.vote.Place:
		d.wished(noWish, 0)
	case (d.vote.Place == vote.Nowhere || d.wished(toRenew, 2*d.timing.Dead)) && d.offer(place):
		d.replaceVote(d.offering.next)
	}
}

// giveVote has the log give the vote to the node that stays, unless that one takes it at once: two that agree need no
// witness to part.
func (d *leader) giveVote(stays ids.Node) {
	switch {
	case d.voter.holder() == stays:
		d.wished(noWish, 0)
	case d.voter.spent() || d.wished(toGive, d.timing.Dead):
		d.replaceVote(vote.Vote{Epoch: d.newEpoch(), Place: vote.GivenTo(stays)})
	}
}

// replaceVote takes the next step towards another vote. The other node could go on by the one that it knows while this
// node does by the next. So both first store that there is none, unless it is this node's anyway.
func (d *leader) replaceVote(next vote.Vote) {
	if d.vote.Place != vote.Nowhere && !d.voter.holds(d.vote) {
		d.askPartner()
		return
	}
	d.changeVote(next)
}

// askPartner begins a round that shows whether the other node is alive. Once this node has stored that there is no vote, it
// cannot go on alone, and heartbeats take seconds to show a death. The round leaves a window of milliseconds.
func (d *leader) askPartner() {
	if o := &d.offering; o.round == 0 && d.changing == "" {
		o.round, o.roundFor = d.id(), d.vote
		d.do(Verify{Nonce: o.round})
	}
}

// partnerAnswered makes the vote unavailable if the round of askPartner has succeeded.
func (d *leader) partnerAnswered(e Verified) {
	o := &d.offering
	if o.round == 0 || e.Nonce != o.round {
		return
	}
	o.round = 0
	if e.OK && d.leads() && d.vote == o.roundFor && !d.voter.holds(d.vote) {
		d.changeVote(vote.Vote{Epoch: d.newEpoch()})
	}
}

// keepVote has a node that is alone move its vote to where it finds it again after a reboot, whatever is done to the
// other machine.
func (d *leader) keepVote() {
	place, ok := d.voter.best(false)
	switch {
	case !ok || !d.voter.holds(d.vote) || d.voter.sound(place):
		d.wished(noWish, 0)
	case d.vote.Place.Kept() && !d.wished(toKeep, 2*d.timing.Dead) || !d.offer(place):
	case d.voter.holds(d.offering.next):
		d.changeVote(d.offering.next)
	default:
		d.voter.take(d.offering.next)
	}
}

// offer reports whether the next vote is on offer at a place, and sees to that.
func (d *leader) offer(place vote.Place) bool {
	o := &d.offering
	// One that was taken for going on alone cannot be offered to both, and the other way round nothing is lost.
	if o.next.Epoch == 0 || o.next.Place != place || d.voter.holds(o.next) && d.voter.present() {
		o.next, o.offered = vote.Vote{Epoch: d.newEpoch(), Place: place}, false
	}
	if !o.offered {
		d.voter.offer(o.next)
	}
	return o.offered
}

func (d *leader) newEpoch() vote.Epoch {
	d.offering.serial++
	return vote.NewEpoch(d.term, d.offering.serial)
}

// consulted takes in what came of the next vote in its store.
func (d *leader) consulted(j job, e Consulted) {
	switch o := &d.offering; {
	case j.Vote != o.next:
	case j.Job == vote.JobOffer && e.Err == "":
		o.offered = true
	case j.Job == vote.JobOffer, j.Job == vote.JobTake && e.Read && !d.voter.holds(o.next):
		o.next, o.offered = vote.Vote{}, false // a store may be done with that epoch
	}
}

func (d *leader) changeVote(to vote.Vote) {
	if d.changing == "" {
		d.changing, d.offering.from = voteChange, d.vote
		d.do(ChangeVote{From: d.vote, To: to})
	}
}

// voteChanged takes in the end of a change, whatever came of it.
func (d *leader) voteChanged() {
	if d.changing != voteChange {
		return
	}
	o := &d.offering
	d.changing = ""
	d.changed()
	if d.vote != o.from && o.from.Epoch != 0 {
		d.voter.retire(o.from)
	}
	if d.vote.Epoch != 0 && d.vote == o.next {
		o.next, o.offered, o.wish = vote.Vote{}, false, noWish
		if !d.voter.holds(d.vote) {
			d.tellOfSelf(0, reason.New(reason.VoteOffered, "place", d.vote.Place.Shown()))
		}
	}
}
