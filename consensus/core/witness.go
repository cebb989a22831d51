package core

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// claimRetryDelay is the time between two tries to take a vote that a store has not answered for.
const claimRetryDelay = 250 * time.Millisecond

// witnessVoter takes the third vote of two nodes when the other one is of no use any more. Who gets it the store decides; all
// waits here only say who should be first.
type witnessVoter struct {
	*shared
	peers        *peers
	connectivity *connectivityTracker
	owner        *owner
	stores       *witnessStores

	held           Hold
	stuckSince     time.Duration // since when no leader speaks, or this node's entries get nowhere; 0 otherwise
	acknowledgedAt time.Duration // when the other node last did not call this one silent
	lastClaimAt    time.Duration // when the newest try ended
	partnerReport  VoteReport    // the newest word of the other node
	sentReport     VoteReport    // and of this one
	sentAt         time.Duration
	sentSession    uint64 // the process that was told
	// resolvedOverrule is the overrule after which the other node has been seen to catch up.
	resolvedOverrule vote.Epoch
}

func newWitnessVoter(s *shared, p *peers, r *connectivityTracker, o *owner) *witnessVoter {
	v := &witnessVoter{shared: s, peers: p, connectivity: r, owner: o, stores: &witnessStores{shared: s}, held: s.opt.Held}
	for _, x := range v.held.Votes {
		if x.Epoch == v.held.Word {
			v.stores.retire(x)
		}
	}
	return v
}

// holds reports whether a vote is this node's.
func (v *witnessVoter) holds(x vote.Vote) bool { return v.held.Has(x) }

// holder is who has the vote, "" for nobody that is known.
func (v *witnessVoter) holder() ids.Node {
	switch note, _ := v.stores.lastNote(v.vote); {
	case v.holds(v.vote):
		return v.opt.Self
	case v.partnerReport.Holds != 0 && v.partnerReport.Holds == v.vote.Epoch, v.vote.Place == vote.GivenTo(v.partner()) && v.st.Votes.Overrule != v.vote.Epoch:
		return v.partner()
	case note.Claim.By != v.opt.Self || note.IsHeldBy(v.opt.Self, v.lastIndex()):
		return note.Claim.By
	}
	return ""
}

func (v *witnessVoter) step() {
	if v.vote.Epoch == 0 && v.st.Witness == "" {
		v.stores.withdraw(false)
		return
	}
	v.stores.step()
	v.stores.withdraw(v.overruledNode() != "")
	if v.held.Word != 0 && !v.st.FormatEnabled(9) && v.partnerHasReplaced(v.held.Word) {
		v.resolvedOverrule = v.held.Word
	}
	if v.vote.Place == vote.GivenTo(v.opt.Self) && v.canUseAssignedVote() && !v.holds(v.vote) {
		v.acquire(v.vote)
	}
	v.sendReport()
	if !v.shouldClaim() {
		return
	}
	if note, read := v.stores.lastNote(v.vote); !read || note.IsFree() || note.IsHeldBy(v.opt.Self, v.lastIndex()) {
		v.claim(v.vote)
	}
}

// canUseAssignedVote reports whether this process can use a vote that the log gives to its node. Before its announcement it cannot,
// because its disk may have been set back. The gift may also have been overruled while this node was off, which the log
// records before that announcement.
func (v *witnessVoter) canUseAssignedVote() bool {
	return v.inc.Gen != 0 && v.st.Votes.Overrule != v.vote.Epoch
}

func (v *witnessVoter) claim(x vote.Vote) {
	if !v.hasElapsed(v.lastClaimAt, claimRetryDelay) {
		return
	}
	entry := v.st.Index
	if v.stage == lifeCatchUp {
		entry = v.lastIndex()
	}
	v.stores.startJob(vote.JobTake, x, vote.Claim{By: v.opt.Self, Entry: entry})
}

func (v *witnessVoter) offer(x vote.Vote) { v.stores.startJob(vote.JobOffer, x, vote.Claim{}) }

