package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// slowTurnMemory is how long a slow turn raises the limit for later turns.
const slowTurnMemory = 2 * time.Minute

// A StallDetector decides whether the event loop is stuck in the middle of a turn, that is, while it processes
// one event. Such a node must not remain the leader, because its Raft would keep running and prevent any other
// node from making decisions (rule 21).
//
// An election does not help a machine that is merely slow for its workload. A turn may therefore take up to
// twice as long as the longest turn that has recently completed, but that allowance is limited to three
// quarters of MaxStall.
//
// The zero value is ready to use.
type StallDetector struct {
	longest, at time.Duration // duration and end time of the longest recent turn
}

// RecordIteration records that a turn of duration took ended at time now.
func (s *StallDetector) RecordIteration(now, took time.Duration) {
	if took >= s.longest || now-s.at > slowTurnMemory {
		s.longest, s.at = took, now
	}
}

// IsStalled reports whether a turn that has been running for the given time counts as a stall.
func (s *StallDetector) IsStalled(t state.Timing, now, running time.Duration) bool {
	bound := t.DiskStall
	if now-s.at <= slowTurnMemory {
		bound = max(bound, min(2*s.longest, MaxStall(t)*3/4))
	}
	return running > bound
}

// MaxStall returns the longest time for which the core may stall such that a lease that was renewed just before
// the stall can still be renewed in time just after it. If a process is killed after that time, its successor
// is running before a watchdog fires or another node declares the node lost.
func MaxStall(t state.Timing) time.Duration {
	return t.Lease - t.StopBudget - t.Renew - t.GrantLatency - t.Retry
}
