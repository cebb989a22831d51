package compose

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

func youngOutage(g ids.Group) Snapshot {
	i := downItem(g)
	i.Severity = reason.Info
	return Snapshot{Wrong: []state.AlertItem{i}}
}

func TestNewItemLeadsTitle(t *testing.T) {
	for _, kind := range []string{state.AlertService, state.AlertConfig, state.AlertProblem} {
		l := Notification{Cluster: "prod", Items: []state.AlertItem{{Kind: state.AlertResolved, Text: "old"}, {Kind: kind, Text: "new"}}}
		if got := l.Title(); !strings.HasSuffix(got, ": new (+1)") {
			t.Errorf("%s: got %q", kind, got)
		}
	}
}

func TestYoungOutagePreventsAllClear(t *testing.T) {
	d := newHarness(t)
	d.poll(10, Snapshot{Wrong: []state.AlertItem{problemItem(reason.DiskFull, "n1", "the disk is full")}})
	d.poll(40, youngOutage("web"))
	if len(d.sent) != 2 || d.s.Alerts.Messages[1].IsAllClear {
		t.Errorf("got %q", d.sent)
	}
}

func TestOutdatedGoodNewsIsWithdrawn(t *testing.T) {
	d := newHarness(t)
	groups := d.addGroups(1)
	d.poll(10, Snapshot{Wrong: []state.AlertItem{downItem(groups...)}})
	d.poll(10, Snapshot{})
	fence := state.AlertItem{Kind: state.AlertFence, Code: reason.LostSilent, Severity: reason.Warning, Subject: "n1", Groups: groups}
	d.poll(10, Snapshot{Happened: append(RecoveryItems([]Recovery{{Group: groups[0], How: "failed over"}}), fence)})
	for isGood, snap := range map[bool]Snapshot{true: {}, false: youngOutage(groups[0])} {
		d.poll(1, snap)
		for _, n := range []int{1, 2} {
			l := NewNotification(&d.s, &d.s.Alerts.Messages[n], &d.s.Config.Alerts[0], "n1", "u")
			l.ApplyHealth(d.c.Health())
			text := l.Title() + l.Body()
			if l.Well != isGood || strings.Contains(text, "running again") != isGood || strings.Contains(text, "may be down again") == isGood {
				t.Errorf("healthy %t: got %s", isGood, text)
			}
		}
	}
}

func TestOutageCountSaysWhatIsCounted(t *testing.T) {
	d := newHarness(t)
	for range 2 {
		d.poll(60, Snapshot{})
		d.poll(10, Snapshot{Wrong: []state.AlertItem{downItem("web")}})
	}
	if !strings.Contains(d.sent[2], "(2 outages of web reported within a day, from any cause)") {
		t.Errorf("got %q", d.sent)
	}
}

func TestResolutionGivesLongestPartOfOutage(t *testing.T) {
	d := newHarness(t)
	groups := d.addGroups(1)
	d.poll(10, Snapshot{Wrong: []state.AlertItem{downItem(groups...)}})
	d.poll(5, Snapshot{Happened: RecoveryItems([]Recovery{
		{Group: groups[0], How: "failed over", Down: 58 * time.Second},
		{Group: groups[0], How: "recovered", Down: 14 * time.Second},
	})})
	if len(d.sent) != 2 || !strings.Contains(d.sent[1], "after 58.0s") {
		t.Errorf("got %q, want a resolution after 58 s", d.sent)
	}
}

// TestHeldResolutionHidesNoNewCause checks that a brief failure is reported while the end of an earlier outage is being held back,
// unless it merely repeats that outage.
func TestHeldResolutionHidesNoNewCause(t *testing.T) {
	d := newHarness(t)
	g := d.addGroups(1)[0]
	recovery := func(cause string) Snapshot {
		return Snapshot{Happened: RecoveryItems([]Recovery{{Group: g, Node: "n1", How: "failed over to n1", Cause: cause, CauseKey: cause}})}
	}
	for _, pause := range []int{30, 30, 5} {
		d.poll(10, Snapshot{Wrong: []state.AlertItem{downItem(g)}})
		d.poll(pause, recovery("the node was lost"))
	}
	d.sent = nil
	d.poll(10, recovery("the node was lost"))
	d.wantSent()
	d.poll(10, recovery("the disk is full"))
	d.poll(10, recovery("the disk is full"))
	if len(d.sent) != 1 || !strings.Contains(d.sent[0], "the disk is full") {
		t.Errorf("two failovers with one new cause have sent %q", d.sent)
	}
}