func (v *witnessVoter) retire(x vote.Vote) { v.stores.retire(x) }

// lastIndex is an entry that this node's log has.
func (v *witnessVoter) lastIndex() uint64 { return max(v.st.Index, v.opt.Stored) }

// shouldClaim reports whether this node should take the vote now.
func (v *witnessVoter) shouldClaim() bool {
	other := v.partner()
	progressing := v.isLeader() && (!v.peers.isReachable(other) || v.peers.isReplicating(other)) || !v.isLeader() && v.leader != "" && v.peers.isResponsive(other)
	if progressing || v.vote.Epoch == 0 { // without a vote a follower is not told whether its leader answers
		v.stuckSince = 0
	} else if v.stuckSince == 0 {
		v.stuckSince = v.now
	}
	if !slices.Contains(v.peers.view(other).Beat.Silent, v.opt.Self) {
		v.acknowledgedAt = v.now
	}
	leaving := v.stage >= lifeLeaving
	switch peer := v.peers.view(other); {
	case !v.vote.Place.IsStore() || v.holds(v.vote) || len(v.voters()) > 2 || !v.isVoter(v.opt.Self):
		return false
	case v.isContested() && v.st.Votes.Overruled == v.opt.Self:
		return false // The other node has this vote from an operator, whatever the store says.
	case leaving && len(v.st.OwnedGroups(v.opt.Self, v.opt.Boot)) == 0:
		return false // it would take the vote along
	case other == "":
		return true
	case v.inc.Gen == 0 && len(v.opt.Record) == 0 && !v.hasElapsed(v.opt.Now, v.timing.InitialDead):
		return false // the other one may be booting, too, or go on by a person's word: its own claim is no excuse
	case v.peers.isLeaving(other) && !leaving, v.isLeader() && v.st.IsMarkedForFencing(other, peer.Beat.Boot):
		return true
	case !v.peers.isReachable(other):
		return !v.peers.isResponsive(other) && (v.peers.isRefusing(other) || v.hasElapsed(v.now-v.peers.silentFor(other), v.claimDelay()))
	case v.acknowledgedAt != v.now && !v.peers.isResponsive(other) && v.hasElapsed(v.acknowledgedAt, v.claimDelay()):
		return true // it does not hear this node, and is about to ask, too
	}
	// It is heard, and raft gets nowhere with it. Cables that are cut may show there first, too. A lease that has not been
	// renewed for long cannot wait for that.
	if lease := v.owner.leaseView(); v.stuckSince != 0 && lease != nil && lease.Left > 0 && v.hasElapsed(lease.Sent, v.timing.Renew+2*v.timing.Dead) {
		return true
	}
	return v.stuckSince != 0 && v.hasElapsed(v.stuckSince, v.timing.Dead/2+v.claimDelay())
}

// claimDelay is how long this node lets the other one go first. Where only the cables between them are cut, the one that
// serves should go on; but not one that its clients do not reach.
func (v *witnessVoter) claimDelay() time.Duration {
	own := v.connectivity.local()
	switch {
	case len(own.Down) > 0 && len(own.Up) == 0, len(own.Missing) > 0 && len(own.Reached) == 0:
		return IsolatedClaimDelay(v.timing)
	case v.preferredHolder() != v.opt.Self:
		return v.timing.Dead / 2
	}
	return 0
}

// IsolatedClaimDelay is how long a node that seems cut off from everything lets the other one go first. Its lease lasts that
// long, and for an election after it.
func IsolatedClaimDelay(t state.Timing) time.Duration { return 3 * t.Dead / 2 }

// preferredHolder is the one of the two that owns more groups; of equals the one that has the vote in its BMC, or else the first
// by name.
func (v *witnessVoter) preferredHolder() ids.Node {
	pair := v.votingPair()
	if len(pair) != 2 {
		return v.opt.Self
	}
	owns := func(n ids.Node) (count int) {
		for i := range v.st.Groups {
			if g := &v.st.Groups[i]; g.Epoch != 0 && g.Owner.Node == n {
				count++
			}
		}
		return count
	}
	if a, b := owns(pair[0]), owns(pair[1]); b > a || b == a && v.vote.Place.BMCNode() == pair[1] {
		return pair[1]
	}
	return pair[0]
}

