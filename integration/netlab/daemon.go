package netlab

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
)

// autostartDaemon starts the daemon after the boot delay or the restart delay, provided that the daemon is
// enabled and l is still the machine's current instance.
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

// startDaemon starts the node's daemon and enables it for every later boot. It succeeds if the daemon is
// already running.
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

// watchDaemon waits for the daemon to exit and schedules a restart if Options.RestartDaemon calls for one.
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

// runningDaemon returns the running daemon, or nil. It clears the state of a daemon that has exited, so the
// result does not depend on which goroutine notices the exit first. The caller must hold m.mu.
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

// stopTimeout limits a graceful stop of the daemon, which takes as long as its resources need to stop.
const stopTimeout = 10 * time.Minute

// signalDaemon sends a signal to the daemon, using its pid on the node. After SIGSTOP it waits until the daemon
// has stopped. After SIGKILL or SIGTERM it waits up to stopTimeout for the daemon to exit. SIGTERM also
// disables the daemon.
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

// waitUntilStopped waits until the kernel reports that the program has stopped. Signals are delivered
// asynchronously, so the program may still be running when kill(2) returns.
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

// recordFault records a fault that the lab injects into the machine.
func (m *machine) recordFault(text string) {
	m.lab.rec.Add(check.Record{Stream: check.StreamFault, Kind: "inject", Node: m.name, Text: text})
}
