package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// stepDownEvery is the pause between two offers to hand the leadership over.
const stepDownEvery = 5 * time.Second

// leading is the leader's volatile side. It is made anew with every term.
type leading struct {
	ready     bool
	readyAt   time.Duration // first applied entry of the term: the Barrier
	settled   time.Duration // readyAt, moved by the own lateness since
	decided   time.Duration
	until     time.Duration     // when it decides again although nothing has happened
	gone      map[ids.Node]bool // removed, and still a server: a machine that joined under the name since has another log
	stepped   time.Duration     // when the leadership was last offered to others
	better    ids.Node          // who should lead instead, and since when
	betterAt  time.Duration
	preferred time.Duration      // when it was last handed to such a node
	renewals  map[ids.Node]Renew // asked for, and no round or tick for them yet
	doings    map[ids.Node]doings
	cleans    map[ids.Node]cleans
	blocked   map[ids.Node]blockedCleanup
	starting  map[ids.Node]time.Duration // when a node was first seen about to clean up
	rounds    map[uint64]*round
	verifying map[uint64]question
	stood     map[attemptKey]time.Duration // when an attempt was last told that it stands
	began     map[attemptKey]time.Duration // when this node began it, in this term
	changing  ids.Node                     // whose change of raft's configuration is under way
	told      map[ids.Group]telling        // who was told to make ready for what
	stops     map[ids.Node]int             // how many groups each owner may still be asked to stop by this decision
	offering  offering
}

// leader decides for all, while it leads. What it needs for that every node keeps up to date: it may come to lead.
type leader struct {
	*shared
	peers     *peers
	exec      *executor
	reach     *reach
	voter     *voter
	checksums *checksums
	queue     *proposals
	leading   // made anew with every term
	marks     marks
	stamps    lease.Stamps
	born      time.Duration // when this process started, moved by its own lateness
	// leaderLost is when this node last knew of a leader, and leaderless how long it took until the current one was known.
	leaderLost, leaderless time.Duration

	plan     plan.Plan // the newest, with the facts that it was made from
	known    plan.Facts
	noted    uint64 // how many decisions said something new, and the newest of them
	decision Decision
}

func newLeader(s *shared, p *peers, x *executor, r *reach, v *voter, c *checksums) *leader {
	d := &leader{shared: s, peers: p, exec: x, reach: r, voter: v, checksums: c, marks: newMarks(), born: s.now, leaderLost: s.now}
	d.queue = newProposals(s, d.mayRevoke)
	return d
}

// begin begins a term with nothing: no fact, no proposal and no verification of an earlier one is believed, and nothing
// is decided before the Barrier (rule 20).
func (d *leader) begin() {
	d.leading = leading{
		renewals:  map[ids.Node]Renew{},
		doings:    map[ids.Node]doings{},
		cleans:    map[ids.Node]cleans{},
		blocked:   map[ids.Node]blockedCleanup{},
		starting:  map[ids.Node]time.Duration{},
		rounds:    map[uint64]*round{},
		verifying: map[uint64]question{},
		stood:     map[attemptKey]time.Duration{},
		began:     map[attemptKey]time.Duration{},
	}
	d.queue.forget()
	d.changed()
	d.plan = plan.Plan{}
	d.reach.begin()
	if d.leads() {
		d.do(Barrier{d.term})
	}
}

// noteLeader measures the time without a leader, given the leader that was known until now and the one that is known from now on.
func (d *leader) noteLeader(was, is ids.Node) {
	if was != "" {
		d.leaderLost = d.now
	}
	if is != was {
		d.leaderless = d.now - d.leaderLost
	}
}

func (d *leader) barrierDone(e BarrierDone) {
	if !d.leads() || e.Term != d.term || d.ready {
		return
	}
	if !e.OK {
		d.do(Barrier{e.Term})
		return
	}
	d.ready, d.readyAt, d.settled = true, d.now, max(d.now, d.settled)
	d.stamps.Lead(d.clock())
	d.changed()
	d.inherited()
}

// isReady reports whether this node leads, and has applied all that was committed before its term.
func (d *leader) isReady() bool { return d.leads() && d.ready }