// handleConsulted takes in what a store has said.
func (v *witnessVoter) handleConsulted(e Consulted) (storeJob, bool) {
	j, ok := v.stores.finishJob(e)
	if !ok {
		return j, false
	}
	v.requestReplan()
	if j.Job == vote.JobTake {
		v.lastClaimAt = v.now
		if e.Err != "" || v.now-j.startedAt > v.timing.Dead {
			v.peers.noteStoreUnreachable()
		}
	}
	by := e.Note.Claim.By
	switch {
	case !e.Read:
	case j.Job == vote.JobTake && e.Note.IsHeldBy(v.opt.Self, v.lastIndex()) && !v.holds(j.Vote):
		v.acquire(j.Vote)
		if j.Vote == v.vote {
			v.journalSelf(0, v.selfReason(reason.GoesOnAlone, "place", j.Vote.Place.Describe(), "entry", fmt.Sprint(e.Note.Claim.Entry)))
		}
	case e.Note.Offered && by != "" && by != v.opt.Self && v.holds(j.Vote) && j.Vote.Epoch != v.held.Word:
		// The store has forgotten this node's claim, and the other one goes on by its own.
		v.drop(j.Vote)
	}
	return j, true
}

// acquire makes a vote this node's, and forgets those that the configuration has passed.
func (v *witnessVoter) acquire(x vote.Vote) {
	list := slices.DeleteFunc(slices.Clone(v.held.Votes), func(o vote.Vote) bool { return o != v.vote && o.Epoch != v.held.Word })
	v.held.Votes = append(list, x)
	v.emit(v.held)
}

func (v *witnessVoter) drop(x vote.Vote) {
	v.held.Votes = slices.DeleteFunc(slices.Clone(v.held.Votes), func(o vote.Vote) bool { return o == x })
	v.emit(v.held)
}

// handleOverrule takes the vote since a person says that the other machine is off.
func (v *witnessVoter) handleOverrule(e Overrule) {
	if v.vote.Epoch == 0 || v.holds(v.vote) || v.peers.isReachable(v.partner()) {
		return
	}
	v.held.Word, v.held.Term = v.vote.Epoch, vote.OverruleTerm(v.term, v.opt.Self < v.partner())
	v.acquire(v.vote)
	v.stores.retire(v.vote)
	v.journalSelf(0, v.selfReason(reason.AloneByWord, "other", string(v.partner()), "operator", e.Operator, "why", e.Why))
}

// sendReport tells the other node what this one has and reaches, when that changes, and with every look.
func (v *witnessVoter) sendReport() {
	other := v.partner()
	if !v.peers.isReachable(other) {
		return
	}
	r := VoteReport{Obstacles: v.stores.obstacles(), Reaches: v.stores.usablePlaces()}
	if v.holds(v.vote) {
		r.Holds = v.vote.Epoch
	}
	session := v.peers.view(other).Beat.Session
	same := r.Holds == v.sentReport.Holds && slices.Equal(r.Obstacles, v.sentReport.Obstacles) && slices.Equal(r.Reaches, v.sentReport.Reaches)
	pause := storePollInterval
	if v.isSpent() {
		pause = v.timing.Dead // the next vote waits for this word, and it may have been lost
	}
	if !same || session != v.sentSession || v.hasElapsed(v.sentAt, pause) {
		v.sentReport, v.sentAt, v.sentSession = r, v.now, session
		v.emit(Send{other, Message{Vote: &r}})
	}
}

func (v *witnessVoter) handleReport(from ids.Node, r VoteReport) {
	if from != v.partner() || len(r.Obstacles)+len(r.Reaches) > maxPlaces {
		return
	}
	for _, o := range r.Obstacles {
		if !slices.Contains(v.partnerReport.Obstacles, o) {
			v.stores.pollSoon(o.Place) // what keeps one from it often keeps both
		}
	}
	v.partnerReport = r
	v.requestReplan()
}

