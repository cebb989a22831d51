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

// memoryLog is the log as node1 sees it, with node2 beside it. Its command prints what it is asked.
type memoryLog struct {
	mu      sync.Mutex
	view    resources.View
	entries []string
	down    bool
}

func (l *memoryLog) with(do func(v *resources.View)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do(&l.view)
}

func (l *memoryLog) View() (v resources.View) {
	l.with(func(now *resources.View) {
		v = *now
		v.Nodes, v.Attributes = slices.Clone(v.Nodes), slices.Clone(v.Attributes)
	})
	return v
}

func (l *memoryLog) commit(entry string, do func(v *resources.View)) (err error) {
	l.with(func(v *resources.View) {
		if l.down {
			err = errors.New("no majority")
			return
		}
		l.entries = append(l.entries, entry)
		do(v)
	})
	return err
}

func (l *memoryLog) Exclude(_ context.Context, n ids.Node, _ string, _ int64) error {
	return l.commit("exclude "+string(n), func(v *resources.View) { v.Nodes[1].Complete = false })
}

func (l *memoryLog) Include(_ context.Context, n ids.Node, _ resources.View) error {
	return l.commit("include "+string(n), func(v *resources.View) { v.Nodes[1].Complete = true })
}

func (l *memoryLog) SetAttribute(_ context.Context, n ids.Node, name string, forever bool, value *string) error {
	if old, ok := (board{View: l.View()}).attribute(n, name, forever); ok == (value != nil) && (!ok || old == *value) {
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

func (*memoryLog) Ask(context.Context, ids.Node, ...string) (string, error) { return "", nil }
func (*memoryLog) Command() []string                                        { return []string{"echo", "it's"} }
func (*memoryLog) Wake()                                                    {}
func (*memoryLog) Tell(reason.Reason)                                       {}

// roles is an agent whose monitor ends with the code in a file.
const roles = `meta-data) echo '<resource-agent name="Fake"><actions><action name="start"/><action name="stop"/><action name="monitor"/>
<action name="promote"/><action name="demote"/><action name="notify"/></actions></resource-agent>' ;;
notify) echo "$OCF_RESKEY_CRM_meta_notify_type-$OCF_RESKEY_CRM_meta_notify_operation" >>$D/did ;;
monitor) exit $(cat $D/code 2>/dev/null || echo 7) ;;
start | demote) echo $1 >>$D/did; echo 0 >$D/code ;;
promote) echo $1 >>$D/did; echo 8 >$D/code ;;
stop) echo $1 >>$D/did; rm -f $D/code ;;
`

type pair struct {
	*stage
	*replica
	log *memoryLog
}

// newPair has both nodes in the set, and the copy of node1 started.
func newPair(t *testing.T, cases string) *pair {
	p := &pair{stage: newStage(t), log: &memoryLog{view: resources.View{Self: "node1", Founded: true, Version: 5,
		Nodes: []resources.Peer{{Name: "node1", Up: true, Complete: true}, {Name: "node2", Up: true, Complete: true}}}}}
	a := p.agent(cases + "\n" + roles)
	a.opt.Copies, a.opt.Cluster, a.opt.Interval = state.Promoted, p.log, time.Nanosecond
	p.replica = newReplica(a, p.log)
	p.is("node2", roleOf, unpromotedRole)
	p.tended()
	p.tended()
	p.did("start post-start")
	return p
}

func (p *pair) is(n ids.Node, of, value string) {
	p.t.Helper()
	wants(p.t, of, p.log.SetAttribute(p.t.Context(), n, of+"one", false, &value), "")
}

func (p *pair) tended() resources.ReplicaStatus { return p.Tend(p.t.Context(), p.log.View()) }

func (p *pair) owner(n ids.Node, epoch ids.Epoch) {
	p.log.with(func(v *resources.View) { v.Owner, v.Epoch = n, epoch })
}

// lead promotes node1, and has node2 follow.
func (p *pair) lead() {
	p.t.Helper()
	p.owner("node1", 7)
	p.is("node2", followsOf, "node1 7")
	p.is("node2", scoreOf, "100")
	wants(p.t, "start", p.Start(p.t.Context(), 7, false), "")
	p.did("pre-promote promote post-promote")
	p.log.entries = nil
}

// did checks what the agent was told since it was last asked, and wrote what the log was.
func (p *pair) did(want string) {
	p.t.Helper()
	if got := strings.Join(strings.Fields(p.read("did")), " "); got != want {
		p.t.Errorf("the agent did %q, want %q", got, want)
	}
	_ = os.Remove(filepath.Join(p.places.Tmp, "did"))
}

func (p *pair) wrote(want ...string) {
	p.t.Helper()
	if !slices.Equal(p.log.entries, want) {
		p.t.Errorf("the log has %q, want %q", p.log.entries, want)
	}
	p.log.entries = nil
}

func (p *pair) ends(code int) {
	p.t.Helper()
	wants(p.t, "code", os.WriteFile(filepath.Join(p.places.Tmp, "code"), []byte(strconv.Itoa(code)), 0o644), "")
}

func TestANodeThatWasAwayIsToldOnce(t *testing.T) {
	t.Parallel()
	p := newPair(t, "")
	p.owner("node2", 7)
	p.is("node2", roleOf, "node2 7")
	p.tended()
	_, _, err := p.Answer(t.Context(), "node2", []string{"post", "", ""})
	wants(t, "notification", err, "")
	p.did("post-promote")

	p.owner("", 0)
	p.log.with(func(v *resources.View) { v.Nodes[1].Up = false })
	p.tended()
	p.tended()
	p.did("post-demote post-stop")
}

func TestTheSetIsLeftBeforeAScoreIs(t *testing.T) {
	t.Parallel()
	p := newPair(t, "")
	p.lead()
	take := func() error {
		_, _, err := p.Answer(t.Context(), "", []string{"set", "node2", "master-one", "reboot", "-INFINITY"})
		return err
	}
	p.log.down = true
	wants(t, "without a majority", take(), "no majority")
	p.log.down = false
	wants(t, "with one", take(), "")
	p.tended()
	p.wrote("exclude node2", "node2 master-one")
	p.is("node2", scoreOf, "100")
	p.tended()
	p.wrote("node2 master-one", "include node2")
}

func TestAScoreThatWasLeftBehindCountsForNothing(t *testing.T) {
	t.Parallel()
	p := newPair(t, "")
	p.lead()
	p.log.with(func(v *resources.View) { v.Nodes[1].Up = false })
	if mon := p.board().crmMon(); !strings.Contains(mon, `<node name="node2" id="2" online="true"`) {
		t.Errorf("a node of the set is no member:\n%s", mon)
	}
	p.tended()
	p.wrote("exclude node2", "node2 master-one")
	p.log.with(func(v *resources.View) { v.Nodes[1].Up = true })
	p.tended()
	p.wrote()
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
			p := newPair(t, c.agent)
			p.lead()
			wants(t, "stop", p.Stop(t.Context()), "")
			p.did(c.did)
			wants(t, "second stop", p.Stop(t.Context()), "")
			p.did("")
		})
	}
}