// step is what a leader does: grant ticks, shape the cluster, decide.
func (d *leader) step() {
	if !d.leads() || !d.ready {
		return
	}
	d.grantLeases()
	d.queue.flush()
	if (d.news || d.reached(d.until)) && d.passed(d.decided, d.pause()) {
		d.heeded()
		d.until = d.first(d.decide)
		d.until = min(d.until, d.now+d.lasts())
		d.reached(d.until)
	}
	d.followUp()
}

// decide makes a new plan, and does what it says.
func (d *leader) decide() {
	d.decided, d.stops = d.now, map[ids.Node]int{}
	d.recordVote()
	d.membership()
	d.known = d.facts()
	d.plan = plan.Decide(d.st, d.known)
	d.note()
	d.queue.want(d.readied(d.plan))
	d.try()
	d.noteWaits()
	if d.plan.Yield {
		d.stepDown()
		return
	}
	d.preferIdle()
}

// Deciding takes a few microseconds for each group, and part of one for each resource, and something happens after
// every entry. So beyond fewGroups and fewResources a decision keeps some distance from the one before, by
// pausePerGroup and pausePerResource for each, and four times that while a row of entries is on its way anyway;
// nothing is lost by it, since the next event or tick decides.
const (
	fewGroups        = 16
	fewResources     = 100
	pausePerGroup    = 20 * time.Microsecond
	pausePerResource = 2 * time.Microsecond
)

// pause is the least time between two decisions.
func (d *leader) pause() time.Duration {
	resources := 0
	for i := range d.st.Config.Groups {
		resources += len(d.st.Config.Groups[i].Resources)
	}
	least := max(pausePerGroup*time.Duration(max(0, len(d.st.Groups)-fewGroups)),
		pausePerResource*time.Duration(max(0, resources-fewResources)))
	if d.queue.many() {
		least *= 4
	}
	return least
}

// Decision is one decision of this node as the leader, with what it was made from. All of it are values
// that nobody changes any more.
type Decision struct {
	Term  uint64
	State state.State
	Facts plan.Facts
	Plan  plan.Plan
	// Refused is an entry that the leader did not write since, and why not; zero for none.
	Refused reason.Reason
}

// note counts a decision that differs from the one before in more than numbers. A leader decides many times
// a second, and nearly always the same.
func (d *leader) note() {
	if d.noted != 0 && d.decision.Term == d.term && d.decision.Plan.Equivalent(d.plan) {
		return
	}
	d.noted++
	d.decision = Decision{Term: d.term, State: d.st, Facts: d.known, Plan: d.plan}
}

func (d *leader) newest() (uint64, Decision) { return d.noted, d.decision }

// last is the newest decision and what it was made from. Of one that has stood for a while, since nothing happens, the
// facts are those of today, and aged says that the decision is not: see View.Today.
func (d *leader) last() (p plan.Plan, f plan.Facts, aged bool) {
	if !d.isReady() || d.decided == 0 || d.now-d.decided < decideEvery {
		return d.plan, d.known, false
	}
	return d.plan, d.facts(), true
}

// ticks is the age of the newest lease of each node's boot that this process granted.
func (d *leader) ticks() map[ids.Node]time.Duration {
	out := map[ids.Node]time.Duration{}
	for _, n := range d.st.Nodes {
		if age, ok := d.stamps.Age(d.now, n.Name, n.Up.Boot); ok {
			out[n.Name] = age
		}
	}
	return out
}

// stepDown asks for the leadership to be handed over, and asks again: a transfer may fail, and the group
// that waits for it would wait for ever.
func (d *leader) stepDown() {
	if d.stepped != 0 && !d.passed(d.stepped, stepDownEvery) {
		return
	}
	d.stepped = d.now
	d.do(StepDown{})
}

// try writes an entry that changes nothing where a group waits for a node to show that it stores the log, and the log
// has nothing that the node could show it by.
func (d *leader) try() {
	for _, g := range d.plan.Groups {
		if g.Reason.Code != reason.WaitsForLog {
			continue
		}
		if lag, _ := d.peers.lag(ids.Node(g.Reason.Get("node"))); lag == 0 {
			d.queue.propose("try", state.LeaseTick{}, true)
			return
		}
	}
}

