package compose

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/picket-ha/picket/integration/property"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/headline"
)

// testingT is the common subset of *testing.T and *rapid.T.
type testingT interface {
	Helper()
	Errorf(string, ...any)
	Fatalf(string, ...any)
	Fatal(...any)
}

// harness simulates a leader that takes a snapshot every second, and a Raft log that commits every alert.
type harness struct {
	t   testingT
	s   state.State
	c   Composer
	now time.Duration
	// sent lists the messages so far as "TIME TITLE", followed by ">THREAD" for a follow-up.
	sent []string
}

func newHarness(t testingT) *harness {
	t.Helper()
	d := &harness{t: t}
	for _, cmd := range []state.Command{state.NodeAdmit{Name: "n1", Role: state.Member, Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.1"}}},
		state.NodeUp{Node: "n1", Boot: "a", Session: 1, Version: state.VersionWithFormat("1")}, state.Raise{To: state.Format}} {
		d.apply(cmd)
	}
	p, err := state.Profile("default")
	if err != nil {
		t.Fatal(err)
	}
	c := state.Config{
		Cluster: "prod",
		Timing:  p,
		Nodes:   []state.NodeConfig{{Name: "n1"}},
		Groups:  []state.GroupConfig{},
		Alerts:  []state.AlertTarget{{ID: "mail:ann", Mail: &state.AlertMail{To: "ann", Server: "m:25"}}},
	}
	d.apply(state.ConfigSet{Config: c})
	return d
}

func (d *harness) apply(cmd state.Command) {
	d.t.Helper()
	var r state.Result
	if d.s, r = state.Apply(d.s, d.s.Index+1, state.Entry{At: d.now.Milliseconds() + 1, Cmd: cmd}); !r.OK() {
		d.t.Fatalf("%T: %s", cmd, r.Refused)
	}
}

// poll passes the same snapshot to the composer once a second, for the given number of seconds.
func (d *harness) poll(seconds int, snap Snapshot) {
	d.t.Helper()
	for range seconds {
		snap.Now, snap.Upto = d.now, d.s.Index
		if cmd, ok := d.c.NextAlert(&d.s, snap); ok {
			d.apply(cmd)
			d.c.MarkCommitted(cmd)
			snap.Happened = nil // The message has covered these events.
			m := &d.s.Alerts.Messages[len(d.s.Alerts.Messages)-1]
			t := NewNotification(&d.s, m, &d.s.Config.Alerts[0], "n1", "u")
			again := ""
			if m.Thread != m.ID {
				again = fmt.Sprintf(" >%d", m.Thread)
			}
			d.sent = append(d.sent, fmt.Sprintf("%v %s%s", d.now, strings.TrimPrefix(t.Title(), "prod: "), again))
			for _, x := range m.Deliveries {
				d.apply(state.Alerted{Message: m.ID, Target: x.Target, By: "n1"})
			}
		}
		d.now += time.Second
	}
}

func (d *harness) wantSent(lines ...string) {
	d.t.Helper()
	if got, want := strings.Join(d.sent, "\n"), strings.Join(lines, "\n"); got != want {
		d.t.Errorf("said\n%s\nwant\n%s", got, want)
	}
	d.sent = nil
}

func problemItem(code reason.Code, subject, text string) state.AlertItem {
	i := state.AlertItem{Kind: state.AlertProblem, Code: code, Severity: reason.Explain(code).Severity, Subject: subject, Text: text}
	i.Parts = new(partsOf(i))
	i.Parts.MergeKey, i.Parts.QuorumAtRisk = headline.MaskNumbersAndNames(text, subject), strings.Contains(text, headline.QuorumWarning)
	return i
}

// lasting returns the item with the duration of its outage.
func lasting(i state.AlertItem, d time.Duration) state.AlertItem {
	i.Parts = new(partsOf(i))
	i.Text, i.Parts.Heading, i.Parts.DownMS = reason.WithDuration(i.Text, d), reason.WithDuration(i.Parts.Heading, d), d.Milliseconds()
	return i
}

func downItem(groups ...ids.Group) state.AlertItem {
	return state.AlertItem{Kind: state.AlertDown, Code: reason.StartFailedHere, Severity: reason.Critical, Text: headline.Names(groups) + " DOWN",
		Action: "mend it", Groups: groups}
}

// TestNodeFailure checks that a node failure, its fence and the failover are one message, and that the node's
// return is another.
func TestNodeFailure(t *testing.T) {
	d := newHarness(t)
	d.poll(3, Snapshot{})
	d.poll(2, Snapshot{Wrong: []state.AlertItem{downItem("web", "db"), problemItem(reason.WaitsForFence, "n1", "n1 is being fenced")}, Moving: true})
	recoveries := RecoveryItems([]Recovery{
		{Group: "web", Node: "n2", How: "failed over to n2", Cause: "n1 is silent", Down: time.Second},
		{Group: "db", Node: "n2", How: "failed over to n2", Cause: "n1 is silent", Down: 4120 * time.Millisecond},
	})
	fence := state.AlertItem{Kind: state.AlertFence, Code: reason.LostSilent, Severity: reason.Warning, Text: "n1 was lost", Subject: "n1",
		Groups: []ids.Group{"web", "db"}}
	lost := []state.AlertItem{problemItem(reason.NodeFenced, "n1", "n1 was fenced; "+headline.QuorumWarning), problemItem(reason.VoterDown, "n1", "voter n1 is down")}
	d.poll(20, Snapshot{Wrong: lost, Happened: append(recoveries, fence)})
	d.wantSent("9s " + headline.DescribeNodeLoss("n1", false) + "; " + headline.RunAgain([]string{"db", "web"}, "4.1s") + ". Repair n1: quorum is at risk")
	d.poll(60, Snapshot{Wrong: lost})
	d.wantSent()
	first := d.s.Alerts.LastMessageID()
	d.poll(60, Snapshot{})
	d.wantSent(fmt.Sprintf("1m54s RESOLVED: n1 is back online; the cluster is healthy >%d", first))
	d.poll(600, Snapshot{})
	d.wantSent()
}

// TestEscalation checks that a problem that ends before it is reported causes no message, and that a reported
// problem is reported again when it becomes more severe.
func TestEscalation(t *testing.T) {
	d := newHarness(t)
	link := []state.AlertItem{problemItem(reason.LinkDead, "n2:eth0", "link n2:eth0 is dead")}
	d.poll(2, Snapshot{Wrong: link})
	d.poll(60, Snapshot{})
	d.wantSent()
	silent := []state.AlertItem{problemItem(reason.NodeLost, "n1", "n1 is lost")}
	d.poll(30, Snapshot{Wrong: silent})
	unproven := []state.AlertItem{problemItem(reason.FenceUnproven, "n1", "n1 is not proven off")}
	d.poll(90, Snapshot{Wrong: unproven, Moving: true})
	d.wantSent("1m6s n1 is lost", fmt.Sprintf("1m52s ACT NOW: n1 is not proven off >%d", d.s.Alerts.Messages[0].ID))
}

// TestFlappingLink checks that a flapping link is reported less and less often, and then summarized.
func TestFlappingLink(t *testing.T) {
	d := newHarness(t)
	link := Snapshot{Wrong: []state.AlertItem{problemItem(reason.LinkDead, "n2:eth0", "link n2:eth0 is dead")}}
	for range 12 * 6 { // six hours
		d.poll(10, link)
		d.poll(290, Snapshot{})
	}
	if n := len(d.sent); n < 4 || n > 7 {
		t.Errorf("%d messages: %q", n, d.sent)
	}
	d.sent = nil
	d.poll(3*3600, Snapshot{})
	if len(d.sent) != 1 || !strings.Contains(d.sent[0], "the cluster is healthy") || !strings.Contains(d.s.Alerts.Messages[len(d.s.Alerts.Messages)-1].Items[0].Text, `"link n2:eth0 is dead" no longer applies (occurred 70 times)`) {
		t.Errorf("wrong alerts after the link stopped flapping: sent %q, last items %+v", d.sent, d.s.Alerts.Messages[len(d.s.Alerts.Messages)-1].Items)
	}
}

// TestTopicExpiresAfterDay checks that a problem counts as new if it returns after a day on the monotonic
// clock.
func TestTopicExpiresAfterDay(t *testing.T) {
	d := newHarness(t)
	link := Snapshot{Wrong: []state.AlertItem{problemItem(reason.LinkDead, "n2:eth0", "link n2:eth0 is dead")}}
	times := func(want string) {
		t.Helper()
		if got := d.s.Alerts.Messages[len(d.s.Alerts.Messages)-1].Items[0].Text; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	d.poll(10, link)
	times("link n2:eth0 is dead")
	d.poll(3600, Snapshot{})
	d.poll(10, link)
	times("link n2:eth0 is dead (2 link problems of n2:eth0 reported within a day)")
	d.poll(25*3600, Snapshot{})
	d.poll(10, link)
	times("link n2:eth0 is dead")
}

// TestLeaderChange checks that a new leader reports nothing twice, and resolves the problems that its
// predecessor reported.
func TestLeaderChange(t *testing.T) {
	d := newHarness(t)
	disk := Snapshot{Wrong: []state.AlertItem{problemItem(reason.DiskFull, "n2", "the disk of n2 is almost full")}}
	d.poll(10, disk)
	d.wantSent("4s the disk of n2 is almost full")
	d.c = Composer{}
	d.poll(60, disk)
	d.c = Composer{}
	d.wantSent()
	d.poll(60, Snapshot{})
	d.wantSent(fmt.Sprintf("1m40s RESOLVED: \"the disk of n2 is almost full\" no longer applies; the cluster is healthy >%d", d.s.Alerts.LastMessageID()-2))
}

// TestRemainingProblemPreventsAllClear checks that a state that an operator requested causes no alert, and that
// the cluster is not called healthy while a problem remains.
func TestRemainingProblemPreventsAllClear(t *testing.T) {
	d := newHarness(t)
	stays := []state.AlertItem{problemItem(reason.TooFewVoters, "", "voters: 2"), problemItem(reason.NodeStandby, "n1", "n1 is on standby")}
	d.poll(10, Snapshot{Wrong: stays})
	d.wantSent("4s voters: 2")
	d.poll(10, Snapshot{Wrong: append(stays, problemItem(reason.DiskFull, "n1", "the disk is full"))})
	d.poll(40, Snapshot{Wrong: stays})
	d.wantSent("14s the disk is full", fmt.Sprintf("49s RESOLVED: \"the disk is full\" no longer applies >%d", d.s.Alerts.Messages[1].ID))
}

// TestTargetChange checks that an open problem is reported again after the targets change, and is resolved
// once.
func TestTargetChange(t *testing.T) {
	d := newHarness(t)
	disk := Snapshot{Wrong: []state.AlertItem{problemItem(reason.DiskFull, "n2", "the disk is full")}}
	d.poll(10, disk)
	conf := d.s.Config
	conf.Alerts = []state.AlertTarget{{ID: "mail:bob", Mail: &state.AlertMail{To: "bob", Server: "m:25"}}}
	d.apply(state.ConfigSet{Base: d.s.Revision, Config: conf})
	d.poll(10, disk)
	first := d.s.Alerts.Messages[0].ID
	d.poll(60, Snapshot{})
	d.wantSent("4s the disk is full", fmt.Sprintf("14s the disk is full >%d", first), fmt.Sprintf("49s RESOLVED: \"the disk is full\" no longer applies; the cluster is healthy >%d", first))
}

// TestRandomProblems checks, for random sequences of problems and leader changes, that every ongoing problem is
// reported, that none is reported twice while it lasts, and that all are resolved once the cluster is healthy.
func TestRandomProblems(t *testing.T) {
	codes := []reason.Code{reason.LinkDead, reason.DiskFull, reason.NodeLost, reason.FenceUnproven, reason.ClockSkew}
	property.Check(t, func(t *rapid.T) {
		d := newHarness(t)
		var l Snapshot
		for range rapid.IntRange(1, 12).Draw(t, "turns") {
			l = Snapshot{Moving: rapid.Bool().Draw(t, "moving")}
			for _, c := range codes {
				if rapid.Bool().Draw(t, string(c)) {
					l.Wrong = append(l.Wrong, problemItem(c, rapid.SampledFrom([]string{"n1", "n2"}).Draw(t, "on"), string(c)))
				}
			}
			if rapid.IntRange(0, 3).Draw(t, "leader") == 0 {
				d.c = Composer{}
			}
			d.poll(rapid.IntRange(1, 200).Draw(t, "seconds"), l)
		}
		d.poll(30, l)
		for _, k := range assignTopicKeys(&d.s, l.Wrong) {
			if x := d.s.Alerts.Topic(k.key); x == nil || x.Thread == 0 {
				t.Fatalf("problem %s was not reported; sent %q", k.key, d.sent)
			}
		}
		n := len(d.sent)
		d.poll(20, l)
		for _, x := range d.sent[n:] {
			if !strings.Contains(x, resolvedPrefix) {
				t.Fatalf("an unchanged problem was reported again: %q", d.sent[n:])
			}
		}
		d.poll(3*3600, Snapshot{})
		for _, x := range d.s.Alerts.Topics {
			if x.Thread != 0 {
				t.Fatalf("the resolution of %s was not reported; sent %q", x.Key, d.sent)
			}
		}
		if m := d.s.Alerts.Messages; len(m) > 0 && !m[len(m)-1].IsAllClear {
			t.Fatalf("the last message does not report that the cluster is healthy; sent %q", d.sent)
		}
	})
}

// TestManyGroups checks that a target that subscribes to one of many groups with a common outage is notified of
// that group's outage and of its resolution.
func TestManyGroups(t *testing.T) {
	d := newHarness(t)
	all := d.addGroups(40)
	conf := d.s.Config
	conf.Alerts = slices.Clone(conf.Alerts)
	conf.Alerts[0].Groups = []ids.Group{"app-33"}
	d.apply(state.ConfigSet{Base: d.s.Revision, Config: conf})
	cause := lasting(downItem(all...), 9*time.Second)
	d.poll(30, Snapshot{Wrong: []state.AlertItem{cause}})
	d.poll(40, Snapshot{})
	title := "40 groups (including app-33) DOWN for 9s"
	back := strings.Replace(headline.RunAgain(all, "9.0s"), "groups", "groups (including app-33)", 1)
	d.wantSent("4s ACT NOW: "+title, fmt.Sprintf("33s RESOLVED: %s; the cluster is healthy >%d", back, d.s.Alerts.Messages[0].ID))
	for _, m := range d.s.Alerts.Messages {
		if len(m.Items) != 1 || len(m.Items[0].Groups) != len(all) {
			t.Errorf("got %d items, the first with %d groups; want one item with all groups", len(m.Items), len(m.Items[0].Groups))
		}
	}
	program := &state.AlertTarget{Program: &state.AlertProgram{Path: "/bin/true"}, Groups: []ids.Group{"app-33"}}
	l := NewNotification(&d.s, &d.s.Alerts.Messages[0], program, "n1", "u")
	if n := len(l.AgentEnvironments("ann", time.Unix(0, 0))); n != 1 {
		t.Errorf("an alert program restricted to one group runs %d times, want 1", n)
	}
	if topic := d.s.Alerts.Topic("down app-33"); len(topic.Item.Groups) != 1 {
		t.Errorf("the topic of a single group lists %d groups, want 1", len(topic.Item.Groups))
	}
}

// TestResolutionIsNotUrgent checks that the resolution of a critical alert has informational severity, so that
// it wakes nobody.
func TestResolutionIsNotUrgent(t *testing.T) {
	d := newHarness(t)
	web := downItem("web")
	web.Text = "web is DOWN: the database is locked"
	d.poll(10, Snapshot{Wrong: []state.AlertItem{lasting(web, 7*time.Second)}})
	d.poll(40, Snapshot{})
	for i, want := range []struct {
		text string
		how  reason.Severity
	}{{"web is DOWN for 7s: the database is locked", reason.Critical}, {"picket no longer reports an outage of web; the reported cause was: the database is locked", reason.Info}} {
		l := NewNotification(&d.s, &d.s.Alerts.Messages[i], &d.s.Config.Alerts[0], "n1", "u")
		if l.Severity != want.how || l.Items[0].Text != want.text {
			t.Errorf("message %d: severity %d, %q", i, l.Severity, l.Items[0].Text)
		}
	}
}

// TestLateMessage checks that a delayed message states its age, and does not report a group as down that is
// running again.
func TestLateMessage(t *testing.T) {
	d := newHarness(t)
	web, db := downItem("web"), downItem("db")
	web.Text, db.Text = "web is DOWN: one", "db is DOWN: two"
	d.poll(10, Snapshot{Wrong: []state.AlertItem{web, db}})
	d.poll(1, Snapshot{Wrong: []state.AlertItem{db}})
	late := func() string {
		l := NewNotification(&d.s, &d.s.Alerts.Messages[0], &d.s.Config.Alerts[0], "n1", "u")
		l.Late = time.Minute
		d.c.ResolveStaleItems(&d.s, &l)
		return fmt.Sprintln(SeverityName(l.Severity), l.Title()) + l.Body()
	}
	if got := late(); !strings.HasPrefix(got, "critical ") || !strings.Contains(got, "is 1m0s old") ||
		!strings.Contains(got, "RESOLVED: picket no longer reports an outage of web [START_FAILED_HERE]\n * the reported cause was: one") || !strings.Contains(got, "\ndb is DOWN [START_FAILED_HERE]\n * two") {
		t.Errorf("wrong late message after one of two groups recovered: %s", got)
	}
	d.poll(1, Snapshot{})
	if got := late(); !strings.HasPrefix(got, "info prod: RESOLVED: ") || strings.Contains(got, "is DOWN") {
		t.Errorf("wrong late message after all groups recovered: %s", got)
	}
}

// addGroups configures n groups and starts them on n1.
func (d *harness) addGroups(n int) (all []ids.Group) {
	d.t.Helper()
	conf := d.s.Config
	for i := range n {
		g := ids.Group(fmt.Sprintf("app-%02d", i))
		all = append(all, g)
		script := state.ResourceConfig{ID: ids.Resource("script:" + g), Script: &state.ScriptResource{Path: "/etc/init.d/" + string(g), Style: state.StyleLSB}}
		conf.Groups = append(conf.Groups,
			state.GroupConfig{Name: g, Nodes: []ids.Node{"n1"}, StartTimeout: time.Second, StopTimeout: time.Second, Resources: []state.ResourceConfig{script}})
	}
	d.apply(state.ConfigSet{Base: d.s.Revision, Config: conf})
	for _, g := range all {
		up := d.s.Node("n1").Up
		d.apply(state.Grant{Group: g, To: up, Revision: d.s.Revision, Why: reason.New(reason.PreferredNode, "node", "n1")})
		d.apply(state.Started{Group: g, Inc: up, Epoch: d.s.Group(g).Epoch})
	}
	return all
}

// TestRecoveryResolvesOutage checks that the recovery of groups is reported promptly and as a resolution,
// although their node still needs repair. The failure of that node's fence device must not cause a second
// alert.
func TestRecoveryResolvesOutage(t *testing.T) {
	d := newHarness(t)
	all := d.addGroups(20)
	held := downItem(all...)
	held.Code, held.Node, held.Text = reason.FenceUnproven, "n1", "n1 is lost; 20 groups are DOWN: no BMC"
	lost := []state.AlertItem{problemItem(reason.NodeLost, "n1", "n1 is lost"), problemItem(reason.FenceDeviceFailed, "n1", "its BMC does not answer")}
	d.poll(30, Snapshot{Wrong: []state.AlertItem{held, lost[0]}})
	d.poll(48, Snapshot{Wrong: append(lost, held)})
	d.wantSent("4s ACT NOW: n1 is lost; 20 groups (including app-00) are DOWN: no BMC")
	first := d.s.Alerts.Messages[0].ID
	var recoveries []Recovery
	for _, g := range all {
		recoveries = append(recoveries, Recovery{Group: g, Node: "n2", How: "failed over to n2", Down: 78 * time.Second})
	}
	d.poll(60, Snapshot{Wrong: lost, Happened: RecoveryItems(recoveries)})
	d.wantSent(fmt.Sprintf("1m21s RESOLVED: %s; the reported cause was: no BMC >%d", headline.RunAgain(all, "1m18s"), first))
	if l := NewNotification(&d.s, &d.s.Alerts.Messages[1], &d.s.Config.Alerts[0], "n1", "u"); l.Severity != reason.Info {
		t.Errorf("the recovery notification has severity %d, want Info", l.Severity)
	}
	d.poll(60, Snapshot{Wrong: lost[1:]})
	d.wantSent(fmt.Sprintf("2m47s RESOLVED: n1 is back online; the cluster is healthy >%d", first))
	d.poll(120, Snapshot{Wrong: lost[1:]})
	d.wantSent("4m22s its BMC does not answer")
}

// TestEscalationToActNow checks that an outage that picket was handling is reported again when it needs an
// operator.
func TestEscalationToActNow(t *testing.T) {
	d := newHarness(t)
	waits := downItem("web")
	waits.Code, waits.Action, waits.Text = reason.WaitsForWatchdog, "", "web is DOWN: it waits"
	d.poll(30, Snapshot{Wrong: []state.AlertItem{waits}})
	d.poll(30, Snapshot{Wrong: []state.AlertItem{downItem("web")}})
	d.poll(30, Snapshot{Wrong: []state.AlertItem{waits}})
	d.poll(30, Snapshot{Wrong: []state.AlertItem{downItem("web")}})
	d.wantSent("4s NO ACTION YET: web is DOWN: it waits", fmt.Sprintf("34s ACT NOW: web DOWN >%d", d.s.Alerts.Messages[0].ID))
}

// TestManyCauses checks that a target that subscribes to one group receives its outage and its resolution,
// however many other groups are down for other reasons.
func TestManyCauses(t *testing.T) {
	d := newHarness(t)
	var list []state.AlertItem
	for _, g := range d.addGroups(30) {
		list = append(list, downItem(g))
	}
	d.poll(20, Snapshot{Wrong: list})
	d.poll(60, Snapshot{})
	var got []string
	for i := range d.s.Alerts.Messages {
		m := &d.s.Alerts.Messages[i]
		if l := NewNotification(&d.s, m, &state.AlertTarget{Groups: []ids.Group{"app-29"}}, "n1", "u"); len(l.Items) > 0 {
			got = append(got, l.Items[0].Kind)
		}
		if m.Thread != d.s.Alerts.Messages[0].ID || m.More != 0 {
			t.Errorf("message %d is in thread %d and omits %d items; want the thread of the first message and no omissions", m.ID, m.Thread, m.More)
		}
	}
	if strings.Join(got, " ") != "down over" {
		t.Errorf("got item kinds %q for app-29, want down and over; sent %q", got, d.sent)
	}
}

// TestRecurrenceAfterLateResolution checks that a problem that a late message presented as resolved is reported
// again when it returns.
func TestRecurrenceAfterLateResolution(t *testing.T) {
	d := newHarness(t)
	link := Snapshot{Wrong: []state.AlertItem{problemItem(reason.LinkDead, "n2:eth0", "link n2:eth0 is dead")}}
	d.poll(10, link)
	d.poll(5, Snapshot{})
	l := NewNotification(&d.s, &d.s.Alerts.Messages[0], &d.s.Config.Alerts[0], "n1", "u")
	d.c.ResolveStaleItems(&d.s, &l)
	d.poll(60, link)
	d.wantSent("4s link n2:eth0 is dead", fmt.Sprintf("19s link n2:eth0 is dead >%d", d.s.Alerts.Messages[0].ID))
}

// TestBodyMergesSimilarItems checks that the body states a problem only once if it affects several groups in
// the same way.
func TestBodyMergesSimilarItems(t *testing.T) {
	d := newHarness(t)
	var list []state.AlertItem
	for _, g := range []string{"a", "b", "c"} {
		list = append(list, problemItem(reason.FailedOften, g, "group "+g+" failed 3 times"))
	}
	d.poll(10, Snapshot{Wrong: list})
	body := NewNotification(&d.s, &d.s.Alerts.Messages[0], &d.s.Config.Alerts[0], "n1", "u").Body()
	if !strings.HasPrefix(body, "group a failed 3 times [FAILED_OFTEN]\n   also affects b and c\n\nFor") {
		t.Error(body)
	}
}

// TestRepeatedRestarts checks that a group that keeps failing does not cause a message for each restart, and
// that this problem is not resolved while the group is down.
func TestRepeatedRestarts(t *testing.T) {
	d := newHarness(t)
	failing := problemItem(reason.RestartedHere, "web", "group web was restarted")
	failing.Groups = []ids.Group{"web"}
	for range 5 {
		d.poll(6, Snapshot{Wrong: []state.AlertItem{failing}, Happened: RecoveryItems([]Recovery{{Group: "web", How: "failed and runs on n1 again"}})})
	}
	d.poll(600, Snapshot{Wrong: []state.AlertItem{downItem("web")}})
	d.wantSent("4s group web was restarted (+1)", "34s ACT NOW: web DOWN")
}

// TestFailoverAfterRestarts checks that a failover is reported even if the group's restarts no longer are.
func TestFailoverAfterRestarts(t *testing.T) {
	d := newHarness(t)
	failing := problemItem(reason.RestartedHere, "web", "group web was restarted")
	failing.Groups = []ids.Group{"web"}
	d.poll(10, Snapshot{Wrong: []state.AlertItem{failing}})
	moved := RecoveryItems([]Recovery{{Group: "web", How: "failed over to n2"}})
	d.poll(10, Snapshot{Wrong: []state.AlertItem{failing}, Happened: moved, FailedOver: failing.Groups})
	d.wantSent("4s group web was restarted", "14s web failed over to n2")
}

// TestStoppedWhileDown checks that the outage of a held group is resolved when an operator stops the group,
// without claiming that it is running.
func TestStoppedWhileDown(t *testing.T) {
	d := newHarness(t)
	g := d.addGroups(1)[0]
	d.poll(10, Snapshot{Wrong: []state.AlertItem{downItem(g)}})
	d.apply(state.GroupMode{Group: g, Stopped: true, Operator: "ann"})
	d.poll(60, Snapshot{})
	if len(d.sent) != 2 || strings.Contains(d.sent[1], " again") {
		t.Errorf("%q", d.sent)
	}
}

// TestOldOutageDoesNotWait checks that a change of leader does not restart the wait for a fence.
func TestOldOutageDoesNotWait(t *testing.T) {
	d := newHarness(t)
	web := downItem("web")
	web.Parts = &state.AlertParts{Act: control.ActNow, DownMS: maxBatchDelay.Milliseconds()}
	d.poll(30, Snapshot{Wrong: []state.AlertItem{web}, Moving: true})
	d.wantSent("4s ACT NOW: web DOWN")
}

// TestLastingRecurrences checks how often a problem is reported that keeps returning for six minutes.
func TestLastingRecurrences(t *testing.T) {
	for severity, want := range map[reason.Severity]int{reason.Warning: 1, reason.Critical: 3} {
		d, i := newHarness(t), problemItem(reason.LinkNoCarrier, "n1", "eth0 is down")
		i.Severity, i.Parts = severity, &state.AlertParts{Act: control.ActNow}
		for range 8 {
			d.poll(360, Snapshot{Wrong: []state.AlertItem{i}})
			d.poll(10, Snapshot{})
		}
		if len(d.sent) != want {
			t.Errorf("severity %v: got %q, want %d messages", severity, d.sent, want)
		}
	}
}

// TestWarningThatReturnsWithNewCause checks that a held resolution hides no other fault, and that causes that alternate are damped.
func TestWarningThatReturnsWithNewCause(t *testing.T) {
	d := newHarness(t)
	for n := range 20 {
		cause := []string{"its node is down", "it has stalled"}[n%2]
		i := problemItem(reason.CopyBehind, "db", cause)
		i.Parts = &state.AlertParts{Heading: cause, MergeKey: cause}
		d.poll(60, Snapshot{Wrong: []state.AlertItem{i}})
		d.poll(10, Snapshot{})
	}
	id := d.s.Alerts.Messages[0].ID
	d.wantSent("4s its node is down", fmt.Sprintf("1m24s it has stalled >%d", id), fmt.Sprintf("3m4s its node is down >%d", id))
}

// TestNewLeaderResolvesEarlierOutage covers the transfer of the leadership that often follows a failover, while the
// resolution of a repeated outage is still held back.
func TestNewLeaderResolvesEarlierOutage(t *testing.T) {
	begin := func() (*harness, ids.Group) {
		d := newHarness(t)
		g := d.addGroups(1)[0]
		down := Snapshot{Wrong: []state.AlertItem{downItem(g)}}
		d.poll(10, down)
		d.poll(60, Snapshot{})
		d.poll(10, down)
		d.c, d.sent = Composer{}, nil
		return d, g
	}

	d, _ := begin()
	if d.poll(31, Snapshot{}); len(d.sent) != 1 || !strings.Contains(d.sent[0], resolvedPrefix) {
		t.Errorf("the new leader has sent %q, want the resolution", d.sent)
	}

	d, g := begin()
	hang := downItem(g)
	hang.Code, hang.Severity = reason.ProbeFailed, reason.Info
	d.poll(15, Snapshot{})
	d.poll(5, Snapshot{Wrong: []state.AlertItem{hang}})
	d.poll(60, Snapshot{Happened: RecoveryItems([]Recovery{{Group: g, Node: "n1", How: "recovered", Cause: "it hung", CauseKey: "hang", Down: 19 * time.Second}})})
	if len(d.sent) != 2 || !strings.Contains(d.sent[0], "it hung") || strings.Contains(d.sent[1], "19") {
		t.Errorf("a later outage with another cause has led to %q, want its own message and the resolution", d.sent)
	}
}

// TestOutageIsNotResolvedWhileInDoubt checks that no all-clear for a group follows a page about its clients.
func TestOutageIsNotResolvedWhileInDoubt(t *testing.T) {
	d := newHarness(t)
	g := d.addGroups(1)[0]
	d.poll(10, Snapshot{Wrong: []state.AlertItem{downItem(g)}})
	doubt := problemItem(reason.ClientLinkMTU, string(g), "clients may get no large responses")
	doubt.Groups, d.sent = []ids.Group{g}, nil
	d.poll(120, Snapshot{Wrong: []state.AlertItem{doubt}})
	isResolution := func(title string) bool { return strings.Contains(title, resolvedPrefix) }
	if len(d.sent) != 1 || isResolution(d.sent[0]) {
		t.Errorf("got %q, want only the new problem", d.sent)
	}
	if d.poll(10, Snapshot{}); !slices.ContainsFunc(d.sent, isResolution) {
		t.Errorf("got %q, want the resolution once the doubt has ended", d.sent)
	}
}

func TestLongTextIsCutAtWord(t *testing.T) {
	d := newHarness(t)
	d.poll(10, Snapshot{Wrong: []state.AlertItem{problemItem(reason.LinkDead, "n2:eth0", strings.Repeat("longish ", 100))}})
	if got := d.s.Alerts.Messages[0].Items[0].Text; !strings.HasSuffix(got, " longish...") {
		t.Errorf("the stored text is %q", got)
	}
}
