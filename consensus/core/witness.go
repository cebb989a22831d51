package core

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// claimRetryDelay is the time between two attempts to claim the witness vote.
const claimRetryDelay = 250 * time.Millisecond

// witnessVoter claims the witness vote of a two-node cluster when the partner can no longer provide quorum
// (rule 25). The witness store decides which node gets the vote. The waits in this type only influence which
// node tries first.
type witnessVoter struct {
	*shared
	peers        *peers
	connectivity *connectivityTracker
	owner        *owner
	stores       *witnessStores

	held           Hold
	stuckSince     time.Duration // since when Raft has made no progress with the partner, or 0
	acknowledgedAt time.Duration // when the partner last did not list this node as silent
	lastClaimAt    time.Duration // when the newest attempt to claim the vote ended
	partnerReport  VoteReport    // the newest report from the partner
	sentReport     VoteReport    // the newest report to the partner
	sentAt         time.Duration
	sentSession    uint64 // the partner's process to which it was sent
}

func newWitnessVoter(s *shared, p *peers, r *connectivityTracker, o *owner) *witnessVoter {
	v := &witnessVoter{shared: s, peers: p, connectivity: r, owner: o, stores: &witnessStores{shared: s}, held: s.opt.Held}
	for _, x := range v.held.Votes {
		if x.Epoch == v.held.Word {
			v.stores.scheduleWithdrawal(x)
		}
	}
	return v
}

// holds reports whether this node holds the vote x.
func (v *witnessVoter) holds(x vote.Vote) bool { return v.held.Has(x) }

// holder returns the node that holds the current vote, or "" if no holder is known.
func (v *witnessVoter) holder() ids.Node {
	switch note, _ := v.stores.lastStoredState(v.vote); {
	case v.holds(v.vote):
		return v.opt.Self
	case v.partnerReport.Holds != 0 && v.partnerReport.Holds == v.vote.Epoch, v.vote.Place == vote.PlaceGivenTo(v.partner()) && v.st.Votes.Overrule != v.vote.Epoch:
		return v.partner()
	case note.Claim.By != v.opt.Self || note.IsHeldBy(v.opt.Self, v.lastIndex()):
		return note.Claim.By
	}
	return ""
}

// step polls the witness stores, withdraws retired offers, reports to the partner, and claims the vote if it is
// needed.
func (v *witnessVoter) step() {
	if v.vote.Epoch == 0 && v.st.Witness == "" {
		v.stores.withdrawRetiredOffers(false)
		return
	}
	v.stores.step()
	v.stores.withdrawRetiredOffers(v.overruledNode() != "")
	if v.vote.Place == vote.PlaceGivenTo(v.opt.Self) && v.canUseAssignedVote() && !v.holds(v.vote) {
		v.recordHeldVote(v.vote)
	}
	v.sendReport()
	if v.holds(v.vote) && v.peers.isReachable(v.partner()) || v.isLinkTooSlow() {
		v.peers.poll(v.partner(), v.timing.Dead/2)
	}
	v.trackPartner()
	timers := v.newTimers()
	shouldClaim := v.shouldClaim(&timers)
	v.wakeAt(timers.next)
	if !shouldClaim {
		return
	}
	if note, read := v.stores.lastStoredState(v.vote); !read || note.IsFree() || note.IsHeldBy(v.opt.Self, v.lastIndex()) {
		v.claim(v.vote)
	}
}

// isLinkTooSlow reports whether the partner's answers come too late to sustain a leader or to extend an address. This node then takes
// the vote if it leads, and keeps it.
func (v *witnessVoter) isLinkTooSlow() bool {
	took := v.peers.roundTrip(v.partner())
	return took > v.timing.RaftLease*3/4 || 2*took > lease.ExtensionWindow(v.timing.AddressLifetime())-extensionMargin &&
		slices.ContainsFunc(v.st.Config.Groups, func(gc state.GroupConfig) bool { return gc.Proof().Lifetime > 0 })
}

// canUseAssignedVote reports whether this process may use a vote that the log assigns to its node. It may not
// before its announcement, because its disk may have been restored from a snapshot. The assignment may also
// have been overruled while this node was off, which the log records before that announcement.
func (v *witnessVoter) canUseAssignedVote() bool {
	return v.inc.Gen != 0 && v.st.Votes.Overrule != v.vote.Epoch
}

