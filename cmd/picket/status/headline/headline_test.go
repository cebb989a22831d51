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

// cluster is a status in which node1 is in a state and the others are online.
func cluster(node1 string, troubles ...control.Trouble) control.Status {
	s := control.Status{State: control.StateDegraded, AsOf: now, Quorum: control.Quorum{Voters: 3, OK: true}, Troubles: troubles}
	for i, state := range []string{node1, "online", "online"} {
		s.Nodes = append(s.Nodes, control.NodeStatus{Name: fmt.Sprintf("node%d", i+1), State: state, Voter: true, Since: now.Add(-time.Hour)})
	}
	return s
}

func with(s control.Status, subject string, list ...reason.Reason) control.Status {
	for _, r := range list {
		grade := [...]string{"info", "warning", "critical"}[reason.Explain(r.Code).Severity-reason.Info]
		s.Conditions = append(s.Conditions,
			control.Condition{Code: string(r.Code), Text: r.Text(), Action: r.Action(), Subject: subject, Severity: grade})
	}
	return s
}

func moved(s control.Status, ago time.Duration, groups ...string) control.Status {
	for i, g := range groups {
		s.Groups = append(s.Groups, control.GroupStatus{Name: g, State: "running", Owner: "node2"})
		s.Lately = append(s.Lately, control.Happening{Time: now.Add(-ago), Group: g, Node: "node2", Lost: "node1", Count: 1, DownMS: int64(3600 - i),
			Text: g + " failed and went to node2: the heartbeats of node1 stopped"})
	}
	return s
}

func apps(n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprintf("app-%02d", i+1))
	}
	return out
}

