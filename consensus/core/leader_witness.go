package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/vote"
)

// witnessVoteChange is the value of termState.configChange while the witness vote is being changed. It is not a
// valid node name.
const witnessVoteChange ids.Node = "the third vote"

// voteReplacement tracks the leader's progress in replacing the witness vote during one term.
type voteReplacement struct {
	serial     uint64
	next       vote.Vote
	offered    bool
	cause      replaceCause
	causeSince time.Duration // when cause last changed
	from       vote.Vote     // the vote that the change in progress replaces
	// round is the nonce of the round that precedes the change to a void vote, or zero. roundFor is the vote
	// that is to be replaced.
	round    uint64
	roundFor vote.Vote
}

// reconcileVote gives a two-node cluster a witness vote that both nodes can claim, and removes the vote from a
// cluster with any other number of voters (rule 25). secondReady is true if the second node is ready to become
// a voter, and the result reports whether it may become one now.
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
		d.moveVoteToDurablePlace()
	case d.witness.isVoteContested():
		// The overruled node may still find its claim in the store, so this must not wait for a store to
		// answer.
		d.stepVoteReplacement(vote.Vote{Epoch: d.newVoteEpoch(), Place: vote.PlaceGivenTo(d.opt.Self)})
	case d.witness.remainingNode() != "":
		d.assignVote(d.witness.remainingNode())
	default:
		d.replaceSpentOrMisplacedVote()
	}
	return false
}

// replaceCause is a reason to replace the witness vote. Its values correspond to replaceSpentOrMisplacedVote, assignVote and
// moveVoteToDurablePlace.
type replaceCause int

const (
	replaceNone replaceCause = iota
	replaceToRenew
	replaceToAssign
	replaceToPersist
)

// trackReplaceCause records w as the current reason to replace the vote, and reports whether that reason has
// applied for at least span. replaceNone resets the timer.
func (d *leader) trackReplaceCause(w replaceCause, span time.Duration) bool {
	if o := &d.replacement; o.cause != w {
		o.cause, o.causeSince = w, d.now
	}
	return w != replaceNone && d.elapsedOrWake(d.replacement.causeSince, span)
}

// replaceSpentOrMisplacedVote replaces a vote that is spent or is stored in the wrong place, once both nodes have been in contact
// for a while.
func (d *leader) replaceSpentOrMisplacedVote() {
	place, ok := d.witness.bestPlace(true)
	switch {
	case !ok || d.stage >= lifeLeaving || !d.witness.isVoteSpent() && place == d.vote.Place:
		d.trackReplaceCause(replaceNone, 0)
	case (d.vote.Place == vote.Nowhere || d.trackReplaceCause(replaceToRenew, 2*d.timing.Dead)) && d.ensureOffered(place):
		d.stepVoteReplacement(d.replacement.next)
	}
}

// assignVote has the log assign the vote to the node that remains while the other one shuts down, unless the
// remaining node claims the vote promptly. Two nodes that agree do not need the witness store for this.
func (d *leader) assignVote(remaining ids.Node) {
	switch {
	case d.witness.holder() == remaining:
		d.trackReplaceCause(replaceNone, 0)
	case d.witness.isVoteSpent() || d.trackReplaceCause(replaceToAssign, d.timing.Dead):
		d.stepVoteReplacement(vote.Vote{Epoch: d.newVoteEpoch(), Place: vote.PlaceGivenTo(remaining)})
	}
}

// stepVoteReplacement takes the next step toward replacing the current vote with next. With a direct replacement, the
// partner could continue alone with the old vote while this node continues with the new one. Both nodes
// therefore first store a void vote, unless this node holds the current vote (rule 25).
func (d *leader) stepVoteReplacement(next vote.Vote) {
	if d.vote.Place != vote.Nowhere && !d.witness.holds(d.vote) {
		d.beginPartnerLivenessRound()
		return
	}
	d.changeVote(next)
}

// beginPartnerLivenessRound begins a round that shows whether the partner is alive. Once this node has stored a void vote,
// it cannot continue alone. Heartbeats take seconds to reveal a failure, whereas the round leaves a window of
// only milliseconds.
func (d *leader) beginPartnerLivenessRound() {
	if o := &d.replacement; o.round == 0 && d.configChange == "" {
		o.round, o.roundFor = d.nextID(), d.vote
		d.emit(Verify{Nonce: o.round})
	}
}

// handlePartnerVerified replaces the vote with a void vote if the round of beginPartnerLivenessRound has succeeded.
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

// moveVoteToDurablePlace has a node that is alone move its vote to a place where it can find the vote again after a
// reboot, whatever happens to the other machine.
func (d *leader) moveVoteToDurablePlace() {
	place, ok := d.witness.bestPlace(false)
	switch {
	case !ok || !d.witness.holds(d.vote) || d.witness.isDurableAt(place):
		d.trackReplaceCause(replaceNone, 0)
	case d.vote.Place.IsStore() && !d.trackReplaceCause(replaceToPersist, 2*d.timing.Dead) || !d.ensureOffered(place):
	case d.witness.holds(d.replacement.next):
		d.changeVote(d.replacement.next)
	default:
		d.witness.claim(d.replacement.next)
	}
}

// ensureOffered reports whether the next vote has been offered at place. If it has not, it starts writing the
// offer.
func (d *leader) ensureOffered(place vote.Place) bool {
	o := &d.replacement
	// A vote that this node claimed in order to continue alone cannot be offered to both nodes, so a new one is
	// needed once the partner is back. The opposite case needs no new vote.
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

// handleStoreJobResult processes the result of a store job that concerns the next vote.
func (d *leader) handleStoreJobResult(j storeJob, e Consulted) {
	switch o := &d.replacement; {
	case j.Vote != o.next:
	case j.Job == vote.JobOffer && e.Err == "":
		o.offered = true
	case j.Job == vote.JobOffer, j.Job == vote.JobTake && e.Read && !d.witness.holds(o.next):
		o.next, o.offered = vote.Vote{}, false // The store may not accept this epoch again.
	}
}

// changeVote asks Raft to replace the witness vote, unless a configuration change is in progress.
func (d *leader) changeVote(to vote.Vote) {
	if d.configChange == "" {
		d.configChange, d.replacement.from = witnessVoteChange, d.vote
		d.emit(ChangeVote{From: d.vote, To: to})
	}
}

// handleVoteChanged processes the end of a ChangeVote, whether or not it succeeded.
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
