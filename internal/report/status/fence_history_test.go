package status

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/internal/report/headline"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// drillEntry is a log entry and the time after the start of the drill at which it was proposed.
type drillEntry struct {
	after time.Duration
	cmd   func(fence uint64) state.Command
}

func attemptBegins(n int, op fencing.Op) drillEntry {
	return drillEntry{time.Second, func(f uint64) state.Command {
		return state.FenceBegin{Fence: f, N: n, Executor: "node2", Device: "ipmi-1", Op: op, Deadline: 15 * time.Second}
	}}
}

func attemptEnds(n int, r fencing.Report) drillEntry {
	r.Identity, r.Sent = fencing.IdentityTrusted, 1
	r.Login, r.Power, r.Took = 200*time.Millisecond, 4*time.Second, 5*time.Second
	return drillEntry{6 * time.Second, func(f uint64) state.Command { return state.FenceEnd{Fence: f, N: n, Report: r} }}
}

func fenceConfirmed(after time.Duration, ev state.Evidence) drillEntry {
	return drillEntry{after, func(f uint64) state.Command { return state.FenceConfirm{Fence: f, Evidence: ev} }}
}

// TestRenderDrill checks the state and text of each stage and outcome of a drill, and that every failure comes
// with an action.
func TestRenderDrill(t *testing.T) {
	off := attemptEnds(1, fencing.Report{Op: fencing.OpOff, Outcome: fencing.OutcomeOff, OffReadings: 2})
	stays := attemptEnds(1, fencing.Report{Op: fencing.OpOff, Outcome: fencing.OutcomeFailed, Detail: "it still reads on"})
	on := attemptEnds(2, fencing.Report{Op: fencing.OpOn, Outcome: fencing.OutcomeOn})
	back := drillEntry{48 * time.Second, func(uint64) state.Command {
		return state.NodeUp{Node: "node1", Boot: "new", Session: 9}
	}}
	byOff := state.Evidence{Kind: state.PowerOff, Attempt: 1}
	byHand := state.Evidence{Kind: state.Human, Operator: "ann", Why: "cords pulled"}
	late := byOff
	late.Waited = 34 * time.Second
	proven := fenceConfirmed(7*time.Second, byOff)
	first, second := attemptBegins(1, fencing.OpOff), attemptBegins(2, fencing.OpOn)
	for name, x := range map[string]struct {
		log               []drillEntry
		now               time.Duration
		state, text, todo string
	}{
		"opened": {nil, time.Second, "running", "node1 is about to be powered off with ipmi-1", ""},
		"begun":  {[]drillEntry{first}, time.Second, "running", "node2 is powering node1 off with ipmi-1", ""},
		"off": {[]drillEntry{first, off}, time.Second, "running",
			"ipmi-1 reports that node1 is off; waiting for its heartbeats to stop", ""},
		"proven": {[]drillEntry{first, off, proven}, time.Second, "running", "; the node is being powered on", ""},
		"boots":  {[]drillEntry{first, off, proven, second, on}, time.Second, "running", "; waiting for the node to boot", ""},
		"back": {[]drillEntry{first, off, proven, second, on, back}, time.Minute, "ok",
			"ipmi-1 cut the power of node1: login took 0.2 s, power was off 4.0 s after the command, power-on took 5.0 s, and the node rejoined 42.0 s later", ""},
		"stays away": {[]drillEntry{first, off, proven, second, on}, 11 * time.Minute, "failed",
			"the node has not rejoined within 10m0s", "check the console of node1"},
		"does nothing": {[]drillEntry{first, stays}, time.Minute, "running",
			"ipmi-1 did not cut the power of node1: it still reads on; node1 is now resetting itself", ""},
		"did nothing": {[]drillEntry{first, stays, fenceConfirmed(time.Minute, byHand)}, time.Minute, "failed",
			"ipmi-1 did not cut the power of node1: it still reads on", "do not rely on ipmi-1"},
		"lied": {[]drillEntry{first, off, fenceConfirmed(40*time.Second, late)}, time.Minute, "failed",
			"controls either no machine or a different one", "do not rely on ipmi-1"},
		"proves nothing": {[]drillEntry{first, stays}, 4 * time.Minute, "failed", "fencing is still not confirmed",
			headline.LastResort + "only if you have verified that it has no power, run: picket fence confirm node1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := statustest.LeaderView(1).State
			s.Format, s.Groups, s.Config.Groups = state.Format, nil, nil
			s.Config.Nodes[0].Fence = []state.FenceDevice{
				{ID: "ipmi-1", Level: 1, IPMI: &state.IPMIOpts{TrustIdentity: true}},
			}
			s.Nodes[0].Standby = true
			apply := func(after time.Duration, cmd state.Command) {
				t.Helper()
				var r state.Result
				if s, r = state.Apply(s, s.Index+1, state.Entry{At: 1e12 + after.Milliseconds(), Cmd: cmd}); !r.OK() {
					t.Fatalf("%#v: %s", cmd, r.Refused)
				}
			}
			apply(0, state.FenceIntent{
				Target:   s.Nodes[0].Up,
				Operator: "ann",
				Drill:    "ipmi-1",
				Reason:   reason.New(reason.OperatorFence, "why", "drill"),
			})
			fence := s.Index
			for _, l := range x.log {
				apply(l.after, l.cmd(fence))
			}
			d := renderDrill(&s, s.Fence(fence), TimeFromLogMillis(1e12).Add(x.now))
			if d.State != x.state || !strings.Contains(d.Text, x.text) || !strings.Contains(d.Action, x.todo) ||
				(x.todo == "") != (d.Action == "") || strings.Join(d.Devices, ",") != "ipmi-1" {
				t.Errorf("%+v", d)
			}
			var f control.FenceStatus
			f.Device = "ipmi-1"
			fillLastPowerCut(&f, *s.Node("node1"))
			seen := strings.Contains(d.Text, "cut the power of node1: login")
			if seen == f.Untested || seen != (f.CutMS == 4000) {
				t.Errorf("the fencing test result %s disagrees with the fence status %+v", d.Text, f)
			}
		})
	}
}

