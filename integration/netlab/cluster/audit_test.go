package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// baseTime is the time at which the fabricated logs begin.
var baseTime = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// logEntry describes a Raft log entry, with its time in milliseconds after baseTime.
type logEntry struct {
	at         int
	kind, node string
	code, text string
}

// toEvents converts entries to events whose indexes are their positions in the list, starting at 1.
func toEvents(list ...logEntry) []Event {
	var out []Event
	for i, e := range list {
		out = append(out, Event{Time: baseTime.Add(time.Duration(e.at) * time.Millisecond), Index: uint64(i + 1), Kind: e.kind, Node: e.node, Code: e.code, Text: e.text})
	}
	return out
}

func powerCommandAt(at int, node, from, op string) PowerCommand {
	return PowerCommand{At: baseTime.Add(time.Duration(at) * time.Millisecond), Node: node, From: from, Op: op}
}

// failoverLog returns the log of a correct failover: node1 runs the group and fails, and node2 fences it and
// takes over.
func failoverLog() []logEntry {
	return []logEntry{
		{0, "group", "", "PREFERRED_NODE", "group web granted to node1 at epoch 1: node1 is the highest-ranked eligible node"},
		{10, "group", "", "", "group web runs on node1"},
		{500, "fence", "node1", "LOST_SILENT", "node1 is marked for fencing: node1 has not sent a heartbeat"},
		{510, "fence", "node1", "", "attempt 1: node2 powers it off with ipmi-1"},
		{600, "fence", "node1", "", "attempt 1 ended: off, identity matched, in 80ms; reads off"},
		{610, "fence", "node1", "PROVEN_OFF", "node1 was read back as off by ipmi-1"},
		{620, "group", "", "PREFERRED_NODE", "group web granted to node2 at epoch 7: node2 is the highest-ranked eligible node"},
		{625, "fence", "node1", "", "attempt 2: node2 powers it on with ipmi-1"},
		{650, "group", "", "", "group web runs on node2"},
		{660, "fence", "node1", "", "attempt 2 ended: on, identity matched, in 30ms; reads on"},
	}
}

func without(list []logEntry, text string) []logEntry {
	var out []logEntry
	for _, e := range list {
		if !strings.HasPrefix(e.text, text) {
			out = append(out, e)
		}
	}
	return out
}

func swapped(list []logEntry, a, b int) []logEntry {
	list[a], list[b] = list[b], list[a]
	return list
}

// TestAudit checks that Audit accepts a correct failover and detects each case that breaks one of its rules.
func TestAudit(t *testing.T) {
	good := []PowerCommand{powerCommandAt(530, "node1", "node2", "down"), powerCommandAt(640, "node1", "node2", "up")}
	for _, c := range []struct {
		name   string
		log    []logEntry
		powers []PowerCommand
		want   string // substring of the expected violation; empty if none is expected
	}{
		{"as it should be", failoverLog(), good, ""},
		{"a command resent within its attempt", failoverLog(), append(good, powerCommandAt(540, "node1", "node2", "down")), ""},
		{"no intent", without(failoverLog(), "node1 is marked"), good, "without an open intent"},
		{"no attempt in the log", without(failoverLog(), "attempt 1"), good, "no attempt in the log covers it"},
		{"shot before the attempt was committed", failoverLog(), []PowerCommand{powerCommandAt(505, "node1", "node2", "down")}, "no attempt in the log covers it"},
		{"shot after the attempt ended", failoverLog(), []PowerCommand{powerCommandAt(610, "node1", "node2", "down")}, "no attempt in the log covers it"},
		{"shot by another node", failoverLog(), []PowerCommand{powerCommandAt(530, "node1", "node3", "down")}, "from node3"},
		{"shot at another node", failoverLog(), []PowerCommand{powerCommandAt(530, "node3", "node2", "down")}, "BMC of node3"},
		{"on where off was decided", failoverLog(), []PowerCommand{powerCommandAt(530, "node1", "node2", "up")}, "power up"},
		{"cycle", failoverLog(), []PowerCommand{powerCommandAt(530, "node1", "node2", "cycle")}, `received "cycle"`},
		{"granted before the proof", swapped(failoverLog(), 5, 6), good, "granted to node2, but node1 has neither"},
		{"never proven", without(without(failoverLog(), "node1 was read"), "attempt 2"), good[:1], "granted to node2, but node1 has neither"},
		{"runs without a grant", without(failoverLog(), "group web granted to node2"), good, "runs on node2 without a grant"},
		{"powered on before the proof", swapped(failoverLog(), 5, 7), good, "powers node1 on before"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := AuditEvents(toEvents(c.log...), c.powers)
			if c.want == "" && len(got) != 0 {
				t.Fatalf("found %q", got)
			}
			if c.want != "" && (len(got) == 0 || !strings.Contains(fmt.Sprint(got), c.want)) {
				t.Fatalf("found %q, want %q", got, c.want)
			}
		})
	}
}

