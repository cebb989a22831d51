package core

import (
	"reflect"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// desiredVoteRecord returns what the log should remember about the witness vote, and whether that differs from what it has.
func (v *witnessVoter) desiredVoteRecord() (state.VoteRecord, bool) {
	old := v.st.Votes
	next := old
	next.Current, next.Retired = v.vote, nil
	for _, x := range append(slices.Clip(old.Retired), old.Current) {
		if x != v.vote && x.Place.IsStore() && !v.stores.wasWithdrawn(x) {
			next.Retired = append(next.Retired, x)
		}
	}
	next.Retired = next.Retired[max(0, len(next.Retired)-state.MaxRetiredVotes):]
	switch {
	case v.held.Word != 0 && v.held.Word != old.Overrule:
		next.Overrule, next.Overruled = v.held.Word, v.overruledNode()
	case old.Current == v.vote && v.partnerHasReplacedVote(old.Overrule) && v.peers.view(v.partner()).Beat.Applied >= old.Index:
		next.Overruled = ""
	}
	return next, !reflect.DeepEqual(next, old)
}

// partnerHasReplacedVote reports whether the partner is back and stores a log in which another vote has replaced
// the vote with epoch e.
func (v *witnessVoter) partnerHasReplacedVote(e vote.Epoch) bool {
	return v.vote.Epoch != e && v.isPartnerCaughtUp()
}

// overruledNode returns the node that an operator has overruled and that has not caught up since, or "".
func (v *witnessVoter) overruledNode() ids.Node {
	if v.hasUnrecordedOverrule() {
		return v.partner()
	}
	return v.st.Votes.Overruled
}

// isVoteContested reports whether an operator has given the current vote to a node, so that the other node may be
// able to hold it too.
func (v *witnessVoter) isVoteContested() bool {
	return v.vote.Epoch != 0 && (v.vote.Epoch == v.held.Word || v.vote.Epoch == v.st.Votes.Overrule)
}

// hasUnrecordedOverrule reports whether the log should record an overrule by this node, but does not yet.
func (v *witnessVoter) hasUnrecordedOverrule() bool {
	return v.held.Word != 0 && v.held.Word != v.st.Votes.Overrule
}

// syncVoteRecord keeps the record of the witness vote in the log up to date, and withdraws the offers that it lists.
func (d *leader) syncVoteRecord() {
	next, changed := d.witness.desiredVoteRecord()
	if changed {
		d.queue.propose("vote-record", state.VoteRecordSet{Record: next}, true)
	}
	for _, x := range d.st.Votes.Retired {
		if slices.Contains(next.Retired, x) {
			d.witness.retire(x)
		}
	}
}
