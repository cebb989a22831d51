//go:build integration

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// rootDir returns the directory that holds the machine's configuration and state.
func (m *testMachine) rootDir() string { return filepath.Dir(m.paths.StateDir) }

// TestInterruptedBootstrap kills the first daemon at each stage of bootstrapping a cluster and checks that the
// bootstrap still completes exactly once.
func TestInterruptedBootstrap(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	m := tc.machines[0]
	if _, err := members.Init(t.Context(), m.initOptions("prod")); err != nil {
		t.Fatal(err)
	}
	bootstrapFile := filepath.Join(m.paths.StateDir, "bootstrap.json")
	copied, err := os.ReadFile(bootstrapFile)
	if err != nil {
		t.Fatal(err)
	}
	stages := []func(n *Node) bool{
		func(*Node) bool { return true },
		func(n *Node) bool { return n.raft.Bootstrapped() },
		func(n *Node) bool { return n.raft.IsLeader() },
		func(n *Node) bool { s := n.replica.State(); return s.Node("node1") != nil },
		func(n *Node) bool { s := n.replica.State(); return len(s.Tokens) > 0 },
		func(*Node) bool { _, err := os.Stat(bootstrapFile); return err != nil },
	}
	for i, reached := range stages {
		m.start()
		eventually(t, waitTimeout, fmt.Sprintf("stage %d of the founding", i), func() bool { return reached(m.runningNode()) })
		m.crash()
	}
	// Simulate a crash before the removal of the file reached the disk.
	if err := os.WriteFile(bootstrapFile, copied, 0o600); err != nil {
		t.Fatal(err)
	}
	m.start()
	eventually(t, waitTimeout, "the founding is complete", func() bool {
		_, err := os.Stat(bootstrapFile)
		s := m.runningNode().replica.State()
		return err != nil && s.Node("node1") != nil && !s.Node("node1").Up.IsZero()
	})
	s := m.runningNode().replica.State()
	var f struct {
		TokenHash string `json:"token_hash"`
		Expires   int64  `json:"expires"`
	}
	if err := json.Unmarshal(copied, &f); err != nil {
		t.Fatal(err)
	}
	if len(s.Nodes) != 1 || len(s.Tokens) != 1 || s.Tokens[0].Hash != f.TokenHash || s.Tokens[0].Expires != f.Expires {
		t.Errorf("after repeated bootstraps: got %d nodes and tokens %+v, want one node and the original token", len(s.Nodes), s.Tokens)
	}
}

// parseJoinCommand fills the machine's name and address into a printed join command and converts the command to
// options.
func parseJoinCommand(t *testing.T, m *testMachine, command string) config.JoinOptions {
	t.Helper()
	words := strings.Fields(strings.NewReplacer("NAME", m.name, "ADDRESS", m.addr.String()).Replace(command))
	if len(words) < 4 || words[0] != "picket" || words[1] != "join" {
		t.Fatalf("malformed join command %q", command)
	}
	o := config.JoinOptions{Paths: m.paths, Role: config.RoleMember, Port: config.DefaultPort, NoStart: true}
	var links []string
	for i := 3; i+1 < len(words); i += 2 {
		switch words[i] {
		case "--token":
			o.Token = words[i+1]
		case "--name":
			o.Name = words[i+1]
		case "--link":
			links = append(links, words[i+1])
		case "--port":
			if _, err := fmt.Sscan(words[i+1], &o.Port); err != nil {
				t.Fatal(err)
			}
		default:
			t.Fatalf("join command %q has the unexpected argument %q", command, words[i])
		}
	}
	var err error
	if o.Links, err = config.ParseLinks(links); err != nil {
		t.Fatal(err)
	}
	if o.Addrs, err = config.ParseJoinAddrs(words[2], o.Port); err != nil {
		t.Fatal(err)
	}
	return o
}

