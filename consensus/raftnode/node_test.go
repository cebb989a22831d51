package raftnode

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/integration/wait"
)

func TestThreeNodes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		index, result, err := c.waitForLeader().node.Propose(wait.Context(t, 5*time.Second), []byte("hello"))
		if err != nil || result != fmt.Sprintf("%d:hello", index) {
			t.Fatalf("got %d %v %v", index, result, err)
		}
		wait.Until(t, 5*time.Second, "node3, which may be behind a majority without it, knows of three voters", func() bool {
			servers, _, err := c.members[2].node.Servers()
			return err == nil && len(servers) == 3 && !slices.ContainsFunc(servers, func(s Server) bool { return !s.Voter })
		})
		for _, m := range c.members[1:] {
			if _, _, err := m.node.Propose(wait.Context(t, time.Second), []byte("x")); !errors.Is(err, ErrNotLeader) {
				t.Errorf("follower: got %v", err)
			}
			if err := m.node.Bootstrap(); !errors.Is(err, ErrAlreadyBootstrapped) {
				t.Errorf("second Bootstrap returned %v, want ErrAlreadyBootstrapped", err)
			}
		}
		lead := c.waitForLeader()
		if err := lead.node.Barrier(wait.Context(t, 5*time.Second)); err != nil {
			t.Error(err)
		}
		if lead.node.AppliedIndex() != index {
			t.Errorf("applied %d, want %d", lead.node.AppliedIndex(), index)
		}
		if err := lead.node.TransferLeadership(wait.Context(t, 5*time.Second), "node2"); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, 5*time.Second, "node2 leads", func() bool { n, _ := lead.node.Leader(); return n == "node2" && c.members[1].node.IsLeader() })
		c.propose("after")
		if err := c.waitForLeader().node.RemoveServer(wait.Context(t, 5*time.Second), "node3"); err != nil {
			t.Fatal(err)
		}
		if servers, _, _ := c.waitForLeader().node.Servers(); len(servers) != 2 {
			t.Errorf("got servers %v after the removal, want 2", servers)
		}
	})
}

func TestPipelining(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		lead := c.waitForLeader().node
		began := time.Now()
		var ps []*Pending
		for i := range 500 {
			p, err := lead.Submit(wait.Context(t, 10*time.Second), fmt.Appendf(nil, "%d", i))
			if err != nil {
				t.Fatal(err)
			}
			ps = append(ps, p)
		}
		last := uint64(0)
		for i, p := range ps {
			index, _, err := p.Wait(wait.Context(t, 10*time.Second))
			if err != nil || index <= last {
				t.Fatalf("entry %d: index %d after %d, %v", i, index, last, err)
			}
			last = index
		}
		if took := time.Since(began); took >= c.timing.DiskStall {
			t.Errorf("the burst took %v to commit: raft paused between batches", took)
		}
		if got := c.waitForAgreement(500); got[0] != "0" || got[499] != "499" {
			t.Errorf("the entries are out of order: %v", got)
		}
	})
}

func TestLeaderLossAndRestartLoseNothing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 2)
		c.bootstrap()
		var want []string
		proposeMore := func(n int) {
			for range n {
				want = append(want, fmt.Sprintf("e%d", len(want)))
				c.propose(want[len(want)-1])
			}
		}
		check := func() {
			t.Helper()
			got := slices.Compact(c.waitForAgreement(len(want))) // A retried proposal may appear twice.
			if !slices.Equal(got, want) {
				t.Fatalf("log holds %v, want %v", got, want)
			}
		}
		proposeMore(20)
		old := c.waitForLeader()
		c.stop(old)
		proposeMore(20)
		if c.waitForLeader() == old {
			t.Fatal("the stopped node is still the leader")
		}
		c.start(old)
		check()
		for _, m := range c.members {
			c.stop(m)
		}
		for _, m := range c.members {
			c.start(m)
			if m.node.StartCounter() < 2 {
				t.Errorf("%s: StartCounter = %d, want at least 2", m.name, m.node.StartCounter())
			}
		}
		proposeMore(5)
		check()
	})
}

