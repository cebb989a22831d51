//go:build integration

package send

import (
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestPacemakerFileAgent checks the output of Pacemaker's unmodified sample agent that writes alerts to a file.
func TestPacemakerFileAgent(t *testing.T) {
	const dir = "/usr/share/pacemaker/alerts/"
	text, err := os.ReadFile(dir + "alert_file.sh.sample")
	if err != nil {
		t.Skipf("Pacemaker's agents are not installed: %v", err)
	}
	_, text2, _ := strings.Cut(string(text), "\n")
	target := programTarget(t, text2)
	l := hostileNotification(t)
	l.NodeIDs = map[ids.Node]uint64{"node1": 3}
	l.Items = []state.AlertItem{{Kind: state.AlertFence, Code: reason.LostSilent, Text: "node1 was lost", Subject: "node1", Node: "node1"},
		{Kind: state.AlertService, Code: reason.GroupRuns, Text: "web went to node2", Node: "node2", Groups: []ids.Group{"web"}},
		{Kind: state.AlertProblem, Code: reason.DiskFull, Text: "the disk of node2 is almost full", Subject: "node2"},
		{Kind: state.AlertResolved, Code: reason.NodeFenced, Text: "node1 was fenced", Subject: "node1"}}
	if err := newSender(t).Send(t.Context(), target, l); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(target.Program.Recipient)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.SplitSeq(strings.TrimSpace(string(b)), "\n") {
		_, message, _ := strings.Cut(line, ": ")
		got = append(got, message)
	}
	want := []string{"Node 'node1' is now 'lost'", "Fencing Operation off of node1 by node2 for picket@node2: OK (node1 was lost)",
		"Resource operation 'start' for 'web' on 'node2': ok", "Resource operation 'monitor' for 'node2' on '': the disk of node2 is almost full",
		"Node 'node1' is now 'member'"}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("%s", b)
	}
}

// TestPacemakerSNMPAgent checks Pacemaker's sample agent that sends SNMP traps, with a stub in place of
// snmptrap.
func TestPacemakerSNMPAgent(t *testing.T) {
	text, err := os.ReadFile("/usr/share/pacemaker/alerts/alert_snmp.sh.sample")
	if err != nil {
		t.Skipf("Pacemaker's agents are not installed: %v", err)
	}
	_, rest, _ := strings.Cut(string(text), "\n")
	target := programTarget(t, rest)
	out := target.Program.Recipient
	trap := programTarget(t, `printf '%s|' "$@" >>`+out+`; echo >>`+out).Program.Path
	target.Program.Params = []state.Param{{Name: "trap_binary", Value: trap}, {Name: "trap_snmp_persistent_dir", Value: t.TempDir()}}
	if err := newSender(t).Send(t.Context(), target, hostileNotification(t)); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(out)
	if err != nil || strings.Count(string(b), "\n") != 1 || !strings.Contains(string(b), "NotificationDescription|s|it failed Bcc: eve@example.org <b>$(touch /tmp/x)</b>") {
		t.Errorf("%v: %s", err, b)
	}
}
