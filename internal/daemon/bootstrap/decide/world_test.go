package decide

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
)

// This file models machines that run picket bootstrap, and the clusters that they create. Each call of world.step
// performs one atomic step of one machine, so a fault can strike between any two steps.

// weakening selects a deliberately broken rule. The zero value selects none.
type weakening struct {
	majoritySuffices  bool // seeds that do not answer are ignored while most do
	promiseInMemory   bool // a promise does not survive a crash
	stoppedLooksBlank bool // a member whose daemon is stopped answers as a blank machine
}

// simCluster is the replicated state of one cluster. A node is identified by its disk, so a reinstalled machine is
// a different node.
type simCluster struct {
	id, founding string // founding is "" until the founder has installed the secret
	nodes        map[*host]*disk
	started      map[*disk]bool
	voters       []*disk
	configured   bool
}

// disk is what survives a crash.
type disk struct {
	host    *host
	promise Promise
	cluster *simCluster
}

func (d *disk) isIntact() bool { return d.host.disk == d }

// process is what a crash destroys.
type process struct {
	daemonRuns, listens, watched bool
	daemonDisabled               bool // an operator has stopped the daemon
	promise                      Promise
	// unasked and answers are the two parts of the current round of queries. action is the decision that is
	// being carried out, and admittedTo is the cluster that has admitted the machine in the course of it.
	unasked    []*host
	answers    []Answer
	inRound    bool
	action     Action
	admittedTo *simCluster
}

type host struct {
	addr              netip.Addr
	name              string
	index             int // in world.hosts
	isSeed, isWitness bool
	disk              *disk
	*process          // nil while the machine is off
}

type world struct {
	weakening
	rand     *rand.Rand
	terms    Terms
	hosts    []*host
	clusters []*simCluster
	cut      [6][6]bool // by the indexes of the two ends; a TCP connection needs both directions
	lossRate float64
	// promised maps the ID of each founding to the disks of the machines that have announced a promise for it.
	promised  map[string][]*disk
	violation string
}

func newWorld(seed uint64, weak weakening) *world {
	w := &world{weakening: weak, rand: rand.New(rand.NewPCG(seed, 0)), promised: map[string][]*disk{}}
	seeds, others := []int{1, 2, 3, 3, 3, 3, 4, 5}[w.rand.IntN(8)], w.rand.IntN(4)/3
	for i := range seeds + others {
		h := &host{addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)}), index: i, name: fmt.Sprint("node", i+1), isSeed: i < seeds}
		h.disk = &disk{host: h}
		if w.hosts = append(w.hosts, h); h.isSeed {
			w.terms.Seeds = append(w.terms.Seeds, h.addr)
		}
	}
	if w.terms.Cluster = "sim"; seeds > 2 && w.rand.IntN(2) == 0 {
		w.hosts[w.rand.IntN(seeds)].isWitness = true
	}
	return w
}

func (w *world) violate(format string, args ...any) {
	if w.violation == "" {
		w.violation = fmt.Sprintf(format, args...)
	}
}

func (w *world) connected(a, b *host) bool {
	return a.process != nil && b.process != nil && !w.cut[a.index][b.index] && !w.cut[b.index][a.index]
}

func (w *world) boot(h *host) {
	if h.process == nil {
		h.process = &process{promise: h.disk.promise}
	}
}

func (w *world) reinstall(h *host) { h.process, h.disk = nil, &disk{host: h} }

// hasQuorum reports whether most voters of c satisfy ok.
func (c *simCluster) hasQuorum(ok func(*disk) bool) bool {
	n := 0
	for _, d := range c.voters {
		if ok(d) {
			n++
		}
	}
	return 2*n > len(c.voters)
}

func (c *simCluster) canRecover() bool { return c.hasQuorum((*disk).isIntact) }

// hasLeader reports whether h is a running node that can commit entries.
func (w *world) hasLeader(h *host) bool {
	c := h.disk.cluster
	return c != nil && h.process != nil && h.daemonRuns && c.hasQuorum(func(d *disk) bool { return d.isIntact() && w.connected(h, d.host) && d.host.daemonRuns })
}

