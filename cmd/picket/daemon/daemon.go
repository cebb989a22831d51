// Package daemon is the process that runs a node: its flags in effect, its clean stop, and its replacement in place.
package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/machine"
	"github.com/picket-ha/picket/cmd/picket/node"
	"github.com/picket-ha/picket/cmd/picket/shadow"
	"github.com/picket-ha/picket/consensus/backlog"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing/watchdog"
	"github.com/picket-ha/picket/resources/systemd"
)

// closeTimeout is how long the node may take to end before the program is replaced all the same. Its heartbeats have
// ended by then, and half a second without any can count as its death.
const closeTimeout = 100 * time.Millisecond

// restartDelay is the pause before systemd tries again what could not start.
const restartDelay = 5 * time.Second

// flushTimeout bounds the wait for the log to be written at the end of the process.
const flushTimeout = time.Second

// delayRestart delays the end of a daemon that cannot start. The unit restarts it after 100 ms, so that a
// daemon that crashed is back in time; a disk that is full or broken is so in 100 ms as well.
func delayRestart(ctx context.Context, err error) error {
	if os.Getenv("INVOCATION_ID") == "" { // set by systemd, systemd.exec(5)
		return err
	}
	select {
	case <-ctx.Done():
	case <-time.After(restartDelay):
	}
	return err
}

// daemon is one process that runs a node, and runs it anew after a reload.
type daemon struct {
	opts      config.DaemonOptions
	binary    string
	inherited handover
	// watchdogDevice is the machine's watchdog, which outlives the node in this process; nil: none is used.
	watchdogDevice *watchdog.Device
	// resetMachine ends the machine; a test must never end its host.
	resetMachine     func(why string) error
	log              *slog.Logger
	tuned            bool          // the process's own settings are made
	restartRequested chan struct{} // a shadow node would have reset its machine
	liveness         *liveness     // of the node that runs
}

// Run runs one node until ctx ends, which asks for a clean stop: everything owned is handed over
// before the process goes. SIGHUP, or picket reload, replaces the program in place. It returns an error
// when the node could not start.
func Run(ctx context.Context, o config.DaemonOptions) error {
	binary, err := installedBinary()
	if err != nil {
		return fmt.Errorf("find the picket binary: %w", err)
	}
	inherited, err := readHandover()
	if err != nil {
		return err
	}
	inherited.addStoredFDs()
	d := &daemon{
		opts:             o,
		binary:           binary,
		inherited:        inherited,
		resetMachine:     resetMachine,
		watchdogDevice:   watchdog.New(watchdog.System{}, node.BootClock),
		restartRequested: make(chan struct{}, 1),
	}
	if fd, ok := inherited[watchdogFDName]; ok {
		if err := d.watchdogDevice.Adopt(fd); err != nil {
			return fmt.Errorf("take over the watchdog from the previous process: %w", err)
		}
	}
	err = d.run(ctx)
	if d.log != nil {
		backlog.Flush(d.log, flushTimeout)
	}
	return err
}

func (d *daemon) run(ctx context.Context) error {
	backlog.SurviveBrokenPipe()
	hup := make(chan os.Signal, 1)
	for {
		signal.Notify(hup, unix.SIGHUP) // ignored since before an execve(2)
		n, err := d.startNode(ctx)
		if err != nil {
			return err
		}
		switch d.waitForAction(ctx, n, hup) {
		case actionStop:
			return d.stop(n)
		case actionReplace:
			d.reexec(n)
		case actionRestart:
			d.liveness.stop()
			if err := n.Close(); err != nil {
				d.log.Warn("failed to close the node before restarting it", "code", reason.DaemonCloseFailed, "err", err)
			}
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(shadow.RestartDelay):
			}
		}
	}
}

// configureProcess makes the daemon's log, with the level of the command line or else of the node file, and what
// the node file says of the process itself.
func (d *daemon) configureProcess() error {
	level, name := slog.LevelInfo, d.opts.LogLevel
	conf, err := config.ReadNode(d.opts.ConfigPath)
	if err == nil && name == "" {
		name = conf.LogLevel
	}
	if name != "" {
		if err := level.UnmarshalText([]byte(strings.ToUpper(name))); err != nil {
			return fmt.Errorf("unknown log level %q: use debug, info, warn or error", name)
		}
	}
	d.log = backlog.Logger(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})))
	slog.SetDefault(d.log.With("code", reason.LibraryMessage)) // only libraries write to the default logger
	useLauncher(d.opts.Socket, d.log)
	if !d.tuned {
		d.tuned = true
		machine.TuneRuntime()
		if conf.Realtime == config.RealtimeAuto {
			machine.RaisePriority(d.log)
		}
	}
	return nil
}

