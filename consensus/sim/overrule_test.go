package sim

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// The leader makes the witness vote unavailable before it replaces it. It must not do so just after the other node has died.
func TestPairsSurviveDeathWhileTheVoteMoves(t *testing.T) {
	for wait := time.Second; wait < 2500*time.Millisecond; wait += 300 * time.Millisecond {
		w := settled(t, 1, Options{Pair: someStore, Profile: "default"})
		w.operate(state.WitnessSet{Address: otherStore, Operator: "root"})
		w.run(wait)
		w.machines[1].die(true)
		if _, served := w.pause(20 * time.Second); !served {
			w.violation("nothing is served after the standby died %v after witness use", wait)
		}
		w.judge(t, 1)
	}
}

// The offer in the BMC of an overruled node cannot be withdrawn while that has no power. A reboot must not end the attempts.
func TestPairsWithdrawOfferAfterReboot(t *testing.T) {
	w := settled(t, 1, Options{Pair: vote.BMC, Profile: "default"})
	a, b := w.machines[0], w.machines[1]
	old := b.proc.raft.vote
	a.die(true)
	a.bmc.dead = true
	w.run(10 * time.Second)
	b.proc.step(core.Overrule{Operator: "root", Why: "it is dark"})
	w.run(20 * time.Second)
	w.confirmOff(a)
	b.reset("it reboots")
	w.run(90 * time.Second)
	if got := w.ledger.head.Votes.Overruled; got != a.name || !w.store(old.Place).offers[old.Epoch] {
		w.violation("the log names %q as overruled, or the offer is gone already", got)
	}
	a.bmc.dead = false
	w.run(30 * time.Second)
	if w.store(old.Place).offers[old.Epoch] {
		w.violation("the old offer stays in the BMC of %s", a.name)
	}
	a.die(false)
	w.run(time.Minute)
	if got := w.ledger.head.Votes; got.Overruled != "" || len(got.Retired) > 0 {
		w.violation("the record is %+v after both nodes are together again", got)
	}
	w.judge(t, 1)
}

// The log gives the vote to a node, which dies and is overruled. When it returns, it must not hold that vote as well.
func TestPairsOverruleGift(t *testing.T) {
	w := settled(t, 1, Options{Pair: someStore})
	a, b := w.machines[0], w.machines[1]
	w.partAsFriends(b)
	a.die(true)
	b.startDaemon()
	w.run(10 * time.Second)
	a.overruled = true
	b.proc.step(core.Overrule{Operator: "root", Why: "it is dark"})
	w.run(10 * time.Second)
	gift := b.proc.raft.vote
	a.die(false)
	w.run(30 * time.Second)
	if gift.Place != vote.GivenTo(a.name) || a.proc == nil || a.held.Has(gift) || !b.held.Has(gift) {
		w.violation("the vote that was given to %s must count for %s alone", a.name, b.name)
	}
	w.judge(t, 1)
}

// overruleHolder lets one node continue alone, and then overrules it on the other node, which cannot reach the store.
func overruleHolder(t *testing.T) (w *World, survivor, overruled *machine) {
	w = settled(t, 1, Options{Pair: someStore, Profile: "default"})
	survivor, overruled = w.machines[0], w.machines[1]
	w.store(someStore).cut = survivor.name
	survivor.die(true)
	w.run(10 * time.Second)
	overruled.die(true)
	survivor.die(false)
	w.run(10 * time.Second)
	overruled.overruled = true
	survivor.proc.step(core.Overrule{Operator: "root", Why: "it is dark"})
	w.run(10 * time.Second)
	return w, survivor, overruled
}

// The claim of an overruled node stays in a store that the survivor cannot reach. The vote must be replaced without that store.
func TestPairsReplaceOverruledVoteWithoutStore(t *testing.T) {
	w, survivor, overruled := overruleHolder(t)
	old := survivor.proc.raft.vote
	overruled.die(false)
	w.run(30 * time.Second)
	if got := overruled.proc.raft.vote; got == old || !survivor.proc.raft.speaks() || w.ledger.head.Votes.Overruled != "" {
		w.violation("the vote is %v and the record is %+v after %s has caught up", got, w.ledger.head.Votes, overruled.name)
	}
	w.judge(t, 1)
}

// The survivor is cut off just before it replaces the vote. The overruled node knows of the overrule, and must not use its claim.
func TestPairsOverruledNodeLeavesItsClaim(t *testing.T) {
	w, survivor, overruled := overruleHolder(t)
	old := survivor.proc.raft.vote
	w.traps["core.ChangeVote"] = func() { w.part(time.Minute) }
	overruled.die(false)
	for w.now < 5*time.Minute && len(w.blocked) == 0 {
		w.run(time.Millisecond)
	}
	for end := w.now + 10*time.Second; w.now < end && overruled.proc != nil; {
		if overruled.proc.raft.vote != old || overruled.proc.raft.speaks() {
			w.violation("%s has the vote %v, and holds it: %t", overruled.name, overruled.proc.raft.vote, overruled.proc.raft.speaks())
			break
		}
		w.run(10 * time.Millisecond)
	}
	w.judge(t, 1)
}
