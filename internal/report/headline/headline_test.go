package headline

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

var now = time.Unix(1_000_000_000, 0)

// newStatus returns a status of three nodes in which node1 has the given state and the others are online.
func newStatus(node1 string, troubles ...control.Trouble) control.Status {
	s := control.Status{State: control.StateDegraded, AsOf: now, Quorum: control.Quorum{Voters: 3, OK: true}, Troubles: troubles}
	for i, state := range []string{node1, "online", "online"} {
		s.Nodes = append(s.Nodes, control.NodeStatus{Name: fmt.Sprintf("node%d", i+1), State: state, Voter: true, Since: now.Add(-time.Hour)})
	}
	return s
}

func withConditions(s control.Status, subject string, list ...reason.Reason) control.Status {
	for _, r := range list {
		severity := [...]string{"info", "warning", "critical"}[reason.Explain(r.Code).Severity-reason.Info]
		s.Conditions = append(s.Conditions,
			control.Condition{Code: string(r.Code), Text: r.Text(), Action: r.Advice(), Subject: subject, Severity: severity})
	}
	return s
}

// withFailover adds groups that failed over from node1 to node2 the given time ago.
func withFailover(s control.Status, ago time.Duration, groups ...string) control.Status {
	for i, g := range groups {
		s.Groups = append(s.Groups, control.GroupStatus{Name: g, State: "running", Owner: "node2"})
		s.Lately = append(s.Lately, control.Happening{Time: now.Add(-ago), Group: g, Node: "node2", Lost: "node1", Count: 1, DownMS: int64(3600 - i),
			Text: g + " failed over to node2: the heartbeats of node1 stopped", Cause: "the heartbeats of node1 stopped", Code: string(reason.LostSilent)})
	}
	return s
}

// withStructuredFields sets the structured fields of a trouble that node1 causes. The trouble's text is set to
// an unrelated value, so that a headline cannot depend on it.
func withStructuredFields(t control.Trouble, impact, summary, rest string) control.Trouble {
	t.Text, t.Impact, t.Summary, t.Cause, t.Node = "unused", impact, summary, summary+"; "+rest, "node1"
	return t
}

func appNames(n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprintf("app-%02d", i+1))
	}
	return out
}