// claim starts a store job that claims the vote x, unless the previous attempt ended less than claimRetryDelay
// ago.
func (v *witnessVoter) claim(x vote.Vote) {
	if !v.elapsedOrWake(v.lastClaimAt, claimRetryDelay) {
		return
	}
	entry := v.st.Index
	if v.stage == lifeCatchUp {
		entry = v.lastIndex()
	}
	v.stores.startJob(vote.JobTake, x, vote.Claim{By: v.opt.Self, Entry: entry})
}

func (v *witnessVoter) offer(x vote.Vote) { v.stores.startJob(vote.JobOffer, x, vote.Claim{}) }

func (v *witnessVoter) retire(x vote.Vote) { v.stores.scheduleWithdrawal(x) }

// lastIndex returns the index of the newest entry that this node's log is known to contain.
func (v *witnessVoter) lastIndex() uint64 { return max(v.st.Index, v.opt.Stored) }

// isRaftProgressing reports whether the partner is no obstacle to committing entries.
func (v *witnessVoter) isRaftProgressing() bool {
	other := v.partner()
	if v.isLeader() {
		return !v.peers.isReachable(other) || v.peers.isReplicating(other) && !v.isLinkTooSlow()
	}
	return v.leader != "" && v.peers.isResponsive(other)
}

// trackPartner updates stuckSince and acknowledgedAt.
func (v *witnessVoter) trackPartner() {
	// Without a vote, the caller does not report to a follower whether its leader is responsive.
	if v.isRaftProgressing() || v.vote.Epoch == 0 {
		v.stuckSince = 0
	} else if v.stuckSince == 0 {
		v.stuckSince = v.now
	}
	if !slices.Contains(v.peers.view(v.partner()).Beat.Silent, v.opt.Self) {
		v.acknowledgedAt = v.now
	}
}

// shouldClaim reports whether this node should claim the vote now. It changes nothing but t, in which it notes the waits
// that the answer depends on.
func (v *witnessVoter) shouldClaim(t *timers) bool {
	other, leaving := v.partner(), v.stage >= lifeLeaving
	isFreshlyBooted := v.inc.Gen == 0 && len(v.opt.Record) == 0
	switch peer := v.peers.view(other); {
	case !v.vote.Place.IsStore() || v.holds(v.vote) || len(v.voters()) > 2 || !v.isVoter(v.opt.Self):
		return false
	case v.isVoteContested() && v.st.Votes.Overruled == v.opt.Self:
		return false // An operator has given this vote to the partner, whatever the store says.
	case leaving && len(v.st.OwnedGroups(v.opt.Self, v.opt.Boot)) == 0:
		return false // This node would exit while it holds the vote.
	case other == "":
		return true
	case isFreshlyBooted && !t.elapsed(v.opt.Now, v.timing.InitialDead):
		// The partner may be booting too, or may be continuing alone after an overrule. The wait therefore
		// applies even if the store has this node's own claim.
		return false
	case v.peers.isLeaving(other) && !leaving, v.isLeader() && v.st.IsMarkedForFencing(other, peer.Beat.Boot):
		return true
	case !v.peers.isReachable(other):
		return !v.peers.isResponsive(other) && (v.peers.isRefusingConnections(other) || t.elapsed(v.now-v.peers.silentFor(other), v.claimDelay()))
	case v.acknowledgedAt != v.now && !v.peers.isResponsive(other) && t.elapsed(v.acknowledgedAt, v.claimDelay()):
		return true // The partner does not receive this node's heartbeats, and is about to claim the vote too.
	}
	// The partner's heartbeats arrive, but Raft makes no progress. A cut cable may also show in Raft first, so
	// the usual order of claims applies. An owner whose lease has not been renewed for a long time cannot wait
	// for its turn, however.
	if lease := v.owner.leaseView(); v.stuckSince != 0 && lease != nil && lease.Left > 0 && t.elapsed(lease.Sent, v.ownerPatience()) {
		return true
	}
	return v.stuckSince != 0 && t.elapsed(v.stuckSince, v.timing.Dead/2+v.claimDelay())
}

