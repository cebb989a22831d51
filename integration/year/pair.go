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
	atBMCs    = "bmc"
	atMachine = "machine"
)

var thirds = []string{atBMCs, atMachine}

// useWitnessMachine moves the third vote from the BMCs to a witness on the client's machine.
func (w *world) useWitnessMachine(ctx context.Context) (err error) {
	if w.machine, err = w.ServeWitness(ctx, nodeBin+"/"+todays); err != nil {
		return err
	}
	return w.order(ctx, 0, "witness use "+w.machine.Address)
}

// pairKinds are in no family: they are drawn beside a year, which so stays that of its seed.
var pairKinds = []kind{
	{name: "witness-hangs", harm: noVote | everywhere, lasts: long, uses: "witness", play: func(t *turn) error {
		if t.machine == nil {
			return errors.New("this site has no witness machine")
		}
		defer t.machine.Hang()()
		t.wait()
		return nil
	}},
	{name: "event-log-cleared", harm: noVote, uses: "bmc", play: func(t *turn) error { return t.Lab.ClearEventLog(t.ctx, t.node) }},
}

// forPair is the year of a seed on two machines. In every second week something happens to their third vote.
func forPair(third string, seed uint64, weeks int) story {
	s := story{third: third}.lived(seed, weeks)
	k := kindNamed(map[string]string{atBMCs: "event-log-cleared", atMachine: "witness-hangs"}[third])
	for i, w := range s.weeks {
		if d := (dice{Rand: rand.New(rand.NewPCG(^seed, uint64(i))), hot: groups[0].name}); d.IntN(2) == 0 {
			s.weeks[i] = append(w, d.event(k, d.between(0, busy))).sorted()
		}
	}
	return s
}

// offering is how long two nodes are together until the manual promises them a new vote.
const offering = 10 * time.Second

// together reports whether both nodes were a majority with each other all the time.
func (f *facts) together(s span) bool {
	a, b := f.nodes[0], f.nodes[1]
	return f.present(a, s) && f.present(b, s) && f.connected(a, b, s)
}

// alone reports whether one of two nodes is sure to have the third vote in a span: one was offered before they parted,
// it could take that, and the other one could not.
func (f *facts) alone(node string, s span) bool {
	parted := s.from
	for parted > 0 && !f.together(span{parted - tick, parted}) {
		parted -= tick
	}
	since, other := span{parted - offering, s.to}, next(f.nodes, node)
	if !f.together(span{since.from, parted}) || !f.present(node, since) || f.had(noVote, "", "", since) {
		return false
	}
	walled := slices.ContainsFunc(f.troubles, func(t trouble) bool {
		return t.harm&lost != 0 && kindNamed(t.kind).uses != "daemon" && since.meets(t.from, t.to)
	})
	if f.third == atBMCs {
		return !walled && f.connected(node, other, since) && !f.had(unprovable|unarmed|deceives, "", "", since)
	}
	return !walled && !f.had(noPublic|apart, node, "", since) && !f.had(apart, other, "", since)
}
