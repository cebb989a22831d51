package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// marks are the moments, on this node's clock, at which it applied what the leader may have to wait
// from. They are volatile: after a restart, or for what came in a snapshot, they begin when they are
// first asked for, which only ever lengthens a wait.
type marks struct {
	intent map[uint64]time.Duration     // fence -> intent applied
	end    map[uint64]time.Duration     // fence -> newest attempt ended
	proof  map[uint64]time.Duration     // fence -> an attempt that read off ended
	begin  map[attemptKey]time.Duration // attempt begun
	over   map[attemptKey]time.Duration // attempt ended; never begins when it is asked for
	revoke map[ids.Group]time.Duration
	grant  map[ids.Node]time.Duration // newest grant, or adoption, of a node
	after  map[uint64]ids.Boot        // fence -> boot of the newest beat since the intent
	up     map[uint64]time.Duration   // generation -> first seen by the leader
	ending map[uint64]time.Duration   // entry of what ends by itself -> applied
	fail   map[uint64]time.Duration   // newest failure of a group on a node -> applied
	outage map[ids.Group]outage       // of groups that nobody serves
}

func newMarks() marks {
	return marks{
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[attemptKey]time.Duration{},
		map[attemptKey]time.Duration{},
		map[ids.Group]time.Duration{},
		map[ids.Node]time.Duration{},
		map[uint64]ids.Boot{},
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[ids.Group]outage{},
	}
}

func (m *marks) begun(k attemptKey, now time.Duration) time.Duration {
	since(m.begin, k, now)
	return m.begin[k]
}

// heardBoot remembers the newest boot that spoke since each open intent of a node was applied here.
func (d *leader) heardBoot(from ids.Node, b ids.Boot) {
	for i := range d.st.Fences {
		if f := &d.st.Fences[i]; f.Open() && f.Target.Node == from {
			d.marks.after[f.ID] = b
		}
	}
}

// mark stamps an applied entry.
func (d *leader) mark(e Applied) {
	if !e.Result.OK() {
		return
	}
	d.queue.applied(e.Entry.Cmd)
	d.outages(e.Entry.Cmd)
	if begins(e.Entry.Cmd) {
		for _, x := range d.st.PendingExpiries() {
			since(d.marks.ending, x.Entry, d.now)
		}
	}
	switch cmd := e.Entry.Cmd.(type) {
	case state.LeaseTick:
		if len(cmd.Ticks) == 0 {
			d.do(Kick{}) // written to be answered: see try
		}
		for _, t := range e.Result.Accepted {
			d.stamps.AppliedAt(d.clock(), t.Inc, t.K, e.Index)
			if d.leads() {
				d.do(Send{t.Inc.Node, Message{Renewed: &Renewed{Inc: t.Inc, K: t.K, Index: e.Index}}})
			}
		}
	case state.FenceIntent:
		d.marks.intent[e.Index] = d.now
		if d.st.LeasesByRounds() {
			// An entry of its own term was made by this leader: no other one has granted anything since it began to lead.
			d.stamps.Intent(d.clock(), cmd.Target.Node, e.Index, d.isReady() && e.Term == d.term)
		}
	case state.Lapse:
		d.stamps.Intent(d.clock(), d.st.Group(cmd.Group).Owner.Node, e.Index, d.isReady() && e.Term == d.term)
		d.marks.revoke[cmd.Group] = d.now
	case state.NodeWatchdog:
		d.stamps.Taken(d.clock(), cmd.Inc.Node)
	case state.NodeUp:
		d.marks.grant[cmd.Node] = d.now
		d.stamps.Taken(d.clock(), cmd.Node)
		d.peers.began(cmd)
		delete(d.cleans, cmd.Node)
		delete(d.blocked, cmd.Node)
		if f := d.st.Fence(e.Index); f != nil {
			d.marks.intent[e.Index] = d.now
		}
	case state.FenceBegin:
		d.marks.begin[attemptKey{cmd.Fence, cmd.N}] = d.now
		if d.isReady() && e.Term == d.term {
			d.began[attemptKey{cmd.Fence, cmd.N}] = d.now
		}
	case state.FenceEnd:
		d.marks.end[cmd.Fence] = d.now
		since(d.marks.over, attemptKey{cmd.Fence, cmd.N}, d.now)
		if cmd.Report.Outcome == fencing.OutcomeOff {
			d.marks.proof[cmd.Fence] = d.now
		}
	case state.Revoke:
		d.marks.revoke[cmd.Group] = d.now
	case state.MonitorFailed:
		d.marks.revoke[cmd.Group] = d.now
		d.marks.fail[e.Index] = d.now
	case state.StartFailed:
		d.marks.fail[e.Index] = d.now
	case state.Grant:
		d.marks.grant[cmd.To.Node] = d.now
	}
}

