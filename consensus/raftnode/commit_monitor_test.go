package raftnode

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/integration/wait"
)

// TestCommitMonitor checks when suspensions start and end, using a manual clock.
func TestCommitMonitor(t *testing.T) {
	const limit, duration = 400 * time.Millisecond, 2 * time.Second
	now := time.Unix(1000, 0)
	p := newCommitMonitor(func() time.Time { return now })
	alone := false
	needed := func() bool { return alone }
	check := func(after time.Duration, want bool, why string) {
		t.Helper()
		if now = now.Add(after); p.shouldSuspendTraffic(limit, duration, needed) != want {
			t.Errorf("at %v: shouldSuspend = %t, want the opposite: %s", now.Sub(time.Unix(1000, 0)), !want, why)
		}
	}
	check(time.Hour, false, "nothing was handed over")
	end := p.trackEntry()
	check(limit, false, "it is not older than the limit")
	check(time.Millisecond, false, "the first look at an old entry says nothing yet")
	check(50*time.Millisecond, false, "and neither does one so soon after")
	end()
	check(time.Second, false, "it came through")

	// A process that was paused for a long time first sees overdue entries, and their responses a moment later.
	end = p.trackEntry()
	check(10*time.Second, false, "first look")
	end()
	end = p.trackEntry()
	check(limit/4, false, "another entry is the oldest now")
	check(limit, false, "first look at that one")
	alone = true
	check(limit/4, false, "the others would elect nobody")
	alone = false
	check(0, true, "still there")
	check(duration-time.Millisecond, true, "the silence lasts")
	check(time.Millisecond, false, "and ends")
	check(limit, false, "not again so soon, though nothing moves")
	for pause := minSuspensionCooldown; pause <= maxSuspensionCooldown; pause *= 2 {
		was, since := p.suspensions, p.suspendedUntil
		for p.suspensions == was && now.Sub(since) < 2*maxSuspensionCooldown {
			now = now.Add(limit / 4)
			p.shouldSuspendTraffic(limit, duration, needed)
		}
		if d := now.Sub(since); d < pause || d > pause+limit {
			t.Fatalf("the next suspension began %v after the previous one, want %v", d, pause)
		}
	}
	now = p.suspendedUntil
	end()
	for range 2000 { // Completed entries must not accumulate in memory.
		p.trackEntry()()
	}
	if p.shouldSuspendTraffic(limit, duration, needed); len(p.pending) != 0 || p.head != p.next {
		t.Errorf("%d completed entries are still pending", len(p.pending))
	}
}

// slowBackend delays every append. The tests keep each delay below Timing.DiskStall.
type slowBackend struct {
	storeBackend
	delay *atomic.Int64 // in nanoseconds
}

func (s slowBackend) StoreLogs(ls []*raft.Log) error {
	time.Sleep(time.Duration(s.delay.Load()))
	return s.storeBackend.StoreLogs(ls)
}

// TestLeaderWithoutProgressIsReplaced checks that a leader with a slow disk is replaced when its entries take
// too long to commit, even though every single write finishes in time.
func TestLeaderWithoutProgressIsReplaced(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var delay atomic.Int64
		c := newCluster(t, 3, 1)
		c.tuneOptions = func(o *Options) {
			if o.Name == "node1" {
				o.wrapBackend = func(in storeBackend) storeBackend { return slowBackend{in, &delay} }
			}
		}
		c.bootstrap()
		if old := c.waitForLeader(); old.name != "node1" {
			t.Fatalf("%s leads", old.name)
		}
		stall := c.timing.DiskStall
		delay.Store(int64(stall * 8 / 10))
		defer delay.Store(0)
		var wg sync.WaitGroup
		defer wg.Wait()
		stop := make(chan struct{})
		defer close(stop)
		// An entry that arrives while a batch is being written waits for up to twice the delay. The proposals must not wait
		// for their results, because they could then all fall into the same batch every time, and none would be overdue.
		wg.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(stall / 20):
				}
				wg.Go(func() { _, _, _ = c.members[0].node.Propose(wait.Context(t, 5*time.Second), []byte("slow")) })
			}
		})
		var worst time.Duration
		began := time.Now()
		wait.Until(t, 10*time.Second, "another node leads", func() bool {
			worst = max(worst, c.members[0].node.StoreStall())
			return c.members[1].node.IsLeader() || c.members[2].node.IsLeader()
		})
		t.Logf("a new leader was elected after %v and %d suspensions", time.Since(began), c.members[0].node.commits.suspensionCount())
		if worst > stall {
			t.Errorf("a single write took %v, more than %v, so the test does not exercise the progress rule", worst, stall)
		}
	})
}

// TestSlowFollowersCauseNoElectionStorm checks that entries that are delayed by slow followers do not cause one
// election after another.
func TestSlowFollowersCauseNoElectionStorm(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var delay atomic.Int64
		c := newCluster(t, 3, 1)
		c.tuneOptions = func(o *Options) {
			if o.Name != "node1" {
				o.wrapBackend = func(in storeBackend) storeBackend { return slowBackend{in, &delay} }
			}
		}
		c.bootstrap()
		c.propose("before")
		term := c.waitForLeader().node.Term()
		delay.Store(int64(c.timing.DiskStall * 8 / 10))
		for end := time.Now().Add(4 * time.Second); time.Now().Before(end); {
			c.propose("slow")
		}
		delay.Store(0)
		if now := c.waitForLeader().node.Term(); now > term+3 {
			t.Errorf("got %d new terms in 4 s, want at most 3", now-term)
		}
		c.propose("after")
	})
}
