package ip

import (
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestAddressCacheSharesLists checks that a shared list is never older than the caller allows, and that many
// concurrent callers cause only two reads.
func TestAddressCacheSharesLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads, state atomic.Int64
		c := addressCache{}
		c.read = func() (map[netip.Addr][]ifAddr, error) {
			reads.Add(1)
			v := state.Load() // the state when the dump begins
			time.Sleep(10 * time.Millisecond)
			return map[netip.Addr][]ifAddr{netip.MustParseAddr("10.0.0.1"): make([]ifAddr, v)}, nil
		}
		query := func(maxAge time.Duration) int {
			l, err := c.get(maxAge)
			if err != nil {
				t.Error(err)
			}
			return len(l[netip.MustParseAddr("10.0.0.1")])
		}
		go query(0)
		time.Sleep(5 * time.Millisecond)
		state.Store(7) // The dump in progress does not see this change.
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() {
				if n := query(0); n != 7 {
					t.Errorf("query returned %d addresses, want 7: the result predates the query", n)
				}
			})
		}
		wg.Wait()
		if n := reads.Load(); n != 2 {
			t.Errorf("101 queries caused %d address dumps, want 2", n)
		}
		state.Store(8)
		if n := query(time.Second); n != 7 || reads.Load() != 2 {
			t.Errorf("got %d addresses after %d dumps, want 7 after 2: the recent dump must be reused", n, reads.Load())
		}
		time.Sleep(2 * time.Second)
		if n := query(time.Second); n != 8 || reads.Load() != 3 {
			t.Errorf("got %d addresses after %d dumps, want 8 after 3: the expired dump must not be reused", n, reads.Load())
		}
		time.Sleep(time.Millisecond)
		c.read = func() (map[netip.Addr][]ifAddr, error) { return nil, errors.New("no") }
		if _, err := c.get(0); err == nil {
			t.Error("get succeeded although the dump failed, want an error")
		}
		if n := query(time.Second); n != 8 {
			t.Errorf("query after a failed dump returned %d addresses, want 8 from the last successful dump", n)
		}
	})
}

// TestExpensiveQueriesAreBatched checks that an expensive query waits for more callers, and that all of them
// get a result that began after their call.
func TestExpensiveQueriesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		c := sharedQuery[int64]{isExpensive: func(int64) bool { return true }}
		c.read = func() (int64, error) { return reads.Add(1), nil }
		if n, _ := c.get(0); n != 1 {
			t.Fatalf("the first query returned the result of read %d, want read 1", n)
		}
		var wg sync.WaitGroup
		for range 3 {
			time.Sleep(batchDelay / 4)
			wg.Go(func() {
				if n, _ := c.get(0); n != 2 {
					t.Errorf("a batched query returned the result of read %d, want read 2", n)
				}
			})
		}
		wg.Wait()
	})
}

// BenchmarkFind measures the cost of looking up one address while other goroutines do the same.
func BenchmarkFind(b *testing.B) {
	s, err := openNamespace()
	if err != nil {
		b.Fatal(err)
	}
	defer s.unref()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := s.findAddrs(0, netip.MustParseAddr("127.0.0.1")); err != nil {
				b.Error(err)
			}
		}
	})
}
