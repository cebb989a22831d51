package raftnode

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestTransferToUnreachableFollowerInVirtualTime checks that a transfer to a follower that was just cut off interrupts proposals
// only briefly. TestTransferToUnreachableFollower does the same with real packet loss and with a stopped process.
func TestTransferToUnreachableFollowerInVirtualTime(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.start(c.members[2])
		if gap := transferToUnreachable(t, c, func(to *member) { c.net.Cut(to.addrs[0]) }); gap > 2*c.timing.RaftElection {
			t.Errorf("no entry was accepted for %v", gap)
		}
	})
}

// transferToUnreachable tries three times to transfer leadership to node3, which must be running, after
// disconnect has made it unreachable. It returns the longest time during which the leader accepted no entry.
// The cluster cannot be used afterward, because node3 would still read the request to take over if it came
// back.
func transferToUnreachable(t *testing.T, c *cluster, disconnect func(to *member)) (longest time.Duration) {
	lead, to := c.members[0], c.members[2]
	c.start(lead)
	c.start(c.members[1])
	if err := lead.node.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	lead.node.Stand(0)
	wait.Until(t, 10*time.Second, "node1 leads", lead.node.IsLeader)
	for _, m := range c.members[1:] {
		if err := lead.node.AddVoter(wait.Context(t, 10*time.Second), m.name); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, 30*time.Second, "node3 has everything", func() bool {
		for _, f := range lead.node.Followers() {
			if f.Name == to.name && f.LastIndex >= lead.node.LastIndex() {
				return true
			}
		}
		return false
	})
	lastIndex := lead.node.LastIndex()
	disconnect(to)
	for i := range 3 {
		lead.node.trans.mu.Lock() // Make the leader believe that node3 has just responded.
		lead.node.trans.followerLocked(to.name).contact = contact{time.Now().Add(time.Minute), lastIndex}
		lead.node.trans.mu.Unlock()
		done := make(chan error, 1)
		go func() { done <- lead.node.TransferLeadership(wait.Context(t, 30*time.Second), to.name) }()
		gap := longestProposalGap(t, lead, done)
		t.Logf("transfer %d: no entry was accepted for %v", i+1, gap)
		longest = max(longest, gap)
	}
	return longest
}

// longestProposalGap proposes entries until the transfer has ended and one more entry has been accepted. It
// returns the longest time without an accepted entry.
func longestProposalGap(t *testing.T, lead *member, done <-chan error) (longest time.Duration) {
	t.Helper()
	last, over := time.Now(), false
	for end := last.Add(time.Minute); time.Now().Before(end); {
		_, _, err := lead.node.Propose(wait.Context(t, 5*time.Second), []byte("x"))
		if err == nil {
			longest = max(longest, time.Since(last))
			last = time.Now()
			if over {
				return longest
			}
		}
		select {
		case err := <-done:
			if over = true; err == nil {
				t.Error("the leadership was transferred to an unreachable node")
			}
		case <-time.After(5 * time.Millisecond):
		}
	}
	t.Fatal("the leader no longer accepts entries")
	return 0
}
