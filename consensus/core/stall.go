package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// slowTurnMemory is for how long a turn that took long says that others may.
const slowTurnMemory = 2 * time.Minute

// StallDetector judges a loop that stands still in the middle of a turn of its core. Such a node must not lead: its raft
// would go on, and nobody else decide (rule 21). An election does not mend a machine that is slow for its work, so a turn
// may take twice as long as one that has ended by itself lately. The zero value is ready.
type StallDetector struct {
	longest, at time.Duration // the longest turn, and when it ended
}

// RecordTurn takes in how long a turn took.
func (s *StallDetector) RecordTurn(now, took time.Duration) {
	if took >= s.longest || now-s.at > slowTurnMemory {
		s.longest, s.at = took, now
	}
}

// IsStalled reports whether a turn that has been running for so long is a standstill.
func (s *StallDetector) IsStalled(t state.Timing, now, running time.Duration) bool {
	bound := t.DiskStall
	if now-s.at <= slowTurnMemory {
		bound = max(bound, min(2*s.longest, MaxStall(t)*3/4))
	}
	return running > bound
}

// MaxStall is how long a core may stand still at most: a lease that was renewed just before is renewed in time just
// after. Whoever ends the process then has it back before a watchdog strikes, or another node calls it lost.
func MaxStall(t state.Timing) time.Duration {
	return t.Lease - t.StopBudget - t.Renew - t.GrantLatency - t.Retry
}
