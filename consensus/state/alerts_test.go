package state_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

func (g generator) alertTargets() []state.AlertTarget {
	out := []state.AlertTarget{{ID: "mail:a", Mail: &state.AlertMail{To: "a", Server: "b:25"}}}
	if g.oneIn(2) {
		out = append(out, state.AlertTarget{ID: "program:/a", Program: &state.AlertProgram{Path: "/a", Timeout: g.dur()}, MinSeverity: reason.Critical})
	}
	if g.oneIn(3) {
		out = append(out, state.AlertTarget{ID: "webhook:a", Webhook: &state.AlertWebhook{URL: "a", Format: state.HookAlertmanager}})
	}
	if g.oneIn(9) {
		out = append(out, state.AlertTarget{ID: "mail:a", RCD: "/b"})
	}
	return out
}

func (g generator) alertCommand() state.Command {
	a := &g.s.Alerts
	if len(a.Messages) > 0 && !g.oneIn(3) {
		m := a.Messages[g.intN(len(a.Messages))]
		return state.Alerted{Message: m.ID, Target: pick(g, "mail:a", "mail:a", "program:/a"), By: g.node(), Why: pick(g, "", "", g.text())}
	}
	item := state.AlertItem{Kind: g.text(), Code: reason.Code(g.text()), Severity: reason.Severity(g.intN(4)), Text: g.text(), Node: g.node(), Groups: []ids.Group{"web"}}
	if g.oneIn(2) {
		item.Parts = &state.AlertParts{Heading: g.text(), Why: []string{g.text()}, Remedy: reason.Remedy{reason.Run(g.text(), g.text())}}
	}
	cmd := state.Alert{After: a.LastMessageID() + uint64(pick(g, 0, 0, 0, 1)), Told: g.s.Index - uint64(g.intN(3)), Thread: a.LastMessageID(), Items: []state.AlertItem{item}, More: g.num()}
	cmd.NewIncident = g.oneIn(3)
	for range g.intN(4) {
		key := pick(g, "a", "b", "c", g.text())
		cmd.Begun = append(cmd.Begun, state.OpenAlertTopic{Key: key, Item: item})
		cmd.Over = append(cmd.Over, pick(g, "a", "b", key))
	}
	return cmd
}

// alertCluster is a one-node cluster whose configuration has two alert targets.
type alertCluster struct {
	t *testing.T
	s state.State
	c state.Config
}

func newAlertCluster(t *testing.T) *alertCluster {
	t.Helper()
	x := &alertCluster{t: t}
	x.applyLine("admit n1 member eth0=10.0.0.1")
	x.applyLine("up n1 boot=a uuid=1")
	var err error
	if x.c, err = scenario.ParseConfig("node n1 ipmi-1\ngroup db n1 disk1\ngroup web n1 ip1\n"); err != nil {
		t.Fatal(err)
	}
	x.c.Alerts = []state.AlertTarget{{ID: "mail:ann", Mail: &state.AlertMail{To: "ann", Server: "m:25"}},
		{ID: "mail:bob", Mail: &state.AlertMail{To: "bob", Server: "m:25"}, MinSeverity: reason.Critical, Groups: []ids.Group{"web"}}}
	return x
}

func (x *alertCluster) apply(cmd state.Command) state.Result {
	x.t.Helper()
	var r state.Result
	x.s, r = state.Apply(x.s, x.s.Index+1, state.Entry{At: int64(x.s.Index) * 1000, Cmd: cmd})
	for _, v := range state.Check(x.s) {
		x.t.Errorf("after %T: %s: %s", cmd, v.Rule, v.Text)
	}
	return r
}

func (x *alertCluster) applyLine(l string) {
	x.t.Helper()
	cmd, err := scenario.ParseCommand(x.s, l)
	if err != nil {
		x.t.Fatal(err)
	}
	if r := x.apply(cmd); !r.OK() {
		x.t.Fatalf("%s: %s", l, r.Refused)
	}
}

