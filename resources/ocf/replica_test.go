package ocf

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// fakeCluster is an in-memory resources.Cluster for node1 of a two-node cluster. Its Command echoes its
// arguments.
type fakeCluster struct {
	mu      sync.Mutex
	view    resources.View
	entries []string
	down    bool
}

func (l *fakeCluster) withView(do func(v *resources.View)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do(&l.view)
}

func (l *fakeCluster) View() (v resources.View) {
	l.withView(func(now *resources.View) {
		v = *now
		v.Nodes, v.Attributes = slices.Clone(v.Nodes), slices.Clone(v.Attributes)
	})
	return v
}

func (l *fakeCluster) commit(entry string, do func(v *resources.View)) (err error) {
	l.withView(func(v *resources.View) {
		if l.down {
			err = errors.New("no majority")
			return
		}
		l.entries = append(l.entries, entry)
		do(v)
	})
	return err
}

func (l *fakeCluster) Exclude(_ context.Context, n ids.Node, _ string, _ int64) error {
	return l.commit("exclude "+string(n), func(v *resources.View) { v.Nodes[1].Complete = false })
}

func (l *fakeCluster) Include(_ context.Context, n ids.Node, _ resources.View) error {
	return l.commit("include "+string(n), func(v *resources.View) { v.Nodes[1].Complete = true })
}

func (l *fakeCluster) SetAttribute(_ context.Context, n ids.Node, name string, forever bool, value *string) error {
	if old, ok := (clusterView{View: l.View()}).attribute(n, name, forever); ok == (value != nil) && (!ok || old == *value) {
		return nil
	}
	return l.commit(string(n)+" "+name, func(v *resources.View) {
		a := state.Attribute{Node: n, Name: name}
		if !forever {
			a.Boot = "boot"
		}
		v.Attributes = slices.DeleteFunc(v.Attributes, func(o state.Attribute) bool { o.Value = ""; return o == a })
		if value != nil {
			a.Value = *value
			v.Attributes = append(v.Attributes, a)
		}
	})
}

func (*fakeCluster) Ask(context.Context, ids.Node, ...string) (string, error) { return "", nil }
func (*fakeCluster) Command() []string                                        { return []string{"echo", "it's"} }
func (*fakeCluster) Wake()                                                    {}
func (*fakeCluster) Tell(reason.Reason)                                       {}

// promotableAgentCases holds the shell case branches of a promotable agent whose monitor exits with the code
// stored in a file.
const promotableAgentCases = `meta-data) echo '<resource-agent name="Fake"><actions><action name="start"/><action name="stop"/><action name="monitor"/>
<action name="promote"/><action name="demote"/><action name="notify"/></actions></resource-agent>' ;;
notify) echo "$OCF_RESKEY_CRM_meta_notify_type-$OCF_RESKEY_CRM_meta_notify_operation" >>$D/did ;;
monitor) exit $(cat $D/code 2>/dev/null || echo 7) ;;
start | demote) echo $1 >>$D/did; echo 0 >$D/code ;;
promote) echo $1 >>$D/did; echo 8 >$D/code ;;
stop) echo $1 >>$D/did; rm -f $D/code ;;
`

// pairFixture runs the replica of node1 and simulates node2 through a fakeCluster.
type pairFixture struct {
	*fixture
	*replica
	log *fakeCluster
}

// newPairFixture returns a fixture in which both nodes are in sync and the replica of node1 has been started.
func newPairFixture(t *testing.T, cases string) *pairFixture {
	p := &pairFixture{fixture: newFixture(t), log: &fakeCluster{view: resources.View{Self: "node1", Founded: true, Version: 5,
		Nodes: []resources.Peer{{Name: "node1", Up: true, Complete: true}, {Name: "node2", Up: true, Complete: true}}}}}
	a := p.installAgent(cases + "\n" + promotableAgentCases)
	a.opt.Copies, a.opt.Cluster = state.Promoted, p.log
	a.SetMonitorInterval(time.Nanosecond)
	p.replica = newReplica(a, p.log)
	p.setTestAttribute("node2", rolePrefix, unpromotedRole)
	p.reconcileOnce()
	p.reconcileOnce()
	p.checkActions("start post-start")
	return p
}

func (p *pairFixture) setTestAttribute(n ids.Node, prefix, value string) {
	p.t.Helper()
	checkError(p.t, prefix, p.log.SetAttribute(p.t.Context(), n, prefix+"one", false, &value), "")
}