// TestHeadlines checks the headlines for typical situations, and which conditions they leave uncovered.
func TestHeadlines(t *testing.T) {
	newReason := func(code reason.Code) reason.Reason {
		return reason.New(code, "node", "node1", "why", "the BMC is silent", "interface", "eth1", "device", "ipmi-1", "executor", "node2",
			"address", "10.0.0.1", "mac", "m", "result", "does not answer from")
	}
	trouble := func(state string, r reason.Reason, text string, groups ...string) control.Trouble {
		return control.Trouble{State: state, Code: string(r.Code), Action: r.Advice(), Text: text, Groups: groups}
	}
	danger := trouble(control.TroubleDanger, newReason(reason.VoterDown), "", "mailer", "web")
	danger = withStructuredFields(danger, "at risk", "node1 is off", "the planner warns of the next failure")
	danger.Action = "switch it on"
	var scripts []control.Trouble
	for _, g := range appNames(20) {
		scripts = append(scripts, control.Trouble{State: control.TroubleDown, Code: string(reason.StartFailedHere), Groups: []string{g},
			Impact: "DOWN", ForMS: 5000, Cause: "/opt/" + g + "/run ended with 1: NFS is stale", Action: "mend it, then: picket group start " + g})
	}
	noQuorum := newStatus("lost", control.Trouble{State: control.TroubleUnknown, Code: string(reason.Leaderless), Action: "bring them back",
		Groups: []string{"web"}, Impact: "not running on node3", Cause: "node1 and node2 are unreachable"})
	noQuorum.State, noQuorum.Quorum.OK = control.StateNoQuorum, false
	stuck := withFailover(withConditions(newStatus("fenced"), "node1", reason.New(reason.NodeFenced, "node", "node1", "how", "it is off")), time.Minute, "web")
	stuck.Lately[0].Cause, stuck.Lately[0].Code = "db could not be stopped", string(reason.StopFailed)
	fenced := reason.New(reason.NodeFenced, "node", "node1", "how", "it is off")
	failedOver := withConditions(withFailover(newStatus("fenced", danger), time.Minute, "web", "mailer"), "node1", newReason(reason.VoterDown), newReason(reason.FenceDeviceFailed))
	rejected := withConditions(withFailover(newStatus("fenced", danger), time.Minute, "web"), "node1", newReason(reason.FenceDeviceFailed))
	failedOver.Nodes[0].Fence = []control.FenceStatus{{State: "failed", NoAnswer: true}}
	rejected.Nodes[0].Fence = []control.FenceStatus{{State: "failed"}}
	unconfirmed := withStructuredFields(trouble(control.TroubleDown, newReason(reason.FenceUnproven).With("do", "check it; only if it is off: picket fence confirm node1"),
		"", appNames(20)...), "DOWN", "node1 is unreachable", "fencing is not confirmed")
	unconfirmed.ForMS, unconfirmed.Problem = 9500, troubleWithProblem(unconfirmed).Problem
	unconfirmed.Problem.Remedy = reason.Remedy{reason.Do("check it"), reason.Do("only if it is off: picket fence confirm node1").Risky()}
	held := withConditions(withConditions(newStatus("fencing", unconfirmed, danger), "node1", newReason(reason.FenceUnproven), newReason(reason.VoterDown), newReason(reason.FenceDeviceFailed)),
		"node2", reason.New(reason.DiskFull))
	held.Nodes[0].Fence = failedOver.Nodes[0].Fence
	heading := func(r reason.Reason) string {
		text, detail := splitHeading([]string{r.Text()})
		return text + " | " + strings.Join(detail, "; ") + " | " + r.Advice() + " | "
	}
	const atRisk = "soon | node1 is off; mailer and web are at risk | " + QuorumWarning + " | switch it on | "
	movedOn, stopped := withFailover(newStatus("online"), time.Minute, "web"), withFailover(stuck, time.Minute)
	movedOn.Groups[0].Owner, stopped.Groups = "node3", []control.GroupStatus{{Name: "web", State: "stopped"}}
	planned := withFailover(newStatus("online"), time.Minute, "web")
	planned.Lately[0].Planned = true
	for name, c := range map[string]struct {
		status control.Status
		want   string // one line per headline (act | text | detail | action | risky), then the uncovered conditions
	}{
		"well":            {newStatus("online"), "none | the cluster is healthy |  |  | "},
		"well since long": {withFailover(newStatus("online"), 2*time.Hour, "web"), "none | the cluster is healthy |  |  | "},
		"switchover":      {planned, "none | the cluster is healthy |  |  | "},
		"moved since the failure": {movedOn, "none | the cluster is healthy again | web failed over to node2: the heartbeats of node1 stopped; " +
			"down for 3.6s; web is now running on node3 |  | "},
		"stopped since the failure": {stopped, "soon | " + heading(fenced)},
		"well again": {withFailover(newStatus("online"), time.Minute, "web", "mailer"),
			"none | the cluster is healthy again | mailer and web failed over to node2: the heartbeats of node1 stopped; down for 3.6s |  | "},
		"taken over": {failedOver,
			"soon | node1 became unreachable; mailer and web are running again (longest outage 3.6s) | node1 is off; its fence device is not responding either | " +
				"repair node1: " + QuorumWarning + "; switch it on | "},
		"a fence device that rejects the password": {rejected,
			"soon | node1 became unreachable; web is running again after 3.6s | node1 is off | repair node1: " + QuorumWarning + "; switch it on | " +
				"\nFENCE_DEVICE_FAILED"},
		"fenced for a stop": {stuck,
			"soon | node1 was fenced; web is running again after 3.6s | db could not be stopped; " + fenced.Text() + " | " + fenced.Advice() + " | "},
		"moved before its last start": {withFailover(newStatus("lost", danger), 2*time.Hour, "web"), atRisk},
		"moved just after its last start, for the loss before": {
			withFailover(newStatus("lost", danger), now.Sub(newStatus("lost").Nodes[0].Since)-time.Second, "web"), atRisk},
		"held": {held, "now | node1 is unreachable; 20 groups are DOWN for 9s | fencing is not confirmed; " + QuorumWarning +
			" | check it | only if it is off: picket fence confirm node1\nDISK_FULL"},
		"twenty scripts, one cause": {newStatus("online", scripts...),
			"now | 20 groups are DOWN for 5s | /opt/app-01/run ended with 1: NFS is stale | " +
				"mend it, then: picket group start app-01; do the same for the other groups | "},
		"no majority": {withConditions(noQuorum, "", reason.New(reason.NoQuorum)),
			"now | no quorum; web is not running on node3 | node1 and node2 are unreachable | bring them back | "},
		"a cable": {withConditions(newStatus("online"), "node1:eth1", newReason(reason.LinkDead), newReason(reason.LinkLate)),
			"soon | " + heading(newReason(reason.LinkDead)) + "\nLINK_LATE"},
		"as ordered": {withConditions(newStatus("online"), "node1", newReason(reason.NodeStandby)), "none | " + heading(newReason(reason.NodeStandby))},
		"the worst first": {withConditions(newStatus("lost", danger), "node2:eth0", newReason(reason.LinkConflict)),
			"now | " + heading(newReason(reason.LinkConflict)) + "\n" + atRisk},
	} {
		AddToStatus(&c.status)
		var got []string
		for _, h := range c.status.Headlines {
			if h.Text != joinClauses(h.Cause, h.Impact) && len(h.Codes) > 0 || h.QuorumAtRisk != strings.Contains(h.Detail+h.Action, QuorumWarning) {
				t.Errorf("%s: the fields disagree with the text: %+v", name, h)
			}
			got = append(got, strings.Join([]string{h.Act, h.Text, h.Detail, h.Action, h.Risky}, " | "))
		}
		for _, x := range c.status.Brief.Conditions {
			if !x.Told {
				got = append(got, x.Code)
			}
		}
		if strings.Join(got, "\n") != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", name, strings.Join(got, "\n"), c.want)
		}
	}
}

