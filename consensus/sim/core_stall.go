package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/heartbeat"
)

// coreStall is a core that stands still while everything beside it in its process goes on: raft, heartbeats, what was begun.
type coreStall struct {
	active   bool
	since    time.Duration // virtual time
	clock    time.Duration // the same, own clock
	queued   []core.Event
	detector core.StallDetector
}

// maxRestartDelay is how long it takes at most until a daemon is back that the service manager has ended.
const maxRestartDelay = 600 * time.Millisecond

// stallCore lets the core stand still for a while. Where the unit watches the daemon it is ended, once that takes too long.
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
			p.m.kill()
			p.m.afterInBoot(w.randomDuration(100*time.Millisecond, maxRestartDelay), p.m.startDaemon)
		})
		return
	}
	w.after(d, p.resumeCore)
}

// resumeCore ends that: the core first notices how late it is, then everything that waited comes at once.
func (p *process) resumeCore() {
	if p.dead || !p.stall.active {
		return
	}
	w := p.m.w
	took := w.now - p.stall.since
	w.tracef("heal: the core of %s resumes", p.m.name)
	p.stall.active = false
	p.stall.detector.RecordTurn(w.now, took)
	p.step(core.ProcessDelayed{By: took})
	all := p.stall.queued
	p.stall.queued = nil
	for _, ev := range all {
		p.step(ev)
	}
}

// queueIfStalled keeps an event for a core that stands still. Only beats are lost, as the driver loses them.
func (p *process) queueIfStalled(ev core.Event) bool {
	if !p.stall.active {
		return false
	}
	if _, beat := ev.(core.Beat); !beat || len(p.stall.queued) < inboxLimit {
		p.stall.queued = append(p.stall.queued, ev)
	}
	return true
}

// isTooStalledToLead reports whether this process must not lead: its writes hang, or its core stands still (rule 21).
func (p *process) isTooStalledToLead() bool {
	w := p.m.w
	return p.m.exceedsDiskStall() || p.stall.active && p.stall.detector.IsStalled(w.timing(), w.now, w.now-p.stall.since)
}

// currentHeartbeat is what heartbeats carry: of a core that stands still the last that it made, as the driver has it.
func (p *process) currentHeartbeat() heartbeat.Beat {
	if !p.stall.active {
		return p.core.Heartbeat(p.m.clock())
	}
	b := p.core.Heartbeat(p.stall.clock)
	if p.m.w.now-p.stall.since > time.Second {
		b.Silent = nil
	}
	return b
}

// injectStallFault has a core stand still, mostly the leader's, or nobody take what a machine logs.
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
	case w.gentle: // a core that owns something is back in time where the unit watches it; one that does not may stay away
		w.forbidLeaseLoss = len(w.machines) > 2 || w.canReachStore(w.randomOtherMachine(m), defaultStore) // or else two of three voters fail
		p.stallCore(d, len(w.ledger.head.OwnedGroups(m.name, m.boot)) > 0)
		w.run(d + 2*w.timing().LostTimeout())
		w.forbidLeaseLoss = false
	default:
		p.stallCore(d, w.chance(70))
	}
}
