//go:build integration && slow

package ocf

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

const (
	// serverTimeout bounds every operation, and serverRounds is the number of monitor rounds within which a condition
	// must become true.
	serverTimeout = 10 * time.Minute
	serverRounds  = 10
)

// serverCluster runs database servers under one of Debian's agents. It replaces the Raft log and the planner,
// so the test controls the order of all operations.
type serverCluster struct {
	*testing.T
	agent string
	nodes []*serverNode
	a, b  *serverNode // the first two nodes
	rows  int         // number of rows acknowledged so far
	// insert stores the row with the given number, and count returns the number of rows on a node.
	insert     func(n *serverNode, row int)
	count      func(n *serverNode) string
	isWritable func(n *serverNode) bool

	mu    sync.Mutex
	view  resources.View
	index uint64
}

// serverNode is a node of an serverCluster. It implements resources.Cluster.
type serverNode struct {
	c       *serverCluster
	name    ids.Node
	dir     string
	replica *replica
}

func (c *serverCluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *serverCluster) ctx() context.Context { return wait.Context(c, serverTimeout) }

func (c *serverCluster) commit(change func(v *resources.View)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	change(&c.view)
}

func (c *serverCluster) changePeer(name ids.Node, change func(*resources.Peer)) {
	c.commit(func(v *resources.View) {
		p := &v.Nodes[slices.IndexFunc(v.Nodes, func(p resources.Peer) bool { return p.Name == name })]
		was := p.Complete
		if change(p); p.Complete != was {
			v.Version = c.index
		}
	})
}

func (n *serverNode) View() resources.View {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	v := n.c.view
	v.Self, v.Nodes, v.Attributes = n.name, slices.Clone(v.Nodes), slices.Clone(v.Attributes)
	return v
}

func (n *serverNode) Exclude(_ context.Context, name ids.Node, why string, _ int64) error {
	n.c.Logf("%s leaves the in-sync set: %s", name, why)
	n.c.changePeer(name, func(p *resources.Peer) { p.Complete, p.Behind.Why = false, why })
	return nil
}

func (n *serverNode) Include(_ context.Context, name ids.Node, _ resources.View) error {
	n.c.Logf("%s joins the in-sync set", name)
	n.c.changePeer(name, func(p *resources.Peer) { p.Complete, p.Behind.Why = true, "" })
	return nil
}

func (n *serverNode) SetAttribute(_ context.Context, node ids.Node, name string, forever bool, value *string) error {
	n.c.commit(func(v *resources.View) {
		a := state.Attribute{Node: node, Name: name}
		if !forever {
			a.Boot = "boot"
		}
		v.Attributes = slices.DeleteFunc(v.Attributes, func(o state.Attribute) bool { o.Value = ""; return o == a })
		if value != nil {
			a.Value = *value
			v.Attributes = append(v.Attributes, a)
		}
	})
	return nil
}

func (n *serverNode) Ask(ctx context.Context, to ids.Node, args ...string) (string, error) {
	i := slices.IndexFunc(n.c.nodes, func(o *serverNode) bool { return o.name == to })
	out, _, err := n.c.nodes[i].replica.Answer(ctx, n.name, args)
	return out, err
}

func (n *serverNode) Command() []string {
	self, _ := os.Executable()
	return []string{self, relayArg, n.dir + "/relay"}
}

func (*serverNode) Wake()              {}
func (*serverNode) Tell(reason.Reason) {}

func (n *serverNode) other() *serverNode {
	if n == n.c.a {
		return n.c.b
	}
	return n.c.a
}

func (n *serverNode) others() []*serverNode {
	return slices.DeleteFunc(slices.Clone(n.c.nodes), func(o *serverNode) bool { return o == n })
}

func (n *serverNode) peer() resources.Peer { return n.View().Node(n.name) }

// serveRelay answers the calls that the agent makes to Pacemaker's tools.
func (n *serverNode) serveRelay(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		var args []string
		var reply relayReply
		if err = json.NewDecoder(conn).Decode(&args); err == nil {
			reply.Out, reply.Code, err = n.replica.Answer(context.Background(), "", args)
		}
		if err != nil {
			reply.Err = err.Error()
		}
		_ = errors.Join(json.NewEncoder(conn).Encode(reply), conn.Close()) // The tool reports a missing reply.
	}
}

