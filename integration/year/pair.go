package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"
)

// This file has what is specific to two-node clusters: their setup, their additional events and their quorum
// rules.

// The kinds of witness that a two-node cluster can use.
const (
	witnessAtBMCs   = "bmc"
	witnessAtServer = "machine"
)

var witnessKinds = []string{witnessAtBMCs, witnessAtServer}

// useWitnessServer moves the witness vote from the BMCs to a witness server on the client's machine.
func (lc *labCluster) useWitnessServer(ctx context.Context) (err error) {
	if lc.witnessServer, err = lc.ServeWitness(ctx, nodeBin+"/"+currentProgram); err != nil {
		return err
	}
	return lc.runPicket(ctx, 0, "witness use "+lc.witnessServer.Address)
}

// pairKinds belong to no family. They are drawn from a separate random stream, so the other events of the seed
// stay the same.
var pairKinds = []eventKind{
	{name: "witness-hangs", impact: witnessUnavailable | allNodes, maxDuration: longDuration, uses: "witness", inject: func(t *eventTask) error {
		if t.witnessServer == nil {
			return errors.New("this site has no witness machine")
		}
		defer t.witnessServer.Hang()()
		t.sleepForEventDuration()
		return nil
	}},
	{name: "event-log-cleared", impact: witnessUnavailable, uses: "bmc", inject: func(t *eventTask) error { return t.Lab.ClearEventLog(t.ctx, t.node) }},
}

// generateTwoNodeYear returns the year for a seed on a two-node cluster. About every second week has an additional
// fault of the witness.
func generateTwoNodeYear(witnessKind string, seed uint64, weeks int) scenario {
	s := scenario{witnessKind: witnessKind}.withWeeks(seed, weeks)
	k := findKind(map[string]string{witnessAtBMCs: "event-log-cleared", witnessAtServer: "witness-hangs"}[witnessKind])
	for i, w := range s.weeks {
		if gen := (generator{Rand: rand.New(rand.NewPCG(^seed, uint64(i))), focusGroup: scriptGroups[0].name}); gen.IntN(2) == 0 {
			s.weeks[i] = append(w, gen.drawEvent(k, gen.drawDuration(0, injectionWindow))).sortByTime()
		}
	}
	return s
}

// voteOfferTime is how long two nodes must have been connected before the manual guarantees that a new witness
// vote is available.
const voteOfferTime = 10 * time.Second

// couldBothVoteAndConnect reports whether both nodes could vote and reach each other throughout s.
func (f *weekFacts) couldBothVoteAndConnect(s span) bool {
	a, b := f.nodes[0], f.nodes[1]
	return f.couldVote(a, s) && f.couldVote(b, s) && f.wereConnected(a, b, s)
}

// hadWitnessVote reports whether one of two nodes is certain to have the witness vote during s. That requires
// that a vote was offered before the nodes were separated, that this node could claim it, and that its peer
// could not.
func (f *weekFacts) hadWitnessVote(node string, s span) bool {
	separated := s.from
	for separated > 0 && !f.couldBothVoteAndConnect(span{separated - timeStep, separated}) {
		separated -= timeStep
	}
	since, other := span{separated - voteOfferTime, s.to}, nextNode(f.nodes, node)
	if !f.couldBothVoteAndConnect(span{since.from, separated}) || !f.couldVote(node, since) || f.hadImpact(witnessUnavailable, "", "", since) {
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