func (x *alertCluster) applyConfig() state.Result {
	x.t.Helper()
	return x.apply(state.ConfigSet{Base: x.s.Revision, Config: x.c, Operator: "ann"})
}

// deliveries formats the deliveries of the latest message, as in "mail:ann mail:bob=sent".
func (x *alertCluster) deliveries() string {
	var out []string
	for _, d := range x.s.Alerts.Messages[len(x.s.Alerts.Messages)-1].Deliveries {
		if d.State != "" {
			d.Target += "=" + d.State
		}
		out = append(out, d.Target)
	}
	return strings.Join(out, " ")
}

// TestAlerts checks that the state tracks the delivery of a message to each target, and that only one of two
// identical alerts from different leaders is accepted.
func TestAlerts(t *testing.T) {
	x := newAlertCluster(t)
	if x.applyConfig().OK() {
		t.Fatal("a configuration with alerts was accepted before every node supported alerts")
	}
	x.applyLine("raise")
	if r := x.applyConfig(); !r.OK() {
		t.Fatal(r.Refused)
	}
	item := state.AlertItem{Kind: state.AlertProblem, Code: reason.NodeFenced, Severity: reason.Warning, Text: "n1 was fenced"}
	down := state.AlertItem{Kind: state.AlertProblem, Code: reason.NodeFenced, Severity: reason.Critical, Text: "web is DOWN", Groups: []ids.Group{"web"}}
	first := state.Alert{Told: x.s.Index, Items: []state.AlertItem{item}, Begun: []state.OpenAlertTopic{{Key: "n1", Item: item}}}
	if r := x.apply(first); !r.OK() {
		t.Fatal(r.Refused)
	}
	if got := x.deliveries(); got != "mail:ann" {
		t.Errorf("a warning without a resource group was routed to %s, want mail:ann", got)
	}
	if x.apply(first).OK() {
		t.Error("a duplicate alert, as from a second leader, was accepted")
	}
	id := x.s.Alerts.LastMessageID()
	if r := x.apply(state.Alert{After: id, Told: x.s.Index, Thread: id, Items: []state.AlertItem{item, down}}); !r.OK() || x.deliveries() != "mail:ann mail:bob" {
		t.Errorf("%v: %s", r.Refused, x.deliveries())
	}
	sent := state.Alerted{Message: x.s.Alerts.LastMessageID(), Target: "mail:bob", By: "n1"}
	if r := x.apply(sent); !r.OK() || x.deliveries() != "mail:ann mail:bob=sent" {
		t.Errorf("%v: %s", r.Refused, x.deliveries())
	}
	if x.apply(sent).OK() {
		t.Error("the same delivery was recorded twice")
	}
	x.c.Alerts = x.c.Alerts[1:]
	if x.applyConfig(); x.deliveries() != "mail:ann=given-up mail:bob=sent" || !x.s.Alerts.Topics[0].Stale {
		t.Errorf("after a target was removed: deliveries = %s, topics = %+v; want its delivery given up and the topic stale", x.deliveries(), x.s.Alerts.Topics)
	}
	x.c.Alerts = nil
	if x.applyConfig(); x.s.Alerts.LastMessageID() != 0 || x.s.Alerts.Told != 0 {
		t.Errorf("alert state remains after all targets were removed: %+v", x.s.Alerts)
	}
}

