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

	"github.com/picket-ha/picket/cmd/picket/cluster/clustertest"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
)

// dyingJoin is the environment variable of a process that joins and kills itself at a step: STEP JSON.
const dyingJoin = "PICKET_NODE_TEST_DYING_JOIN"

// joinAndDie is that process.
func joinAndDie(order string) int {
	step, text, _ := strings.Cut(order, " ")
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

// die runs a join in a process that is killed at the step.
func (b *box) die(step string, o config.JoinOptions) {
	b.t.Helper()
	text, err := json.Marshal(o)
	if err != nil {
		b.t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), dyingJoin+"="+step+" "+string(text))
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		b.t.Fatalf("the join did not reach step %s: %v: %s", step, err, out)
	}
}

// TestInterruptedJoin kills a join at every step and gives the same command again: with the same token it goes
// through, each machine is admitted once, and nothing is left.
func TestInterruptedJoin(t *testing.T) {
	t.Parallel()
	y := newYard(t, 6)
	y.found("prod")
	first := y.boxes[0]
	n := first.running()
	admitted := func(b *box) bool { s := n.replica.State(); return s.Node(ids.Node(b.name)) != nil }
	for i, c := range []struct {
		step  string
		spent bool // the token was used when it died
	}{
		{"staged", false},
		{"kept", false},
		{"answered", true},
		{"landed", true},
		{"cut", true}, // not killed: the answer was lost on the way
	} {
		t.Run(c.step, func(t *testing.T) {
			b := y.boxes[i+1]
			o := b.joinOptions(first, first.must(control.Operation{Kind: "token-create"}).Token)
			if c.step == "cut" {
				lost := o
				lost.Addrs = append(lost.Addrs[:0:0], cutter(t, o.Addrs[0], func() bool { return admitted(b) }))
				var err error
				eventually(t, patience, "a leader is asked", func() bool { // a busy machine elects now and then
					_, err = members.Join(t.Context(), lost)
					return err == nil || !strings.Contains(err.Error(), "currently has no leader")
				})
				if !errors.Is(err, mesh.ErrJoinUnknown) {
					t.Fatal(err)
				}
				clustertest.RequireError(t, err, "rerun the command with the same token")
			} else {
				b.die(c.step, o)
			}
			if admitted(b) != c.spent {
				t.Fatalf("admitted: %t, want %t", admitted(b), c.spent)
			}
			if c.step == "landed" { // all is in place: it is a node, and a second join says so
				_, err := members.Join(t.Context(), o)
				clustertest.RequireError(t, err, "this machine is already a picket node, "+b.name+" of cluster prod (id "+n.conf.ClusterID+")")
			} else if _, err := members.Join(t.Context(), o); err != nil {
				t.Fatalf("the same command again: %v", err)
			}
			b.start()
			eventually(t, patience, b.name+" is up", func() bool {
				s := n.replica.State()
				return s.Node(ids.Node(b.name)) != nil && !s.Node(ids.Node(b.name)).Up.IsZero()
			})
			list, err := os.ReadDir(b.paths.StateDir)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range list {
				if strings.HasPrefix(e.Name(), ".setup-") || e.Name() == "joining.json" {
					t.Errorf("%s was left", e.Name())
				}
			}
			// The token is used up for everybody else, and for this machine now that it is up.
			if d := n.replica.State().Tokens; d[len(d)-1].UsedBy != ids.Node(b.name) {
				t.Errorf("the token was used by %q", d[len(d)-1].UsedBy)
			}
		})
	}
	y.settled(5) // of six: an even number of votes is worth no more
	y.agree()
}