// The agent pgsqlms refuses a promotion in favor of any replica that its pre-promote notification lists as active.
func TestReplicasInPrePromoteNotification(t *testing.T) {
	t.Parallel()
	const agent = `notify) echo "$OCF_RESKEY_CRM_meta_notify_type-$OCF_RESKEY_CRM_meta_notify_operation" >>$D/did
echo "$OCF_RESKEY_CRM_meta_notify_active_uname" >$D/$OCF_RESKEY_CRM_meta_notify_type-$OCF_RESKEY_CRM_meta_notify_operation ;;`
	demote := func(p *pair) {
		p.lead()
		wants(p.t, "stop", p.Stop(p.t.Context()), "")
		p.owner("", 0)
	}
	for name, c := range map[string]struct {
		before func(*pair)
		want   string
	}{
		"in-sync peer": {func(*pair) {}, "node1 node2"},
		"out-of-sync peer": {func(p *pair) {
			p.log.with(func(v *resources.View) { v.Nodes[1].Complete = false })
		}, "node1"},
		"last primary": {demote, "node1"},
		"crashed primary": {func(p *pair) {
			p.lead()
			p.ends(codeFailedPromoted)
			wants(p.t, "monitor", p.Monitor(p.t.Context()), "failed while promoted")
			wants(p.t, "stop", p.Stop(p.t.Context()), "")
		}, "node1 node2"},
		"restarted since the demotion": {func(p *pair) {
			demote(p)
			wants(p.t, "halt", p.Halt(p.t.Context()), "")
			p.tended()
			p.tended()
		}, "node1 node2"},
		"peer announced a promotion": {func(p *pair) {
			demote(p)
			_, _, err := p.Answer(p.t.Context(), "node2", []string{"pre", "promote", ""})
			wants(p.t, "notification", err, "")
		}, "node1 node2"},
		"peer was promoted": {func(p *pair) {
			demote(p)
			p.owner("node2", 8)
			p.is("node2", roleOf, "node2 8")
			p.tended()
			p.is("node2", roleOf, unpromotedRole)
		}, "node1 node2"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, agent)
			c.before(p)
			p.owner("node1", 9)
			wants(t, "start", p.Start(t.Context(), 9, false), "")
			if got := p.read("pre-promote"); got != c.want {
				t.Errorf("pre-promote lists %q as active, want %q", got, c.want)
			}
			if got := p.read("post-promote"); got != "node1 node2" {
				t.Errorf("post-promote lists %q as active, want both nodes", got)
			}
		})
	}
}

