package agent

import (
	"fmt"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing/agent/known"
)

// history holds what this process has observed about one machine through one agent.
type history struct {
	// seenOn is true if the agent has reported the machine as on.
	seenOn bool
	// endedBoot is the boot that a command from picket ended: the agent saw the machine on, sent the command,
	// and saw the machine go off.
	endedBoot *ids.Boot
	// offSince is the time at which the agent first reported the machine as off while boot offBoot was being
	// fenced.
	offSince time.Time
	offBoot  ids.Boot
}

// histories holds the history of every machine, indexed by session.historyKey.
var histories struct {
	sync.Mutex
	of map[string]history
}

// updateHistory applies change to the history of the machine with the given key.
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

// startOrReadOffTimer returns the time since the machine was first reported as off while boot was being
// fenced. The first call for a boot starts the clock. Earlier readings do not count, because they reveal
// nothing about when this boot ended.
func startOrReadOffTimer(key string, boot ids.Boot) time.Duration {
	var since time.Time
	updateHistory(key, func(p *history) {
		if p.offSince.IsZero() || p.offBoot != boot {
			p.offSince, p.offBoot = time.Now(), boot
		}
		since = p.offSince
	})
	return time.Since(since)
}

// historyKey returns the key of the machine in histories. The key consists of the port and all options except
// the timeout.
func (s *session) historyKey() string {
	o := s.d.opts
	o.Timeout = 0
	return fmt.Sprint(o, s.port)
}

// offEvidence holds everything else that is known about a machine that its agent reports as off.
type offEvidence struct {
	history
	boot ids.Boot
	// deviceSteady is true if the device has been answering for a long time. seenAlive reports whether any
	// daemon has seen the machine alive since this process started, or whether the machine had already been
	// found missing before then.
	deviceSteady bool
	seenAlive    func() bool
}

// whyOffIsUnproven returns the reason why a machine may not be down although its agent reports it as off
// without a command from picket in this call. It returns "" if the machine is certainly down. A machine that
// was already off at the first reading is down if no daemon has seen it alive since, as happens after a power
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