func TestSnapshotAndRestore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tuneOptions = func(o *Options) { o.TrailingLogs = 1 }
		c.bootstrap()
		for i := range 30 {
			c.propose(fmt.Sprint(i))
		}
		want := c.waitForAgreement(30)
		lagging := c.members[2]
		if lagging == c.waitForLeader() {
			if err := lagging.node.TransferLeadership(wait.Context(t, 5*time.Second), "node1"); err != nil {
				t.Fatal(err)
			}
		}
		c.stop(lagging)
		for i := range 30 {
			c.propose(fmt.Sprint(100 + i))
		}
		snapped := map[*member]uint64{}
		for _, m := range c.members[:2] {
			snapped[m] = m.node.AppliedIndex()
			if err := m.node.Snapshot(wait.Context(t, 5*time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range c.members[:2] { // Restart from the snapshot. An election may have added an entry since.
			c.stop(m)
			c.start(m)
			if m.node.AppliedIndex() < snapped[m] {
				t.Errorf("%s: the applied index is %d after the restart, want at least the snapshot index %d", m.name, m.node.AppliedIndex(), snapped[m])
			}
		}
		c.waitForLeader()
		c.start(lagging) // This node needs a snapshot, because the log has been compacted.
		c.propose("end")
		got := c.waitForAgreement(len(want) + 31)
		if !slices.Equal(got[:len(want)], want) {
			t.Errorf("lost entries: %v", got)
		}
		c.stop(lagging) // The installed snapshot leaves a gap in the log, which must not count as damage.
		c.start(lagging)
		c.waitForAgreement(len(want) + 31)
	})
}

// TestDeadLinkKeepsLeaderAndProposals checks that neither the leadership nor a proposal is lost when a link is
// reported as dead and the mesh drops its connections.
func TestDeadLinkKeepsLeaderAndProposals(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 2)
		c.bootstrap()
		lead := c.waitForLeader()
		term := lead.node.Term()
		for round, link := range []string{"la", "lb"} {
			for i := range 20 {
				if i == 5 {
					for _, m := range c.members {
						m.setRank(link, mesh.RankDead)
					}
					for _, m := range c.members {
						for _, p := range c.members {
							m.mesh.DropLink(p.name, link)
						}
					}
				}
				if _, _, err := lead.node.Propose(wait.Context(t, 5*time.Second), fmt.Appendf(nil, "%d-%d", round, i)); err != nil {
					t.Fatalf("proposal %d: %v", i, err)
				}
			}
			for _, m := range c.members {
				m.setRank(link, mesh.RankUp)
			}
		}
		if !lead.node.IsLeader() || lead.node.Term() != term {
			t.Errorf("leadership changed: term %d, was %d", lead.node.Term(), term)
		}
		c.waitForAgreement(40)
	})
}

func TestSecondOpenIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.bootstrap()
		o := Options{Name: "node1", Dir: c.members[0].dir, Timing: c.timing, Mesh: c.members[0].mesh, FSM: newFSM(), Fatal: func(error) {}, MachineID: "x"}
		if _, err := Open(o); !errors.Is(err, ErrLocked) || !strings.Contains(err.Error(), "stop it first") {
			t.Errorf("got %v", err)
		}
	})
}

// TestLockWaitsForInheritedDescriptor checks that lockDir waits while a child of an exited daemon briefly still
// holds the lock.
func TestLockWaitsForInheritedDescriptor(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		dir := t.TempDir()
		f, err := lockDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		inherited, err := unix.Dup(int(f.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
		go func() {
			time.Sleep(50 * time.Millisecond)
			unix.Close(inherited)
		}()
		next, err := lockDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		next.Close()
	})
}