func TestHeadlines(t *testing.T) {
	of := func(code reason.Code) reason.Reason {
		return reason.New(code, "node", "node1", "why", "the BMC is silent", "interface", "eth1", "device", "ipmi-1", "executor", "node2",
			"address", "10.0.0.1", "mac", "m", "result", "does not answer from")
	}
	trouble := func(state string, r reason.Reason, text string, groups ...string) control.Trouble {
		return control.Trouble{State: state, Code: string(r.Code), Action: r.Action(), Text: text, Groups: groups}
	}
	danger := trouble(control.TroubleDanger, of(reason.VoterDown), "mailer and web are in danger: node1 is off; "+oneMore, "mailer", "web")
	danger.Action = "switch it on"
	var scripts []control.Trouble
	for _, g := range apps(20) {
		scripts = append(scripts, control.Trouble{State: control.TroubleDown, Code: string(reason.StartFailedHere), Groups: []string{g},
			Text: g + " is DOWN for 5s: /opt/" + g + "/run ended with 1: NFS is stale", Action: "mend it, then: picket group start " + g})
	}
	alone := cluster("lost", trouble(control.TroubleUnknown, reason.New(reason.Leaderless, "remedy", "bring them back"),
		"web is not served by node3, and it cannot tell whether others do: node3 has had no leader for 9s: nobody is heard", "web"))
	alone.State, alone.Quorum.OK = control.StateNoQuorum, false
	stuck := moved(with(cluster("fenced"), "node1", reason.New(reason.NodeFenced, "node", "node1", "how", "it is off")), time.Minute, "web")
	stuck.Lately[0].Text = "web failed and went to node2: group db could not be stopped on node1: it is busy"
	movedOn, stopped := moved(cluster("online"), time.Minute, "web"), moved(stuck, time.Minute)
	movedOn.Groups[0].Owner, stopped.Groups = "node3", []control.GroupStatus{{Name: "web", State: "stopped"}}
	planned := moved(cluster("online"), time.Minute, "web")
	planned.Lately[0].Planned = true
	for name, c := range map[string]struct {
		status control.Status
		want   string // each headline: act | text | detail | action | risky; then the conditions that are left
	}{
		"well":            {cluster("online"), "none | all is well |  |  | "},
		"well since long": {moved(cluster("online"), 2*time.Hour, "web"), "none | all is well |  |  | "},
		"switchover":      {planned, "none | all is well |  |  | "},
		"moved since the failure": {movedOn, "none | all is well again | web failed and went to node2: the heartbeats of node1 stopped; " +
			"down for 3.6s; web now runs on node3 |  | "},
		"stopped since the failure": {stopped, "soon | node1 was fenced and is not back yet |  | look at node1: it is off; it rejoins by itself | "},
		"well again": {moved(cluster("online"), time.Minute, "web", "mailer"),
			"none | all is well again | mailer and web failed and went to node2: the heartbeats of node1 stopped; down for 3.6s |  | "},
		"taken over": {
			with(moved(cluster("fenced", danger), time.Minute, "web", "mailer"), "node1", of(reason.VoterDown), of(reason.FenceDeviceFailed)),
			"soon | node1 was lost; mailer and web run again after 3.6s | node1 is off; its fence device does not answer either | " +
				"mend node1: no further loss is survived; switch it on | "},
		"fenced for a stop": {stuck, "soon | node1 was fenced; web runs again after 3.6s | " +
			"group db could not be stopped on node1; node1 was fenced and is not back yet | look at node1: it is off; it rejoins by itself | "},
		"moved before its last start": {moved(cluster("lost", danger), 2*time.Hour, "web"),
			"soon | node1 is off; mailer and web are in danger | no further loss is survived | switch it on | "},
		"moved just after its last start, for the loss before": {
			moved(cluster("lost", danger), now.Sub(cluster("lost").Nodes[0].Since)-time.Second, "web"),
			"soon | node1 is off; mailer and web are in danger | no further loss is survived | switch it on | "},
		"being fenced": {cluster("fencing", trouble(control.TroubleDown,
			of(reason.WaitsForFence).With("do", "if you have cut node1's power yourself: picket fence confirm node1"),
			"web is DOWN: node1 does not answer on any link; node1 is being proven off", "web")),
			"wait | node1 is lost; web is DOWN | node1 does not answer on any link; node1 is being proven off |  | " +
				"if you have cut node1's power yourself: picket fence confirm node1"},
		"held": {with(with(cluster("fencing", trouble(control.TroubleDown, of(reason.FenceUnproven),
			"app-01 and 19 more are DOWN for 9s: node1 does not answer on any link; node1 is not proven off", apps(20)...), danger),
			"node1", of(reason.FenceUnproven), of(reason.VoterDown), of(reason.FenceDeviceFailed)), "node2", reason.New(reason.DiskFull)),
			"now | node1 is lost; 20 groups are DOWN for 9s | node1 does not answer on any link; node1 is not proven off; no further loss is survived | " +
				"go and look: check the fence device and the power of node1 | " +
				"only if you have seen that node1 has no power: picket fence confirm node1\nDISK_FULL"},
		"twenty scripts, one cause": {cluster("online", scripts...),
			"now | 20 groups are DOWN for 5s | /opt/app-01/run ended with 1: NFS is stale | " +
				"mend it, then: picket group start app-01; the same for the other groups | "},
		"no majority": {with(alone, "", reason.New(reason.NoQuorum)),
			"now | no quorum; web is not served by node3 | nobody is heard; node3 has had no leader for 9s; it cannot tell what the others serve | " +
				"bring them back | "},
		"a cable": {with(cluster("online"), "node1:eth1", of(reason.LinkDead), of(reason.LinkLate)),
			"soon | link node1:eth1 is dead |  | check the cable and the switch port of eth1 | \nLINK_LATE"},
		"as ordered": {with(cluster("online"), "node1", of(reason.NodeStandby)),
			"none | node1 is on standby |  | " + of(reason.NodeStandby).Action() + " | "},
		"the worst first": {with(cluster("lost", danger), "node2:eth0", of(reason.LinkConflict)),
			"now | another machine uses 10.0.0.1 of node1 | its MAC is m, seen on eth1 | " + of(reason.LinkConflict).Action() + " | \n" +
				"soon | node1 is off; mailer and web are in danger | no further loss is survived | switch it on | "},
	} {
		Add(&c.status)
		var got []string
		for _, h := range c.status.Headlines {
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

// Wherever a remedy offers fence confirm or a loss of data on a condition, it is set apart, and nothing else is.
func TestLastResort(t *testing.T) {
	for _, e := range reason.All() {
		action := reason.New(e.Code, "node", "node1", "other", "node2", "entry", "7").Action()
		harmless, risky := SplitAction(action)
		offered := strings.Contains(action, "if you") && strings.Contains(action, "picket fence confirm") || e.Code == reason.WaitsForNewer ||
			strings.Contains(action, "picket witness overrule")
		if offered != (risky != "") || offered && strings.Contains(harmless, "fence confirm") || join(harmless, risky) != action {
			t.Errorf("%s: %q and %q", e.Code, harmless, risky)
		}
	}
}

// What is folded hides nothing: not a copy that runs while its group is down, nor a cause that differs in a figure.
func TestNothingIsHidden(t *testing.T) {
	down := func(g, cause string) control.Trouble {
		return control.Trouble{State: control.TroubleDown, Code: string(reason.StartFailedHere), Groups: []string{g},
			Text: g + " is DOWN: " + cause, Action: "mend " + g}
	}
	s := with(cluster("online", down("db", "start ended with 1"), down("web", "start ended with 7")), "db",
		reason.New(reason.SecondCopy, "group", "db", "node", "node2", "owner", "node1", "what", "postgres", "remedy", "stop it"))
	if Add(&s); len(s.Headlines) != 3 || s.Headlines[2].Codes[0] != string(reason.SecondCopy) {
		t.Errorf("%+v", s.Headlines)
	}
}

// A service that is down is told before a node that needs a person.
func TestDownComesFirst(t *testing.T) {
	down := control.Trouble{State: control.TroubleDown, Code: string(reason.Starting), Groups: []string{"web"},
		Text: "web is DOWN: it is being started on node2"}
	s := with(cluster("fenced", down), "node1", reason.New(reason.NodeQuarantined, "node", "node1", "why", "it was lost"))
	Add(&s)
	if len(s.Headlines) != 2 || s.Headlines[0].Text != "web is DOWN" || s.Headlines[1].Act != control.ActNow {
		t.Errorf("%+v", s.Headlines)
	}
}
