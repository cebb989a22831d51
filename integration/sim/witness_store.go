package sim

import (
	"context"
	"errors"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
)

// witnessStore simulates a location for witness votes: a file share, a bucket, a disk, a witness server or the
// event log of a BMC.
type witnessStore struct {
	offers          map[vote.Epoch]bool
	claims          map[vote.Epoch]vote.Claim
	extraDelay      time.Duration // maximum additional latency in each direction
	unavailable     bool
	full            bool
	unreachableFrom ids.Node
}

const (
	// storeLatency is the maximum one-way latency of a healthy store. bmcLoginTime is the time that a BMC needs
	// before the first request.
	storeLatency = 10 * time.Millisecond
	bmcLoginTime = 100 * time.Millisecond
	// storeJobTimeout limits the duration of a job, as in internal/daemon/machine.
	storeJobTimeout = 5 * time.Second
)

// witnessStoreAt returns the witness store at a location, and creates it on first use.
func (w *World) witnessStoreAt(p vote.Place) *witnessStore {
	if w.stores[p] == nil {
		w.stores[p] = &witnessStore{}
		w.stores[p].erase()
	}
	return w.stores[p]
}

func (s *witnessStore) erase() {
	s.offers, s.claims = map[vote.Epoch]bool{}, map[vote.Epoch]vote.Claim{}
}

// canReachWitnessStore reports whether the store at p would answer m. Stores are attached to the first network, and a
// machine needs no network to reach its own BMC.
func (w *World) canReachWitnessStore(m *machine, p vote.Place) bool {
	s := w.witnessStoreAt(p)
	if host := w.machine(p.BMCNode()); host != nil {
		return host.bmc.isReachableFrom(m) && host.bmc.guid == host.uuid || host == m && !m.bmc.dead
	}
	return p.BMCNode() == "" && !s.unavailable && s.unreachableFrom != m.name && m.nics[0] == nic{loss: m.nics[0].loss}
}

// storeJob runs one job against a witness store, using the real vote.Do.
//
// vote.Do makes blocking calls, which a single-threaded simulation cannot wait for. storeJob therefore runs it
// again from the beginning whenever an answer arrives. It replays the earlier answers, and sends the first
// request that has no answer yet.
type storeJob struct {
	p           *process
	a           core.Consult
	answers     []storeAnswer
	replayed    int
	next        func(*witnessStore) storeAnswer
	nextIsClaim bool
	finished    bool
}

type storeAnswer struct {
	offered bool
	claim   vote.Claim
	err     error
}

var (
	errPending = errors.New("not answered yet")
	errFull    = errors.New("the store is full")
)

// replayOrQueueRequest returns the recorded answer to the next request. If there is none, it remembers f as the request to
// send and returns errPending.
func (c *storeJob) replayOrQueueRequest(f func(*witnessStore) storeAnswer) storeAnswer {
	if c.replayed++; c.replayed <= len(c.answers) {
		return c.answers[c.replayed-1]
	}
	if c.next == nil {
		c.next = f
	}
	return storeAnswer{err: errPending}
}

func (c *storeJob) write(f func(*witnessStore)) error {
	return c.replayOrQueueRequest(func(s *witnessStore) storeAnswer {
		if s.full {
			return storeAnswer{err: errFull}
		}
		f(s)
		return storeAnswer{}
	}).err
}

func (c *storeJob) Offer(_ context.Context, e vote.Epoch) error {
	return c.write(func(s *witnessStore) { s.offers[e] = true })
}

func (c *storeJob) Offered(_ context.Context, e vote.Epoch) (bool, error) {
	a := c.replayOrQueueRequest(func(s *witnessStore) storeAnswer { return storeAnswer{offered: s.offers[e]} })
	return a.offered, a.err
}

func (c *storeJob) Claim(_ context.Context, e vote.Epoch, claim vote.Claim) error {
	c.nextIsClaim = c.replayed == len(c.answers)
	return c.write(func(s *witnessStore) {
		if s.claims[e].By == "" {
			s.claims[e] = claim
		} else {
			c.p.m.w.stats.Raced++
		}
	})
}

func (c *storeJob) Claimed(_ context.Context, e vote.Epoch) (vote.Claim, error) {
	a := c.replayOrQueueRequest(func(s *witnessStore) storeAnswer { return storeAnswer{claim: s.claims[e]} })
	return a.claim, a.err
}

func (c *storeJob) Withdraw(_ context.Context, e vote.Epoch) error {
	return c.write(func(s *witnessStore) { delete(s.offers, e) })
}

func (c *storeJob) Check(context.Context) error { return c.write(func(*witnessStore) {}) }

func (c *storeJob) Close() {}

// startStoreJob begins the job that the core has requested. A node whose disk or core is stalled does not take
// the vote.
func (p *process) startStoreJob(a core.Consult) {
	c := &storeJob{p: p, a: a}
	if a.Job == vote.JobTake && (p.m.isDiskStalled() || p.isTooStalledToLead()) {
		p.after(0, func() { c.finish(core.Consulted{Yielded: true}) })
		return
	}
	p.after(storeJobTimeout, func() { c.finish(core.Consulted{Outcome: vote.Outcome{Err: "no answer"}}) })
	if a.Vote.Place.BMCNode() != "" {
		p.after(bmcLoginTime, c.advance)
		return
	}
	p.after(0, c.advance)
}

func (c *storeJob) finish(e core.Consulted) {
	if !c.finished {
		c.finished, e.ID = true, c.a.ID
		c.p.step(e)
	}
}

// advance sends the job's next request, or finishes the job if there is none. A request takes effect even if
// its sender has died or timed out in the meantime.
func (c *storeJob) advance() {
	if c.finished {
		return
	}
	c.replayed, c.next, c.nextIsClaim = 0, nil, false
	out := vote.RunJob(context.Background(), c, c.a.Job, c.a.Vote.Epoch, c.a.Claim)
	if c.next == nil {
		c.finish(core.Consulted{Outcome: out})
		return
	}
	m, place, do := c.p.m, c.a.Vote.Place, c.next
	w, s := m.w, m.w.witnessStoreAt(place)
	latency := func() time.Duration { return w.randomDuration(time.Millisecond, storeLatency+s.extraDelay) }
	outbound := latency()
	if c.nextIsClaim && place.BMCNode() == m.name && !w.canReachAnyBMC(m) {
		outbound += core.IsolatedClaimDelay(w.timing())
	}
	if !w.canReachWitnessStore(m, place) {
		c.p.after(time.Second, func() { c.finish(core.Consulted{Outcome: vote.Outcome{Err: "no route"}}) })
		return
	}
	w.after(outbound, func() {
		a := do(s)
		w.after(latency(), func() {
			if w.canReachWitnessStore(m, place) {
				c.p.runOrQueue(func() { c.answers = append(c.answers, a); c.advance() })
			}
		})
	})
}

// canReachAnyBMC reports whether m can reach any BMC over the network.
func (w *World) canReachAnyBMC(m *machine) bool {
	for _, o := range w.machines {
		if o.bmc.isReachableFrom(m) {
			return true
		}
	}
	return false
}