func (p *pairFixture) reconcileOnce() resources.ReplicaStatus {
	return p.Tend(p.t.Context(), p.log.View())
}

func (p *pairFixture) setOwner(n ids.Node, epoch ids.Epoch) {
	p.log.withView(func(v *resources.View) { v.Owner, v.Epoch = n, epoch })
}

// promoteNode1 promotes node1 and makes node2 follow it.
func (p *pairFixture) promoteNode1() {
	p.t.Helper()
	p.setOwner("node1", 7)
	p.setTestAttribute("node2", followsPrefix, "node1 7")
	p.setTestAttribute("node2", scorePrefix, "100")
	checkError(p.t, "start", p.Start(p.t.Context(), 7, false), "")
	p.checkActions("pre-promote promote post-promote")
	p.log.entries = nil
}

// checkActions checks the actions that the agent has run since the previous call.
func (p *pairFixture) checkActions(want string) {
	p.t.Helper()
	if got := strings.Join(strings.Fields(p.readFile("did")), " "); got != want {
		p.t.Errorf("agent actions = %q, want %q", got, want)
	}
	_ = os.Remove(filepath.Join(p.dirs.Tmp, "did"))
}

// checkLogEntries checks the entries that were committed since the previous call.
func (p *pairFixture) checkLogEntries(want ...string) {
	p.t.Helper()
	if !slices.Equal(p.log.entries, want) {
		p.t.Errorf("Raft log entries = %q, want %q", p.log.entries, want)
	}
	p.log.entries = nil
}

func (p *pairFixture) setMonitorExitCode(code int) {
	p.t.Helper()
	checkError(p.t, "code", os.WriteFile(filepath.Join(p.dirs.Tmp, "code"), []byte(strconv.Itoa(code)), 0o644), "")
}

// TestMissedNotificationsAreSentOnce checks that each change in the Raft log leads to exactly one post
// notification.
func TestMissedNotificationsAreSentOnce(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	p.setOwner("node2", 7)
	p.setTestAttribute("node2", rolePrefix, "node2 7")
	p.reconcileOnce()
	_, _, err := p.Answer(t.Context(), "node2", []string{"post", "", ""})
	checkError(t, "notification", err, "")
	p.checkActions("post-promote")

	p.setOwner("", 0)
	p.log.withView(func(v *resources.View) { v.Nodes[1].Up = false })
	p.reconcileOnce()
	p.reconcileOnce()
	p.checkActions("post-demote post-stop")
}

// TestExclusionPrecedesScoreRevocation checks that a node leaves the in-sync set before the primary's agent can
// revoke its score, and rejoins once it has a score again.
func TestExclusionPrecedesScoreRevocation(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	p.promoteNode1()
	revokeScore := func() error {
		_, _, err := p.Answer(t.Context(), "", []string{"set", "node2", "master-one", "reboot", "-INFINITY"})
		return err
	}
	p.log.down = true
	checkError(t, "without a majority", revokeScore(), "no majority")
	p.log.down = false
	checkError(t, "with one", revokeScore(), "")
	p.reconcileOnce()
	p.checkLogEntries("exclude node2", "node2 master-one")
	p.setTestAttribute("node2", scorePrefix, "100")
	p.reconcileOnce()
	p.checkLogEntries("node2 master-one", "include node2")
}

// TestUnreachableNodeLosesScore checks that an unreachable node loses its score, so that it does not rejoin the
// in-sync set merely by coming back.
func TestUnreachableNodeLosesScore(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	p.promoteNode1()
	p.log.withView(func(v *resources.View) { v.Nodes[1].Up = false })
	if mon := p.clusterView().crmMonXML(); !strings.Contains(mon, `<node name="node2" id="2" online="true"`) {
		t.Errorf("crm_mon does not list the unreachable in-sync replica as online:\n%s", mon)
	}
	p.reconcileOnce()
	p.checkLogEntries("exclude node2", "node2 master-one")
	p.log.withView(func(v *resources.View) { v.Nodes[1].Up = true })
	p.reconcileOnce()
	p.checkLogEntries()
}

func TestDemotion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ agent, did string }{
		"good":          {"", "pre-demote demote post-demote"},
		"that stops":    {"demote) rm $D/code ;;", "pre-demote stop"},
		"that fails":    {"demote) exit 1 ;;", "pre-demote pre-stop stop"},
		"that does not": {"demote) ;;", "pre-demote pre-stop stop"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPairFixture(t, c.agent)
			p.promoteNode1()
			checkError(t, "stop", p.Stop(t.Context()), "")
			p.checkActions(c.did)
			checkError(t, "second stop", p.Stop(t.Context()), "")
			p.checkActions("")
		})
	}
}

