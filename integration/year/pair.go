package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"
)

// What differs for a site of two machines: how it is made, what else happens to it, and who is a majority.

// Where two machines have their third vote.
const (
	witnessAtBMCs   = "bmc"
	witnessAtServer = "machine"
)

var witnessKinds = []string{witnessAtBMCs, witnessAtServer}

// useWitnessServer moves the third vote from the BMCs to a witness on the client's machine.
func (lc *labCluster) useWitnessServer(ctx context.Context) (err error) {
	if lc.witnessServer, err = lc.ServeWitness(ctx, nodeBin+"/"+currentProgram); err != nil {
		return err
	}
	return lc.runPicket(ctx, 0, "witness use "+lc.witnessServer.Address)
}

// pairKinds are in no family: they are drawn beside a year, which so stays that of its seed.
var pairKinds = []eventKind{
	{name: "witness-hangs", impact: witnessUnavailable | allNodes, maxDuration: longDuration, uses: "witness", inject: func(t *eventTask) error {
		if t.witnessServer == nil {
			return errors.New("this site has no witness machine")
		}
		defer t.witnessServer.Hang()()
		t.waitDuration()
		return nil
	}},
	{name: "event-log-cleared", impact: witnessUnavailable, uses: "bmc", inject: func(t *eventTask) error { return t.Lab.ClearEventLog(t.ctx, t.node) }},
}

// generatePairYear is the year of a seed on two machines. In every second week something happens to their third vote.
func generatePairYear(witnessKind string, seed uint64, weeks int) scenario {
	s := scenario{witnessKind: witnessKind}.withWeeks(seed, weeks)
	k := findKind(map[string]string{witnessAtBMCs: "event-log-cleared", witnessAtServer: "witness-hangs"}[witnessKind])
	for i, w := range s.weeks {
		if gen := (generator{Rand: rand.New(rand.NewPCG(^seed, uint64(i))), focusGroup: scriptGroups[0].name}); gen.IntN(2) == 0 {
			s.weeks[i] = append(w, gen.drawEvent(k, gen.drawDuration(0, injectionWindow))).sortByTime()
		}
	}
	return s
}

// voteOfferTime is how long two nodes are together until the manual promises them a new vote.
const voteOfferTime = 10 * time.Second

// werePaired reports whether both nodes were a majority with each other all the time.
func (f *weekFacts) werePaired(s span) bool {
	a, b := f.nodes[0], f.nodes[1]
	return f.couldVote(a, s) && f.couldVote(b, s) && f.wereConnected(a, b, s)
}

// hadWitnessVote reports whether one of two nodes is sure to have the third vote in a span: one was offered before they parted,
// it could take that, and the other one could not.
func (f *weekFacts) hadWitnessVote(node string, s span) bool {
	separated := s.from
	for separated > 0 && !f.werePaired(span{separated - timeStep, separated}) {
		separated -= timeStep
	}
	since, other := span{separated - voteOfferTime, s.to}, nextNode(f.nodes, node)
	if !f.werePaired(span{since.from, separated}) || !f.couldVote(node, since) || f.hadImpact(witnessUnavailable, "", "", since) {
		return false
	}
	mayStillRun := slices.ContainsFunc(f.faults, func(flt fault) bool {
		return flt.impact&nodeUnreachable != 0 && findKind(flt.kind).uses != "daemon" && since.overlaps(flt.from, flt.to)
	})
	if f.witnessKind == witnessAtBMCs {
		return !mayStillRun && f.wereConnected(node, other, since) && !f.hadImpact(nodeUnfenceable|nodeCannotFence|nodeFalselyOff, "", "", since)
	}
	return !mayStillRun && !f.hadImpact(nodePublicDown|nodePartitioned, node, "", since) && !f.hadImpact(nodePartitioned, other, "", since)
}
