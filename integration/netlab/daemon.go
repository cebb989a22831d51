package netlab

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
)

// autostartDaemon starts the daemon some time after power-on, if the same boot still lives.
func (m *machine) autostartDaemon(l *instance) {
	m.mu.Lock()
	shouldStart := m.daemonEnabled && m.instance == l && m.runningDaemon() == nil
	m.mu.Unlock()
	if !shouldStart {
		return
	}
	err := m.startDaemon()
	m.mu.Lock()
	alive := m.instance == l && !m.poweringOff
	m.mu.Unlock()
	if err != nil && alive {
		m.lab.log.Error("the daemon did not start at boot", "node", m.name, "error", err)
	}
}

// startDaemon starts the node's daemon now and at every later boot. It is fine when it runs.
func (m *machine) startDaemon() error {
	l, err := m.currentInstance()
	if err != nil {
		return err
	}
	m.daemonStartMu.Lock()
	defer m.daemonStartMu.Unlock()
	m.mu.Lock()
	m.daemonEnabled = true
	running := m.runningDaemon() != nil
	m.mu.Unlock()
	if running {
		return nil
	}
	t, err := m.spawn(l, initRequest{Argv: m.lab.opt.Daemon, Env: m.env()}, "daemon.log")
	if err != nil {
		return fmt.Errorf("start the daemon on %s: %w", m.name, err)
	}
	m.mu.Lock()
	m.daemon, m.paused, m.restartOnExit = t, false, true
	m.daemonStarts++
	m.mu.Unlock()
	go m.watchDaemon(l, t)
	return nil
}

func (m *machine) watchDaemon(l *instance, t *task) {
	<-t.done
	m.mu.Lock()
	restart := m.restartOnExit && m.daemonEnabled && m.instance == l && !m.poweringOff && m.lab.opt.RestartDaemon > 0
	m.mu.Unlock()
	m.lab.log.Info("the daemon exited", "node", m.name, "code", t.code)
	if restart {
		time.AfterFunc(m.lab.opt.RestartDaemon, func() { m.autostartDaemon(l) })
	}
}

// runningDaemon returns the daemon that runs, or nil: one that ended is forgotten at once, whoever hears of it first. The caller
// holds mu.
func (m *machine) runningDaemon() *task {
	if m.daemon != nil {
		select {
		case <-m.daemon.done:
			m.daemon, m.paused, m.exitCode = nil, false, m.daemon.code
		default:
		}
	}
	return m.daemon
}

// stopTimeout bounds a stop in order, which takes as long as what runs takes to stop.
const stopTimeout = 10 * time.Minute

// signalDaemon sends a signal to the daemon, by its pid on the node. SIGKILL and SIGTERM return
// when it ended (SIGTERM: within stopTimeout).
func (m *machine) signalDaemon(sig unix.Signal) error {
	l, err := m.currentInstance()
	if err != nil {
		return err
	}
	m.mu.Lock()
	t := m.runningDaemon()
	if t != nil && sig == unix.SIGTERM {
		m.restartOnExit, m.daemonEnabled = false, false
	}
	m.mu.Unlock()
	if t == nil {
		return fmt.Errorf("the daemon is not running on %s; start it with: picket-lab start %s", m.name, m.name)
	}
	m.recordFault(unix.SignalName(sig) + " to the daemon")
	if err := l.signal(t.pid, sig); err != nil {
		return err
	}
	switch sig {
	case unix.SIGSTOP, unix.SIGCONT:
		m.mu.Lock()
		m.paused = sig == unix.SIGSTOP && m.daemon == t
		m.mu.Unlock()
		if sig == unix.SIGSTOP {
			return waitUntilStopped(l, t)
		}
		return nil
	}
	select {
	case <-t.done:
		return nil
	case <-time.After(stopTimeout):
		return fmt.Errorf("the daemon on %s did not exit within %s of %s", m.name, stopTimeout, unix.SignalName(sig))
	}
}

// waitUntilStopped waits until every thread of a program has stopped: a signal is only an announcement.
func waitUntilStopped(l *instance, t *task) error {
	deadline := time.Now().Add(2 * time.Second)
	for {
		r, err := l.call(initRequest{Op: opList})
		if err != nil {
			return err
		}
		for _, p := range r.Procs {
			if p.PID == t.pid && p.State == "T" {
				return nil
			}
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the daemon on %s did not stop", l.name)
		}
		time.Sleep(time.Millisecond)
	}
}

// recordFault writes down what the harness does to the machine on purpose.
func (m *machine) recordFault(text string) {
	m.lab.rec.Add(check.Record{Stream: check.StreamFault, Kind: "inject", Node: m.name, Text: text})
}
