package core

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/resources"
)

// testNode is one Core whose environment the test simulates. By default, proposals are committed and resource
// operations succeed immediately. Peers exist only as heartbeats.
type testNode struct {
	t   *testing.T
	c   *Core
	now time.Duration
	s   state.State
	seq uint64
	// holdProposals and holdRuns leave proposals and resource operations unanswered, and collect them in
	// proposals and runs.
	holdProposals, holdRuns bool
	// holdRounds leaves lease rounds unanswered.
	holdRounds bool
	termLag    uint64 // number of terms by which committed entries predate the current term
	proposals  []Propose
	runs       []Run
	runErr     string // error that every operation returns, or ""
	// actions holds every action since the last call of takeActions.
	actions []Action
}

const (
	session = 77
	secs    = time.Second
)

// newTestNode returns the node self with boot "a" and the state s, at a clock reading of 100 s.
func newTestNode(t *testing.T, self ids.Node, s state.State, o Options) *testNode {
	o.Self, o.Boot, o.Session, o.UUID, o.Now = self, "a", session, scenario.ExpandUUID("1"), 100*secs
	b := &testNode{t: t, c: New(o), now: o.Now, s: s}
	b.step(Restored{s})
	var paths []heartbeat.Path
	var servers []Server
	for _, n := range s.Nodes {
		servers = append(servers, Server{n.Name, true})
		if n.Name != self {
			paths = append(paths, heartbeat.Path{Peer: n.Name, Interface: "eth0"})
		}
	}
	b.step(Paths{paths})
	b.step(Servers{List: servers})
	return b
}

// clusterState returns a state in the newest log format with the members n1 and n2, the witness n3 and the
// group web, after applying the given scenario lines.
func clusterState(t *testing.T, lines ...string) state.State {
	t.Helper()
	return buildState(t, state.Format, lines)
}

// format1State is like clusterState, but uses log format 1.
func format1State(t *testing.T, lines ...string) state.State {
	t.Helper()
	return buildState(t, 1, lines)
}

func buildState(t *testing.T, format int, lines []string) state.State {
	t.Helper()
	s := scenario.NewStateInFormat(format)
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web n1,n2 ip1\n")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range append([]string{"admit n1 member eth0=10.0.0.1", "mint a", "mint b", "admit n2 member eth0=10.0.0.2 tok=a", "admit n3 witness eth0=10.0.0.3 tok=b", "CONFIG"}, lines...) {
		var cmd state.Command = state.ConfigSet{Config: conf}
		if line != "CONFIG" {
			if cmd, err = scenario.ParseCommand(s, line); err != nil {
				t.Fatal(err)
			}
		}
		var r state.Result
		if s, r = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
			t.Fatalf("%s: %s", line, r.Refused)
		}
	}
	return s
}

// step delivers one event, and simulates the environment's response to the resulting actions.
func (b *testNode) step(ev Event) {
	for _, a := range b.c.Step(b.now, ev) {
		b.actions = append(b.actions, a)
		switch a := a.(type) {
		case Propose:
			if b.holdProposals {
				b.proposals = append(b.proposals, a)
				continue
			}
			b.commitCmd(a.Cmd)
			b.step(Proposed{ID: a.ID, OK: true, Known: true})
		case Verify: // A round for a power command is left for the test to answer.
			if b.c.lead.rounds[a.Nonce] != nil && !b.holdRounds {
				b.step(Verified{Nonce: a.Nonce, OK: true, Commit: b.s.Index})
			}
		case Run:
			if b.holdRuns {
				b.runs = append(b.runs, a)
				continue
			}
			b.finishRun(a, b.runErr)
		case Send:
			if a.To == b.c.opt.Self {
				b.step(Received{From: a.To, Msg: a.Msg})
			}
		}
	}
}

// finishRun delivers the result of an operation. An empty err means success.
func (b *testNode) finishRun(r Run, err string) {
	b.step(RunDone{Serial: r.Serial, Result: resources.Result{Seq: r.Request.Seq, Group: r.Request.Group, Resource: r.Request.Resource, Op: r.Request.Op, Err: err}})
}

// commitCmd applies a command, checks the invariants and delivers the entry to the core.
func (b *testNode) commitCmd(cmd state.Command) state.Result {
	e := state.Entry{At: b.now.Milliseconds(), Cmd: cmd}
	s, r := state.Apply(b.s, b.s.Index+1, e)
	for _, v := range append(state.Check(s), state.CheckStep(b.s, s, cmd)...) {
		b.t.Errorf("%s: %s", v.Rule, v.Text)
	}
	b.s = s
	b.step(Applied{Index: s.Index, Term: b.c.term - b.termLag, Entry: e, Result: r, State: s})
	return r
}

// commit commits the command of a scenario line, as another leader would. It fails the test if the command is
// refused.
func (b *testNode) commit(line string) {
	b.t.Helper()
	cmd, err := scenario.ParseCommand(b.s, line)
	if err != nil {
		b.t.Fatal(err)
	}
	if r := b.commitCmd(cmd); !r.OK() {
		b.t.Fatalf("%s: %s", line, r.Refused)
	}
}

// commitReports takes the recorded actions and commits the reports that were sent to the leader.
func (b *testNode) commitReports() {
	for _, a := range b.takeActions() {
		if s, ok := a.(Send); ok && s.Msg.Report != nil {
			e, err := state.Decode(s.Msg.Report.Entry)
			if err != nil {
				b.t.Fatal(err)
			}
			b.commitCmd(e.Cmd)
		}
	}
}

