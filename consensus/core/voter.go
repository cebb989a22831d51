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

// takePause is the time between two tries to take a vote that a store has not answered for.
const takePause = 250 * time.Millisecond

// voter takes the third vote of two nodes when the other one is of no use any more. Who gets it the store decides; all
// waits here only say who should be first.
type voter struct {
	*shared
	peers  *peers
	reach  *reach
	owner  *owner
	stores *stores

	held   Hold
	stuck  time.Duration // since when no leader speaks, or this node's entries get nowhere; 0 otherwise
	heard  time.Duration // when the other node last did not call this one silent
	tried  time.Duration // when the newest try ended
	theirs VoteReport    // the newest word of the other node
	said   VoteReport    // and of this one
	saidAt time.Duration
	saidTo uint64 // the process that was told
	// reunited is the overrule after which the other node has been seen to catch up.
	reunited vote.Epoch
}

func newVoter(s *shared, p *peers, r *reach, o *owner) *voter {
	v := &voter{shared: s, peers: p, reach: r, owner: o, stores: &stores{shared: s}, held: s.opt.Held}
	for _, x := range v.held.Votes {
		if x.Epoch == v.held.Word {
			v.stores.retire(x)
		}
	}
	return v
}

// holds reports whether a vote is this node's.
func (v *voter) holds(x vote.Vote) bool { return v.held.Has(x) }

// holder is who has the vote, "" for nobody that is known.
func (v *voter) holder() ids.Node {
	switch note, _ := v.stores.note(v.vote); {
	case v.holds(v.vote):
		return v.opt.Self
	case v.theirs.Holds != 0 && v.theirs.Holds == v.vote.Epoch, v.vote.Place == vote.GivenTo(v.partner()) && v.st.Votes.Overrule != v.vote.Epoch:
		return v.partner()
	case note.Claim.By != v.opt.Self || note.Gives(v.opt.Self, v.last()):
		return note.Claim.By
	}
	return ""
}

func (v *voter) step() {
	if v.vote.Epoch == 0 && v.st.Witness == "" {
		v.stores.withdraw(false)
		return
	}
	v.stores.step()
	v.stores.withdraw(v.overruled() != "")
	if v.held.Word != 0 && !v.st.FormatEnabled(9) && v.partnerReplaced(v.held.Word) {
		v.reunited = v.held.Word
	}
	if v.vote.Place == vote.GivenTo(v.opt.Self) && v.mayTakeGift() && !v.holds(v.vote) {
		v.hold(v.vote)
	}
	v.report()
	if !v.needed() {
		return
	}
	if note, read := v.stores.note(v.vote); !read || note.Free() || note.Gives(v.opt.Self, v.last()) {
		v.take(v.vote)
	}
}

// mayTakeGift reports whether this process can use a vote that the log gives to its node. Before its announcement it cannot,
// because its disk may have been set back. The gift may also have been overruled while this node was off, which the log
// records before that announcement.
func (v *voter) mayTakeGift() bool {
	return v.inc.Gen != 0 && v.st.Votes.Overrule != v.vote.Epoch
}

func (v *voter) take(x vote.Vote) {
	if !v.passed(v.tried, takePause) {
		return
	}
	entry := v.st.Index
	if v.stage == lifeCatchUp {
		entry = v.last()
	}
	v.stores.ask(vote.JobTake, x, vote.Claim{By: v.opt.Self, Entry: entry})
}

func (v *voter) offer(x vote.Vote) { v.stores.ask(vote.JobOffer, x, vote.Claim{}) }

func (v *voter) retire(x vote.Vote) { v.stores.retire(x) }

// last is an entry that this node's log has.
func (v *voter) last() uint64 { return max(v.st.Index, v.opt.Stored) }

