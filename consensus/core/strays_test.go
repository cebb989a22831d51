package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/resources"
)

// TestStraysOfAnOldConfiguration checks that a daemon without a record stops the resources that the log assigns
// to its boot, even if the configuration no longer contains them.
func TestStraysOfAnOldConfiguration(t *testing.T) {
	for name, c := range map[string]struct {
		conf string
		want []string
	}{
		"as it was":             {"group web n1,n2 ip1", []string{"stop ip:10.9.0.1"}},
		"the group is gone":     {"group db n2 ip2", []string{"stop ip:10.9.0.1", "stop ip:10.9.0.2"}},
		"another resource":      {"group web n1,n2 ip3", []string{"stop ip:10.9.0.1", "stop ip:10.9.0.3"}},
		"it is another group's": {"group db n1,n2 ip1", []string{"stop ip:10.9.0.1"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := clusterState(t, "up n1 boot=a session=5", "up n3 boot=c", "grant web n1", "started web")
			conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\n" + c.conf + "\n")
			if err != nil {
				t.Fatal(err)
			}
			s, r := state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Base: s.Revision, Config: conf}})
			if !r.OK() {
				t.Fatal(r.Refused)
			}
			b := newTestNode(t, "n1", s, Options{})
			b.becomeFollower()
			b.advance(100*time.Millisecond, "n3")
			d := b.takeTrace()
			for _, w := range c.want {
				if countLines(d, w) == 0 {
					t.Errorf("no %q:\n%s", w, d)
				}
			}
			if countLines(d, "report NodeUp") == 0 {
				t.Errorf("the node did not announce itself:\n%s", d)
			}
		})
	}
}

// TestStrayStopRights checks that a node without a record stops a group with the rights of an owner only if the
// log assigns the group to its boot.
func TestStrayStopRights(t *testing.T) {
	for name, c := range map[string]struct {
		lines []string
		nodes string
		want  string
	}{
		"its boot owns it":                                  {[]string{"up n1 boot=a session=5", "grant web n1"}, "n1,n2", "owner"},
		"it may own it, and does not":                       {nil, "n1,n2", "listed"},
		"an earlier boot owned it":                          {[]string{"up n1 boot=old", "grant web n1"}, "n1,n2", "listed"},
		"it is none of its nodes":                           {nil, "n2", "unlisted"},
		"its boot owns it, and it is no longer one of them": {[]string{"up n1 boot=a session=5", "grant web n1"}, "n2", "owner"},
		"the node is in maintenance":                        {[]string{"maintenance n1"}, "n1,n2", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := clusterState(t, append([]string{"up n3 boot=c"}, c.lines...)...)
			conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web " + c.nodes + " ip1\n")
			if err != nil {
				t.Fatal(err)
			}
			s, r := state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Base: s.Revision, Config: conf}})
			if !r.OK() {
				t.Fatal(r.Refused)
			}
			b := newTestNode(t, "n1", s, Options{})
			b.holdRuns = true
			b.becomeFollower()
			got := ""
			for _, run := range b.runs {
				got += map[resources.StopRight]string{resources.RightOwner: "owner"}[run.Request.Right] + string(run.Request.Right)
			}
			if got != c.want {
				t.Errorf("got stop rights %q, want %q", got, c.want)
			}
		})
	}
}

// TestCleanupIsReportedToLeader checks that a starting node repeatedly reports the strays that it is stopping,
// until their stop timeout has passed.
func TestCleanupIsReportedToLeader(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{})
	b.holdRuns = true
	b.becomeFollower()
	wantCount(t, "at once", countLines(b.takeTrace(), "send n3 cleans [web]"), 1)
	b.advance(5*b.c.timing.Retry, "n3")
	wantCount(t, "repeated", countLines(b.takeTrace(), "send n3 cleans [web]"), 5)
	b.advance(b.s.Config.Group("web").StopTimeout, "n3")
	b.takeActions()
	b.advance(secs, "n3")
	wantCount(t, "after its stop_timeout", countLines(b.takeTrace(), "cleans"), 0)
}

// TestGrantWaitsForCleanUp checks that a group is not granted while a starting node is stopping it as a stray.
func TestGrantWaitsForCleanUp(t *testing.T) {
	for name, ends := range map[string]func(*testNode){
		"it announces itself": func(b *testNode) { b.commit("up n2 boot=b session=6"); b.advanceWithBeats(100*time.Millisecond, nil) },
		"it says no more":     func(b *testNode) { b.advanceWithBeats(secs, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "want web stopped"), Options{HasRecord: true})
			b.becomeLeader()
			b.advanceWithBeats(secs, nil)
			for i := range 10 {
				b.step(Received{From: "n2", Msg: Message{Cleans: []ids.Group{"web"}}})
				if i == 0 {
					b.commit("want web started")
				}
				b.advanceWithBeats(b.c.timing.Retry, nil)
			}
			wantCount(t, "grants meanwhile", countLines(b.takeTrace(), "propose Grant"), 0)
			ends(b)
			wantCount(t, "grants afterwards", countLines(b.takeTrace(), "propose Grant"), 1)
		})
	}
}

// TestGrantWaitsForFirstCleanupReport checks that the leader gives a starting daemon time to report what it is stopping, and that
// a daemon which never reports cannot keep a group down.
func TestGrantWaitsForFirstCleanupReport(t *testing.T) {
	starting := func(_ *testNode, hb *heartbeat.Beat) {
		if hb.From == "n2" {
			hb.Boot, hb.Gen = "new", 0
		}
	}
	begin := func(t *testing.T) *testNode {
		b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "want web stopped"), Options{HasRecord: true})
		b.becomeLeader()
		b.advanceWithBeats(secs, nil)
		b.advanceWithBeats(100*time.Millisecond, starting)
		return b
	}
	t.Run("for a limited time", func(t *testing.T) {
		b := begin(t)
		b.commit("want web started")
		b.advanceWithBeats(b.c.timing.Dead/2, starting)
		wantCount(t, "grants meanwhile", countLines(b.takeTrace(), "propose Grant"), 0)
		b.advanceWithBeats(b.c.timing.Dead/2+100*time.Millisecond, starting)
		wantCount(t, "grants afterwards", countLines(b.takeTrace(), "propose Grant"), 1)
	})
	t.Run("not after a report without the group", func(t *testing.T) {
		b := begin(t)
		b.step(Received{From: "n2", Msg: Message{Cleans: []ids.Group{"other"}}})
		b.commit("want web started")
		b.advanceWithBeats(100*time.Millisecond, starting)
		wantCount(t, "grants", countLines(b.takeTrace(), "propose Grant"), 1)
	})
	t.Run("not for a node that has been starting for long", func(t *testing.T) {
		b := begin(t)
		b.advanceWithBeats(b.c.timing.Dead, starting)
		b.commit("want web started")
		b.advanceWithBeats(100*time.Millisecond, starting)
		wantCount(t, "grants", countLines(b.takeTrace(), "propose Grant"), 1)
	})
}

// TestCleanupReportBeforeLeadership checks that a report that arrives before the node has learned anything about
// the leader is harmless.
func TestCleanupReportBeforeLeadership(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t), Options{HasRecord: true})
	b.step(Received{From: "n2", Msg: Message{Cleans: []ids.Group{"web"}}})
	b.becomeLeader()
	if got := b.c.lead.groupsInCleanup("n2"); got != nil {
		t.Errorf("the new leader trusts a report from before its term: %v", got)
	}
}
