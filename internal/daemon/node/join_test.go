//go:build integration

package node

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// killedJoinEnv is the environment variable that makes the test binary run runKilledJoin. Its value has the
// form "STEP JSON".
const killedJoinEnv = "PICKET_NODE_TEST_DYING_JOIN"

// runKilledJoin joins a cluster with the options in spec and kills its own process at the given step. It
// returns an exit code if it does not reach that step.
func runKilledJoin(spec string) int {
	step, text, _ := strings.Cut(spec, " ")
	var o config.JoinOptions
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		return 2
	}
	if _, err := members.JoinWithHook(context.Background(), o, func(s string) {
		if s == step {
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			select {}
		}
	}); err != nil {
		os.Stderr.WriteString(err.Error())
		return 3
	}
	return 0
}

// joinAndKillAt runs a join in a child process that is killed at the given step.
func (m *testMachine) joinAndKillAt(step string, o config.JoinOptions) {
	m.t.Helper()
	text, err := json.Marshal(o)
	if err != nil {
		m.t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), killedJoinEnv+"="+step+" "+string(text))
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		m.t.Fatalf("the join did not reach step %s: %v: %s", step, err, out)
	}
}

// TestInterruptedJoin kills a join at every step and repeats the command. It checks that the repetition
// succeeds with the same token, that each machine is admitted once, and that no temporary files remain.
func TestInterruptedJoin(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 6)
	tc.bootstrap("prod")
	first := tc.machines[0]
	n := first.runningNode()
	admitted := func(m *testMachine) bool { s := n.replica.State(); return s.Node(ids.Node(m.name)) != nil }
	for i, c := range []struct {
		step  string
		spent bool // whether the token has been used by this step
	}{
		{"staged", false},
		{"kept", false},
		{"answered", true},
		{"landed", true},
		{"cut", true}, // The process is not killed; the response is lost instead.
	} {
		t.Run(c.step, func(t *testing.T) {
			m := tc.machines[i+1]
			o := m.joinOptions(first, first.mustOperate(control.Operation{Kind: "token-create"}).Token)
			if c.step == "cut" {
				lost := o
				lost.Addrs = append(lost.Addrs[:0:0], startCuttingProxy(t, o.Addrs[0], func() bool { return admitted(m) }))
				var err error
				eventually(t, waitTimeout, "a leader is asked", func() bool { // A busy test machine causes occasional elections.
					_, err = members.Join(t.Context(), lost)
					return err == nil || !strings.Contains(err.Error(), "currently has no leader")
				})
				if !errors.Is(err, mesh.ErrJoinUnknown) {
					t.Fatal(err)
				}
				clustertest.RequireError(t, err, "rerun the command with the same token")
			} else {
				m.joinAndKillAt(c.step, o)
			}
			if admitted(m) != c.spent {
				t.Fatalf("admitted: %t, want %t", admitted(m), c.spent)
			}
			res, err := members.Join(t.Context(), o)
			if err != nil || res.ClusterID != n.conf.ClusterID {
				t.Fatalf("repeating the interrupted join returned %+v, %v", res, err)
			}
			// After the last step, the machine is a node, and only its temporary files remain to be removed.
			if resumed := res.Repeat != nil && res.Repeat.Resumed; resumed != (c.step == "landed") {
				t.Errorf("the repeated join reports %+v", res.Repeat)
			}
			m.start()
			eventually(t, waitTimeout, m.name+" is up", func() bool {
				s := n.replica.State()
				return s.Node(ids.Node(m.name)) != nil && !s.Node(ids.Node(m.name)).Up.IsZero()
			})
			list, err := os.ReadDir(m.paths.StateDir)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range list {
				if strings.HasPrefix(e.Name(), ".setup-") || e.Name() == "joining.json" {
					t.Errorf("temporary file %s was left behind", e.Name())
				}
			}
			// The token is now used up for other machines, and also for this one because it is up.
			if d := n.replica.State().Tokens; d[len(d)-1].UsedBy != ids.Node(m.name) {
				t.Errorf("the token was used by %q", d[len(d)-1].UsedBy)
			}
		})
	}
	tc.waitForVoters(5) // Only five of the six nodes vote, because an even number of voters tolerates no more failures.
	tc.waitForSameState()
}