// sendBeat delivers a heartbeat from a peer that lists the given nodes as silent.
func (b *testNode) sendBeat(from ids.Node, boot ids.Boot, silent ...ids.Node) {
	b.seq++
	gen := uint64(1) // The peer counts as announced even if the log has no generation for it.
	if n := b.s.Node(from); n != nil && n.Up.Gen != 0 {
		gen = n.Up.Gen
	}
	b.step(Beat{Interface: "eth0", Beat: heartbeat.Beat{From: from, Boot: boot, Start: 1, Gen: gen, Seq: b.seq + uint64(b.now), Session: 5, Echo: session, Applied: b.s.Index, Silent: silent}})
}

// advance advances the time by d in ticks of 50 ms. Each of the given nodes sends a heartbeat before every
// tick.
func (b *testNode) advance(d time.Duration, heard ...ids.Node) {
	for end := b.now + d; b.now < end; {
		b.now += 50 * time.Millisecond
		for _, n := range heard {
			boot := ids.Boot("a")
			if x := b.s.Node(n); x != nil && x.Up.Boot != "" {
				boot = x.Up.Boot
			}
			b.sendBeat(n, boot)
		}
		b.step(Tick{})
	}
}

// takeActions returns and clears the recorded actions.
func (b *testNode) takeActions() []Action {
	out := b.actions
	b.actions = nil
	return out
}

// takeTrace takes the recorded actions and formats them one per line, omitting those that the tests do not
// examine.
func (b *testNode) takeTrace() string {
	var out []string
	for _, a := range b.takeActions() {
		switch a := a.(type) {
		case Journal, SendHeartbeat, NotifyCommit, Barrier, Verify, Prepare:
		case Propose:
			out = append(out, fmt.Sprintf("propose %T", a.Cmd))
		case Send:
			out = append(out, "send "+string(a.To)+" "+describeMessage(b.t, a.Msg))
		case Run:
			w := fmt.Sprintf("%s %s epoch %d", a.Request.Op, a.Request.Resource, a.Request.Epoch)
			if a.Request.Adopt {
				w += " adopt"
			}
			out = append(out, w)
		case Record:
			w := "record"
			for _, e := range a.Entries {
				w += fmt.Sprintf(" %s@%d", e.Group, e.Epoch)
			}
			out = append(out, w)
		case Power:
			out = append(out, fmt.Sprintf("power %s %s attempt %d", a.Node, a.Op, a.N))
		case GateAnswer:
			out = append(out, fmt.Sprintf("gate %d %t", a.Token, a.OK))
		case Membership:
			out = append(out, fmt.Sprintf("member %s voter=%t remove=%t", a.Name, a.Voter, a.Remove))
		default:
			out = append(out, strings.TrimPrefix(fmt.Sprintf("%T", a), "core."))
		}
	}
	return strings.ReplaceAll(strings.Join(out, "\n"), "state.", "")
}

func describeMessage(t *testing.T, m Message) string {
	switch {
	case m.Report != nil:
		e, err := state.Decode(m.Report.Entry)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("report %T", e.Cmd)
	case m.Renew != nil:
		return "renew"
	case m.Renewed != nil:
		return "renewed"
	case m.Ask != nil:
		return "ask"
	case m.Stand != nil:
		return fmt.Sprintf("stand %t", m.Stand.OK)
	case m.Ready != nil:
		return "ready"
	case len(m.Cleans) > 0:
		return fmt.Sprint("cleans ", m.Cleans)
	}
	return "devices"
}

// countLines returns the number of lines in trace that contain the text what.
func countLines(trace, what string) int {
	n := 0
	for _, l := range strings.Split(trace, "\n") {
		if strings.Contains(l, what) {
			n++
		}
	}
	return n
}

func wantCount(t *testing.T, what string, got, wanted int) {
	t.Helper()
	if got != wanted {
		t.Errorf("%s: %d times, want %d", what, got, wanted)
	}
}

// becomeLeader makes the node the leader of term 2 and completes its Barrier.
func (b *testNode) becomeLeader() {
	b.step(Leadership{Leader: b.c.opt.Self, Term: 2})
	b.step(BarrierDone{Term: 2, OK: true})
}

// becomeFollower makes n3 the leader, and delivers a heartbeat that shows n3 to be up to date.
func (b *testNode) becomeFollower() {
	b.step(Leadership{Leader: "n3", Term: 2})
	b.sendBeat("n3", "c")
	b.advance(100 * time.Millisecond)
}

// becomeOwner makes the node a follower of n3 that is announced, has a lease and runs web.
func (b *testNode) becomeOwner() {
	b.t.Helper()
	b.becomeFollower()
	b.commitReports()
	b.commit("grant web n1")
	b.advance(50*time.Millisecond, "n3")
	b.grantRenewals()
	b.advance(50*time.Millisecond, "n3")
	b.commitReports()
	if g := b.s.Group("web"); g.Phase != state.PhaseStarted {
		b.t.Fatalf("web is %s on %s, want started\n%s", g.Phase, g.Owner, b.takeTrace())
	}
}

// grantRenewals takes the recorded actions and grants every renewal among them, as a leader would.
func (b *testNode) grantRenewals() {
	for _, a := range b.takeActions() {
		s, ok := a.(Send)
		if !ok || s.Msg.Renew == nil {
			continue
		}
		k := s.Msg.Renew.Renewal.K
		b.step(Received{From: "n3", Msg: Message{Renewed: &Renewed{Inc: s.Msg.Renew.Inc, K: k, Index: b.s.Index}}})
	}
}
