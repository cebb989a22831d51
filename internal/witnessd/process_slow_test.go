//go:build integration && slow

package witnessd

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/vote"
)

// procValue returns the named number from /proc/PID/FILE (proc(5)).
func (p *serverProcess) procValue(file, name string) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", p.cmd.Process.Pid, file))
	must(p.t, err)
	_, rest, _ := strings.Cut(string(text), "\n"+name+":")
	n, err := strconv.Atoi(strings.Fields(rest)[0])
	must(p.t, err)
	return n
}

// cpuTime returns the CPU time that the process has used, at the kernel's resolution of 10 ms.
func (p *serverProcess) cpuTime() (d time.Duration) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	must(p.t, err)
	for _, field := range strings.Fields(string(text))[13:15] {
		ticks, err := strconv.Atoi(field)
		must(p.t, err)
		d += time.Duration(ticks) * 10 * time.Millisecond
	}
	return d
}

// TestHundredClusters checks the server's resource use while 200 nodes poll it for a minute at their idle rate.
// All nodes then claim their votes at once, and each cluster must have exactly one winner.
func TestHundredClusters(t *testing.T) {
	p, ctx := buildServer(t), t.Context()
	p.start()
	t.Logf("empty: %d KiB resident, %d of them its own", p.procValue("status", "VmRSS"), p.procValue("status", "RssAnon"))
	var stores []vote.Store
	for i := range 100 {
		c := p.addTestCluster(fmt.Sprint("cluster", i))
		stores = append(stores, c.openStore("node1"), c.openStore("node2"))
	}
	// runOnAll runs f for every node concurrently, and returns the server's CPU time and the bytes that it
	// wrote to disk.
	runOnAll := func(what string, f func(i int, s vote.Store) error) (time.Duration, int) {
		began, busy, written := time.Now(), p.cpuTime(), p.procValue("io", "write_bytes")
		var wg sync.WaitGroup
		for i, s := range stores {
			wg.Go(func() {
				if err := f(i, s); err != nil {
					t.Errorf("%s: %v", what, err)
				}
			})
		}
		wg.Wait()
		busy, written = p.cpuTime()-busy, p.procValue("io", "write_bytes")-written
		t.Logf("%s: %v, %v of a processor, %d bytes written; %d KiB resident, %d of them its own", what,
			time.Since(began).Round(time.Millisecond), busy, written, p.procValue("status", "VmRSS"), p.procValue("status", "RssAnon"))
		return busy, written
	}
	runOnAll("connect and offer", func(_ int, s vote.Store) error { return s.Offer(ctx, epoch) })
	busy, written := runOnAll("look", func(i int, s vote.Store) (err error) {
		time.Sleep(time.Duration(i) * 50 * time.Millisecond)
		for round := range 6 {
			time.Sleep(min(time.Duration(round), 1) * 10 * time.Second)
			_, looked := vote.Read(ctx, s, epoch)
			err = errors.Join(err, looked, s.Check(ctx))
		}
		return err
	})
	if busy > 1200*time.Millisecond || written > 0 {
		t.Errorf("an idle minute used %v of CPU time and wrote %d bytes, want at most 2%% CPU and no writes", busy, written)
	}
	won := make([]bool, len(stores))
	runOnAll("claim", func(i int, s vote.Store) error {
		claim := []vote.Claim{node1Claim, node2Claim}[i%2]
		n, err := vote.ClaimIfFree(ctx, s, epoch, claim)
		won[i] = n.IsHeldBy(claim.By, claim.Entry)
		return err
	})
	for i := 0; i < len(won); i += 2 {
		if won[i] == won[i+1] {
			t.Errorf("cluster%d: node1 won the vote = %t, node2 won = %t; want exactly one winner", i/2, won[i], won[i+1])
		}
	}
	if most := p.procValue("status", "VmHWM"); most > 64<<10 {
		t.Errorf("peak resident memory is %d KiB, want at most 64 MiB", most)
	}
}