// isPartnerCaughtUp reports whether the other node is up and stores the log.
func (v *witnessVoter) isPartnerCaughtUp() bool {
	other := v.partner()
	n, beat := v.st.Node(other), v.peers.view(other).Beat
	return n != nil && v.peers.isReplicating(other) && n.Up.Boot == beat.Boot && n.Up.Gen == beat.Gen && !n.Left &&
		!v.st.IsMarkedForFencing(other, beat.Boot) && beat.Applied+TransferLag >= v.st.Index
}

// bestPlace is the place for the next vote, of those that this node can use, and with both the other one too. In a BMC it
// lies at who should go first: that one then survives whatever becomes of the other machine and its BMC.
func (v *witnessVoter) bestPlace(both bool) (vote.Place, bool) {
	places := slices.DeleteFunc(vote.Places(v.st.Witness, v.votingPair()), func(p vote.Place) bool {
		return !slices.Contains(v.stores.usablePlaces(), p) || both && !slices.Contains(v.partnerReport.Reaches, p)
	})
	if len(places) == 0 {
		return vote.Nowhere, false
	}
	first := v.opt.Self
	if both {
		first = v.preferredHolder()
	}
	return places[max(0, slices.Index(places, vote.InBMC(first)))], true
}

// remainingNode is the one of the two that stays while the other leaves in order; "" where both do the same.
func (v *witnessVoter) remainingNode() ids.Node {
	switch own, other := v.stage >= lifeLeaving, v.peers.isLeaving(v.partner()); {
	case own && !other:
		return v.partner()
	case other && !own:
		return v.opt.Self
	}
	return ""
}

// isHandoverPending reports whether the vote is about to be replaced by one that both can take, or to come to the one that stays.
func (v *witnessVoter) isHandoverPending() bool {
	if v.vote.Epoch == 0 || v.leader == "" || !v.isPartnerCaughtUp() {
		return false
	}
	if stays := v.remainingNode(); stays != "" {
		return v.holder() != stays
	}
	_, usable := v.bestPlace(true)
	return v.stage < lifeLeaving && v.isSpent() && usable
}

// isSpent reports whether the vote is not there for both to take.
func (v *witnessVoter) isSpent() bool {
	note, read := v.stores.lastNote(v.vote)
	return !v.vote.Place.IsStore() || v.holder() != "" || read && !note.IsFree()
}

// isDurableAt reports whether a place has this node's vote, and would give it again after a reboot.
func (v *witnessVoter) isDurableAt(at vote.Place) bool {
	note, read := v.stores.lastNote(v.vote)
	return v.vote.Place == at && v.vote.Epoch != v.held.Word && (!read || note.IsHeldBy(v.opt.Self, v.lastIndex()))
}

// standing is nil where the cluster has no such witness.
func (v *witnessVoter) standing() *vote.Status {
	if v.vote.Epoch == 0 && v.st.Witness == "" {
		return nil
	}
	s := &vote.Status{Vote: v.vote, Holder: v.holder(), Held: v.holds(v.vote), Returns: v.isHandoverPending(), Obstacles: v.stores.obstacles()}
	s.Overruled = v.overruledNode()
	s.Note, s.Read = v.stores.lastNote(v.vote)
	if other := v.partner(); other != "" && s.Holder == other && s.Note.Claim.By != other {
		s.Note.Claim = vote.Claim{By: other, Entry: v.lastIndex()} // known from the log, or from the other one itself
	}
	if v.peers.isReachable(v.partner()) {
		for _, o := range v.partnerReport.Obstacles {
			o.Node = v.partner()
			s.Obstacles = append(s.Obstacles, o)
		}
	}
	slices.SortStableFunc(s.Obstacles, func(a, b vote.Obstacle) int { return cmp.Compare(a.Node, b.Node) })
	return s
}
