package agent

import (
	"fmt"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing/agent/known"
)

// history is what this process knows of a machine at an agent.
type history struct {
	// seenOn says that it was read on.
	seenOn bool
	// endedBoot is the boot that a command of picket's ended: the agent saw the machine on, sent the command, and saw
	// it go off.
	endedBoot *ids.Boot
	// offSince is when the agent first called the machine off whose boot offBoot is to end.
	offSince time.Time
	offBoot  ids.Boot
}

// histories are those of all machines.
var histories struct {
	sync.Mutex
	of map[string]history
}

// updateHistory changes what is known of a machine.
func updateHistory(key string, change func(p *history)) {
	histories.Lock()
	defer histories.Unlock()
	if histories.of == nil {
		histories.of = map[string]history{}
	}
	p := histories.of[key]
	change(&p)
	histories.of[key] = p
}

func historyOf(key string) history {
	histories.Lock()
	defer histories.Unlock()
	return histories.of[key]
}

// timeSinceReportedOff returns for how long a machine has been called off whose boot is to end. A reading from before that boot does
// not count: it says nothing of when this one ended.
func timeSinceReportedOff(key string, boot ids.Boot) time.Duration {
	var since time.Time
	updateHistory(key, func(p *history) {
		if p.offSince.IsZero() || p.offBoot != boot {
			p.offSince, p.offBoot = time.Now(), boot
		}
		since = p.offSince
	})
	return time.Since(since)
}

// historyKey identifies a machine: everything that an agent is told, except for how long it may take.
func (s *session) historyKey() string {
	o := s.d.opts
	o.Timeout = 0
	return fmt.Sprint(o, s.port)
}

// offEvidence is what is known of a machine that its agent calls off, besides that answer.
type offEvidence struct {
	history
	boot ids.Boot
	// deviceSteady says that the device has answered for long. seenAlive reports whether any daemon knew the machine
	// alive since this process began, or whether it was missed before that.
	deviceSteady bool
	seenAlive    func() bool
}

// whyOffIsUnproven says what a machine may be that its agent calls off without a command of picket's in this call; "" if it
// is dead. A machine that was off before anybody looked is dead if nobody has known it alive since, as after a power
// failure.
func whyOffIsUnproven(off known.OffSemantics, ev offEvidence) string {
	switch {
	case ev.endedBoot != nil && *ev.endedBoot == ev.boot:
		return ""
	case off.MayRun:
		return "it may be suspended or running elsewhere"
	case ev.seenOn && off.MemoryKept:
		return "it may be suspended"
	case ev.seenOn:
		return ""
	case off.MayBeMissing:
		return "it was never reported as on"
	case (off.MemoryKept || off.MayBeStale) && !ev.deviceSteady:
		return "the device has not been up long enough"
	case ev.seenAlive():
		return "it ran but was never reported as on"
	}
	return ""
}