// TestRepeatedJoinRequiresSameMachine checks that a token that was spent on a join whose response was lost
// admits no machine that lacks the original key, under any name.
func TestRepeatedJoinRequiresSameMachine(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.bootstrap("prod")
	first, m, thief := tc.machines[0], tc.machines[1], tc.machines[2]
	n := first.runningNode()
	o := m.joinOptions(first, first.mustOperate(control.Operation{Kind: "token-create"}).Token)
	m.joinAndKillAt("answered", o)
	before := clustertest.SnapshotDir(t, thief.rootDir())
	for _, name := range []string{"node2", "node3"} {
		x := thief.joinOptions(first, o.Token)
		x.Name = name
		_, err := members.Join(t.Context(), x)
		clustertest.RequireError(t, err, "it was already used by node2; create a new one with picket token create")
	}
	if d := cmp.Diff(before, clustertest.SnapshotDir(t, thief.rootDir())); d != "" {
		t.Errorf("a refused join left files behind: %s", d)
	}
	// If the machine has lost its disk in the meantime, the error recommends a new token, which works.
	if err := os.RemoveAll(m.paths.StateDir); err != nil {
		t.Fatal(err)
	}
	_, err := members.Join(t.Context(), o)
	clustertest.RequireError(t, err, "create a new one with picket token create")
	o.Token = first.mustOperate(control.Operation{Kind: "token-create"}).Token
	if _, err := members.Join(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	m.start()
	eventually(t, waitTimeout, "it is up", func() bool { s := n.replica.State(); return !s.Node("node2").Up.IsZero() })
}

// TestJoinWithWrongClock checks that a clock outside the validity of the cluster's certificates is reported,
// with the difference and the remedy, before anything is sent or written.
func TestJoinWithWrongClock(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 2)
	tc.bootstrap("prod")
	// The messages give the distance from the certificate's validity, so the clock is fixed at a few seconds
	// after its issue.
	now := time.Now().Add(5 * time.Second)
	first, m := tc.machines[0], tc.machines[1]
	tokens := first.runningNode().replica.State().Tokens
	o := m.joinOptions(first, first.mustOperate(control.Operation{Kind: "token-create"}).Token)
	before := clustertest.SnapshotDir(t, m.rootDir())
	for shift, want := range map[time.Duration]string{
		-49 * time.Hour:         "which is 47h59m", // Certificates are backdated by an hour.
		-20000 * 24 * time.Hour: "before the certificate of node1 was issued: set the clock (timedatectl set-ntp true, or date --set TIME)",
		400 * 24 * time.Hour:    "which is 840h0m", // 35 days after the one-year validity
		401 * 24 * time.Hour:    "after the certificate of node1 expired: set the clock (timedatectl set-ntp true, or date --set TIME)",
	} {
		o.Now = func() time.Time { return now.Add(shift) }
		_, err := members.Join(t.Context(), o)
		clustertest.RequireError(t, err, want)
		if d := cmp.Diff(before, clustertest.SnapshotDir(t, m.rootDir())); d != "" {
			t.Errorf("a refused join left files behind: %s", d)
		}
	}
	s := first.runningNode().replica.State()
	if len(s.Tokens) != len(tokens)+1 || s.Tokens[len(tokens)].Used != 0 || s.Node("node2") != nil {
		t.Error("a refused join was recorded in the Raft log")
	}
	o.Now = func() time.Time { return time.Now().Add(-30 * time.Minute) }
	if _, err := members.Join(t.Context(), o); err != nil {
		t.Errorf("a join with a clock skew of 30 minutes failed: %v", err)
	}
}

// TestJoinWithoutFirstNode checks that every node has the CA's key: after the first node is permanently lost,
// the others can create tokens and admit nodes, and so can the nodes that they admit.
func TestJoinWithoutFirstNode(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 5)
	all := tc.machines
	tc.machines = all[:3]
	tc.form("prod")
	// The two remaining nodes must elect a leader unaided, even if one has not yet read that the other is a
	// voter.
	tc.elector.disable()
	all[0].crash()
	tc.machines = all[1:3]
	tc.join(all[3]) // through node2, with a token from node2
	tc.machines = all[1:4]
	up := func(m *testMachine) {
		t.Helper()
		eventually(t, waitTimeout, m.name+" is up", func() bool {
			l := tc.leader()
			if l == nil {
				return false
			}
			s := l.runningNode().replica.State()
			return s.Node(ids.Node(m.name)) != nil && !s.Node(ids.Node(m.name)).Up.IsZero()
		})
	}
	up(all[3])
	all[1].mustOperate(control.Operation{Kind: "node-remove", Node: "node1"})
	tok := all[3].mustOperate(control.Operation{Kind: "token-create"})
	if _, err := members.Join(t.Context(), all[4].joinOptions(all[3], tok.Token)); err != nil {
		t.Fatal(err)
	}
	all[4].start()
	up(all[4])
	ca := all[4].runningNode().ca
	if ca.Fingerprint() != all[1].runningNode().ca.Fingerprint() {
		t.Error("the new node has a different CA")
	}
	tc.machines = all
}

// TestJoinReceivesTiming checks that a joining node receives the cluster's timing, including custom values,
// before it has read the log.
func TestJoinReceivesTiming(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 2)
	tc.bootstrap("prod")
	first, m := tc.machines[0], tc.machines[1]
	first.mustOperate(control.Operation{Kind: "apply", Text: "cluster: prod\ntiming: {profile: cautious, drain: 2s}\nheartbeat: {interval: 500ms, warn: 2s, dead: 4s}\nnodes: {node1: {}}\n"})
	if _, err := members.Join(t.Context(), m.joinOptions(first, first.mustOperate(control.Operation{Kind: "token-create"}).Token)); err != nil {
		t.Fatal(err)
	}
	var got state.Timing
	if err := readStateFile(m.paths.StateDir, members.TimingFile, &got); err != nil || got != first.runningNode().replica.State().Config.Timing {
		t.Errorf("the joined node did not store the cluster's timing: error %v, got %+v", err, got)
	}
}