// TestThirdNodeMakesVoters checks that the printed join command works, that a second node becomes a voter only
// together with a third, and that a witness node votes but is never given a group.
func TestThirdNodeMakesVoters(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.machines[2].role = config.RoleWitness
	res := tc.bootstrap("prod")
	first, second, witness := tc.machines[0], tc.machines[1], tc.machines[2]
	got, err := members.Join(t.Context(), parseJoinCommand(t, second, res.JoinCommand))
	if err != nil {
		t.Fatal(err)
	}
	if got.Cluster != "prod" || got.ClusterID != res.ClusterID {
		t.Errorf("joined %+v, wanted cluster prod with id %s", got, res.ClusterID)
	}
	voters := func() (n int) {
		list, _, err := first.runningNode().raft.Servers()
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range list {
			if s.Voter {
				n++
			}
		}
		return n
	}
	second.start()
	eventually(t, waitTimeout, "node2 is up and caught up", func() bool {
		s := second.runningNode().replica.State()
		list, _, err := first.runningNode().raft.Servers()
		return err == nil && len(list) == 2 && s.Node("node2") != nil && !s.Node("node2").Up.IsZero()
	})
	for range 60 { // Watch for a third of a second, in which the leader plans about a dozen times.
		if n := voters(); n != 1 {
			t.Fatalf("%d voters with two nodes: the loss of either one would stop the cluster", n)
		}
		<-time.After(5 * time.Millisecond)
	}
	tc.join(witness)
	tc.waitForVoters(3)

	tc.apply(tc.clusterFile("prod", "web"))
	tc.waitForGroup("web", first)
	first.mustOperate(control.Operation{Kind: "node-standby", Node: "node1"})
	tc.waitForGroup("web", second)
	first.mustOperate(control.Operation{Kind: "node-standby", Node: "node2"})
	eventually(t, waitTimeout, "nobody runs the group", func() bool { s := first.runningNode().replica.State(); return s.Group("web").Epoch == 0 })
	var e control.Explanation
	eventually(t, waitTimeout, "it is said why", func() bool {
		e, err = first.client.Why(t.Context(), "web")
		return err == nil && e.Code == "NO_CANDIDATE"
	})
	for _, s := range []string{"node1", "node2", "node3"} {
		if !slices.ContainsFunc(e.Lines, func(l control.WhyLine) bool { return l.Name == s && l.Verdict == "excluded" && l.Text != "" }) {
			t.Errorf("why web does not explain why %s is excluded: %+v", s, e.Lines)
		}
	}
	if _, err := first.operate(control.Operation{Kind: "group-move", Group: "web", To: "node3"}); control.ExitCode(err) != control.ExitRefused {
		t.Errorf("moving a group to the witness: got error %v, want ExitRefused", err)
	}
	first.mustOperate(control.Operation{Kind: "node-online", Node: "node2"})
	tc.waitForGroup("web", second)
	if s := tc.waitForSameState(); s.Group("web").Owner.Node == "node3" {
		t.Error("the witness is the active node of a group")
	}
}

// startCuttingProxy starts a proxy for one join and returns its address. The proxy closes the connection once
// the cluster has admitted the node, before the response gets through.
func startCuttingProxy(t *testing.T, to netip.AddrPort, admitted func() bool) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() { l.Close(); <-done })
	go func() {
		defer close(done)
		in, err := l.Accept()
		if err != nil {
			return
		}
		defer in.Close()
		out, err := net.Dial("tcp", to.String())
		if err != nil {
			return
		}
		defer out.Close()
		go func() { _, _ = io.Copy(out, in); out.Close() }()
		buf := make([]byte, 64<<10)
		for {
			n, err := out.Read(buf)
			if err != nil || admitted() {
				return
			}
			if _, err := in.Write(buf[:n]); err != nil {
				return
			}
		}
	}()
	return l.Addr().(*net.TCPAddr).AddrPort()
}

// startNonTLSServer starts a server that greets each connection with something other than TLS, and returns its
// address.
func startNonTLSServer(t *testing.T) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() { l.Close(); <-done })
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, "220 mail.example.com ESMTP\r\n")
			c.Close()
		}
	}()
	return l.Addr().(*net.TCPAddr).AddrPort()
}

func mistype(token string) string {
	b := []byte(token)
	i := len(b) / 4
	if b[i] == 'a' {
		b[i] = 'b'
	} else {
		b[i] = 'a'
	}
	return string(b)
}

// backOffIfBusy reports whether err means that the cluster has too many concurrent joins. If so, it first waits
// briefly.
func backOffIfBusy(err error) bool {
	if err == nil || !strings.Contains(err.Error(), "too many concurrent join requests") {
		return false
	}
	<-time.After(200 * time.Millisecond)
	return true
}

// joinWithRetry joins the cluster and retries for as long as the cluster has too many concurrent joins.
func joinWithRetry(t *testing.T, o config.JoinOptions) (config.JoinResult, error) {
	for {
		if res, err := members.Join(timeoutContext(t, waitTimeout), o); !backOffIfBusy(err) {
			return res, err
		}
	}
}

