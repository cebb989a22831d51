package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/backlog"
)

// logging is what a process logs: a line for each event, as at the level debug.
type logging struct {
	lines       backlog.Lines[struct{}]
	put, told   int
	nobodyReads bool
}

// unread has nobody take what the machine's daemon logs, for a while.
func (m *machine) unread(d time.Duration) {
	p := m.proc
	if p == nil || p.log.nobodyReads {
		return
	}
	m.w.stats.Unread++
	m.w.say("fault: the log output of %s is blocked for %v", m.name, d)
	p.log.nobodyReads = true
	m.w.after(d, func() {
		p.log.nobodyReads = false
		p.writeLog()
	})
}

func (p *process) logLine() {
	if !p.m.w.opt.Hangs {
		return
	}
	p.log.put++
	if p.log.lines.Put(struct{}{}) {
		p.writeLog()
	}
}

// writeLog writes as long as somebody reads. Each line comes out or is counted, and no more wait than have room.
func (p *process) writeLog() {
	for n := 0; !p.log.nobodyReads; n++ {
		_, lost, ok := p.log.lines.Next()
		switch {
		case !ok && p.log.told != p.log.put:
			p.m.w.violation("LOG: %s has logged %d lines but accounted for %d", p.m.name, p.log.put, p.log.told)
			return
		case !ok:
			return
		case n > backlog.Room+1:
			p.m.w.violation("LOG: %s has buffered more lines than its limit", p.m.name)
			return
		}
		p.log.told += max(lost, 1)
	}
}