// TestMergingHidesNothing checks that merging hides neither a stray instance of a group that is down nor a
// cause that differs only in a number.
func TestMergingHidesNothing(t *testing.T) {
	down := func(g, cause string) control.Trouble {
		return control.Trouble{State: control.TroubleDown, Code: string(reason.StartFailedHere), Groups: []string{g},
			Text: g + " is DOWN: " + cause, Action: "mend " + g}
	}
	s := withConditions(newStatus("online", down("db", "start ended with 1"), down("web", "start ended with 7")), "db",
		reason.New(reason.SecondCopy, "group", "db", "node", "node2", "owner", "node1", "what", "postgres", "remedy", "stop it"))
	if AddToStatus(&s); len(s.Headlines) != 3 || s.Headlines[2].Codes[0] != string(reason.SecondCopy) {
		t.Errorf("%+v", s.Headlines)
	}
}

// TestDownComesFirst checks that an outage is listed before a node that needs an operator.
func TestDownComesFirst(t *testing.T) {
	down := control.Trouble{State: control.TroubleDown, Code: string(reason.Starting), Groups: []string{"web"},
		Text: "web is DOWN: the group is starting on node2"}
	s := withConditions(newStatus("fenced", down), "node1", reason.New(reason.NodeQuarantined, "node", "node1", "why", "it was lost"))
	AddToStatus(&s)
	if len(s.Headlines) != 2 || s.Headlines[0].Text != "web is DOWN" || s.Headlines[1].Act != control.ActNow {
		t.Errorf("%+v", s.Headlines)
	}
}

// TestPastFailureIsExplained checks that the note about an earlier failure says where the group is running now.
func TestPastFailureIsExplained(t *testing.T) {
	s := withConditions(withFailover(newStatus("online"), 2*time.Hour, "web"), "web", reason.New(reason.FailedHere, "group", "web", "node", "node1"))
	AddToStatus(&s)
	if c := s.Brief.Conditions[0]; c.Told || !strings.HasPrefix(c.Text, "web is running on node2; earlier, ") {
		t.Errorf("%+v", c)
	}
}

// TestRestartingDaemon checks that no headline speaks of a power-off while a daemon still has time to restart.
func TestRestartingDaemon(t *testing.T) {
	s := newStatus("lost", control.Trouble{State: control.TroubleDanger, Code: string(reason.WaitsForFence), Groups: []string{"web"},
		Impact: "at risk", Cause: "the group is still running but is not monitored", Action: "read the log"})
	s = withConditions(s, "web", reason.New(reason.WaitsForFence, "node", "node1"))
	AddToStatus(&s)
	if len(s.Headlines) != 1 || !strings.Contains(s.Headlines[0].Text, "web is at risk") {
		t.Errorf("the headlines are %+v, want only that web is at risk", s.Headlines)
	}
}

// TestLossOfLargePacketsIsToldOnce checks that the headline about a node's port covers the faults of the paths from that port.
func TestLossOfLargePacketsIsToldOnce(t *testing.T) {
	s := newStatus("online")
	for _, r := range []reason.Reason{
		reason.New(reason.ClientLinkMTU, "group", "web", "node", "node1", "interface", "eth0"),
		reason.New(reason.LinkMTU, "self", "node1", "node", "node2", "interface", "eth0"),
		reason.New(reason.LinkMTU, "self", "node3", "node", "node1", "interface", "eth0"),
		reason.New(reason.LinkMTU, "self", "node1", "node", "node2", "interface", "eth1"),
	} {
		s = withConditions(s, r.Get("node"), r)
		s.Conditions[len(s.Conditions)-1].Problem = &reason.Problem{Code: r.Code, Causes: []reason.Cause{r.Cause()}, Remedy: r.Remedy()}
	}
	AddToStatus(&s)
	for n, c := range s.Brief.Conditions {
		if c.Told != (n < 3) {
			t.Errorf("the headlines cover %q: %t", c.Text, c.Told)
		}
	}
}