// TestRefusedJoins checks the error of each kind of failed join, its effect on the token, and that it leaves no
// unexpected files behind.
func TestRefusedJoins(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.bootstrap("prod")
	first, second, third := tc.machines[0], tc.machines[1], tc.machines[2]
	n := first.runningNode()
	mint := func(expires time.Time) string {
		tok, err := pki.NewToken(n.ca.Fingerprint(), time.Hour, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if !expires.IsZero() {
			if _, err := n.cluster.Propose(t.Context(), state.TokenMint{Hash: tok.Hash, Expires: expires.UnixMilli(), By: "test"}); err != nil {
				t.Fatal(err)
			}
		}
		return tok.Text
	}
	later := time.Now().Add(time.Hour)
	otherCA, err := pki.NewClusterCA("prod", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := pki.NewToken(otherCA.Fingerprint(), time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	used := mint(later)
	if _, err := joinWithRetry(t, second.joinOptions(first, used)); err != nil {
		t.Fatal(err)
	}
	second.start()
	eventually(t, waitTimeout, "node2 is up", func() bool { s := n.replica.State(); return !s.Node("node2").Up.IsZero() })

	admitted := func() bool { s := n.replica.State(); return s.Node("node3") != nil }
	type fate int
	const (
		stays fate = iota
		ended
		spent // The cluster admitted the node before the join failed.
	)
	for _, c := range []struct {
		name, want string
		token      fate
		f          func(o *config.JoinOptions)
	}{
		{"mistyped", "mistyped", stays, func(o *config.JoinOptions) { o.Token = mistype(mint(later)) }},
		{"empty", "token is empty", stays, func(o *config.JoinOptions) { o.Token = "" }},
		{"other cluster", "use a token created by this cluster", stays, func(o *config.JoinOptions) { o.Token = foreign.Text }},
		{"unknown secret", "not created by this cluster", stays, func(o *config.JoinOptions) { o.Token = mint(time.Time{}) }},
		{"expired", "it has expired", stays, func(o *config.JoinOptions) { o.Token = mint(time.Now()) }},
		{"used twice", "it was already used by node2", stays, func(o *config.JoinOptions) { o.Token = used }},
		{"name taken", "running: it is sending heartbeats; choose a different --name", ended, func(o *config.JoinOptions) { o.Name = "node2" }},
		{"its own place, too soon", "otherwise choose a different --name; the token is still valid", stays, func(o *config.JoinOptions) {
			o.Name, o.Links = "node2", second.links()
		}},
		{"revoked", "it was revoked by root(uid 0)", stays, func(o *config.JoinOptions) {
			a := first.mustOperate(control.Operation{Kind: "token-create"})
			listed := func() bool {
				return slices.ContainsFunc(first.mustOperate(control.Operation{Kind: "token-list"}).Tokens, func(t control.Token) bool { return t.ID == a.TokenID })
			}
			before := listed()
			if first.mustOperate(control.Operation{Kind: "token-revoke", Text: a.TokenID}); !before || listed() {
				t.Errorf("token listed before revocation: %t, after: %t; want true, false", before, listed())
			}
			o.Token = a.Token
		}},
		{"the leader's name", "running: it is the leader; choose a different --name", ended, func(o *config.JoinOptions) { o.Name = "node1" }},
		{"address taken", "(node node1) already exists", ended, func(o *config.JoinOptions) { o.Links = first.links() }},
		{"bad name", "node name", stays, func(o *config.JoinOptions) { o.Name = "Node Three" }},
		{"bad role", "role", ended, func(o *config.JoinOptions) { o.Role = "king" }},
		{"unreachable", "no cluster node is reachable", stays, func(o *config.JoinOptions) {
			o.Addrs = []netip.AddrPort{netip.AddrPortFrom(first.addr, freeport.Find(t))}
		}},
		{"not picket", "is not a picket node", stays, func(o *config.JoinOptions) { o.Addrs = []netip.AddrPort{startNonTLSServer(t)} }},
		{"interrupted", "rerun the command with the same token", spent, func(o *config.JoinOptions) {
			o.Addrs = []netip.AddrPort{startCuttingProxy(t, o.Addrs[0], admitted)}
		}},
		{"no room for the node file", "write the node configuration", spent, func(o *config.JoinOptions) {
			o.ConfigPath = filepath.Join(third.passwordFile, "node.yaml") // The path is below a regular file.
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var o config.JoinOptions
			var tokens []state.Token
			var err error
			before := clustertest.SnapshotDir(t, third.rootDir())
			// Rebuild the options for each attempt, because a cutting proxy accepts only one connection.
			for again := true; again; again = backOffIfBusy(err) {
				o = third.joinOptions(first, mint(later))
				c.f(&o)
				tokens = n.replica.State().Tokens
				_, err = members.Join(t.Context(), o)
			}
			clustertest.RequireError(t, errors.New(withoutInvokers(fmt.Sprint(err))), c.want)
			if c.token == spent { // The key is kept, so that the same command can be repeated.
				key := filepath.Join(third.paths.StateDir, "joining.json")
				if err := os.Remove(key); err != nil {
					t.Error(err)
				}
				if err := os.Remove(third.paths.StateDir); err != nil {
					t.Error(err)
				}
			}
			if d := cmp.Diff(before, clustertest.SnapshotDir(t, third.rootDir())); d != "" {
				t.Errorf("a refused join left files behind: %s", d)
			}
			if d := cmp.Diff(tokens, n.replica.State().Tokens); c.token == stays && d != "" {
				t.Errorf("a refused join used up a token: %s", d)
			}
			if c.token == ended {
				clustertest.RequireError(t, err, "; the token was revoked: create a new one with picket token create")
				_, err = joinWithRetry(t, third.joinOptions(first, o.Token))
				clustertest.RequireError(t, err, "it was revoked by a refused join")
			}
			if c.token != spent && admitted() {
				t.Error("a refused join admitted the node")
			}
		})
	}
	if _, err := joinWithRetry(t, third.joinOptions(first, mint(later))); err != nil {
		t.Fatalf("a valid join after the refused ones failed: %v", err)
	}
	third.start()
	tc.waitForVoters(3)
	s := tc.waitForSameState()
	if got := s.Node(ids.Node("node3")).Links[0].Addr; got != third.addr.String() {
		t.Errorf("node3 is registered with the wrong address %s", got)
	}
}
