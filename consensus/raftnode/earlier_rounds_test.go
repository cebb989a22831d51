package raftnode

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestSinceEarlierRounds checks, in virtual time, that the survivors of a leader date its last round no earlier than it began, and
// that the rounds of the next leader do not count.
func TestSinceEarlierRounds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.bootstrap()
		old := c.waitForLeader()
		c.startHeartbeats(c.timing.Interval)
		time.Sleep(10 * time.Second)
		began := time.Now()
		if err := old.node.VerifyLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := old.node.Shutdown(); err != nil {
			t.Fatal(err)
		}
		ended := time.Now()
		var term uint64
		wait.Until(t, time.Minute, "another node completes a round", func() bool {
			for _, m := range c.members {
				if m != old && m.node.VerifyLeader(t.Context()) == nil {
					term = m.node.leaderTerm()
				}
			}
			return term != 0
		})
		age := time.Hour
		for _, m := range c.members {
			if m == old {
				continue
			}
			age = min(age, m.node.SinceEarlierRounds(term))
			if got := m.node.SinceEarlierRounds(term + 1); got != 0 {
				t.Errorf("%s reports %v for a term that it has not reached", m.name, got)
			}
		}
		if age > time.Since(began) || age < time.Since(ended)-c.timing.Interval {
			t.Errorf("the last round is dated %v ago, but it began %v ago and its leader ended %v ago", age, time.Since(began), time.Since(ended))
		}
	})
}