// needed reports whether this node should take the vote now.
func (v *voter) needed() bool {
	other := v.partner()
	moves := v.leads() && (!v.peers.hears(other) || v.peers.replicates(other)) || !v.leads() && v.leader != "" && v.peers.answers(other)
	if moves || v.vote.Epoch == 0 { // without a vote a follower is not told whether its leader answers
		v.stuck = 0
	} else if v.stuck == 0 {
		v.stuck = v.now
	}
	if !slices.Contains(v.peers.of(other).Beat.Silent, v.opt.Self) {
		v.heard = v.now
	}
	leaving := v.stage >= lifeLeaving
	switch peer := v.peers.of(other); {
	case !v.vote.Place.Kept() || v.holds(v.vote) || len(v.voters()) > 2 || !v.isVoter(v.opt.Self):
		return false
	case v.contested() && v.st.Votes.Overruled == v.opt.Self:
		return false // The other node has this vote from an operator, whatever the store says.
	case leaving && len(v.st.OwnedGroups(v.opt.Self, v.opt.Boot)) == 0:
		return false // it would take the vote along
	case other == "":
		return true
	case v.inc.Gen == 0 && len(v.opt.Record) == 0 && !v.passed(v.opt.Now, v.timing.InitialDead):
		return false // the other one may be booting, too, or go on by a person's word: its own claim is no excuse
	case v.peers.leaves(other) && !leaving, v.leads() && v.st.IsMarkedForFencing(other, peer.Beat.Boot):
		return true
	case !v.peers.hears(other):
		return !v.peers.answers(other) && (v.peers.refuses(other) || v.passed(v.now-v.peers.quiet(other), v.turn()))
	case v.heard != v.now && !v.peers.answers(other) && v.passed(v.heard, v.turn()):
		return true // it does not hear this node, and is about to ask, too
	}
	// It is heard, and raft gets nowhere with it. Cables that are cut may show there first, too. A lease that has not been
	// renewed for long cannot wait for that.
	if lease := v.owner.viewLease(); v.stuck != 0 && lease != nil && lease.Left > 0 && v.passed(lease.Sent, v.timing.Renew+2*v.timing.Dead) {
		return true
	}
	return v.stuck != 0 && v.passed(v.stuck, v.timing.Dead/2+v.turn())
}

// turn is how long this node lets the other one go first. Where only the cables between them are cut, the one that
// serves should go on; but not one that its clients do not reach.
func (v *voter) turn() time.Duration {
	own := v.reach.view()
	switch {
	case len(own.Down) > 0 && len(own.Up) == 0, len(own.Missing) > 0 && len(own.Reached) == 0:
		return LocalPatience(v.timing)
	case v.first() != v.opt.Self:
		return v.timing.Dead / 2
	}
	return 0
}

// LocalPatience is how long a node that seems cut off from everything lets the other one go first. Its lease lasts that
// long, and for an election after it.
func LocalPatience(t state.Timing) time.Duration { return 3 * t.Dead / 2 }

// first is the one of the two that owns more groups; of equals the one that has the vote in its BMC, or else the first
// by name.
func (v *voter) first() ids.Node {
	pair := v.pair()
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
	if a, b := owns(pair[0]), owns(pair[1]); b > a || b == a && v.vote.Place.Host() == pair[1] {
		return pair[1]
	}
	return pair[0]
}

// consulted takes in what a store has said.
func (v *voter) consulted(e Consulted) (job, bool) {
	j, ok := v.stores.done(e)
	if !ok {
		return j, false
	}
	v.changed()
	if j.Job == vote.JobTake {
		v.tried = v.now
		if e.Err != "" || v.now-j.began > v.timing.Dead {
			v.peers.cutOff()
		}
	}
	by := e.Note.Claim.By
	switch {
	case !e.Read:
	case j.Job == vote.JobTake && e.Note.Gives(v.opt.Self, v.last()) && !v.holds(j.Vote):
		v.hold(j.Vote)
		if j.Vote == v.vote {
			v.tellOfSelf(0, v.about(reason.GoesOnAlone, "place", j.Vote.Place.Shown(), "entry", fmt.Sprint(e.Note.Claim.Entry)))
		}
	case e.Note.Offered && by != "" && by != v.opt.Self && v.holds(j.Vote) && j.Vote.Epoch != v.held.Word:
		// The store has forgotten this node's claim, and the other one goes on by its own.
		v.drop(j.Vote)
	}
	return j, true
}

// hold makes a vote this node's, and forgets those that the configuration has passed.
func (v *voter) hold(x vote.Vote) {
	list := slices.DeleteFunc(slices.Clone(v.held.Votes), func(o vote.Vote) bool { return o != v.vote && o.Epoch != v.held.Word })
	v.held.Votes = append(list, x)
	v.do(v.held)
}

func (v *voter) drop(x vote.Vote) {
	v.held.Votes = slices.DeleteFunc(slices.Clone(v.held.Votes), func(o vote.Vote) bool { return o == x })
	v.do(v.held)
}

// word takes the vote since a person says that the other machine is off.
func (v *voter) word(e Word) {
	if v.vote.Epoch == 0 || v.holds(v.vote) || v.peers.hears(v.partner()) {
		return
	}
	v.held.Word, v.held.Term = v.vote.Epoch, vote.OverruleTerm(v.term, v.opt.Self < v.partner())
	v.hold(v.vote)
	v.stores.retire(v.vote)
	v.tellOfSelf(0, v.about(reason.AloneByWord, "other", string(v.partner()), "operator", e.Operator, "why", e.Why))
}

