package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/internal/scenario"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

// TestStraysOfAnOldConfiguration: a daemon that comes back without a record stops what its boot owns by the
// log, also where the configuration has changed meanwhile and names it no longer.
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
			s := cluster(t, "up n1 boot=a session=5", "up n3 boot=c", "grant web n1", "started web")
			conf, err := scenario.Config("node n1 ipmi-1\nnode n2 ipmi-1\n" + c.conf + "\n")
			if err != nil {
				t.Fatal(err)
			}
			s, r := state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Base: s.Revision, Config: conf}})
			if !r.OK() {
				t.Fatal(r.Refused)
			}
			b := newBench(t, "n1", s, Options{})
			b.follow()
			b.wait(100*time.Millisecond, "n3")
			d := b.did()
			for _, w := range c.want {
				if count(d, w) == 0 {
					t.Errorf("no %q:\n%s", w, d)
				}
			}
			if count(d, "report NodeUp") == 0 {
				t.Errorf("it does not announce itself:\n%s", d)
			}
		})
	}
}

// TestRightOfStrays: without a record a node stops by full right only what the log says that its boot owns.
func TestRightOfStrays(t *testing.T) {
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
			s := cluster(t, append([]string{"up n3 boot=c"}, c.lines...)...)
			conf, err := scenario.Config("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web " + c.nodes + " ip1\n")
			if err != nil {
				t.Fatal(err)
			}
			s, r := state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Base: s.Revision, Config: conf}})
			if !r.OK() {
				t.Fatal(r.Refused)
			}
			b := newBench(t, "n1", s, Options{})
			b.holdRuns = true
			b.follow()
			got := ""
			for _, run := range b.runs {
				got += map[resources.Right]string{resources.RightOwner: "owner"}[run.Request.Right] + string(run.Request.Right)
			}
			if got != c.want {
				t.Errorf("by right %q, want %q", got, c.want)
			}
		})
	}
}

// TestCleanUpIsTold: a starting node tells the leader what it still stops, until that has had its time.
func TestCleanUpIsTold(t *testing.T) {
	b := newBench(t, "n1", cluster(t, "up n3 boot=c"), Options{})
	b.holdRuns = true
	b.follow()
	want(t, "at once", count(b.did(), "send n3 cleans [web]"), 1)
	b.wait(5*b.c.timing.Retry, "n3")
	want(t, "repeated", count(b.did(), "send n3 cleans [web]"), 5)
	b.wait(b.s.Config.Group("web").StopTimeout, "n3")
	b.take()
	b.wait(secs, "n3")
	want(t, "after its stop_timeout", count(b.did(), "cleans"), 0)
}

// TestGrantWaitsForCleanUp: a group is not started beside a copy that a starting node is stopping.
func TestGrantWaitsForCleanUp(t *testing.T) {
	for name, ends := range map[string]func(*bench){
		"it announces itself": func(b *bench) { b.commit("up n2 boot=b session=6"); b.hear(100*time.Millisecond, nil) },
		"it says no more":     func(b *bench) { b.hear(secs, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, "n1", cluster(t, "up n2 boot=b", "up n3 boot=c", "want web stopped"), Options{HasRecord: true})
			b.lead()
			b.hear(secs, nil)
			for i := range 10 {
				b.step(Received{From: "n2", Msg: Message{Cleans: []ids.Group{"web"}}})
				if i == 0 {
					b.commit("want web started")
				}
				b.hear(b.c.timing.Retry, nil)
			}
			want(t, "grants meanwhile", count(b.did(), "propose Grant"), 0)
			ends(b)
			want(t, "grants afterwards", count(b.did(), "propose Grant"), 1)
		})
	}
}

// TestGrantWaitsForFirstCleanupReport checks that the leader gives a starting daemon time to report what it is stopping, and that
// a daemon which never reports cannot keep a group down.
func TestGrantWaitsForFirstCleanupReport(t *testing.T) {
	starting := func(_ *bench, hb *heartbeat.Beat) {
		if hb.From == "n2" {
			hb.Boot, hb.Gen = "new", 0
		}
	}
	begin := func(t *testing.T) *bench {
		b := newBench(t, "n1", cluster(t, "up n2 boot=b", "up n3 boot=c", "want web stopped"), Options{HasRecord: true})
		b.lead()
		b.hear(secs, nil)
		b.hear(100*time.Millisecond, starting)
		return b
	}
	t.Run("for a limited time", func(t *testing.T) {
		b := begin(t)
		b.commit("want web started")
		b.hear(b.c.timing.Dead/2, starting)
		want(t, "grants meanwhile", count(b.did(), "propose Grant"), 0)
		b.hear(b.c.timing.Dead/2+100*time.Millisecond, starting)
		want(t, "grants afterwards", count(b.did(), "propose Grant"), 1)
	})
	t.Run("not after a report without the group", func(t *testing.T) {
		b := begin(t)
		b.step(Received{From: "n2", Msg: Message{Cleans: []ids.Group{"other"}}})
		b.commit("want web started")
		b.hear(100*time.Millisecond, starting)
		want(t, "grants", count(b.did(), "propose Grant"), 1)
	})
	t.Run("not for a node that has been starting for long", func(t *testing.T) {
		b := begin(t)
		b.hear(b.c.timing.Dead, starting)
		b.commit("want web started")
		b.hear(100*time.Millisecond, starting)
		want(t, "grants", count(b.did(), "propose Grant"), 1)
	})
}
