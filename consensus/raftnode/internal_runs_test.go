package raftnode

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// TestSkipNeverPassesCommand compares internalRuns with a log whose end is often replaced.
func TestSkipNeverPassesCommand(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var runs internalRuns
	log := []raft.LogType{raft.LogCommand} // Index 0 is not used.
	for range 1000 {
		if rng.IntN(8) == 0 {
			log = log[:max(1, len(log)-rng.IntN(12))]
		}
		kind := []raft.LogType{raft.LogCommand, raft.LogBarrier, raft.LogNoop, raft.LogConfiguration}[rng.IntN(4)]
		runs.record([]*raft.Log{{Index: uint64(len(log)), Type: kind}})
		log = append(log, kind)
		for i := range uint64(len(log)) {
			if got := runs.skip(i); slices.Contains(log[got+1:i+1], raft.LogCommand) {
				t.Fatalf("skip(%d) = %d passes a command of %v", i, got, log)
			}
		}
	}
}

// countingBackend counts the entries that are read.
type countingBackend struct {
	storeBackend
	reads *atomic.Int64
}

func (b countingBackend) GetLog(index uint64, l *raft.Log) error {
	b.reads.Add(1)
	return b.storeBackend.GetLog(index, l)
}

// TestCommittedReadsNoBarriers checks the cost of Committed, on which every lease renewal waits, before and after a restart.
func TestCommittedReadsNoBarriers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var reads atomic.Int64
		c := newCluster(t, 1, 1)
		c.tuneOptions = func(o *Options) {
			o.wrapBackend = func(in storeBackend) storeBackend { return countingBackend{in, &reads} }
		}
		c.bootstrap()
		m := c.waitForLeader()
		c.propose("one")
		want := m.node.AppliedIndex()
		for range 2 * logCacheSize {
			m.node.raft.Barrier(0)
		}
		for range 2 {
			if err := c.waitForLeader().node.Barrier(t.Context()); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			reads.Store(0)
			if got := m.node.Committed(); got != want || reads.Load() != 0 {
				t.Errorf("Committed() = %d after %d reads, want %d after none", got, reads.Load(), want)
			}
			c.stop(m)
			c.start(m)
		}
	})
}
