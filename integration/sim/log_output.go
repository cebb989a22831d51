package sim

import (
	"time"

	"github.com/picket-ha/picket/internal/backlog"
)

// logOutput simulates the log output of a process, which writes one line for each event, as at the debug level.
type logOutput struct {
	lines             backlog.Lines[struct{}]
	logged, accounted int
	blocked           bool
}

// blockLogOutput stops reading the daemon's log output for d.
func (m *machine) blockLogOutput(d time.Duration) {
	p := m.proc
	if p == nil || p.log.blocked {
		return
	}
	m.w.stats.Unread++
	m.w.tracef("fault: the log output of %s is blocked for %v", m.name, d)
	p.log.blocked = true
	m.w.after(d, func() {
		p.log.blocked = false
		p.flushLogOutput()
	})
}

func (p *process) emitLogLine() {
	if !p.m.w.opt.Hangs {
		return
	}
	p.log.logged++
	if p.log.lines.Put(struct{}{}) {
		p.flushLogOutput()
	}
}

// flushLogOutput drains the buffered log lines unless the output is blocked. It checks that every line is either
// written or counted as lost, and that the buffer stays within its limit.
func (p *process) flushLogOutput() {
	for n := 0; !p.log.blocked; n++ {
		_, lost, ok := p.log.lines.Pop()
		switch {
		case !ok && p.log.accounted != p.log.logged:
			p.m.w.violationf("LOG: %s has logged %d lines but accounted for %d", p.m.name, p.log.logged, p.log.accounted)
			return
		case !ok:
			return
		case n > backlog.MaxLines+1:
			p.m.w.violationf("LOG: %s has buffered more lines than its limit", p.m.name)
			return
		}
		p.log.accounted += max(lost, 1)
	}
}