// ownerPatience returns how long an owner can go without a lease grant before it must claim the vote out of turn.
func (v *witnessVoter) ownerPatience() time.Duration {
	t := &v.timing
	patience := t.Renew + 2*t.Dead
	if d := v.owner.enforcedDeadline(); d > 0 {
		patience = min(patience, max(d-t.Dead*3/4, t.DeadlineRenewInterval()+t.Dead))
	}
	return patience
}

// claimDelay returns how long this node lets its partner claim the vote first. If only the links between the
// nodes have failed, the node that runs the services should continue, unless it has also lost the client
// network.
func (v *witnessVoter) claimDelay() time.Duration {
	own := v.connectivity.localConnectivity()
	switch {
	case len(own.Down) > 0 && len(own.Up) == 0, len(own.Missing) > 0 && len(own.Reached) == 0:
		return IsolatedClaimDelay(v.timing)
	case v.preferredHolder() != v.opt.Self:
		return v.timing.Dead / 2
	}
	return 0
}

// IsolatedClaimDelay returns how long a node that appears to have lost all connectivity lets its partner claim
// the witness vote first. Its lease lasts for this delay and a subsequent election.
func IsolatedClaimDelay(t state.Timing) time.Duration { return 3 * t.Dead / 2 }

// preferredHolder returns the node of the pair that owns more groups. In a tie it returns the node whose BMC
// stores the vote, or else the first by name.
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

// handleStoreJobResult processes the result of a store job, and acquires or drops the vote accordingly. It returns
// the job, and false if the job is unknown.
func (v *witnessVoter) handleStoreJobResult(e Consulted) (storeJob, bool) {
	j, ok := v.stores.finishJob(e)
	if !ok {
		return j, false
	}
	v.requestReplan()
	if j.Job == vote.JobTake {
		v.lastClaimAt = v.now
		if e.Err != "" || v.now-j.startedAt > v.timing.Dead {
			v.peers.markIsolatedIfPartnerSilent()
		}
	}
	by := e.Note.Claim.By
	switch {
	case !e.Read:
	case j.Job == vote.JobTake && e.Note.IsHeldBy(v.opt.Self, v.lastIndex()) && !v.holds(j.Vote):
		v.recordHeldVote(j.Vote)
		if j.Vote == v.vote {
			v.journalSelf(0, v.selfReason(reason.GoesOnAlone, "place", j.Vote.Place.Describe(), "entry", fmt.Sprint(e.Note.Claim.Entry)))
		}
	case e.Note.Offered && by != "" && by != v.opt.Self && v.holds(j.Vote) && j.Vote.Epoch != v.held.Word:
		// The store has lost this node's claim, and the partner is continuing alone with its own.
		v.dropHeldVote(j.Vote)
	}
	return j, true
}

// recordHeldVote records that this node holds the vote x. It forgets all other votes except the current one and one
// that an operator has given to this node.
func (v *witnessVoter) recordHeldVote(x vote.Vote) {
	list := slices.DeleteFunc(slices.Clone(v.held.Votes), func(o vote.Vote) bool { return o != v.vote && o.Epoch != v.held.Word })
	v.held.Votes = append(list, x)
	v.emit(v.held)
}

func (v *witnessVoter) dropHeldVote(x vote.Vote) {
	v.held.Votes = slices.DeleteFunc(slices.Clone(v.held.Votes), func(o vote.Vote) bool { return o == x })
	v.emit(v.held)
}

// handleOverrule acquires the vote because an operator has confirmed that the partner is off. It does nothing
// if the partner is sending heartbeats.
func (v *witnessVoter) handleOverrule(e Overrule) {
	if v.vote.Epoch == 0 || v.holds(v.vote) || v.peers.isReachable(v.partner()) {
		return
	}
	v.held.Word, v.held.Term = v.vote.Epoch, vote.MinOverruleTerm(v.term, v.opt.Self < v.partner())
	v.recordHeldVote(v.vote)
	v.stores.scheduleWithdrawal(v.vote)
	v.journalSelf(0, v.selfReason(reason.AloneByWord, "other", string(v.partner()), "operator", e.Operator, "why", e.Why))
}