// takeReport proposes what a node says of itself. Only such commands are taken.
func (d *leader) takeReport(from ids.Node, b []byte) {
	if !d.leads() || !d.ready {
		return
	}
	e, err := state.Decode(b)
	if err != nil {
		return
	}
	if d.st.Reporter(e.Cmd) != from || d.st.IsRedundantReport(e.Cmd) {
		return // a node speaks for itself only
	}
	if from != d.opt.Self && d.voter.owesRecord() {
		return // An overruled node must learn of the overrule before its announcement, which it repeats.
	}
	_, started := e.Cmd.(state.Started)
	push := !started
	key := "report/" + string(from) + "/" + reportKey(e.Cmd, b)
	if state.IsPerGroup(e.Cmd) {
		d.queue.wait(key, e.Cmd, push)
		return
	}
	d.queue.propose(key, e.Cmd, push)
}

// reportKey is the same for each repetition of a report. Two kinds tell how long ago something was, so that their bytes
// are not.
func reportKey(cmd state.Command, entry []byte) string {
	switch cmd := cmd.(type) {
	case state.NodeUp:
		cmd.Away = 0
		entry, _ = state.Encode(state.Entry{Cmd: cmd}) // it was decoded
	case state.Released:
		cmd.Why.Args = nil
		entry, _ = state.Encode(state.Entry{Cmd: cmd})
	}
	return string(entry)
}

type question struct {
	from ids.Node
	ask  Ask
}

// takeAsk answers an executor only after raft has confirmed, by a round begun now, that this node
// still leads (rule 15).
func (d *leader) takeAsk(from ids.Node, a Ask) {
	if !d.leads() || !d.ready || !d.stands(from, a) {
		d.do(Send{from, Message{Stand: &Stand{Nonce: a.Nonce}}})
		return
	}
	if len(d.verifying) > 64 {
		return
	}
	n := d.id()
	d.verifying[n] = question{from, a}
	d.do(Verify{Nonce: n})
}

// stands reports whether that attempt is open, of that executor, and not given up; and, to switch off,
// whether its fence is open still and has that device: once another proof has closed it, the shot would hit a new boot.
func (d *leader) stands(from ids.Node, a Ask) bool {
	f := d.st.Fence(a.Fence)
	if f == nil {
		return false
	}
	for _, t := range f.Attempts {
		if t.N == a.N {
			return t.End == 0 && t.Executor == from && !slices.Contains(d.expired(f), t.N) &&
				(t.Op != fencing.OpOff || f.Open() && !t.Former && !plan.QuorumDependsOn(d.st, d.facts(), f.Target.Node))
		}
	}
	return false
}

func (d *leader) verified(e Verified) {
	q, ok := d.verifying[e.Nonce]
	if !ok {
		d.confirmed(e)
		d.partnerAnswered(e)
		return
	}
	delete(d.verifying, e.Nonce)
	yes := e.OK && d.leads() && d.stands(q.from, q.ask)
	if yes {
		d.stood[attemptKey{q.ask.Fence, q.ask.N}] = d.now
	}
	d.do(Send{q.from, Message{Stand: &Stand{Nonce: q.ask.Nonce, OK: yes}}})
}

// mayRevoke reports whether the owner of a group may be asked now to stop one more, and counts it. Stops cost an owner
// what starts do; but a stop has a deadline from when it is asked for, so it is the leader that waits. The longer the
// owner's renewals are overdue, the fewer.
func (d *leader) mayRevoke(cmd state.Command) bool {
	r, ok := cmd.(state.Revoke)
	g := d.st.Group(r.Group)
	if !ok || g == nil || g.Epoch == 0 {
		return true
	}
	n := g.Owner.Node
	free, ok := d.stops[n]
	if !ok {
		late := time.Duration(0)
		if age, ok := d.stamps.Age(d.now, n, g.Owner.Boot); ok {
			late = age - d.timing.Renew
		}
		free = startsAtOnce(d.timing.Renew, late)
		for i := range d.st.Groups {
			o := &d.st.Groups[i]
			if at, ok := d.marks.revoke[o.Name]; ok && o.Phase == state.PhaseRevoked && o.Owner.Node == n &&
				!d.queue.gaveUp(o) && !d.passed(at, d.timing.Renew) {
				free-- // one that takes longer is busy with itself
			}
		}
	}
	d.stops[n] = free - 1
	return free > 0
}
