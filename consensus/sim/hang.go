package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/heartbeat"
)

// hang is a core that stands still while everything beside it in its process goes on: raft, heartbeats, what was begun.
type hang struct {
	on    bool
	since time.Duration // virtual time
	clock time.Duration // the same, own clock
	waits []core.Event
	still core.StallDetector
}

// unitBack is how long it takes at most until a daemon is back that the service manager has ended.
const unitBack = 600 * time.Millisecond

// hang lets the core stand still for a while. Where the unit watches the daemon it is ended, once that takes too long.
func (p *process) hang(d time.Duration, watched bool) {
	w := p.m.w
	if p.hung.on || p.dead || p.paused || p.m.frozen {
		return
	}
	w.stats.Hangs++
	w.say("fault: the core of %s hangs for %v", p.m.name, d)
	p.hung.on, p.hung.since, p.hung.clock = true, w.now, p.m.clock()
	if most := core.MaxStall(w.timing()); watched && d > most {
		w.after(w.between(most*3/4, most), func() {
			if p.dead || p.m.power == hibernated {
				return
			}
			w.say("%s: the service manager kills picket, because its core hangs", p.m.name)
			p.m.kill()
			p.m.later(w.between(100*time.Millisecond, unitBack), p.m.startDaemon)
		})
		return
	}
	w.after(d, p.goOn)
}

// goOn ends that: the core first notices how late it is, then everything that waited comes at once.
func (p *process) goOn() {
	if p.dead || !p.hung.on {
		return
	}
	w := p.m.w
	took := w.now - p.hung.since
	w.say("heal: the core of %s resumes", p.m.name)
	p.hung.on = false
	p.hung.still.RecordTurn(w.now, took)
	p.step(core.ProcessDelayed{By: took})
	all := p.hung.waits
	p.hung.waits = nil
	for _, ev := range all {
		p.step(ev)
	}
}

// holds keeps an event for a core that stands still. Only beats are lost, as the driver loses them.
func (p *process) holds(ev core.Event) bool {
	if !p.hung.on {
		return false
	}
	if _, beat := ev.(core.Beat); !beat || len(p.hung.waits) < inboxLimit {
		p.hung.waits = append(p.hung.waits, ev)
	}
	return true
}

// mute reports whether this process must not lead: its writes hang, or its core stands still (rule 21).
func (p *process) mute() bool {
	w := p.m.w
	return p.m.mute() || p.hung.on && p.hung.still.IsStalled(w.timing(), w.now, w.now-p.hung.since)
}

// report is what heartbeats carry: of a core that stands still the last that it made, as the driver has it.
func (p *process) report() heartbeat.Beat {
	if !p.hung.on {
		return p.c.Heartbeat(p.m.clock())
	}
	b := p.c.Heartbeat(p.hung.clock)
	if p.m.w.now-p.hung.since > time.Second {
		b.Silent = nil
	}
	return b
}

// hangFault has a core stand still, mostly the leader's, or nobody take what a machine logs.
func (w *World) hangFault() {
	m := w.any()
	if l := w.leader(); l != nil && w.chance(50) {
		m = l.m
	}
	d, p := w.long(), m.proc
	switch {
	case w.chance(30):
		m.unread(d)
	case p == nil:
	case w.gentle: // a core that owns something is back in time where the unit watches it; one that does not may stay away
		w.spared = len(w.machines) > 2 || w.reaches(w.other(m), someStore) // or else two of three voters fail
		p.hang(d, len(w.ledger.head.OwnedGroups(m.name, m.boot)) > 0)
		w.run(d + 2*w.timing().LostTimeout())
		w.spared = false
	default:
		p.hang(d, w.chance(70))
	}
}
