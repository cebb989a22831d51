package sim

import (
	"context"
	"errors"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
)

// store is a place for third votes: a share, a bucket, a disk or a witness machine, or the event log of a BMC.
type store struct {
	offers map[vote.Epoch]bool
	claims map[vote.Epoch]vote.Claim
	slow   time.Duration // how much longer a request may take, on its way there or back
	away   bool
	full   bool
	cut    ids.Node // who does not reach it
}

const (
	// storeTime is what a store takes for one request, and bmcLogin what a BMC takes before the first.
	storeTime = 10 * time.Millisecond
	bmcLogin  = 100 * time.Millisecond
	// consultTime bounds a job (cmd/picket/machine).
	consultTime = 5 * time.Second
)

func (w *World) store(p vote.Place) *store {
	if w.stores[p] == nil {
		w.stores[p] = &store{}
		w.stores[p].empty()
	}
	return w.stores[p]
}

func (s *store) empty() { s.offers, s.claims = map[vote.Epoch]bool{}, map[vote.Epoch]vote.Claim{} }

// reaches reports whether a machine gets an answer at a place. Stores are on the first network; a machine needs none
// for its own BMC.
func (w *World) reaches(m *machine, p vote.Place) bool {
	s := w.store(p)
	if host := w.machine(p.BMCNode()); host != nil {
		return host.bmc.reach(m) && host.bmc.guid == host.uuid || host == m && !m.bmc.dead
	}
	return p.BMCNode() == "" && !s.away && s.cut != m.name && m.nics[0] == nic{loss: m.nics[0].loss}
}

// consulting is one job, done by the product's own vote.RunJob. That is run anew whenever an answer has come, with the answers
// so far, up to the first request that has none.
type consulting struct {
	p       *process
	a       core.Consult
	answers []answer
	read    int
	next    func(*store) answer
	claims  bool // the next request is a claim
	over    bool
}

type answer struct {
	yes   bool
	claim vote.Claim
	err   error
}

var (
	errOpen = errors.New("not answered yet")
	errFull = errors.New("the store is full")
)

func (c *consulting) ask(f func(*store) answer) answer {
	if c.read++; c.read <= len(c.answers) {
		return c.answers[c.read-1]
	}
	if c.next == nil {
		c.next = f
	}
	return answer{err: errOpen}
}

func (c *consulting) write(f func(*store)) error {
	return c.ask(func(s *store) answer {
		if s.full {
			return answer{err: errFull}
		}
		f(s)
		return answer{}
	}).err
}

func (c *consulting) Offer(_ context.Context, e vote.Epoch) error {
	return c.write(func(s *store) { s.offers[e] = true })
}

func (c *consulting) Offered(_ context.Context, e vote.Epoch) (bool, error) {
	a := c.ask(func(s *store) answer { return answer{yes: s.offers[e]} })
	return a.yes, a.err
}

func (c *consulting) Claim(_ context.Context, e vote.Epoch, claim vote.Claim) error {
	c.claims = c.read == len(c.answers)
	return c.write(func(s *store) {
		if s.claims[e].By == "" {
			s.claims[e] = claim
		} else {
			c.p.m.w.stats.Raced++
		}
	})
}

func (c *consulting) Claimed(_ context.Context, e vote.Epoch) (vote.Claim, error) {
	a := c.ask(func(s *store) answer { return answer{claim: s.claims[e]} })
	return a.claim, a.err
}

func (c *consulting) Withdraw(_ context.Context, e vote.Epoch) error {
	return c.write(func(s *store) { delete(s.offers, e) })
}

func (c *consulting) Check(context.Context) error { return c.write(func(*store) {}) }

func (c *consulting) Close() {}

// consult begins a job. A node whose log hangs takes no vote.
func (p *process) consult(a core.Consult) {
	c := &consulting{p: p, a: a}
	if a.Job == vote.JobTake && (p.m.stalled() || p.mute()) {
		p.later(0, func() { c.end(core.Consulted{Yielded: true}) })
		return
	}
	p.later(consultTime, func() { c.end(core.Consulted{Outcome: vote.Outcome{Err: "no answer"}}) })
	if a.Vote.Place.BMCNode() != "" {
		p.later(bmcLogin, c.goOn)
		return
	}
	p.later(0, c.goOn)
}

func (c *consulting) end(e core.Consulted) {
	if !c.over {
		c.over, e.ID = true, c.a.ID
		c.p.step(e)
	}
}

// goOn sends the next request. It takes effect although its sender has died or given up meanwhile.
func (c *consulting) goOn() {
	if c.over {
		return
	}
	c.read, c.next, c.claims = 0, nil, false
	out := vote.RunJob(context.Background(), c, c.a.Job, c.a.Vote.Epoch, c.a.Claim)
	if c.next == nil {
		c.end(core.Consulted{Outcome: out})
		return
	}
	m, place, do := c.p.m, c.a.Vote.Place, c.next
	w, s := m.w, m.w.store(place)
	way := func() time.Duration { return w.between(time.Millisecond, storeTime+s.slow) }
	there := way()
	if c.claims && place.BMCNode() == m.name && !w.hearsBMC(m) {
		there += core.IsolatedClaimDelay(w.timing())
	}
	if !w.reaches(m, place) {
		c.p.later(time.Second, func() { c.end(core.Consulted{Outcome: vote.Outcome{Err: "no route"}}) })
		return
	}
	w.after(there, func() {
		a := do(s)
		w.after(way(), func() {
			if w.reaches(m, place) {
				c.p.deliver(func() { c.answers = append(c.answers, a); c.goOn() })
			}
		})
	})
}

// hearsBMC reports whether any BMC answers a machine over the network.
func (w *World) hearsBMC(m *machine) bool {
	for _, o := range w.machines {
		if o.bmc.reach(m) {
			return true
		}
	}
	return false
}
