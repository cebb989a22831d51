package raftnode

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/integration/wait"
)

// TestProgress walks through the rule on a clock that is turned by hand.
func TestProgress(t *testing.T) {
	const limit, quiet = 400 * time.Millisecond, 2 * time.Second
	now := time.Unix(1000, 0)
	p := newProgress(func() time.Time { return now })
	alone := false
	needed := func() bool { return alone }
	look := func(after time.Duration, want bool, why string) {
		t.Helper()
		if now = now.Add(after); p.silent(limit, quiet, needed) != want {
			t.Errorf("%v: silent is %t: %s", now.Sub(time.Unix(1000, 0)), !want, why)
		}
	}
	look(time.Hour, false, "nothing was handed over")
	end := p.begin()
	look(limit, false, "it is not older than the limit")
	look(time.Millisecond, false, "the first look at an old entry says nothing yet")
	look(50*time.Millisecond, false, "and neither does one so soon after")
	end()
	look(time.Second, false, "it came through")

	// A process that stood still for long finds old entries, and their answers a moment later.
	end = p.begin()
	look(10*time.Second, false, "first look")
	end()
	end = p.begin()
	look(limit/4, false, "another entry is the oldest now")
	look(limit, false, "first look at that one")
	alone = true
	look(limit/4, false, "the others would elect nobody")
	alone = false
	look(0, true, "still there")
	look(quiet-time.Millisecond, true, "the silence lasts")
	look(time.Millisecond, false, "and ends")
	look(limit, false, "not again so soon, though nothing moves")
	for pause := firstPause; pause <= maxPause; pause *= 2 {
		was, since := p.told, p.until
		for p.told == was && now.Sub(since) < 2*maxPause {
			now = now.Add(limit / 4)
			p.silent(limit, quiet, needed)
		}
		if d := now.Sub(since); d < pause || d > pause+limit {
			t.Fatalf("silent again %v after the last time, not %v", d, pause)
		}
	}
	now = p.until
	end()
	for range 2000 { // many that come through: the memory of them is bounded
		p.begin()()
	}
	if p.silent(limit, quiet, needed); len(p.open) != 0 || p.head != p.next {
		t.Errorf("%d entries are remembered that have come through", len(p.open))
	}
}

// slow makes every write of a store take a while; no single one is too long.
type slow struct {
	inner
	each *atomic.Int64 // ns
}

func (s slow) StoreLogs(ls []*raft.Log) error {
	time.Sleep(time.Duration(s.each.Load()))
	return s.inner.StoreLogs(ls)
}

// A leader with a slow disk, whose single writes all end in time, must hand over when its own entries
// do not come through.
func TestLeaderWithoutProgressIsReplaced(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var each atomic.Int64
		c := newCluster(t, 3, 1)
		c.tune = func(o *Options) {
			if o.Name == "node1" {
				o.wrap = func(in inner) inner { return slow{in, &each} }
			}
		}
		c.up()
		if old := c.leader(); old.name != "node1" {
			t.Fatalf("%s leads", old.name)
		}
		stall := c.timing.DiskStall
		each.Store(int64(stall * 8 / 10))
		defer each.Store(0)
		var wg sync.WaitGroup
		defer wg.Wait()
		stop := make(chan struct{})
		defer close(stop)
		for range 4 { // while one batch is written the next one gathers: its entries wait nearly twice as long
			wg.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
					}
					_, _, err := c.members[0].node.Propose(wait.Context(t, 5*time.Second), []byte("slow"))
					if err != nil {
						time.Sleep(20 * time.Millisecond)
					}
				}
			})
		}
		var worst time.Duration
		began := time.Now()
		wait.Until(t, 30*time.Second, "another node leads", func() bool {
			worst = max(worst, c.members[0].node.StoreStall())
			return c.members[1].node.IsLeader() || c.members[2].node.IsLeader()
		})
		t.Logf("after %v, silent %d times", time.Since(began), c.members[0].node.progress.silences())
		if worst > stall {
			t.Errorf("a single write took %v, more than %v, so the test does not exercise the progress rule", worst, stall)
		}
	})
}

// Entries that wait because the followers are slow cause one election at most, and then a pause.
func TestSlowFollowersCauseNoStorm(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var each atomic.Int64
		c := newCluster(t, 3, 1)
		c.tune = func(o *Options) {
			if o.Name != "node1" {
				o.wrap = func(in inner) inner { return slow{in, &each} }
			}
		}
		c.up()
		c.propose("before")
		term := c.leader().node.Term()
		each.Store(int64(c.timing.DiskStall * 8 / 10))
		for end := time.Now().Add(4 * time.Second); time.Now().Before(end); {
			c.propose("slow")
		}
		each.Store(0)
		if now := c.leader().node.Term(); now > term+3 {
			t.Errorf("%d terms in 4 s", now-term)
		}
		c.propose("after")
	})
}