func TestADemotionNeedsNoMajority(t *testing.T) {
	t.Parallel()
	p := newPair(t, "")
	p.lead()
	p.log.down = true
	wants(t, "stop", p.Stop(t.Context()), "")
	if code := p.read("code"); code != "0" {
		t.Errorf("its monitor ends with %q", code)
	}
}

func TestMonitorOfAPrimary(t *testing.T) {
	t.Parallel()
	p := newPair(t, "")
	p.lead()
	for code, want := range map[int]string{8: "", 191: "", 9: "(failed while promoted)", 7: "(not running)"} {
		p.ends(code)
		wants(t, fmt.Sprint("code ", code), p.Monitor(t.Context()), want)
	}
	p.ends(190)
	wants(t, "code 190", p.Monitor(t.Context()), "is not promoted")
	p.log.with(func(v *resources.View) { v.Nodes[1].Copy.Is = state.CopyReady })
	wants(t, "after a crash", p.Start(t.Context(), 7, false), "lost writes that the replica on node2 has")
}

func TestACopyStartsAfterItsClones(t *testing.T) {
	t.Parallel()
	p := newPair(t, "")
	wants(t, "halt", p.Halt(t.Context()), "")
	_ = os.Remove(filepath.Join(p.places.Tmp, "did"))
	p.log.with(func(v *resources.View) { v.Awaits = "ocf:topology" })
	for range 3 {
		if c := p.tended(); c.Is != state.CopyBusy || c.Why != "the replica is waiting for ocf:topology" {
			t.Errorf("it is %+v", c)
		}
	}
	p.did("")
	p.log.with(func(v *resources.View) { v.Awaits = "" })
	p.tended()
	p.tended()
	p.did("start post-start")
}

func TestThePauseBetweenStartsGrows(t *testing.T) {
	t.Parallel()
	p := newPair(t, `start) [ ! -e $D/broken ] || exit 1; echo $1 >>$D/did; echo 0 >$D/code ;;`)
	wants(t, "break", os.WriteFile(filepath.Join(p.places.Tmp, "broken"), nil, 0o644), "")
	p.ends(1)
	for _, want := range []time.Duration{firstPause, 2 * firstPause, 4 * firstPause} {
		if c := p.tended(); c.Is != state.CopyFailed || p.pause != want {
			t.Errorf("it is %+v with a pause of %s, want %s", c, p.pause, want)
		}
		p.since = p.since.Add(-p.pause)
	}
}