// begins reports whether a command may have begun something that ends by itself.
func begins(cmd state.Command) bool {
	switch cmd.(type) {
	case state.NodeMode, state.NodeMaintenance, state.Move, state.GroupManage, state.GroupBan, state.MonitorFailed,
		state.StartFailed, state.FenceIntent, state.NodeUp, state.Raise, state.Released, state.FenceConfirm, state.Lapsed:
		return true
	}
	return false
}

// resumeLeases begins the age of an owner's lease anew where nobody was to touch what it has and that ends: its daemon
// may have been stopped for as long as that, and has had no time yet to renew.
func (d *leader) resumeLeases(before state.State, e Applied) {
	switch e.Entry.Cmd.(type) {
	case state.NodeMode, state.GroupManage, state.Expire:
	default:
		return
	}
	for i := range before.Groups {
		g := &before.Groups[i]
		if now := d.st.Group(g.Name); now != nil && before.IsUnmanaged(g) && !d.st.IsUnmanaged(now) {
			d.marks.grant[g.Owner.Node] = d.now
		}
	}
}

// late takes the time out in which this process did not run.
func (d *leader) late(lost time.Duration, move func(time.Duration) time.Duration) {
	d.stamps.Late(d.now, lost)
	for k, at := range d.marks.grant {
		d.marks.grant[k] = move(at)
	}
	for k, at := range d.marks.revoke {
		d.marks.revoke[k] = move(at)
	}
	d.settled, d.born = move(d.settled), move(d.born)
}

// facts gathers what the planner needs, as values.
func (d *leader) facts() plan.Facts {
	f := plan.Facts{
		Self:       d.opt.Self,
		Boot:       d.opt.Boot,
		Settled:    d.now - d.settled,
		Leaderless: d.leaderless,
		Uptime:     d.now - d.born,
		SinceAlone: d.peers.sinceAlone(),
		Devices:    d.exec.deviceFacts(),
		Cannot:     d.cannot(),
		Inspection: d.inspection,
		Vote:       d.voter.standing(),
		Diverged:   d.checksums.diverged(),
	}
	for i := range d.st.Nodes {
		f.Nodes = append(f.Nodes, d.nodeFact(&d.st.Nodes[i]))
	}
	f.Reach = d.reach.facts(f.Settled, func(gen uint64) time.Duration { return since(d.marks.up, gen, d.now) })
	f.Ahead = d.reach.compare(f.Reach)
	d.reach.well(f.Nodes, f.Reach)
	for i := range d.st.Fences {
		fe := &d.st.Fences[i]
		if !fe.Open() && len(fe.Attempts) == 0 {
			continue
		}
		ff := plan.FenceFact{
			ID:          fe.ID,
			SinceProof:  -1,
			SinceEnd:    -1,
			SinceTick:   -1,
			SinceIntent: since(d.marks.intent, fe.ID, d.now),
			Heard:       d.marks.after[fe.ID],
			Expired:     d.expired(fe),
			Overdue:     d.overdue(fe),
		}
		if fe.Open() && fe.Bound > 0 {
			ff.SinceTick = d.stamps.Since(d.clock(), fe.Target.Node, fe.Target.Boot, fe.TickIndex)
		}
		if fe.Target.Node == d.opt.Self && d.inc.Gen != 0 {
			// Nobody hears itself: a new boot that leads is its own sign of life. Otherwise its groups
			// would wait for as long as it leads.
			ff.Heard = d.opt.Boot
		}
		for _, a := range fe.Attempts {
			if at, ok := d.began[attemptKey{fe.ID, a.N}]; ok && fe.Open() {
				ff.Began = append(ff.Began, plan.AttemptFact{N: a.N, Age: d.now - at})
			}
			if a.End == 0 {
				continue
			}
			ff.SinceEnd = since(d.marks.end, fe.ID, d.now)
			if a.Report.Outcome == fencing.OutcomeOff {
				ff.SinceProof = since(d.marks.proof, fe.ID, d.now)
			}
		}
		f.Fences = append(f.Fences, ff)
	}
	for _, x := range d.st.PendingExpiries() {
		f.Endings = append(f.Endings, plan.ExpiryAge{Entry: x.Entry, Age: since(d.marks.ending, x.Entry, d.now)})
	}
	f.Doings, f.Unserved = d.doingsNow(), d.unserved()
	for i := range d.st.Nodes {
		if n := &d.st.Nodes[i]; d.expectsCleans(n) {
			f.Nodes[i].Cleans = d.justReleased(f.Unserved, n.Name)
		}
	}
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		if g.Phase == state.PhaseRevoked {
			f.Revokes = append(f.Revokes, plan.RevokeFact{Group: g.Name, Age: since(d.marks.revoke, g.Name, d.now)})
		}
		if g.LapseAt != 0 {
			f.Lapses = append(f.Lapses, plan.LapseFact{Group: g.Name,
				Age: d.stamps.Since(d.clock(), g.Owner.Node, g.Owner.Boot, g.LapseAt)})
		}
		for _, fl := range g.Failures {
			if fl.ExcludesNode() {
				f.Failures = append(f.Failures, plan.FailureFact{Entry: fl.Index, Age: since(d.marks.fail, fl.Index, d.now)})
			}
		}
	}
	return f
}

