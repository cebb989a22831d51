package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Uptime is a reading of CLOCK_BOOTTIME during one boot. It may be compared only with other readings from the
// same boot.
type Uptime struct {
	Boot  ids.Boot      `json:"boot"`
	Clock time.Duration `json:"clock"`
}

// FenceWait records a time by which a power attempt had ended whose command may still take effect. The time is
// on the clock of the machine that the command blocks from owning groups, so the wait continues across daemon
// restarts and leader changes (rule 16).
type FenceWait struct {
	Fence uint64 `json:"fence"`
	N     int    `json:"n"`
	Since Uptime `json:"since"`
}

func (cmd FenceWait) apply(c applyContext) Result {
	f := c.s.Fence(cmd.Fence)
	if f == nil {
		return refuse(reason.RefusedUnknown, "what", "fence", "name", itoa(cmd.Fence))
	}
	i := slices.IndexFunc(f.Attempts, func(a Attempt) bool { return a.N == cmd.N })
	if i < 0 || cmd.Since.Clock <= 0 || !c.s.NeedsFenceWait(f, f.Attempts[i], cmd.Since.Boot) {
		return refuse(reason.RefusedStale, "node", string(f.Target.Node))
	}
	f = c.mutableFence(cmd.Fence)
	f.Attempts = slices.Clone(f.Attempts)
	f.Attempts[i].EndedBy = cmd.Since
	return Result{}
}

// NeedsFenceWait reports whether a FenceWait should be recorded for attempt a: the attempt has ended but still
// blocks boot, which is the latest boot of the target's machine, and it has no reading of that boot's clock
// yet.
func (s *State) NeedsFenceWait(f *Fence, a Attempt, boot ids.Boot) bool {
	n := s.Node(f.Target.Node)
	isStillDangerous := a.End != 0 && a.MayStillPowerOff()
	// The command would hit whichever boot is running now. The target itself is meant to be powered off.
	isBlockedBoot := n != nil && n.Up.Boot == boot && boot != f.Target.Boot
	hasReading := a.EndedBy.Boot == boot
	return s.Has(rulePowerCommandOrder) && isStillDangerous && isBlockedBoot && !hasReading
}

func (FenceWait) describe() string { return "wait for a power command" }

func (FenceWait) event(*State, uint64) Event { return Event{} }
