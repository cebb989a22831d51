package raftnode

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// BenchmarkFollowerApply measures the time from Propose until a follower has applied the entry.
func BenchmarkFollowerApply(b *testing.B) {
	c := newTCPCluster(b, 3, 2)
	c.bootstrap()
	lead, other := c.waitForLeader(), c.members[1]
	if other == lead {
		other = c.members[2]
	}
	var commit, apply []time.Duration
	for b.Loop() {
		pause := time.NewTimer(150 * time.Millisecond) // Let the log become idle, as it is before a grant.
		<-pause.C
		start := time.Now()
		index, _, err := lead.node.Propose(wait.Context(b, 3*time.Second), []byte("grant"))
		if err != nil {
			b.Fatal(err)
		}
		commit = append(commit, time.Since(start))
		for {
			other.fsm.mu.Lock()
			seen := other.fsm.applied
			other.fsm.mu.Unlock()
			if other.node.AppliedIndex() >= index {
				break
			}
			select {
			case <-seen:
			case <-time.After(time.Millisecond):
			}
		}
		apply = append(apply, time.Since(start))
	}
	slices.Sort(commit)
	slices.Sort(apply)
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	b.ReportMetric(ms(commit[len(commit)/2]), "commit-p50-ms")
	b.ReportMetric(ms(apply[len(apply)/2]), "apply-p50-ms")
	b.ReportMetric(ms(apply[len(apply)*99/100]), "apply-p99-ms")
}