// report tells the other node what this one has and reaches, when that changes, and with every look.
func (v *voter) report() {
	other := v.partner()
	if !v.peers.hears(other) {
		return
	}
	r := VoteReport{Obstacles: v.stores.obstacles(), Reaches: v.stores.reached()}
	if v.holds(v.vote) {
		r.Holds = v.vote.Epoch
	}
	session := v.peers.of(other).Beat.Session
	same := r.Holds == v.said.Holds && slices.Equal(r.Obstacles, v.said.Obstacles) && slices.Equal(r.Reaches, v.said.Reaches)
	pause := lookEvery
	if v.spent() {
		pause = v.timing.Dead // the next vote waits for this word, and it may have been lost
	}
	if !same || session != v.saidTo || v.passed(v.saidAt, pause) {
		v.said, v.saidAt, v.saidTo = r, v.now, session
		v.do(Send{other, Message{Vote: &r}})
	}
}

func (v *voter) hear(from ids.Node, r VoteReport) {
	if from != v.partner() || len(r.Obstacles)+len(r.Reaches) > maxPlaces {
		return
	}
	for _, o := range r.Obstacles {
		if !slices.Contains(v.theirs.Obstacles, o) {
			v.stores.doubt(o.Place) // what keeps one from it often keeps both
		}
	}
	v.theirs = r
	v.changed()
}

// present reports whether the other node is up and stores the log.
func (v *voter) present() bool {
	other := v.partner()
	n, beat := v.st.Node(other), v.peers.of(other).Beat
	return n != nil && v.peers.replicates(other) && n.Up.Boot == beat.Boot && n.Up.Gen == beat.Gen && !n.Left &&
		!v.st.IsMarkedForFencing(other, beat.Boot) && beat.Applied+TransferLag >= v.st.Index
}

// best is the place for the next vote, of those that this node can use, and with both the other one too. In a BMC it
// lies at who should go first: that one then survives whatever becomes of the other machine and its BMC.
func (v *voter) best(both bool) (vote.Place, bool) {
	places := slices.DeleteFunc(vote.Places(v.st.Witness, v.pair()), func(p vote.Place) bool {
		return !slices.Contains(v.stores.reached(), p) || both && !slices.Contains(v.theirs.Reaches, p)
	})
	if len(places) == 0 {
		return vote.Nowhere, false
	}
	first := v.opt.Self
	if both {
		first = v.first()
	}
	return places[max(0, slices.Index(places, vote.InBMC(first)))], true
}

// stayer is the one of the two that stays while the other leaves in order; "" where both do the same.
func (v *voter) stayer() ids.Node {
	switch own, other := v.stage >= lifeLeaving, v.peers.leaves(v.partner()); {
	case own && !other:
		return v.partner()
	case other && !own:
		return v.opt.Self
	}
	return ""
}

// returns reports whether the vote is about to be replaced by one that both can take, or to come to the one that stays.
func (v *voter) returns() bool {
	if v.vote.Epoch == 0 || v.leader == "" || !v.present() {
		return false
	}
	if stays := v.stayer(); stays != "" {
		return v.holder() != stays
	}
	_, usable := v.best(true)
	return v.stage < lifeLeaving && v.spent() && usable
}

// spent reports whether the vote is not there for both to take.
func (v *voter) spent() bool {
	note, read := v.stores.note(v.vote)
	return !v.vote.Place.Kept() || v.holder() != "" || read && !note.Free()
}

// sound reports whether a place has this node's vote, and would give it again after a reboot.
func (v *voter) sound(at vote.Place) bool {
	note, read := v.stores.note(v.vote)
	return v.vote.Place == at && v.vote.Epoch != v.held.Word && (!read || note.Gives(v.opt.Self, v.last()))
}

// standing is nil where the cluster has no such witness.
func (v *voter) standing() *vote.Standing {
	if v.vote.Epoch == 0 && v.st.Witness == "" {
		return nil
	}
	s := &vote.Standing{Vote: v.vote, Holder: v.holder(), Held: v.holds(v.vote), Returns: v.returns(), Obstacles: v.stores.obstacles()}
	s.Overruled = v.overruled()
	s.Note, s.Read = v.stores.note(v.vote)
	if other := v.partner(); other != "" && s.Holder == other && s.Note.Claim.By != other {
		s.Note.Claim = vote.Claim{By: other, Entry: v.last()} // known from the log, or from the other one itself
	}
	if v.peers.hears(v.partner()) {
		for _, o := range v.theirs.Obstacles {
			o.Node = v.partner()
			s.Obstacles = append(s.Obstacles, o)
		}
	}
	slices.SortStableFunc(s.Obstacles, func(a, b vote.Obstacle) int { return cmp.Compare(a.Node, b.Node) })
	return s
}
