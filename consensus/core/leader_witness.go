package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/vote"
)

// witnessVoteChange stands in leading.configChange while the third vote is changed. No node has that name.
const witnessVoteChange ids.Node = "the third vote"

// voteReplacement is how far the leader of a term has come with the next vote.
type voteReplacement struct {
	serial     uint64
	next       vote.Vote
	offered    bool
	cause      replaceCause
	causeSince time.Duration // since when
	from       vote.Vote     // what the change that is under way replaces
	// round is the nonce of the round that precedes making the vote unavailable, or zero. roundFor is that vote.
	round    uint64
	roundFor vote.Vote
}

// reconcileVote gives two nodes a third vote that both can take, and takes it from any other number (rule 25). joins says
// that the second node could become a voter; the answer is whether it may.
func (d *leader) reconcileVote(secondReady bool) bool {
	voters := len(d.voters())
	switch {
	case d.vote.Epoch != 0 && (voters != 2 || d.st.Witness == "" && d.witness.isPartnerCaughtUp()):
		d.changeVote(vote.Vote{})
	case d.st.Witness == "" || len(d.votingPair()) != 2:
	case voters == 1:
		place, ok := d.witness.bestPlace(true)
		return secondReady && ok && d.ensureOffered(place)
	case d.vote.Epoch == 0 && d.replacement.offered:
		d.changeVote(d.replacement.next)
	case d.vote.Epoch == 0:
		d.changeVote(vote.Vote{Epoch: d.newVoteEpoch()})
	case !d.witness.isPartnerCaughtUp():
		d.persistVote()
	case d.witness.isContested():
		// The overruled node may still find its claim in the store, so this must not wait for a store to answer.
		d.replaceVote(vote.Vote{Epoch: d.newVoteEpoch(), Place: vote.GivenTo(d.opt.Self)})
	case d.witness.remainingNode() != "":
		d.assignVote(d.witness.remainingNode())
	default:
		d.renewVote()
	}
	return false
}

// replaceCause is a reason to replace the vote.
type replaceCause int

const (
	replaceNone replaceCause = iota
	replaceToRenew
	replaceToAssign
	replaceToPersist
)

// hasCauseLasted reports whether the same wish has lasted for a time.
func (d *leader) hasCauseLasted(w replaceCause, span time.Duration) bool {
	if o := &d.replacement; o.cause != w {
		o.cause, o.causeSince = w, d.now
	}
	return w != replaceNone && d.hasElapsed(d.replacement.causeSince, span)
}

// renewVote replaces a vote that is spent, or lies at the wrong place, once the two have been together for a while.
func (d *leader) renewVote() {
	place, ok := d.witness.bestPlace(true)
	switch {
	case !ok || d.stage >= lifeLeaving || !d.witness.isSpent() && place == d.vote.Place:
		d.hasCauseLasted(replaceNone, 0)
	case (d.vote.Place == vote.Nowhere || d.hasCauseLasted(replaceToRenew, 2*d.timing.Dead)) && d.ensureOffered(place):
		d.replaceVote(d.replacement.next)
	}
}

// assignVote has the log give the vote to the node that stays, unless that one takes it at once: two that agree need no
// witness to part.
func (d *leader) assignVote(remaining ids.Node) {
	switch {
	case d.witness.holder() == remaining:
		d.hasCauseLasted(replaceNone, 0)
	case d.witness.isSpent() || d.hasCauseLasted(replaceToAssign, d.timing.Dead):
		d.replaceVote(vote.Vote{Epoch: d.newVoteEpoch(), Place: vote.GivenTo(remaining)})
	}
}

// replaceVote takes the next step towards another vote. The other node could go on by the one that it knows while this
// node does by the next. So both first store that there is none, unless it is this node's anyway.
func (d *leader) replaceVote(next vote.Vote) {
	if d.vote.Place != vote.Nowhere && !d.witness.holds(d.vote) {
		d.verifyPartner()
		return
	}
	d.changeVote(next)
}

// verifyPartner begins a round that shows whether the other node is alive. Once this node has stored that there is no vote, it
// cannot go on alone, and heartbeats take seconds to show a death. The round leaves a window of milliseconds.
func (d *leader) verifyPartner() {
	if o := &d.replacement; o.round == 0 && d.configChange == "" {
		o.round, o.roundFor = d.nextID(), d.vote
		d.emit(Verify{Nonce: o.round})
	}
}

// handlePartnerVerified makes the vote unavailable if the round of verifyPartner has succeeded.
func (d *leader) handlePartnerVerified(e Verified) {
	o := &d.replacement
	if o.round == 0 || e.Nonce != o.round {
		return
	}
	o.round = 0
	if e.OK && d.isLeader() && d.vote == o.roundFor && !d.witness.holds(d.vote) {
		d.changeVote(vote.Vote{Epoch: d.newVoteEpoch()})
	}
}

// persistVote has a node that is alone move its vote to where it finds it again after a reboot, whatever is done to the
// other machine.
func (d *leader) persistVote() {
	place, ok := d.witness.bestPlace(false)
	switch {
	case !ok || !d.witness.holds(d.vote) || d.witness.isDurableAt(place):
		d.hasCauseLasted(replaceNone, 0)
	case d.vote.Place.IsStore() && !d.hasCauseLasted(replaceToPersist, 2*d.timing.Dead) || !d.ensureOffered(place):
	case d.witness.holds(d.replacement.next):
		d.changeVote(d.replacement.next)
	default:
		d.witness.claim(d.replacement.next)
	}
}

// ensureOffered reports whether the next vote is on offer at a place, and sees to that.
func (d *leader) ensureOffered(place vote.Place) bool {
	o := &d.replacement
	// One that was taken for going on alone cannot be offered to both, and the other way round nothing is lost.
	if o.next.Epoch == 0 || o.next.Place != place || d.witness.holds(o.next) && d.witness.isPartnerCaughtUp() {
		o.next, o.offered = vote.Vote{Epoch: d.newVoteEpoch(), Place: place}, false
	}
	if !o.offered {
		d.witness.offer(o.next)
	}
	return o.offered
}

func (d *leader) newVoteEpoch() vote.Epoch {
	d.replacement.serial++
	return vote.NewEpoch(d.term, d.replacement.serial)
}

// handleConsulted takes in what came of the next vote in its store.
func (d *leader) handleConsulted(j storeJob, e Consulted) {
	switch o := &d.replacement; {
	case j.Vote != o.next:
	case j.Job == vote.JobOffer && e.Err == "":
		o.offered = true
	case j.Job == vote.JobOffer, j.Job == vote.JobTake && e.Read && !d.witness.holds(o.next):
		o.next, o.offered = vote.Vote{}, false // a store may be done with that epoch
	}
}

func (d *leader) changeVote(to vote.Vote) {
	if d.configChange == "" {
		d.configChange, d.replacement.from = witnessVoteChange, d.vote
		d.emit(ChangeVote{From: d.vote, To: to})
	}
}

// handleVoteChanged takes in the end of a change, whatever came of it.
func (d *leader) handleVoteChanged() {
	if d.configChange != witnessVoteChange {
		return
	}
	o := &d.replacement
	d.configChange = ""
	d.requestReplan()
	if d.vote != o.from && o.from.Epoch != 0 {
		d.witness.retire(o.from)
	}
	if d.vote.Epoch != 0 && d.vote == o.next {
		o.next, o.offered, o.cause = vote.Vote{}, false, replaceNone
		if !d.witness.holds(d.vote) {
			d.journalSelf(0, reason.New(reason.VoteOffered, "place", d.vote.Place.Describe()))
		}
	}
}