// TestSortEvents checks that log entries keep their log order regardless of their times, and that other events
// are merged in by time.
func TestSortEvents(t *testing.T) {
	at := func(ms int) time.Time { return baseTime.Add(time.Duration(ms) * time.Millisecond) }
	got := sortEvents([]Event{
		{Index: 3, Time: at(20), Text: "c"}, {Index: 2, Time: at(21), Text: "b"}, {Time: at(5), Text: "a"}, {Time: at(30), Text: "d"},
	})
	var text string
	for _, e := range got {
		text += e.Text
	}
	if text != "abcd" {
		t.Errorf("order %q", text)
	}
}

func TestConfigFile(t *testing.T) {
	f := ConfigText([]string{"node1", "node2", "node3"}, "node3", "    failback: true\n")
	for _, want := range []string{"nodes: [node1, node2]\n", "-H 10.20.30.102 ", "timing: fast\n", "    failback: true\n"} {
		if !strings.Contains(f, want) {
			t.Errorf("%q is missing from the configuration:\n%s", want, f)
		}
	}
	if strings.Contains(f, "node3") {
		t.Errorf("the witness node3 appears in the configuration:\n%s", f)
	}
}

// TestAuditUnderstandsReleasedWording checks that Audit accepts entries in the wording of released versions.
// During an upgrade, each node reports the same entry in its own version's wording.
func TestAuditUnderstandsReleasedWording(t *testing.T) {
	const intent = 2
	current, released := toEvents(failoverLog()...), toEvents(failoverLog()...)
	released[intent].Text = "node1 must be proven dead: no heartbeat of node1"
	mixed := slices.Insert(slices.Clone(current), intent+2, released[intent])
	for name, events := range map[string][]Event{"released": released, "mixed": mixed} {
		if broken := AuditEvents(events, []PowerCommand{powerCommandAt(530, "node1", "node2", "down")}); len(broken) > 0 {
			t.Errorf("%s: %q", name, broken)
		}
	}
}

// TestAuditOfAddressDeadline checks that a wait of less than a second counts only if the owner had armed such a deadline.
func TestAuditOfAddressDeadline(t *testing.T) {
	for declaration, violations := range map[string]int{
		"node2 has disarmed its address deadline":     0,
		"node1 has disarmed its address deadline":     1,
		"node1 has armed an address deadline of 2.4s": 1,
	} {
		got := AuditEvents(toEvents(
			failoverLog()[0],
			logEntry{1, "node", "node1", "", "node1 has armed an address deadline of 750ms"},
			logEntry{2, "node", "", "", declaration},
			logEntry{3, "group", "", "", "group web: its addresses are no longer renewed: node1 is silent"},
			logEntry{4, "group", "", "", "the addresses of group web have expired on node1: they were not renewed for 860ms, longer than 850ms = 1.001 x (750ms / 0.9 + 10ms)"},
		), nil)
		if len(got) != violations {
			t.Errorf("%s: %q", declaration, got)
		}
	}
}