// newServerCluster reruns the test in private namespaces and returns a cluster without nodes there. It returns nil in the outer run.
func newServerCluster(t *testing.T, agent string) *serverCluster {
	proctest.SkipUnlessInstalled(t, Root+"/resource.d/heartbeat/"+agent, "ip")
	if os.Geteuid() != 0 {
		t.Skip("needs root, because the agents call runuser")
	}
	t.Parallel()
	if !runInNamespaces(t) {
		return nil
	}
	enableLoopback(t)
	c := &serverCluster{T: t, agent: agent}
	c.view.Config = state.ResourceConfig{Copies: state.Promoted, StartTimeout: serverTimeout, MonitorTimeout: serverTimeout}
	// The agents replicate from the primary's host name.
	c.must(os.WriteFile("/run/hosts", []byte("127.0.0.1 localhost\n127.0.0.11 node1\n127.0.0.12 node2\n127.0.0.13 node3\n"), 0o644))
	c.must(unix.Mount("/run/hosts", "/etc/hosts", "", unix.MS_BIND, ""))
	return c
}

// addNode adds the next node. prepare installs its server and returns the agent's parameters.
func (c *serverCluster) addNode(prepare func(n *serverNode, id int) []state.Param) *serverNode {
	id, agent := len(c.nodes)+1, c.agent
	n := &serverNode{c: c, name: ids.Node(fmt.Sprint("node", id)), dir: fmt.Sprint("/run/node", id)}
	c.nodes = append(c.nodes, n)
	c.must(os.Mkdir(n.dir, 0o755))
	params := prepare(n, id)
	s := newDebianFixture(c.T)
	// Both nodes share a host name, and the agents read theirs from uname.
	c.must(proctest.WriteExecutable(filepath.Join(s.dirs.Shims, "uname"),
		[]byte("#!/bin/sh\nif [ \"$1\" = -n ]; then echo $PICKET_NODE; else exec /bin/uname \"$@\"; fi\n"), 0o755))
	a, err := New(Options{ID: ID("heartbeat", agent, string(n.name)), Provider: "heartbeat", Agent: agent, Instance: "db", Params: params,
		Node: n.name, Interval: time.Nanosecond, Places: s.dirs, Copies: state.Promoted, Cluster: n, Supervisor: s.supervisor})
	c.must(err)
	n.replica = newReplica(a, n)
	l, err := net.Listen("unix", n.dir+"/relay")
	c.must(err)
	go n.serveRelay(l)
	c.view.Nodes = append(c.view.Nodes, resources.Peer{Name: n.name, Up: true})
	c.Cleanup(func() {
		if log, _ := os.ReadFile(n.dir + "/log"); c.Failed() {
			c.Logf("%s: %+v\n%s", n.name, n.View(), log[max(0, len(log)-2000):])
		}
		c.must(errors.Join(a.Stop(c.ctx()), l.Close()))
	})
	return n
}

// reconcile calls Tend once and records the resulting status, as the state machine does.
func (n *serverNode) reconcile() {
	got := n.replica.Tend(n.c.ctx(), n.View())
	if was := n.peer().Copy; was.Is != got.Is || was.Why != got.Why {
		n.c.Logf("%s reports %s %s", n.name, got.Is, got.Why)
	}
	removable := slices.ContainsFunc(n.others(), func(o *serverNode) bool { return o.peer().Complete })
	n.c.changePeer(n.name, func(p *resources.Peer) {
		p.Copy = state.Copy{Is: got.Is, Why: got.Why, Primary: got.Primary, Origin: got.Origin, Score: got.Score}
		if got.Is == state.CopyLost && removable {
			p.Complete = false
		}
	})
}

// reconcileUntil reconciles all nodes, beginning with n, until the condition holds.
func (n *serverNode) reconcileUntil(what string, holds func() bool) {
	n.c.Helper()
	for range serverRounds {
		for _, m := range append([]*serverNode{n}, n.others()...) {
			if m.peer().Up {
				m.replica.lastFailureAt = m.replica.lastFailureAt.Add(-m.replica.restartDelay) // Skip the restart delay.
				m.reconcile()
			}
		}
		if holds() {
			return
		}
	}
	n.c.Fatalf("not after %d rounds of monitors: %s", serverRounds, what)
}

// isEligible reports whether the planner may assign the group to the node.
func (n *serverNode) isEligible() bool {
	p := n.peer()
	return p.Complete && p.Copy.Is == state.CopyReady
}

func (n *serverNode) promote() {
	n.c.Helper()
	n.c.commit(func(v *resources.View) { v.Owner, v.Epoch, v.Founded = n.name, ids.Epoch(n.c.index), true })
	n.c.must(n.replica.Start(n.c.ctx(), n.View().Epoch, false))
	for _, o := range n.c.nodes {
		if o.peer().Up && o.replica.clusterView().role(o.name) != "" && n.c.isWritable(o) != (o == n) {
			n.c.Fatalf("after the promotion of %s, %s is writable: %t", n.name, o.name, o != n)
		}
	}
}