func TestWhoIsReady(t *testing.T) {
	score := func(n ids.Node, s string) state.Attribute {
		return state.Attribute{Node: n, Name: "master-one", Value: s}
	}
	runs := func(n ids.Node) state.Attribute {
		return state.Attribute{Node: n, Name: roleOf + "one", Boot: "b", Value: unpromotedRole}
	}
	for name, c := range map[string]struct {
		owner    ids.Node
		accepted uint64
		has      []state.Attribute
		want     string
	}{
		"no score beside a primary": {owner: "a", want: "ready 0 "},
		"no score and no primary":   {want: "busy 0 "},
		"banned":                    {owner: "a", has: []state.Attribute{score("b", "-INFINITY")}, want: "busy 0 "},
		"chosen by an operator":     {accepted: 5, has: []state.Attribute{score("b", "-INFINITY")}, want: "ready 0 "},
		"best":                      {has: []state.Attribute{runs("a"), runs("b"), score("a", "5"), score("b", "INFINITY")}, want: "ready 1000000 b"},
		"second of equals":          {has: []state.Attribute{runs("a"), runs("b"), score("a", "5"), score("b", "5")}, want: "ready 5 "},
		"faster than the other":     {has: []state.Attribute{runs("b"), score("b", "5")}, want: "ready 5 "},
	} {
		is := board{resources.View{Self: "b", Owner: c.owner, Version: 5, Accepted: c.accepted, Attributes: c.has,
			Nodes: []resources.Peer{{Name: "a"}, {Name: "b", Complete: true}}}, "one"}.copy()
		if got := fmt.Sprint(is.Is, " ", is.Score, " ", is.Origin); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestANumberThatKeepsChangingIsDamped(t *testing.T) {
	t.Parallel()
	p := newPair(t, "")
	p.lead()
	p.tools.monitors(true)
	for n := 1; n <= 100; n++ {
		_, _, err := p.Answer(t.Context(), "", []string{"set", "node2", "lag", "reboot", strconv.Itoa(n)})
		got, _, _ := p.Answer(t.Context(), "", []string{"get", "node2", "lag", "reboot", ""})
		if err != nil || got != strconv.Itoa(n) {
			t.Fatalf("it has set %d, and reads %q: %v", n, got, err)
		}
	}
	p.wrote("node2 lag", "node2 lag", "node2 lag")
	_, _, err := p.Answer(t.Context(), "", []string{"set", "node2", "lag", "reboot", "0"})
	wants(t, "0", err, "")
	p.wrote("node2 lag")
}

func TestAnAgentThatCannotPromoteIsRefused(t *testing.T) {
	t.Parallel()
	a := newStage(t).agent("", port)
	a.opt.Copies = state.Promoted
	if o := a.Examine(t.Context()); o == nil || !o.Sure || !strings.Contains(o.Text, "remove 'promote: true'") {
		t.Errorf("it finds %+v", o)
	}
}

func TestUnfitAgents(t *testing.T) {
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
		if why, fix := unfit(o, c.promote); (why == "") != (c.fix == "") || !strings.Contains(fix, c.fix) {
			t.Errorf("%+v: %q, %q", c, why, fix)
		}
	}
}

// A daemon that restarts without a leader has not read the log, so its view names no owner. It must still take its
// primary down when the lease ends, whatever the agent's monitor answers.
func TestStopBeforeTheLogIsRead(t *testing.T) {
	t.Parallel()
	for name, monitor := range map[string]string{
		"promoted":              "exit 8",
		"failed while promoted": "exit 9",
		"generic error":         "exit 1",
		"killed":                "kill -9 $$",
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, `monitor) code=$(cat $D/code 2>/dev/null) || exit 7; if [ $code = 80 ]; then `+monitor+`; fi; exit $code ;;`)
			p.lead()
			p.ends(80)
			p.log.with(func(v *resources.View) { *v = resources.View{Self: "node1"} })
			p.log.down = true
			p.replica = newReplica(p.Agent, p.log)
			wants(t, "stop", p.Stop(t.Context()), "")
			if code := p.read("code"); code != "0" {
				t.Errorf("the service was not demoted: its state is %q, and the agent did %q", code, p.read("did"))
			}
		})
	}
}