// TestReplicasInPrePromoteNotification checks which replicas the pre-promote notification lists as active. The
// agent pgsqlms may refuse a promotion in favor of any of them.
func TestReplicasInPrePromoteNotification(t *testing.T) {
	t.Parallel()
	const agent = `notify) echo "$OCF_RESKEY_CRM_meta_notify_type-$OCF_RESKEY_CRM_meta_notify_operation" >>$D/did
echo "$OCF_RESKEY_CRM_meta_notify_active_uname" >$D/$OCF_RESKEY_CRM_meta_notify_type-$OCF_RESKEY_CRM_meta_notify_operation ;;`
	demote := func(p *pairFixture) {
		p.promoteNode1()
		checkError(p.t, "stop", p.Stop(p.t.Context()), "")
		p.setOwner("", 0)
	}
	for name, c := range map[string]struct {
		before func(*pairFixture)
		want   string
	}{
		"in-sync peer": {func(*pairFixture) {}, "node1 node2"},
		"out-of-sync peer": {func(p *pairFixture) {
			p.log.withView(func(v *resources.View) { v.Nodes[1].Complete = false })
		}, "node1"},
		"last primary": {demote, "node1"},
		"crashed primary": {func(p *pairFixture) {
			p.promoteNode1()
			p.setMonitorExitCode(codeFailedPromoted)
			checkError(p.t, "monitor", p.Monitor(p.t.Context()), "failed while promoted")
			checkError(p.t, "stop", p.Stop(p.t.Context()), "")
		}, "node1 node2"},
		"restarted since the demotion": {func(p *pairFixture) {
			demote(p)
			checkError(p.t, "halt", p.Halt(p.t.Context()), "")
			p.reconcileOnce()
			p.reconcileOnce()
		}, "node1 node2"},
		"peer announced a promotion": {func(p *pairFixture) {
			demote(p)
			_, _, err := p.Answer(p.t.Context(), "node2", []string{"pre", "promote", ""})
			checkError(p.t, "notification", err, "")
		}, "node1 node2"},
		"peer was promoted": {func(p *pairFixture) {
			demote(p)
			p.setOwner("node2", 8)
			p.setTestAttribute("node2", rolePrefix, "node2 8")
			p.reconcileOnce()
			p.setTestAttribute("node2", rolePrefix, unpromotedRole)
		}, "node1 node2"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPairFixture(t, agent)
			c.before(p)
			p.setOwner("node1", 9)
			checkError(t, "start", p.Start(t.Context(), 9, false), "")
			if got := p.readFile("pre-promote"); got != c.want {
				t.Errorf("pre-promote lists %q as active, want %q", got, c.want)
			}
			if got := p.readFile("post-promote"); got != "node1 node2" {
				t.Errorf("post-promote lists %q as active, want both nodes", got)
			}
		})
	}
}

func TestDemotionWithoutQuorum(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	p.promoteNode1()
	p.log.down = true
	checkError(t, "stop", p.Stop(t.Context()), "")
	if code := p.readFile("code"); code != "0" {
		t.Errorf("monitor exit code after Stop = %q, want 0 (demoted)", code)
	}
}

func TestMonitorPrimary(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	p.promoteNode1()
	for code, want := range map[int]string{8: "", 191: "", 9: "(failed while promoted)", 7: "(not running)"} {
		p.setMonitorExitCode(code)
		checkError(t, fmt.Sprint("code ", code), p.Monitor(t.Context()), want)
	}
	p.setMonitorExitCode(190)
	checkError(t, "code 190", p.Monitor(t.Context()), "is not promoted")
	p.log.withView(func(v *resources.View) { v.Nodes[1].Copy.Is = state.CopyReady })
	checkError(t, "after a crash", p.Start(t.Context(), 7, false), "lost writes that the replica on node2 has")
}