func (w *world) describe(h *host) Machine {
	m := Machine{Terms: w.terms, Name: h.name, IsWitness: h.isWitness, Promise: h.promise, Watched: h.watched}
	if h.isSeed {
		m.Seed = h.addr
	}
	for _, other := range w.hosts {
		if c := other.disk.cluster; h.listens && c != nil && c.nodes[h] != nil && w.connected(h, other) && other.daemonRuns {
			m.Heard = other.addr
		}
	}
	return m
}

func (w *world) query(from, to *host) Answer {
	a := Answer{From: to.addr, Problem: "does not answer"}
	switch c := to.disk.cluster; {
	case !w.connected(from, to) || w.rand.Float64() < w.lossRate:
	case c == nil && to.listens || c != nil && !to.daemonRuns && w.stoppedLooksBlank:
		m := w.describe(to)
		if a.Blank = &m; c != nil {
			m.Promise, m.Watched = from.promise, true
		}
		w.promised[m.Promise.ID] = append(w.promised[m.Promise.ID], to.disk)
	case c == nil || !to.daemonRuns:
	case c.founding == "":
		a.IsNode = true
	default:
		a.Member = &Member{Cluster: w.terms.Cluster, ClusterID: c.id, Founding: c.founding, HasLeader: w.hasLeader(to), Configured: c.configured}
	}
	return a
}

func (w *world) step(h *host) {
	switch {
	case h.process == nil:
	case h.disk.cluster != nil:
		w.stepNode(h)
	case h.action.Step != Wait:
		w.stepAction(h)
	case !h.inRound:
		h.inRound, h.answers, h.watched = true, nil, h.listens
		h.unasked = slices.DeleteFunc(slices.Clone(w.hosts), func(o *host) bool { return o == h || !o.isSeed })
		w.rand.Shuffle(len(h.unasked), func(i, j int) { h.unasked[i], h.unasked[j] = h.unasked[j], h.unasked[i] })
	case len(h.unasked) > 0:
		h.answers, h.unasked = append(h.answers, w.query(h, h.unasked[0])), h.unasked[1:]
	default:
		w.decide(h)
	}
	if serving := slices.DeleteFunc(slices.Clone(w.clusters), func(c *simCluster) bool { return !c.configured || !c.canRecover() }); len(serving) > 1 {
		w.violate("two clusters can serve")
	}
}

func (w *world) decide(h *host) {
	answers := h.answers
	if answered := slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return a.Blank == nil && a.Member == nil && !a.IsNode }); w.majoritySuffices &&
		2*(len(answered)+1) > len(w.terms.Seeds) {
		answers = answered
	}
	h.inRound, h.listens = false, ShouldListen(w.describe(h), answers)
	h.watched = h.watched && h.listens
	if h.action = Next(w.describe(h), answers, fmt.Sprint(w.rand.Uint64())); h.action.Step == Found {
		h.listens = false
	}
}

func (w *world) stepAction(h *host) {
	switch {
	case h.action.Step == Store:
		if h.promise = h.action.Promise; !w.promiseInMemory {
			h.disk.promise = h.promise
		}
	case h.action.Step == Found:
		w.found(h)
	case h.admittedTo != nil:
		h.disk.cluster = h.admittedTo
	default:
		via := w.hosts[slices.Index(w.terms.Seeds, h.action.Members[w.rand.IntN(len(h.action.Members))])]
		if c := via.disk.cluster; w.connected(h, via) && w.hasLeader(via) {
			c.voters = slices.DeleteFunc(c.voters, func(d *disk) bool { return d.host == h })
			if c.nodes[h] = h.disk; w.rand.Float64() >= w.lossRate { // Otherwise the response is lost.
				h.admittedTo = c
				return
			}
		}
	}
	h.action = Action{}
}