// demote releases the group. The demoted node is monitored first, which lets the mariadb agent elect it again.
func (n *serverNode) demote() {
	n.c.Helper()
	n.c.must(n.replica.Stop(n.c.ctx()))
	n.c.commit(func(v *resources.View) { v.Owner, v.Epoch = "", 0 })
	n.reconcile()
	n.other().reconcile()
}

func (n *serverNode) write() {
	n.c.Helper()
	n.c.rows++
	n.c.insert(n, n.c.rows)
}

func (n *serverNode) hasAllRows() bool {
	return n.c.count(n) == fmt.Sprint(n.c.rows)
}

// awaitInSync waits until the replica is in the in-sync set, and checks that it receives a new write.
func (n *serverNode) awaitInSync() {
	n.c.Helper()
	n.reconcileUntil(string(n.name)+" is in sync", n.isEligible)
	n.other().write()
	wait.Until(n.c, serverTimeout, string(n.name)+" has all rows", n.hasAllRows)
}

// awaitReported waits until the replica has left the in-sync set and both nodes give the reason.
func (n *serverNode) awaitReported(why string) {
	n.c.Helper()
	n.reconcileUntil(string(n.name)+" is out of sync: "+why, func() bool {
		p := n.peer()
		return !p.Complete && p.Copy.Is == state.CopyFailed && strings.Contains(p.Copy.Why, why) && strings.Contains(p.Behind.Why, why)
	})
}

// takeOver promotes the node as soon as it is eligible, and checks that no row was lost.
func (n *serverNode) takeOver() {
	n.c.Helper()
	if !n.isEligible() {
		n.other().reconcileUntil(string(n.name)+" can be promoted", n.isEligible)
	}
	n.promote()
	if !n.hasAllRows() {
		n.c.Fatalf("%s was promoted without all rows", n.name)
	}
}

// claimants starts all servers and returns the nodes that claim to have the newest data.
func (c *serverCluster) claimants() string {
	c.Helper()
	c.a.reconcileUntil("all servers are ready", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *serverNode) bool { return n.peer().Copy.Is != state.CopyReady })
	})
	var origins []string
	for _, n := range c.nodes {
		n.reconcile()
		origins = append(origins, n.peer().Copy.Origin)
	}
	return strings.Join(slices.DeleteFunc(origins, func(s string) bool { return s == "" }), " ")
}

// firstStart checks which nodes claim the data, and then promotes n.
func (n *serverNode) firstStart(wantClaimants string) {
	n.c.Helper()
	if got := n.c.claimants(); got != wantClaimants {
		n.c.Fatalf("the data is claimed by %q, want %q", got, wantClaimants)
	}
	n.c.changePeer(n.name, func(p *resources.Peer) { p.Complete = true })
	n.promote()
}

// losePower kills the owner's server and ends its ownership, as fencing does.
func (n *serverNode) losePower() {
	n.c.Helper()
	n.killServer()
	n.c.changePeer(n.name, func(p *resources.Peer) { p.Up, p.Copy = false, state.Copy{} })
	n.c.commit(func(v *resources.View) {
		v.Owner, v.Epoch = "", 0
		v.Attributes = slices.DeleteFunc(v.Attributes, func(a state.Attribute) bool { return a.Node == n.name && a.Boot != "" })
	})
}

func (n *serverNode) killServer() {
	n.c.Helper()
	text, err := os.ReadFile(n.dir + "/pid")
	n.c.must(err)
	var pid int
	_, err = fmt.Sscan(string(text), &pid)
	n.c.must(err)
	n.c.must(unix.Kill(pid, unix.SIGKILL))
	wait.Until(n.c, serverTimeout, "the server is gone", func() bool { return unix.Kill(pid, 0) != nil })
}

// checkRefused checks that the node cannot be promoted even if the planner grants it the group.
func (n *serverNode) checkRefused(why string) {
	n.c.Helper()
	n.c.commit(func(v *resources.View) { v.Owner, v.Epoch = n.name, ids.Epoch(n.c.index) })
	checkError(n.c.T, "promotion", n.replica.Start(n.c.ctx(), n.View().Epoch, false), why)
	n.c.must(n.replica.Stop(n.c.ctx()))
	n.c.commit(func(v *resources.View) { v.Owner, v.Epoch = "", 0 })
}