// sendReport sends the partner a VoteReport whenever the report or the partner's process changes, and otherwise
// once per storePollInterval.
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
	if v.isVoteSpent() {
		pause = v.timing.Dead // The next vote waits for this report, which may have been lost.
	}
	if !same || session != v.sentSession || v.elapsedOrWake(v.sentAt, pause) {
		v.sentReport, v.sentAt, v.sentSession = r, v.now, session
		v.emit(Send{other, Message{Vote: &r}})
	}
}

// handleReport stores a VoteReport from the partner.
func (v *witnessVoter) handleReport(from ids.Node, r VoteReport) {
	if from != v.partner() || len(r.Obstacles)+len(r.Reaches) > maxPlaces {
		return
	}
	for _, o := range r.Obstacles {
		if !slices.Contains(v.partnerReport.Obstacles, o) {
			v.stores.pollSoon(o.Place) // A problem that keeps one node from a store often affects both.
		}
	}
	v.partnerReport = r
	v.requestReplan()
}

// isPartnerCaughtUp reports whether the partner is up, stores the log and lags by at most TransferLag entries.
func (v *witnessVoter) isPartnerCaughtUp() bool {
	other := v.partner()
	n, beat := v.st.Node(other), v.peers.view(other).Beat
	return n != nil && !v.isLinkTooSlow() && v.peers.isReplicating(other) && n.Up.Boot == beat.Boot && n.Up.Gen == beat.Gen && !n.Left &&
		!v.st.IsMarkedForFencing(other, beat.Boot) && v.isWithinTransferLag(beat.Applied)
}

// bestPlace returns the place for the next vote, and false if no place is usable. The place must be usable by
// this node and, if both is true, by the partner too. Among BMCs it prefers that of the node that should claim
// first, which can then continue whatever happens to the other machine and its BMC.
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
	return places[max(0, slices.Index(places, vote.PlaceInBMC(first)))], true
}

// remainingNode returns the node that remains while the other one shuts down cleanly. It returns "" if both or
// neither are shutting down.
func (v *witnessVoter) remainingNode() ids.Node {
	switch own, other := v.stage >= lifeLeaving, v.peers.isLeaving(v.partner()); {
	case own && !other:
		return v.partner()
	case other && !own:
		return v.opt.Self
	}
	return ""
}

// isHandoverPending reports whether the vote is about to pass to the remaining node, or to be replaced by one
// that both nodes can claim.
func (v *witnessVoter) isHandoverPending() bool {
	if v.vote.Epoch == 0 || v.leader == "" || !v.isPartnerCaughtUp() {
		return false
	}
	if stays := v.remainingNode(); stays != "" {
		return v.holder() != stays
	}
	_, usable := v.bestPlace(true)
	return v.stage < lifeLeaving && v.isVoteSpent() && usable
}

// isVoteSpent reports whether the current vote is no longer available for either node to claim.
func (v *witnessVoter) isVoteSpent() bool {
	note, read := v.stores.lastStoredState(v.vote)
	return !v.vote.Place.IsStore() || v.holder() != "" || read && !note.IsFree()
}

// isDurableAt reports whether this node's vote is stored at the given place, and whether that store would
// confirm this node as its holder after a reboot.
func (v *witnessVoter) isDurableAt(at vote.Place) bool {
	note, read := v.stores.lastStoredState(v.vote)
	return v.vote.Place == at && v.vote.Epoch != v.held.Word && (!read || note.IsHeldBy(v.opt.Self, v.lastIndex()))
}

// voteStatus returns the status of the witness vote, or nil if the cluster has neither a vote nor a witness
// store.
func (v *witnessVoter) voteStatus() *vote.Status {
	if v.vote.Epoch == 0 && v.st.Witness == "" {
		return nil
	}
	s := &vote.Status{Vote: v.vote, Holder: v.holder(), Held: v.holds(v.vote), Returns: v.isHandoverPending(), Obstacles: v.stores.obstacles()}
	s.Overruled = v.overruledNode()
	s.Note, s.Read = v.stores.lastStoredState(v.vote)
	if other := v.partner(); other != "" && s.Holder == other && s.Note.Claim.By != other {
		// The holder is known from the log or from the partner's report.
		s.Note.Claim = vote.Claim{By: other, Entry: v.lastIndex()}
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
