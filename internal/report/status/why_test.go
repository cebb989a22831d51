package status

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestWhyListsForeignResources checks that a group's explanation shows when something else occupies the
// location of its resource on a node.
func TestWhyListsForeignResources(t *testing.T) {
	v := statustest.LeaderView(1)
	v.Plan = plan.Decide(v.State, v.Facts)
	taken := func(group string) plan.Condition {
		return plan.Condition{
			Subject: "node2",
			Reason: reason.New(reason.PlaceTaken,
				"node", "node2",
				"what", "/dev/vdb is mounted on /data",
				"group", group,
				"resource", "file system /data",
			),
		}
	}
	e, err := Explain(v, "g0000", time.Time{}, []plan.Condition{taken("g0000"), taken("g0001")})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, l := range e.Lines {
		if l.Code == string(reason.PlaceTaken) {
			got = append(got, l.Name+" "+l.Verdict+" "+l.Text)
		}
	}
	if len(got) != 1 || !strings.HasPrefix(got[0], "node2 left alone on node2, /dev/vdb is mounted on /data") {
		t.Errorf("%q", got)
	}
}

// TestWhyNamesFailoverTarget checks that, while a group waits for its owner's watchdog, the explanation shows
// the elapsed time and the node that will take over, if any.
func TestWhyNamesFailoverTarget(t *testing.T) {
	for _, c := range []struct {
		name  string
		spoil func(*state.State)
		fence bool
		heir  string
	}{
		{"the next in the list", func(*state.State) {}, true, "; then node2 takes over"},
		{"the next is on standby", func(s *state.State) { s.Nodes[1].Standby = true }, true, "; then node3 takes over"},
		{"all others are on standby", func(s *state.State) { s.Nodes[1].Standby, s.Nodes[2].Standby = true, true }, true, ""},
		{"the owner is well", func(*state.State) {}, false, ""},
	} {
		v := statustest.LeaderView(1)
		own := &v.State.Nodes[0]
		own.Watchdog = &state.Watchdog{
			Device:   "/dev/watchdog0",
			Identity: "iTCO_wdt",
			Timeout:  5 * time.Second,
			Longest:  6 * time.Second,
		}
		own.Guard = &state.Guard{Since: 5, Longest: 6 * time.Second}
		v.State.Config.Nodes[0].Watchdog, v.State.Config.Nodes[0].Fence = &state.WatchdogConfig{}, nil
		c.spoil(&v.State)
		if c.fence {
			id := v.State.Index + 1
			s, res := state.Apply(v.State, id,
				state.Entry{Cmd: state.FenceIntent{Target: own.Up, Reason: reason.New(reason.OperatorFence, "why", "silent")}})
			if !res.OK() {
				t.Fatal(res)
			}
			v.State = s
			v.Facts.Nodes[0] = plan.NodeFact{Name: "node1", Ever: true, Boot: own.Up.Boot, Age: time.Minute, Voter: true}
			v.Facts.Fences = []plan.FenceFact{
				{ID: id, SinceProof: -1, SinceEnd: -1, SinceIntent: 4 * time.Second, SinceTick: 4200 * time.Millisecond},
			}
		}
		v.Plan = plan.Decide(v.State, v.Facts)
		e, err := Explain(v, "g0000", time.Time{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if waits := strings.Contains(e.Verdict, "waiting for the watchdog to reset node1") && strings.Contains(e.Verdict, "4.2") && e.Code == string(reason.WaitsForWatchdog); waits != c.fence {
			t.Errorf("%s: the verdict mentions the watchdog wait = %t, want %t: %+v", c.name, waits, c.fence, e)
		}
		if !strings.HasSuffix(e.Verdict, c.heir) || c.heir == "" && strings.Contains(e.Verdict, "takes over") {
			t.Errorf("%s: got verdict %q, want suffix %q", c.name, e.Verdict, c.heir)
		}
	}
}

// TestExplainHeldResources checks that each resource of a held group states why it is harmless or what it is
// waiting for.
func TestExplainHeldResources(t *testing.T) {
	address := state.ResourceConfig{ID: "ip:10.0.0.1", IP: &state.IPResource{Lifetime: 2 * time.Second}}
	proxy := state.ResourceConfig{ID: "systemd:haproxy.service", MayRunTwice: true, Systemd: &state.SystemdResource{}}
	disk := state.ResourceConfig{ID: "filesystem:/srv", Filesystem: &state.FilesystemResource{}}
	group := func(lapse uint64, r ...state.ResourceConfig) *state.Group {
		return &state.Group{
			Name:     "web",
			Epoch:    7,
			Owner:    ids.Incarnation{Node: "node1"},
			Held:     r,
			LapseAt:  lapse,
			LapseFor: 3 * time.Second,
		}
	}
	for name, c := range map[string]struct {
		g    *state.Group
		age  time.Duration
		held bool
		want string
	}{
		"well": {group(0, address), 0, false, ""},
		"waits": {group(9, address, proxy), 2 * time.Second, true,
			"waits the address expires on node1 within 1s|harmless the resource is allowed to run on two nodes at once (proof: expiry)"},
		"over": {group(9, address), 4 * time.Second, true, "harmless the address has expired on node1"},
		"a disk besides": {group(0, address, disk), 0, true,
			"waits the address expires after node1 is declared lost, but the group must also wait for its other resources|waits node1 must be fenced, or report that it has stopped the resource"},
	} {
		var v core.View
		v.Facts.Lapses = []plan.LapseFact{{Group: "web", Age: c.age}}
		gv := &plan.GroupView{State: map[bool]string{true: "held", false: "running"}[c.held]}
		var got []string
		for _, l := range explainHeldResources(v, c.g, gv) {
			got = append(got, l.Verdict+" "+l.Text)
		}
		if s := strings.Join(got, "|"); s != c.want {
			t.Errorf("%s: %s", name, s)
		}
	}
}

// TestNodeVerdict checks that a node's verdict does not repeat its state.
func TestNodeVerdict(t *testing.T) {
	left, lost := reason.New(reason.NodeLeft, "node", "node1"), reason.New(reason.NodeLost, "node", "node1", "why", "no heartbeat")
	for want, x := range map[string]plan.NodeView{
		"node1 is online":                  {State: "online"},
		"node1 is offline: " + left.Text(): {State: "left", Reason: left},
		lost.Text():                        {State: "lost", Reason: lost},
	} {
		if x.Name = "node1"; nodeVerdict(x) != want {
			t.Errorf("got %q, want %q", nodeVerdict(x), want)
		}
	}
}