// TestDescribeExistingFence checks that an operator who fences a node twice sees the progress of the first
// fence.
func TestDescribeExistingFence(t *testing.T) {
	s := statustest.LeaderView(1).State
	x := &s.Nodes[0]
	at := s.Index
	apply := func(cmd state.Command) {
		t.Helper()
		at++
		next, r := state.Apply(s, at, state.Entry{Cmd: cmd})
		if !r.OK() {
			t.Fatal(r.Refused.Text())
		}
		s, x = next, next.Node(x.Name)
	}
	wantText := func(want string) {
		t.Helper()
		if got := DescribeExistingFence(s, x); (want == "") != (got == "") || !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	wantText("")
	s.Config.Nodes[0].Fence = []state.FenceDevice{{ID: "ipmi-1", Level: 1, IPMI: &state.IPMIOpts{TrustIdentity: true}}}
	apply(state.FenceIntent{Target: x.Up, Reason: reason.New(reason.LostSilent, "node", "node1", "age", "1s")})
	fence := at
	wantText("node1 is already being fenced: node1 has not sent a heartbeat")
	begin := state.FenceBegin{
		Fence:    fence,
		N:        1,
		Executor: "node2",
		Device:   "ipmi-1",
		Op:       fencing.OpOff,
		Deadline: 15 * time.Second,
	}
	apply(begin)
	wantText("node2 is trying ipmi-1 now")
	apply(state.FenceEnd{
		Fence: fence,
		N:     1,
		Report: fencing.Report{
			Op:       fencing.OpOff,
			Outcome:  fencing.OutcomeFailed,
			Identity: fencing.IdentityUnproven,
			Detail:   "it does not answer",
		},
	})
	wantText("ipmi-1 from node2 reported: it does not answer")
	apply(state.FenceConfirm{Fence: fence, Evidence: state.Evidence{Kind: state.Human, Operator: "root", Why: "cords pulled"}})
	wantText("node1 has already been fenced and has not rejoined since")
	wantText("cords pulled")
}
