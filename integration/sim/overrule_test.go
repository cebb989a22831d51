package sim

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// TestPairsSurviveDeathWhileTheVoteMoves checks that the service continues if the idle node dies during a
// change of witness. The leader voids the vote before it replaces it, and must not do so just after its peer
// has died.
func TestPairsSurviveDeathWhileTheVoteMoves(t *testing.T) {
	for wait := time.Second; wait < 2500*time.Millisecond; wait += 300 * time.Millisecond {
		w := newSettledWorld(t, 1, Options{Pair: defaultStore, Profile: "default"})
		w.submitOperatorCommand(state.WitnessSet{Address: alternateStore, Operator: "root"})
		w.run(wait)
		w.machines[1].setBroken(true)
		if _, served := w.measureOutage(20 * time.Second); !served {
			w.violationf("nothing is served after the standby died %v after witness use", wait)
		}
		w.reportViolations(t, 1)
	}
}

// TestPairsWithdrawOfferAfterReboot checks that the offer in an overruled node's BMC is withdrawn once that BMC
// answers again, even if the survivor has rebooted in the meantime.
func TestPairsWithdrawOfferAfterReboot(t *testing.T) {
	w := newSettledWorld(t, 1, Options{Pair: vote.BMC, Profile: "default"})
	a, b := w.machines[0], w.machines[1]
	old := b.proc.raft.vote
	a.setBroken(true)
	a.bmc.dead = true
	w.run(10 * time.Second)
	b.proc.step(core.Overrule{Operator: "root", Why: "it is dark"})
	w.run(20 * time.Second)
	w.confirmFenceIfOff(a)
	b.reset("it reboots")
	w.run(90 * time.Second)
	if got := w.ledger.head.Votes.Overruled; got != a.name || !w.witnessStoreAt(old.Place).offers[old.Epoch] {
		w.violationf("the log names %q as overruled, or the offer is gone already", got)
	}
	a.bmc.dead = false
	w.run(30 * time.Second)
	if w.witnessStoreAt(old.Place).offers[old.Epoch] {
		w.violationf("the old offer stays in the BMC of %s", a.name)
	}
	a.setBroken(false)
	w.run(time.Minute)
	if got := w.ledger.head.Votes; got.Overruled != "" || len(got.Retired) > 0 {
		w.violationf("the record is %+v after both nodes are together again", got)
	}
	w.reportViolations(t, 1)
}

// TestPairsOverruleAssignedVote checks that a node that the log has assigned the vote to, and that then dies
// and is overruled, does not use that vote when it returns.
func TestPairsOverruleAssignedVote(t *testing.T) {
	w := newSettledWorld(t, 1, Options{Pair: defaultStore})
	a, b := w.machines[0], w.machines[1]
	w.shutDownWhileStoresHang(b)
	a.setBroken(true)
	b.startDaemon()
	w.run(10 * time.Second)
	a.overruled = true
	b.proc.step(core.Overrule{Operator: "root", Why: "it is dark"})
	w.run(10 * time.Second)
	assigned := b.proc.raft.vote
	a.setBroken(false)
	w.run(30 * time.Second)
	if assigned.Place != vote.PlaceGivenTo(a.name) || a.proc == nil || a.heldVotes.Has(assigned) || !b.heldVotes.Has(assigned) {
		w.violationf("the vote that was given to %s must count for %s alone", a.name, b.name)
	}
	w.reportViolations(t, 1)
}

// overruleHolder lets one node continue alone, and then overrules it on the other node, which cannot reach the store.
func overruleHolder(t *testing.T) (w *World, survivor, overruled *machine) {
	w = newSettledWorld(t, 1, Options{Pair: defaultStore, Profile: "default"})
	survivor, overruled = w.machines[0], w.machines[1]
	w.witnessStoreAt(defaultStore).unreachableFrom = survivor.name
	survivor.setBroken(true)
	w.run(10 * time.Second)
	overruled.setBroken(true)
	survivor.setBroken(false)
	w.run(10 * time.Second)
	overruled.overruled = true
	survivor.proc.step(core.Overrule{Operator: "root", Why: "it is dark"})
	w.run(10 * time.Second)
	return w, survivor, overruled
}

// TestPairsReplaceOverruledVoteWithoutStore checks that an overruled vote is replaced even if the survivor
// cannot reach the store that holds the overruled node's claim.
func TestPairsReplaceOverruledVoteWithoutStore(t *testing.T) {
	w, survivor, overruled := overruleHolder(t)
	old := survivor.proc.raft.vote
	overruled.setBroken(false)
	w.run(30 * time.Second)
	if got := overruled.proc.raft.vote; got == old || !survivor.proc.raft.holdsWitnessVote() || w.ledger.head.Votes.Overruled != "" {
		w.violationf("the vote is %v and the record is %+v after %s has caught up", got, w.ledger.head.Votes, overruled.name)
	}
	w.reportViolations(t, 1)
}

// TestPairsOverruledNodeIgnoresItsClaim checks that a node that knows that it was overruled does not use its
// claim, even if the survivor is cut off just before it replaces the vote.
func TestPairsOverruledNodeIgnoresItsClaim(t *testing.T) {
	w, survivor, overruled := overruleHolder(t)
	old := survivor.proc.raft.vote
	w.traps["core.ChangeVote"] = func() { w.partitionPair(time.Minute) }
	overruled.setBroken(false)
	for w.now < 5*time.Minute && len(w.blocked) == 0 {
		w.run(time.Millisecond)
	}
	for end := w.now + 10*time.Second; w.now < end && overruled.proc != nil; {
		if overruled.proc.raft.vote != old || overruled.proc.raft.holdsWitnessVote() {
			w.violationf("%s has the vote %v, and holds it: %t", overruled.name, overruled.proc.raft.vote, overruled.proc.raft.holdsWitnessVote())
			break
		}
		w.run(10 * time.Millisecond)
	}
	w.reportViolations(t, 1)
}