// TestAlertsBounded checks that an unresponsive target cannot grow the alert history beyond its limit, and that
// no pending message is dropped for a newer one.
func TestAlertsBounded(t *testing.T) {
	x := newAlertCluster(t)
	x.applyLine("raise")
	x.applyConfig()
	for i := range 3 * state.MaxAlertTopics {
		item := state.AlertItem{Severity: reason.Warning, Text: strings.Repeat("x", 2*state.MaxReason)}
		cmd := state.Alert{After: x.s.Alerts.LastMessageID(), Told: x.s.Index, Items: repeatValue(item, state.MaxAlertItems+3),
			Begun: []state.OpenAlertTopic{{Key: fmt.Sprint(i), Item: item}}}
		full := x.s.Alerts.IsFullOfPending()
		if r := x.apply(cmd); r.OK() == full || full != (i >= state.MaxAlerts && i%2 == 0) {
			t.Fatalf("message %d: unexpected result: queue full = %t, refusal = %v", i, full, r.Refused)
		}
		if i >= state.MaxAlerts && i%2 == 0 {
			x.apply(state.Alerted{Message: x.s.Alerts.Messages[7].ID, Target: "mail:ann"})
		}
	}
	if m := x.s.Alerts.Messages[0]; len(m.Items) != state.MaxAlertItems || m.More != 3 || len(m.Items[0].Text) != state.MaxReason {
		t.Errorf("the message has %d items and %d omitted, want MaxAlertItems items with truncated text and 3 omitted", len(m.Items), m.More)
	}
}

func repeatValue[T any](v T, n int) []T {
	out := make([]T, n)
	for i := range out {
		out[i] = v
	}
	return out
}

// TestAlertTopics checks that a topic is opened and resolved once per occurrence, and that it is removed only
// by Alert.Forget and not by a jump of the wall clock.
func TestAlertTopics(t *testing.T) {
	x := newAlertCluster(t)
	x.applyLine("raise")
	x.applyConfig()
	item := state.AlertItem{Severity: reason.Warning, Text: "a link is dead"}
	sendAlert := func(begun, over string, forget ...string) *state.AlertTopic {
		t.Helper()
		cmd := state.Alert{After: x.s.Alerts.LastMessageID(), Told: x.s.Index, Items: []state.AlertItem{item}, Forget: forget}
		if begun != "" {
			cmd.Begun = []state.OpenAlertTopic{{Key: begun, Item: item}}
		}
		if over != "" {
			cmd.Over = []string{over}
		}
		if r := x.apply(cmd); !r.OK() {
			t.Fatal(r.Refused)
		}
		return x.s.Alerts.Topic("link")
	}
	if got := sendAlert("link", ""); got == nil || got.Thread != x.s.Alerts.LastMessageID() || got.Times != 1 {
		t.Errorf("%+v", got)
	}
	if got := sendAlert("link", "other"); got.Thread == x.s.Alerts.LastMessageID() || got.Times != 1 {
		t.Errorf("topic that was already open = %+v, want its thread and count unchanged", got)
	}
	if got := sendAlert("", "link"); got.Thread != 0 || got.Over == 0 {
		t.Errorf("resolved topic = %+v, want no thread and Over set", got)
	}
	if got := sendAlert("link", ""); got.Thread != x.s.Alerts.LastMessageID() || got.Over != 0 || got.Times != 2 {
		t.Errorf("reopened topic = %+v, want an open topic with a new thread and Times 2", got)
	}
	sendAlert("", "link")
	x.s.Index += uint64(25 * time.Hour / time.Second)
	if got := sendAlert("other", ""); got == nil {
		t.Error("the resolved topic was dropped after a wall clock jump")
	}
	if got := sendAlert("", "", "link", "other"); got != nil || x.s.Alerts.Topic("other") == nil {
		t.Errorf("a day later: resolved topic = %+v, open topic = %+v; want only the open topic kept", got, x.s.Alerts.Topic("other"))
	}
}

// TestFormatOfWebhooks checks that webhook formats, routing keys and links require format 8, because a program
// that supports only format 7 does not know these fields.
func TestFormatOfWebhooks(t *testing.T) {
	for want, targets := range map[int][]state.AlertTarget{
		7: {{Webhook: &state.AlertWebhook{URL: "a"}}},
		8: {{Webhook: &state.AlertWebhook{Format: state.HookSlack}}, {Webhook: &state.AlertWebhook{RoutingKeyFile: "/a"}}, {Link: "a"}},
	} {
		for _, target := range targets {
			if got, _ := state.RequiredFormat(&state.Config{Alerts: []state.AlertTarget{target}}); got != want {
				t.Errorf("RequiredFormat for target %+v returned the wrong format %d", target, got)
			}
		}
	}
}