// TestRepeatedJoinIsTheSameMachine: a token that was spent on a lost answer admits the machine that has the
// key, and no other, under whatever name.
func TestRepeatedJoinIsTheSameMachine(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.found("prod")
	first, b, thief := y.boxes[0], y.boxes[1], y.boxes[2]
	n := first.running()
	o := b.joinOptions(first, first.must(control.Operation{Kind: "token-create"}).Token)
	b.die("answered", o)
	before := clustertest.SnapshotDir(t, thief.root())
	for _, name := range []string{"node2", "node3"} {
		x := thief.joinOptions(first, o.Token)
		x.Name = name
		_, err := members.Join(t.Context(), x)
		clustertest.RequireError(t, err, "it was already used by node2; create a new one with picket token create")
	}
	if d := cmp.Diff(before, clustertest.SnapshotDir(t, thief.root())); d != "" {
		t.Errorf("a refused join left something: %s", d)
	}
	// The machine lost its disk meanwhile: it is told what to do, and a new token does it.
	if err := os.RemoveAll(b.paths.StateDir); err != nil {
		t.Fatal(err)
	}
	_, err := members.Join(t.Context(), o)
	clustertest.RequireError(t, err, "create a new one with picket token create")
	o.Token = first.must(control.Operation{Kind: "token-create"}).Token
	if _, err := members.Join(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	b.start()
	eventually(t, patience, "it is up", func() bool { s := n.replica.State(); return !s.Node("node2").Up.IsZero() })
}

// TestJoinWithWrongClock: a clock outside of the cluster's certificates is named, with the difference and the
// remedy, before anything is sent or written.
func TestJoinWithWrongClock(t *testing.T) {
	t.Parallel()
	y := newYard(t, 2)
	y.found("prod")
	// The messages give the distance from the certificate's validity, so the clock is fixed at some seconds after its issue.
	now := time.Now().Add(5 * time.Second)
	first, b := y.boxes[0], y.boxes[1]
	tokens := first.running().replica.State().Tokens
	o := b.joinOptions(first, first.must(control.Operation{Kind: "token-create"}).Token)
	before := clustertest.SnapshotDir(t, b.root())
	for shift, want := range map[time.Duration]string{
		-49 * time.Hour:         "which is 47h59m", // certificates are dated back by an hour
		-20000 * 24 * time.Hour: "before the certificate of node1 was issued: set the clock (timedatectl set-ntp true, or date --set TIME)",
		400 * 24 * time.Hour:    "which is 840h0m", // 35 days after the year
		401 * 24 * time.Hour:    "after the certificate of node1 expired: set the clock (timedatectl set-ntp true, or date --set TIME)",
	} {
		o.Now = func() time.Time { return now.Add(shift) }
		_, err := members.Join(t.Context(), o)
		clustertest.RequireError(t, err, want)
		if d := cmp.Diff(before, clustertest.SnapshotDir(t, b.root())); d != "" {
			t.Errorf("a refused join left something: %s", d)
		}
	}
	s := first.running().replica.State()
	if len(s.Tokens) != len(tokens)+1 || s.Tokens[len(tokens)].Used != 0 || s.Node("node2") != nil {
		t.Error("a refused join reached the log")
	}
	o.Now = func() time.Time { return time.Now().Add(-30 * time.Minute) }
	if _, err := members.Join(t.Context(), o); err != nil {
		t.Errorf("half an hour is no obstacle: %v", err)
	}
}

// TestFounderGone: when the node that began the cluster is gone for good, the others make tokens and admit
// nodes, and those that they admitted do so in turn: each has the CA's key.
func TestFounderGone(t *testing.T) {
	t.Parallel()
	y := newYard(t, 5)
	all := y.boxes
	y.boxes = all[:3]
	y.formed("prod")
	y.elector.disable() // the two must elect by themselves, even if one has not read yet that the other votes
	all[0].crash()
	y.boxes = all[1:3]
	y.join(all[3]) // with a token of node2, through node2
	y.boxes = all[1:4]
	up := func(b *box) {
		t.Helper()
		eventually(t, patience, b.name+" is up", func() bool {
			l := y.leader()
			if l == nil {
				return false
			}
			s := l.running().replica.State()
			return s.Node(ids.Node(b.name)) != nil && !s.Node(ids.Node(b.name)).Up.IsZero()
		})
	}
	up(all[3])
	all[1].must(control.Operation{Kind: "node-remove", Node: "node1"})
	tok := all[3].must(control.Operation{Kind: "token-create"})
	if _, err := members.Join(t.Context(), all[4].joinOptions(all[3], tok.Token)); err != nil {
		t.Fatal(err)
	}
	all[4].start()
	up(all[4])
	ca := all[4].running().ca
	if ca.Fingerprint() != all[1].running().ca.Fingerprint() {
		t.Error("the new node has another CA")
	}
	y.boxes = all
}

// TestJoinTakesTheTiming: a node begins with the timing of the cluster file, also a custom one, before it has read the log.
func TestJoinTakesTheTiming(t *testing.T) {
	t.Parallel()
	y := newYard(t, 2)
	y.found("prod")
	first, b := y.boxes[0], y.boxes[1]
	first.must(control.Operation{Kind: "apply", Text: "cluster: prod\ntiming: {profile: cautious, drain: 2s}\nheartbeat: {interval: 500ms, warn: 2s, dead: 4s}\nnodes: {node1: {}}\n"})
	if _, err := members.Join(t.Context(), b.joinOptions(first, first.must(control.Operation{Kind: "token-create"}).Token)); err != nil {
		t.Fatal(err)
	}
	var got state.Timing
	if err := readStateFile(b.paths.StateDir, members.TimingFile, &got); err != nil || got != first.running().replica.State().Config.Timing {
		t.Errorf("%v: it begins with %+v", err, got)
	}
}