func TestReplicaWaitsForClone(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	checkError(t, "halt", p.Halt(t.Context()), "")
	_ = os.Remove(filepath.Join(p.dirs.Tmp, "did"))
	p.log.withView(func(v *resources.View) { v.Awaits = "ocf:topology" })
	for range 3 {
		if c := p.reconcileOnce(); c.Is != state.CopyBusy || c.Why != "the replica is waiting for ocf:topology" {
			t.Errorf("replica state = %+v, want busy and waiting for ocf:topology", c)
		}
	}
	p.checkActions("")
	p.log.withView(func(v *resources.View) { v.Awaits = "" })
	p.reconcileOnce()
	p.reconcileOnce()
	p.checkActions("start post-start")
}

// passiveAfter is a cluster in which maintenance mode begins once a condition holds.
type passiveAfter struct {
	*fakeCluster
	hasBegun func() bool
}

func (c passiveAfter) View() resources.View {
	v := c.fakeCluster.View()
	v.Passive = c.hasBegun()
	return v
}

// TestMaintenanceInterruptsRestart checks that no further action begins if maintenance mode starts during the restart of a replica.
func TestMaintenanceInterruptsRestart(t *testing.T) {
	t.Parallel()
	for during, c := range map[string]struct{ trigger, want string }{"monitor": {"", ""}, "stop": {"stop", "pre-stop stop"}} {
		t.Run(during, func(t *testing.T) {
			p := newPairFixture(t, "")
			p.setMonitorExitCode(1)
			p.reconcileOnce()
			p.lastFailureAt = p.lastFailureAt.Add(-p.restartDelay)
			p.cluster = passiveAfter{p.log, func() bool { return strings.Contains(p.readFile("did"), c.trigger) }}
			p.reconcileOnce()
			p.checkActions(c.want)

			p.cluster = p.log
			p.reconcileOnce()
			if got := p.readFile("did"); !strings.Contains(got, "post-start") {
				t.Errorf("agent actions after maintenance mode = %q, want a start", got)
			}
		})
	}
}

func TestRestartBackoff(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, `start) [ ! -e $D/broken ] || exit 1; echo $1 >>$D/did; echo 0 >$D/code ;;`)
	checkError(t, "break", os.WriteFile(filepath.Join(p.dirs.Tmp, "broken"), nil, 0o644), "")
	p.setMonitorExitCode(1)
	for _, want := range []time.Duration{minRestartDelay, 2 * minRestartDelay, 4 * minRestartDelay} {
		if c := p.reconcileOnce(); c.Is != state.CopyFailed || p.restartDelay != want {
			t.Errorf("replica state = %+v with restart delay %s, want failed with %s", c, p.restartDelay, want)
		}
		p.lastFailureAt = p.lastFailureAt.Add(-p.restartDelay)
	}
}