func (d *leader) nodeFact(n *state.Node) plan.NodeFact {
	p := d.peers.of(n.Name)
	f := plan.NodeFact{
		Name:    n.Name,
		Ever:    p.Ever,
		Silent:  p.Silent,
		Age:     p.Quiet,
		Boot:    p.Beat.Boot,
		Refused: d.peers.refuses(n.Name),
		TickAge: -1,
		Voter:   d.isVoter(n.Name),
		Leaving: d.peers.leaves(n.Name),
		Cleans:  d.cleansNow(n.Name),
		Cleanup: d.blockedCleanupOf(n.Name),
	}
	disk := d.peers.diskOf(n.Name)
	f.DiskShort, f.DiskFull = disk.Short, disk.Full
	f.Others = d.peers.hearsOffPath(n.Name)
	quiet, deaf, words := d.peers.quiet(n.Name), 0, 0
	for _, o := range d.st.Nodes {
		if o.Name == n.Name || o.Name == d.opt.Self || !d.isVoter(o.Name) || !d.peers.hears(o.Name) {
			continue
		}
		q := d.peers.of(o.Name)
		says := slices.Contains(q.Beat.Silent, n.Name)
		word := !says || listens(q.Beat, n.Name) // no link is no word
		if p.Silent && says && word && q.Age <= quiet {
			f.Agreed = true
		}
		if !says {
			f.Others = true
		}
		if words++; !word {
			deaf++
		}
		f.Refused = f.Refused || slices.Contains(q.Beat.Refused, n.Name)
	}
	// Of two nodes, the one that has the third vote has been heard by the store since the other fell silent.
	f.Agreed = f.Agreed || p.Silent && n.Name == d.partner() && d.voter.holds(d.vote)
	f.Alone = words > 0 && deaf == words
	if p.Ever && !p.Silent {
		f.Lag, f.Still = d.peers.lag(n.Name)
	}
	f.Mute, f.Unmuted, f.Answers = d.peers.unanswered(n.Name), d.peers.justUnmuted(n.Name), d.peers.answers(n.Name)
	if age, ok := d.stamps.Age(d.now, n.Name, n.Up.Boot); ok {
		f.TickAge = age
	}
	// An ownership begins without a tick: its own age bounds how old the newest one may seem.
	if at, ok := d.marks.grant[n.Name]; ok && (f.TickAge < 0 || d.now-at < f.TickAge) {
		f.TickAge = d.now - at
	}
	return f
}
