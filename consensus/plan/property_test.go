package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/picket-ha/picket/integration/property"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/integration/tier"
)

var configTemplates = []string{
	"node n1 ipmi-1 ipmi-2\nnode n2 ipmi-1 trusted\nnode n3\ngroup db n1,n2 disk1\ngroup web n2,n1 ip1 failback\n",
	"node n1 ipmi-1\nnode n2\nnode n3\ngroup api n1,n2 disk1\ngroup web n2,n1 ip1,ip2\nsingle\n",
	"node n1 ipmi-1\nnode n2\nnode n3\ngroup api n1,n2 ip3^,svc^\ngroup db n1,n2 disk1\ngroup web n2,n1 ip1^\n",
	"node n1 ipmi-1 watchdog\nnode n2 watchdog\nnode n3\ngroup db n1,n2 disk1\ngroup web n2,n1 ip1\ntiming fast\n",
	"node n1 ipmi-1 max=2\nnode n2 ipmi-1\nnode n3 ipmi-1 max=1\ngroup api n3,n1 ip2 apart=web\ngroup db n1,n2 disk1 failback\ngroup web n2,n1 ip1 with=db after=db\ngroup zoo n1,n2,n3 ip3 after=web apart=db failback\n",
}

var commandTemplates = []string{"up n1 boot=B session=S uuid=1", "up n2 boot=B session=S uuid=2", "up n2 boot=B session=S", "grant web n1", "grant web n2", "grant db n1", "grant db n2",
	"grant api n2", "started web", "started db", "revoke web why=CONFIG_CHANGED", "revoke db why=CONFIG_CHANGED", "released web", "startfailed web cause=x", "stopfailed web cause=x", "stopfailed db cause=x",
	"monitor web ip1 cause=x", "standby n1", "standby n1 off", "standby n2 off", "leave n1", "leave n2 done", "want web stopped", "want web started", "move web n1", "move db n2",
	"intent n1 why=OPERATOR_FENCE op=ann", "intent n2 why=LOST_SILENT", "intent n1 why=LOST_SILENT", "begin n1 exec=n2 dev=ipmi-1", "begin n2 exec=n3 dev=ipmi-1", "begin n1 exec=n3 dev=ipmi-2",
	"begin n1 exec=n3 dev=ipmi-1 on", "end n1 N off guid=1", "end n1 N failed", "end n2 N off", "confirm n1 off=N", "confirm n2 off=N", "confirm n1 reboot=B", "confirm n2 human=ann reason=x",
	"remove n2", "config 0", "config 1", "config 2", "config 2", "config 3", "config 3", "started api", "started zoo", "released db", "released api", "want db stopped", "want db started", "maintenance n1", "maintenance n2 for=S", "standby n1 for=S", "unmanage web", "unmanage db for=S", "manage web", "ban web n1 for=S", "ban db n2", "unban db", "move db n1 for=S", "expire N", "up n1 boot=B session=S uuid=1 tw=3s", "up n2 boot=B session=S tw=2s held", "watchdog n1 tw=3s", "watchdog n1 tw=2s armed",
	"watchdog n2 tw=3s", "watchdog n2 tw=3s doubt=WATCHDOG_SOFT", "watchdog n2", "tick n1 k=N", "tick n2 k=N", "confirm n1 waited=S", "confirm n2 waited=S", "up w boot=B uuid=9",
	"config 2", "lapse web why=LOST_SILENT", "lapse api why=LOST_SILENT", "lapsed web waited=S", "lapsed api waited=5s"}

var factTemplates = []string{"self n1", "self n3 settled=S uptime=S", "self n2 uptime=S", "node n1 silent=S agreed", "node n2 silent=S agreed", "node n1 silent=S", "node n2 never agreed", "node n1 never others",
	"node n1 boot=B", "node n2 boot=B", "node n2 boot=B silent=S agreed", "node n1 tick=S", "node n2 tick=S others", "node n1 silent=S agreed refused", "fence n1 proof=S end=S intent=S heard=B", "fence n2 proof=S end=S intent=S heard=B",
	"fence n1 tick=S", "fence n2 tick=S", "fence n1 overdue=N expired=N", "fence n2 end=S overdue=N", "device n2 n1 ipmi-1 failed", "device n3 n1 ipmi-1", "device n3 n2 ipmi-1 failed", "revoke web age=S", "revoke db age=S", "node n3 nonvoter",
	"lapse web age=S", "lapse api age=5s"}

// fillTemplate replaces the placeholders B (boot), S (duration or session) and N (number) in a template with
// small random values.
func fillTemplate(t *rapid.T, s string) string {
	one := func(of ...string) string { return rapid.SampledFrom(of).Draw(t, "value") }
	w := strings.Fields(s)
	for i := range w {
		if i == 0 {
			continue
		}
		head, val, ok := strings.Cut(w[i], "=")
		if !ok {
			head, val = "", w[i]
		}
		switch val {
		case "B":
			val = one("a", "b", "c", "d", "e", "f")
		case "S":
			val = one("0s", "50ms", "1s", "3s", "10s", "1m", "5m")
			if head == "session" {
				val = one("1", "2", "3")
			}
		case "N":
			val = one("1", "2", "3")
		}
		if ok {
			val = head + "=" + val
		}
		w[i] = val
	}
	return strings.Join(w, " ")
}

