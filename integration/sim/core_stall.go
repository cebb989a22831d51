package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/heartbeat"
)

// coreStall is the state of a core whose event loop is blocked. The rest of the process keeps running: Raft,
// heartbeats and operations in progress.
type coreStall struct {
	active   bool
	since    time.Duration // start of the stall, in virtual time
	clock    time.Duration // start of the stall, on the machine's clock
	queued   []core.Event
	detector core.StallDetector
}

// maxRestartDelay is the longest time that the service manager takes to restart a daemon that it has killed.
const maxRestartDelay = 600 * time.Millisecond

// stallCore blocks the core for d. If supervised is set and d exceeds core.MaxStall, the service manager's
// watchdog kills and restarts the daemon instead.
func (p *process) stallCore(d time.Duration, supervised bool) {
	w := p.m.w
	if p.stall.active || p.dead || p.paused || p.m.frozen {
		return
	}
	w.stats.Hangs++
	w.tracef("fault: the core of %s hangs for %v", p.m.name, d)
	p.stall.active, p.stall.since, p.stall.clock = true, w.now, p.m.clock()
	if limit := core.MaxStall(w.timing()); supervised && d > limit {
		w.after(w.randomDuration(limit*3/4, limit), func() {
			if p.dead || p.m.power == hibernated {
				return
			}
			w.tracef("%s: the service manager kills picket, because its core hangs", p.m.name)
			p.m.killDaemon()
			if w.countStoppedDaemons() > 1 {
				w.forbidLeaseLoss = false // The stalled daemon could still vote, but now no quorum is left to grant a lease.
			}
			p.m.afterInBoot(w.randomDuration(100*time.Millisecond, maxRestartDelay), p.m.startDaemon)
		})
		return
	}
	w.after(d, p.resumeCore)
}

// countStoppedDaemons returns the number of machines on which no daemon runs.
func (w *World) countStoppedDaemons() int {
	n := 0
	for _, m := range w.machines {
		if m.proc == nil {
			n++
		}
	}
	return n
}

// resumeCore ends a stall. The core first learns how long it was delayed, and then receives all queued events.
func (p *process) resumeCore() {
	if p.dead || !p.stall.active {
		return
	}
	w := p.m.w
	took := w.now - p.stall.since
	w.tracef("heal: the core of %s resumes", p.m.name)
	p.stall.active = false
	p.stall.detector.RecordIteration(w.now, took)
	p.step(core.ProcessDelayed{By: took})
	all := p.stall.queued
	p.stall.queued = nil
	for _, ev := range all {
		p.step(ev)
	}
}

// queueIfStalled queues ev and returns true if the core is stalled. As in the driver, only heartbeats are
// dropped when the queue is full.
func (p *process) queueIfStalled(ev core.Event) bool {
	if !p.stall.active {
		return false
	}
	beat, isBeat := ev.(core.Beat)
	if isBeat {
		beat.QueuedAt = p.m.clock()
		ev = beat
	}
	if !isBeat || len(p.stall.queued) < inboxLimit {
		p.stall.queued = append(p.stall.queued, ev)
	}
	return true
}

// isTooStalledToLead reports whether the disk or the core has been blocked for so long that the process must
// not act as leader (rule 21).
func (p *process) isTooStalledToLead() bool {
	w := p.m.w
	return p.m.exceedsDiskStall() || p.stall.active && p.stall.detector.IsStalled(w.timing(), w.now, w.now-p.stall.since)
}

// currentHeartbeat returns the heartbeat that the process would send now. As in the driver, a stalled core's
// heartbeat keeps the content from before the stall except for the ages of the links, and loses its list of silent nodes after one second.
func (p *process) currentHeartbeat() heartbeat.Beat {
	if !p.stall.active {
		return p.core.Heartbeat(p.m.clock())
	}
	b := p.core.Heartbeat(p.stall.clock)
	stalledFor := p.m.w.now - p.stall.since
	if stalledFor > time.Second {
		b.Silent = nil
	}
	for i := range b.Links {
		if b.Links[i].Age >= 0 {
			b.Links[i].Age += stalledFor
		}
	}
	return b
}

// injectStallFault stalls a core or blocks a daemon's log output. It picks the leader more often than other
// nodes.
func (w *World) injectStallFault() {
	m := w.randomMachine()
	if l := w.leader(); l != nil && w.chance(50) {
		m = l.m
	}
	d, p := w.randomFaultDuration(), m.proc
	switch {
	case w.chance(30):
		m.blockLogOutput(d)
	case p == nil:
	case w.gentle: // An owner must be supervised so that it returns in time. An idle node may stall for any length of time.
		// Without the store, two of the three voters would be unavailable.
		w.forbidLeaseLoss = len(w.machines) > 2 || w.canReachWitnessStore(w.randomOtherMachine(m), defaultStore)
		p.stallCore(d, len(w.ledger.head.OwnedGroups(m.name, m.boot)) > 0)
		w.run(d + 2*w.timing().OwnerLostTimeout())
		w.forbidLeaseLoss = false
	default:
		p.stallCore(d, w.chance(70))
	}
}
