package compose

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

func TestLongTitleKeepsCause(t *testing.T) {
	for text, want := range map[string]string{
		"web is DOWN on all nodes for 5s: /etc/picket/scripts/haproxy start exited with code 1: [ALERT] (693) : config : Fatal errors found in configuration. on n1, n2": "Fatal errors found in configuration. on n1, n2",
		"web is DOWN for 4s: node1 is stopping the group: resource tcp:web:127.0.0.1:6379 failed on node1: the response does not contain PONG; picket is waiting":        "for 4s: resource tcp:web:127.0.0.1:6379 failed on node1: the response does not contain PONG",
		"the health check of resource command:web:chk of group web on node1 was inconclusive: chk is not executable: run 'chmod +x chk'":                                 "chk is not executable: run 'chmod +x chk'",
	} {
		got := Notification{Cluster: "prod", Items: []state.AlertItem{problemItem(reason.FailedOften, "web", text)}}.Title()
		if len(got) > maxTitleLen || !strings.HasSuffix(got, want) || !strings.Contains(got, "web") {
			t.Errorf("got %q, want the ending %q", got, want)
		}
	}
}

func TestCauseIsNotCutInsideParentheses(t *testing.T) {
	const cause = "the data directory must belong to the user postgres (run: chown postgres /srv/postgresql/main)"
	if got := joinWithin("the replica of postgresql:15/main on node2 has failed", cause, 100); !strings.HasSuffix(got, cause) {
		t.Errorf("got %q", got)
	}
}

func TestLongTitleKeepsGroup(t *testing.T) {
	heading := "another machine is using address 192.168.60.200 of node2, and may receive the clients of web"
	i := problemItem(reason.LinkConflict, "node2:eth0", heading+": its MAC address is 02:00:00:00:be:ef, seen on eth0")
	i.Groups = []ids.Group{"web"}
	if got := (Notification{Cluster: "production", Items: []state.AlertItem{i}}).Title(); !strings.HasSuffix(got, heading) {
		t.Errorf("got %q, want the ending %q", got, heading)
	}
}

func TestTitlesNameAllGroupsOfLostNode(t *testing.T) {
	d := newHarness(t)
	var held []state.AlertItem
	for _, g := range d.addGroups(2) {
		i := downItem(g)
		i.Code, i.Node = reason.FenceUnproven, "n1"
		held = append(held, i)
	}
	for range 3 {
		d.poll(10, Snapshot{Wrong: held})
		d.poll(70, Snapshot{})
	}
	for _, title := range d.sent {
		if !strings.Contains(title, "app-00") || !strings.Contains(title, "app-01") {
			t.Errorf("%q omits a group", title)
		}
	}
	if got := d.s.Alerts.Messages[5].Items[0].Text; !strings.Contains(got, "no outage in the last 1m4s") {
		t.Errorf("a resolution that was held back does not say so: %q", got)
	}
}

// TestTitleOfSeveralEvents checks that a title names each group once, and that a current outage precedes a completed fence.
func TestTitleOfSeveralEvents(t *testing.T) {
	fence := state.AlertItem{Kind: state.AlertFence, Code: reason.LostSilent, Severity: reason.Warning, Subject: "n1", Groups: []ids.Group{"web"}}
	items := append(RecoveryItems([]Recovery{{Group: "web", Cause: "it crashed"}, {Group: "web", Cause: "n1 is silent"}}), fence)
	if got := (Notification{Cluster: "prod", Items: items}).Title(); strings.Count(got, "web") != 1 {
		t.Errorf("two recoveries have the title %q", got)
	}
	down := downItem("api")
	down.Severity = reason.Warning
	if got := (Notification{Cluster: "prod", Items: []state.AlertItem{down, fence}}).Title(); !strings.Contains(got, down.Text) {
		t.Errorf("an outage and a fence have the title %q", got)
	}
}