// TestDecideProperties checks, for random reachable states and random facts, that the plan does not depend on
// the order of the facts, that its operations are accepted and not repeated, and that everything has a reason.
func TestDecideProperties(t *testing.T) {
	ops := map[string]int{}
	check := func(t *rapid.T) {
		s := randomState(t)
		var text strings.Builder
		for range rapid.IntRange(0, 8).Draw(t, "facts") {
			text.WriteString(fillTemplate(t, rapid.SampledFrom(factTemplates).Draw(t, "fact")) + "\n")
		}
		f, err := parseFacts(s, text.String())
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			p := plan.Decide(s, f)
			checkReasons(t, p)
			for _, op := range p.Ops {
				ops[fmt.Sprintf("%T", op.Cmd)]++
			}
			s = checkPlan(t, s, f, p)
		}
	}
	checkUntilCovered(t, check, ops, "state.Grant", "state.Revoke", "state.FenceIntent", "state.FenceBegin", "state.FenceEnd",
		"state.FenceConfirm")
}

// checkUntilCovered checks a property for several times rapid's default of 100 cases, which is cheap because a
// plan takes microseconds. It then continues until every wanted key has been counted in seen, because one run
// in a few hundred would otherwise miss the rarest.
func checkUntilCovered(t *testing.T, check func(*rapid.T), seen map[string]int, wanted ...string) {
	t.Helper()
	firstMissing := func() string {
		for _, k := range wanted {
			if seen[k] == 0 {
				return k
			}
		}
		return ""
	}
	rounds := 4
	if tier.Slow {
		rounds = 20
	}
	for i := 0; i < rounds || firstMissing() != "" && i < 2000; i++ {
		property.CheckRound(t, i, check)
		if t.Failed() {
			return
		}
	}
	if k := firstMissing(); k != "" {
		t.Errorf("no random state covered %s: %v", k, seen)
	}
}

// randomState returns a reachable state. Most are in the newest log format, and the others in a released format
// from which a cluster may be upgrading.
func randomState(t *rapid.T) state.State {
	s := scenario.NewState()
	if rapid.IntRange(0, 3).Draw(t, "older") == 3 {
		s = scenario.NewStateInFormat(rapid.SampledFrom([]int{1, 7, 8, 9, state.ReleasedFormat}).Draw(t, "format"))
	}
	try := func(line string) {
		if n, ok := strings.CutPrefix(line, "config "); ok {
			c, err := scenario.ParseConfig(configTemplates[n[0]-'0'])
			if err != nil {
				t.Fatal(err)
			}
			s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Base: s.Revision, Config: c}})
			return
		}
		cmd, err := scenario.ParseCommand(s, line)
		if err != nil {
			t.Fatal(err)
		}
		s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
	}
	for _, line := range []string{"admit n1 member eth0=10.0.0.1", "mint a", "mint b", "mint c", "admit n2 member eth0=10.0.0.2 tok=a", "admit n3 member eth0=10.0.0.3 tok=b",
		"admit w witness eth0=10.0.0.4 tok=c", "up n1 boot=a uuid=1", "up n2 boot=a uuid=2", "up n3 boot=a uuid=3", "config 0"} {
		try(line)
	}
	for range rapid.IntRange(20, 60).Draw(t, "steps") {
		try(fillTemplate(t, rapid.SampledFrom(commandTemplates).Draw(t, "command")))
	}
	return s
}

// checkReasons checks that every status that needs a reason has one, and that the reasons are in the catalogue
// and have no unfilled placeholders.
func checkReasons(t *rapid.T, p plan.Plan) {
	for _, g := range p.Groups {
		if g.Reason.IsZero() && g.State != "running" {
			t.Fatalf("group %s is %s without a reason", g.Name, g.State)
		}
		for _, v := range g.Nodes {
			if v.Reason.IsZero() && v.Is != "owner" {
				t.Fatalf("group %s: node %s is %s without a reason", g.Name, v.Node, v.Is)
			}
		}
		if strings.Contains(g.Reason.Text()+g.Reason.Advice(), "{") {
			t.Fatalf("group %s: %s", g.Name, g.Reason.Text())
		}
	}
	for _, n := range p.Nodes {
		if n.State != "online" && n.Reason.IsZero() {
			t.Fatalf("node %s is %s without a reason", n.Name, n.State)
		}
	}
	for _, c := range p.Conditions {
		if s := c.Reason.Text() + c.Reason.Advice(); strings.Contains(s, "{") || s == string(c.Reason.Code) {
			t.Fatalf("condition %s: %q", c.Subject, s)
		}
	}
}