// startNode brings the node up and says so to the service manager.
func (d *daemon) startNode(ctx context.Context) (*node.Node, error) {
	if err := d.configureProcess(); err != nil {
		return nil, err
	}
	log := d.log
	d.liveness = newLiveness()
	n, err := node.New(node.Options{
		Paths:    d.opts.Paths,
		Logger:   log,
		Now:      wallClock,
		Trial:    reloadTrial(d.binary, d.opts.Paths),
		Watchdog: d.nodeWatchdog(),
		Turns:    d.liveness.reporter(),
		Reset: func(why reason.Reason) {
			err := d.resetMachine(why.Text())
			log.Error("failed to reset the machine; the daemon is exiting", "code", reason.ResetFailed, "err", err)
			backlog.Flush(log, closeTimeout)
			os.Exit(70)
		},
		Fatal: func(error) { os.Exit(71) },
		Again: func() {
			select {
			case d.restartRequested <- struct{}{}:
			default:
			}
		},
	})
	if err != nil {
		return nil, err
	}
	if err := n.Start(); err != nil {
		d.liveness.stop()
		return nil, delayRestart(ctx, err)
	}
	d.notify("READY=1")
	if n.CanModifyMachine() {
		go orderShutdown(log)
		go startServicesUnit(log)
	}
	return n, nil
}

// action is what to do when serve returns.
type action int

const (
	actionStop action = iota
	actionReplace
	actionRestart // in a shadow cluster, instead of a reset of the machine
)

// waitForAction waits until the node has to be stopped, replaced or restarted.
func (d *daemon) waitForAction(ctx context.Context, n *node.Node, hup <-chan os.Signal) action {
	for {
		select {
		case <-ctx.Done():
			return actionStop
		case <-d.restartRequested:
			return actionRestart
		case <-n.Reload.Prepared():
			if ctx.Err() != nil {
				return actionStop
			}
			return actionReplace
		case <-hup:
			d.log.Info("received SIGHUP; reloading")
			if _, err := n.Reload.Prepare(ctx); err != nil {
				d.log.Error("the reload was refused; the daemon continues unchanged", "code", reason.ReloadFailed, "err", err)
			}
		}
	}
}

// reexec ends the node, leaving alone what runs, and executes the installed program in this process. It
// returns only where that fails; the old program then runs the node anew.
func (d *daemon) reexec(n *node.Node) {
	d.log.Info("replacing the daemon in place", "program", d.binary)
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // it exists since Linux 2.6
	d.notify("RELOADING=1", fmt.Sprintf("MONOTONIC_USEC=%d", now.Nano()/1000))
	d.liveness.stop()
	closed := make(chan error, 1)
	go func() { closed <- n.Close() }()
	select {
	case err := <-closed:
		if err != nil {
			d.log.Warn("failed to close the node before the reload", "code", reason.DaemonCloseFailed, "err", err)
		}
		closed <- nil
	case <-time.After(closeTimeout): // what is left of it ends with the execve(2)
		d.log.Warn("closing the node timed out; continuing with the reload", "code", reason.DaemonCloseFailed, "after", closeTimeout)
	}
	delete(d.inherited, watchdogFDName)
	if d.watchdogDevice != nil {
		if fd := d.watchdogDevice.PrepareHandover(); fd >= 0 {
			d.inherited[watchdogFDName] = fd
		}
	}
	env, undo, err := d.inherited.prepareExec()
	if err == nil {
		backlog.Flush(d.log, closeTimeout)
		// A SIGHUP that comes before the new program listens must not end it. The others keep their default:
		// whoever ends a process that starts, ends it.
		signal.Ignore(unix.SIGHUP)
		err = unix.Exec(d.binary, os.Args, env)
		undo()
	}
	d.log.Error("failed to execute the new program; the old program continues",
		"code", reason.ReloadFailed, "program", d.binary, "err", err)
	<-closed
}

// watchdogFDName is the name of the watchdog's descriptor, in a handover and in the service manager's store.
const watchdogFDName = "watchdog"

// nodeWatchdog is what a node needs of the machine's watchdog.
func (d *daemon) nodeWatchdog() *machine.Watchdog {
	if d.watchdogDevice == nil {
		return nil
	}
	return &machine.Watchdog{
		Device:  d.watchdogDevice,
		Systemd: func(ctx context.Context) watchdog.Systemd { return watchdog.System{}.ReadSystemd(ctx) },
		Keep: func(fd int) error {
			if os.Getenv("NOTIFY_SOCKET") == "" {
				return errors.New("no service manager is available to store file descriptors")
			}
			return notifyFD(fd, "FDSTORE=1", "FDNAME="+watchdogFDName, "FDPOLL=0")
		},
		Drop: func() error { return notify("FDSTOREREMOVE=1", "FDNAME="+watchdogFDName) },
	}
}

func (d *daemon) notify(lines ...string) {
	if err := notify(lines...); err != nil {
		d.log.Warn("failed to notify systemd", "code", reason.SystemdRequestFailed, "what", lines[0], "err", err)
	}
}

// orderShutdown has systemd keep disks and networks until the groups have been stopped. Only where this is
// picket.service: a daemon of the laboratory leaves the machine's systemd alone.
func orderShutdown(log *slog.Logger) {
	if b, err := os.ReadFile("/proc/self/cgroup"); err != nil || !strings.Contains(string(b), "/picket.service") {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := systemd.StartResourcesTarget(ctx); err != nil {
		log.Warn("failed to set the shutdown order; at shutdown, disks may be detached before the services that use them have stopped",
			"code", reason.SystemdRequestFailed, "err", err)
	}
}