// PAF reports the remains of a crashed primary as failed and cannot stop them. A node that has just booted leaves them to
// Tend, but it demotes a primary that runs.
func TestCleanUpAfterBoot(t *testing.T) {
	t.Parallel()
	p := newPair(t, "")
	p.ends(codeFailedPromoted)
	wants(t, "remains of a crash", p.CleanUp(t.Context()), "")
	p.did("")
	p.ends(8)
	wants(t, "running primary", p.CleanUp(t.Context()), "")
	p.did("pre-demote demote")
}

// Once Tend has found a second primary, a monitor that fails does not show that it is gone.
func TestCleanUpOfAKnownPrimary(t *testing.T) {
	t.Parallel()
	p := newPair(t, "")
	p.owner("node2", 7)
	p.ends(8)
	if c := p.tended(); !c.Primary {
		t.Fatalf("the primary was not found: %+v", c)
	}
	p.ends(codeError)
	if wants(t, "cleanup", p.CleanUp(t.Context()), ""); p.read("code") != "0" {
		t.Errorf("the service was not demoted; the agent did %q", p.read("did"))
	}
}

// sg_persist and mpathpersist change an existing score only if a recurring monitor names the role.
func TestMonitorNamesTheRole(t *testing.T) {
	t.Parallel()
	p := newPair(t, `monitor) [ $OCF_RESKEY_CRM_meta_interval = 0 ] || echo "$OCF_RESKEY_CRM_meta_role" >$D/role
exit $(cat $D/code 2>/dev/null || echo 7) ;;`)
	p.is("node1", scoreOf, "100")
	if p.tended(); p.read("role") != "Slave" {
		t.Errorf("the role of a replica is %q", p.read("role"))
	}
	p.lead()
	if wants(t, "monitor", p.Monitor(t.Context()), ""); p.read("role") != "Master" {
		t.Errorf("the role of the primary is %q", p.read("role"))
	}
}

func (p *pair) answers(want string, args ...string) {
	p.t.Helper()
	if got, code, err := p.Answer(p.t.Context(), "", args); got != want || code != 0 || err != nil {
		p.t.Errorf("%q: got %q, exit %d, %v; want %q", args, got, code, err, want)
	}
}

// sg_persist and mpathpersist register the node ID as their SCSI reservation key, so no other node may get it.
func TestNodeIDSurvivesAChangeOfNodes(t *testing.T) {
	t.Parallel()
	p := newPair(t, "")
	p.answers("1\n", "crm_node", "-i")
	p.is("node2", nodeIDOf, "2")
	p.log.with(func(v *resources.View) { v.Nodes[1] = resources.Peer{Name: "node0", Up: true} })
	p.answers("1\n", "crm_node", "-i")
	p.answers("1 node1 member\n3 node0 member\n", "crm_node", "-l")

	p.log.with(func(v *resources.View) { v.Self = "node0" })
	p.answers("3\n", "crm_node", "-i")
	p.log.with(func(v *resources.View) { *v = resources.View{Self: "node0"} }) // a restarted daemon without a leader
	p.answers("3\n", "crm_node", "-i")
}

// SAPHana lists the other nodes only if this property names a membership layer that it knows.
func TestClusterInfrastructure(t *testing.T) {
	t.Parallel()
	newPair(t, "").answers("corosync", "get", "", "cluster-infrastructure", "forever", "")
}

func TestUntestedAgents(t *testing.T) {
	for agent, warns := range map[string]bool{"suse:SAPHana": true, "heartbeat:mysql": true, "heartbeat:redis": false, "site:own": false} {
		provider, name, _ := strings.Cut(agent, ":")
		if got := untested(state.OCFResource{Provider: provider, Agent: name}); (got != "") != warns {
			t.Errorf("%s: %q", agent, got)
		}
	}
}