func (w *world) found(h *host) {
	for _, other := range w.hosts {
		if other.isSeed && other.disk.cluster != nil {
			w.violate("%s founds a cluster although %s is a member of one", h.addr, other.addr)
		}
	}
	for _, d := range w.promised[h.promise.ID] {
		if d.isIntact() && d.host.process != nil && d.host.promise.ID != h.promise.ID {
			w.violate("%s has broken its promise to %s", d.host.addr, h.addr)
		}
	}
	if h.isWitness || !h.isSeed {
		w.violate("%s founds a cluster although it is a witness node or not a seed", h.addr)
	}
	h.disk.cluster = &simCluster{id: fmt.Sprint(len(w.clusters)), nodes: map[*host]*disk{h: h.disk}, started: map[*disk]bool{}, voters: []*disk{h.disk}}
	w.clusters = append(w.clusters, h.disk.cluster)
}

// stepNode performs the next step of a machine that has become a node.
func (w *world) stepNode(h *host) {
	c := h.disk.cluster
	var nonVoters []*disk
	allSeedsOnline := true
	for _, other := range w.hosts {
		isOnline := c.nodes[other] == other.disk && c.started[other.disk] && w.connected(h, other) && other.daemonRuns
		if allSeedsOnline = allSeedsOnline && (isOnline || !other.isSeed); isOnline && !slices.Contains(c.voters, other.disk) {
			nonVoters = append(nonVoters, other.disk)
		}
	}
	switch {
	case !h.daemonRuns:
		h.daemonRuns = !h.daemonDisabled
	case !w.hasLeader(h):
	case !c.started[h.disk]:
		c.started[h.disk] = true
	case c.founding == "" && h.promise.Founder == h.addr:
		c.founding = h.promise.ID
	case len(nonVoters) >= 2 || len(nonVoters) == 1 && len(c.voters)%2 == 0: // as the leader keeps the number of voters odd
		c.voters = append(c.voters, nonVoters[0])
	case allSeedsOnline:
		c.configured = true
	}
}

// injectFault applies one random fault or repair.
func (w *world) injectFault() {
	h, other := w.hosts[w.rand.IntN(len(w.hosts))], w.hosts[w.rand.IntN(len(w.hosts))]
	switch n := w.rand.IntN(20); {
	case n < 4:
		h.process = nil
	case n < 6:
		w.reinstallUnlessLast(h)
	case n < 7: // One machine keeps its disk but stays silent, and all others are reinstalled.
		for _, o := range w.hosts {
			if o != h {
				w.reinstallUnlessLast(o)
			}
		}
		if w.rand.IntN(2) == 0 && h.process != nil {
			h.daemonRuns, h.daemonDisabled = false, true
		} else {
			w.isolate(h)
		}
	case n < 9 && h != other:
		w.cut[h.index][other.index] = true
	case n < 11:
		w.isolate(h)
	case n < 16:
		w.repair()
	default:
		w.lossRate = []float64{0, 0, 0.1, 0.4}[w.rand.IntN(4)]
	}
}

func (w *world) isolate(h *host) {
	for _, other := range w.hosts {
		w.cut[h.index][other.index] = other != h
	}
}

// repair heals the network and lets stopped daemons start.
func (w *world) repair() {
	clear(w.cut[:])
	for _, h := range w.hosts {
		if h.process != nil {
			h.daemonDisabled = false
		}
	}
}

// reinstallUnlessLast reinstalls h unless that would leave a cluster whose only nodes are not seeds. That
// is the documented limit: the seeds cannot know about such nodes while they are unreachable.
func (w *world) reinstallUnlessLast(h *host) {
	var seeds, others int
	for _, o := range w.hosts {
		switch {
		case o == h || o.disk.cluster == nil || o.disk.cluster != h.disk.cluster:
		case o.isSeed:
			seeds++
		default:
			others++
		}
	}
	if seeds > 0 || others == 0 {
		w.reinstall(h)
	}
}

func (w *world) hasConverged() bool {
	c := w.hosts[0].disk.cluster
	return c != nil && c.configured && !slices.ContainsFunc(w.hosts, func(h *host) bool { return h.disk.cluster != c || !w.hasLeader(h) })
}