func TestUnpromotedStatus(t *testing.T) {
	score := func(n ids.Node, s string) state.Attribute {
		return state.Attribute{Node: n, Name: "master-one", Value: s}
	}
	for name, c := range map[string]struct {
		owner    ids.Node
		accepted uint64
		has      []state.Attribute
		want     string
	}{
		"no score beside a primary": {owner: "a", want: "ready 0"},
		"no score and no primary":   {want: "busy 0"},
		"banned":                    {owner: "a", has: []state.Attribute{score("b", "-INFINITY")}, want: "busy 0"},
		"chosen by an operator":     {accepted: 5, has: []state.Attribute{score("b", "-INFINITY")}, want: "ready 0"},
		"with a score":              {has: []state.Attribute{score("b", "INFINITY")}, want: "ready 1000000"},
	} {
		status := clusterView{resources.View{Self: "b", Owner: c.owner, Version: 5, Accepted: c.accepted, Attributes: c.has,
			Nodes: []resources.Peer{{Name: "a"}, {Name: "b", Complete: true}}}, "one"}.unpromotedStatus()
		if got := fmt.Sprint(status.Is, " ", status.Score); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestAttributeDamping(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	p.promoteNode1()
	p.shimState.setRecurringMonitor(true)
	for n := 1; n <= 100; n++ {
		_, _, err := p.Answer(t.Context(), "", []string{"set", "node2", "lag", "reboot", strconv.Itoa(n)})
		got, _, _ := p.Answer(t.Context(), "", []string{"get", "node2", "lag", "reboot", ""})
		if err != nil || got != strconv.Itoa(n) {
			t.Fatalf("after setting the attribute to %d, get returned %q (error from set: %v)", n, got, err)
		}
	}
	p.checkLogEntries("node2 lag", "node2 lag", "node2 lag")
	_, _, err := p.Answer(t.Context(), "", []string{"set", "node2", "lag", "reboot", "0"})
	checkError(t, "0", err, "")
	p.checkLogEntries("node2 lag")
}

func TestExamineRejectsUnpromotableAgent(t *testing.T) {
	t.Parallel()
	a := newFixture(t).installAgent("", portParam)
	a.opt.Copies = state.Promoted
	if o := a.Examine(t.Context()); o == nil || !o.Sure || !strings.Contains(o.Text, "remove 'promote: true'") {
		t.Errorf("Examine() = %+v, want a definite obstacle that advises removing 'promote: true'", o)
	}
}

func TestIncompatibleAgents(t *testing.T) {
	for _, c := range []struct {
		agent, mode string
		promote     bool
		fix         string
	}{
		{"heartbeat:pgsql", "none", false, ""},
		{"heartbeat:pgsql", "sync", false, "add 'promote: true', or replace the agent with 'postgresql:"},
		{"heartbeat:pgsql", "sync", true, ""},
		{"heartbeat:redis", "", false, ""},
		{"heartbeat:mariadb", "", false, "add 'promote: true'"},
		{"heartbeat:galera", "", true, "'follow:'"},
		{"linbit:drbd", "", true, "'drbd: RESOURCE'"},
		{"pacemaker:controld", "", false, "one node at a time"},
	} {
		provider, agent, _ := strings.Cut(c.agent, ":")
		o := state.OCFResource{Provider: provider, Agent: agent, Params: []state.Param{{Name: "rep_mode", Value: c.mode}}}
		if why, fix := describeIncompatibility(o, c.promote); (why == "") != (c.fix == "") || !strings.Contains(fix, c.fix) {
			t.Errorf("%+v: %q, %q", c, why, fix)
		}
	}
}

// TestStopBeforeTheLogIsRead checks that Stop demotes a primary, whatever its monitor returns, even if the view
// names no owner. That is the view of a daemon that restarts without a leader, which must still take its
// primary down when the lease ends.
func TestStopBeforeTheLogIsRead(t *testing.T) {
	t.Parallel()
	for name, monitor := range map[string]string{
		"promoted":              "exit 8",
		"failed while promoted": "exit 9",
		"generic error":         "exit 1",
		"killed":                "kill -9 $$",
	} {
		t.Run(name, func(t *testing.T) {
			p := newPairFixture(t, `monitor) code=$(cat $D/code 2>/dev/null) || exit 7; if [ $code = 80 ]; then `+monitor+`; fi; exit $code ;;`)
			p.promoteNode1()
			p.setMonitorExitCode(80)
			p.log.withView(func(v *resources.View) { *v = resources.View{Self: "node1"} })
			p.log.down = true
			p.replica = newReplica(p.Agent, p.log)
			checkError(t, "stop", p.Stop(t.Context()), "")
			if code := p.readFile("code"); code != "0" {
				t.Errorf("the service was not demoted: monitor exit code %q, agent actions %q", code, p.readFile("did"))
			}
		})
	}
}

// TestCleanUpAfterBoot checks that a node that has just booted demotes a running primary, but leaves the
// remains of a crashed one to Tend. PAF reports such remains as failed and cannot stop them.
func TestCleanUpAfterBoot(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	p.setMonitorExitCode(codeFailedPromoted)
	checkError(t, "remains of a crash", p.CleanUp(t.Context()), "")
	p.checkActions("")
	p.setMonitorExitCode(8)
	checkError(t, "running primary", p.CleanUp(t.Context()), "")
	p.checkActions("pre-demote demote")
}

// TestCleanUpOfAKnownPrimary checks that CleanUp demotes a second primary that Tend has found, even if its
// monitor now fails.
func TestCleanUpOfAKnownPrimary(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	p.setOwner("node2", 7)
	p.setMonitorExitCode(8)
	if c := p.reconcileOnce(); !c.Primary {
		t.Fatalf("the primary was not found: %+v", c)
	}
	p.setMonitorExitCode(codeError)
	if checkError(t, "cleanup", p.CleanUp(t.Context()), ""); p.readFile("code") != "0" {
		t.Errorf("the service was not demoted; agent actions: %q", p.readFile("did"))
	}
}

// TestMonitorNamesTheRole checks that a recurring monitor receives the replica's role. Without it, sg_persist
// and mpathpersist do not change an existing score.
func TestMonitorNamesTheRole(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, `monitor) [ $OCF_RESKEY_CRM_meta_interval = 0 ] || echo "$OCF_RESKEY_CRM_meta_role" >$D/role
exit $(cat $D/code 2>/dev/null || echo 7) ;;`)
	p.setTestAttribute("node1", scorePrefix, "100")
	if p.reconcileOnce(); p.readFile("role") != "Slave" {
		t.Errorf("role passed to the monitor of a replica = %q, want Slave", p.readFile("role"))
	}
	p.promoteNode1()
	if checkError(t, "monitor", p.Monitor(t.Context()), ""); p.readFile("role") != "Master" {
		t.Errorf("role passed to the monitor of the primary = %q, want Master", p.readFile("role"))
	}
}

func (p *pairFixture) checkAnswer(want string, args ...string) {
	p.t.Helper()
	if got, code, err := p.Answer(p.t.Context(), "", args); got != want || code != 0 || err != nil {
		p.t.Errorf("%q: got %q, exit %d, %v; want %q", args, got, code, err, want)
	}
}

// TestNodeIDSurvivesAChangeOfNodes checks that a node keeps its ID and that no other node gets it. sg_persist
// and mpathpersist register the ID as their SCSI reservation key.
func TestNodeIDSurvivesAChangeOfNodes(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	p.checkAnswer("1\n", "crm_node", "-i")
	p.setTestAttribute("node2", nodeIDPrefix, "2")
	p.log.withView(func(v *resources.View) { v.Nodes[1] = resources.Peer{Name: "node0", Up: true} })
	p.checkAnswer("1\n", "crm_node", "-i")
	p.checkAnswer("1 node1 member\n3 node0 member\n", "crm_node", "-l")

	p.log.withView(func(v *resources.View) { v.Self = "node0" })
	p.checkAnswer("3\n", "crm_node", "-i")
	// This is the view of a restarted daemon without a leader.
	p.log.withView(func(v *resources.View) { *v = resources.View{Self: "node0"} })
	p.checkAnswer("3\n", "crm_node", "-i")
}

// TestClusterInfrastructure checks the cluster-infrastructure property. SAPHana lists the other nodes only if
// the property names a membership layer that it knows.
func TestClusterInfrastructure(t *testing.T) {
	t.Parallel()
	newPairFixture(t, "").checkAnswer("corosync", "get", "", "cluster-infrastructure", "forever", "")
}

func TestUntestedAgents(t *testing.T) {
	for agent, warns := range map[string]bool{"mssql:ag": true, "suse:SAPHana": true, "heartbeat:mysql": true, "heartbeat:redis": false, "site:own": false} {
		provider, name, _ := strings.Cut(agent, ":")
		if got := untestedWarning(state.OCFResource{Provider: provider, Agent: name}); (got != "") != warns {
			t.Errorf("%s: %q", agent, got)
		}
	}
}

// TestStopAfterUnfinishedPromotion checks that a monitor is not trusted while the server may still be on its way to become a primary.
func TestStopAfterUnfinishedPromotion(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*replica, context.Context) error{"Stop": (*replica).Stop, "CleanUp": (*replica).CleanUp} {
		t.Run(name, func(t *testing.T) {
			p := newPairFixture(t, `promote) echo $1 >>$D/did; kill -9 $$ ;;`)
			p.setOwner("node1", 7)
			p.setTestAttribute("node2", followsPrefix, "node1 7")
			checkError(t, "start", p.Start(t.Context(), 7, false), "promote")
			p.checkActions("pre-promote promote")

			p.replica = newReplica(p.Agent, p.log) // The daemon has been restarted.
			checkError(t, "stop", stop(p.replica, t.Context()), "")
			p.checkActions("pre-demote demote pre-stop stop")
			checkError(t, "second stop", stop(p.replica, t.Context()), "")
			p.checkActions("")
		})
	}
}

// TestStopAfterFailedPromotion checks that a replica keeps running only if its agent has refused the promotion.
func TestStopAfterFailedPromotion(t *testing.T) {
	t.Parallel()
	for code, wantRunning := range map[string]bool{"1": true, "0": false, "9": false} {
		p := newPairFixture(t, "promote) exit "+code+" ;;")
		p.setOwner("node1", 7)
		p.setTestAttribute("node2", followsPrefix, "node1 7")
		checkError(t, "start", p.Start(t.Context(), 7, false), "promote")
		checkError(t, "stop", p.Stop(t.Context()), "")
		if running := p.readFile("code") == "0"; running != wantRunning {
			t.Errorf("after promote has exited with %s, the replica is running: %t, want %t", code, running, wantRunning)
		}
	}
}
