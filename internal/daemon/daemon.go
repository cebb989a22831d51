// Package daemon implements the process that runs a node. It sets up logging and scheduling, reports to
// systemd, stops the node gracefully, and re-executes the process in place for a reload.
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

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing/watchdog"
	"github.com/picket-ha/picket/internal/backlog"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/machine"
	"github.com/picket-ha/picket/internal/daemon/node"
	"github.com/picket-ha/picket/internal/daemon/shadow"
	"github.com/picket-ha/picket/internal/daemon/watchdogs"
	"github.com/picket-ha/picket/resources/systemd"
)

// closeTimeout is how long a reload waits for the node to close before it executes the new program anyway. The
// node has already stopped sending heartbeats, and half a second without them can make its peers consider it
// dead.
const closeTimeout = 100 * time.Millisecond

// restartDelay is how long a process that cannot start waits before it exits and systemd restarts it.
const restartDelay = 5 * time.Second

// flushTimeout bounds the wait for buffered log records to be written when the process exits.
const flushTimeout = time.Second

// sleepBeforeRestart returns err after restartDelay, or immediately if the process does not run under systemd. The
// unit restarts the daemon after 100 ms so that a crashed daemon is back in time, but retrying that quickly is
// pointless if, for example, the disk is full or broken.
func sleepBeforeRestart(ctx context.Context, err error) error {
	if os.Getenv("INVOCATION_ID") == "" { // set by systemd; see systemd.exec(5)
		return err
	}
	bounded.Sleep(ctx, restartDelay)
	return err
}

// daemon is the state of the process. It outlives the node, which is created again after a failed reload or a
// simulated reset in shadow mode.
type daemon struct {
	opts      config.DaemonOptions
	binary    string
	inherited handover
	// watchdogDevice is the machine's watchdog, which stays open when the node is closed. It is nil if no
	// watchdog is used.
	watchdogDevice *watchdog.Device
	// resetMachine resets the machine. It is a field because a test must never reset its host.
	resetMachine     func(why string) error
	log              *slog.Logger
	tuned            bool          // whether the runtime and the priority have been configured
	restartRequested chan struct{} // signaled when a shadow node would have reset its machine
	liveness         *liveness     // reports on the current node
}

// Run runs a node until ctx ends, and then stops it gracefully by handing over its groups before it returns.
// SIGHUP or "picket reload" re-executes the process in place. Run returns an error if the node cannot start or
// does not stop cleanly.
func Run(ctx context.Context, o config.DaemonOptions) error {
	binary, err := installedBinary()
	if err != nil {
		return fmt.Errorf("find the picket binary: %w", err)
	}
	inherited, err := adoptInheritedFDs()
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
		signal.Notify(hup, unix.SIGHUP) // reexec ignores SIGHUP before execve(2)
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
			d.liveness.disableSystemdWatchdog()
			if err := n.Close(); err != nil {
				d.log.Warn("failed to close the node before restarting it", "code", reason.DaemonCloseFailed, "err", err)
			}
			if !bounded.Sleep(ctx, shadow.RestartDelay) {
				return nil
			}
		}
	}
}

// configureProcess creates the daemon's logger and applies the process settings of the node configuration. A
// log level on the command line takes precedence over the configured one.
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
	d.log = backlog.NonBlockingLogger(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})))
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

// startNode creates and starts a node, and notifies the service manager that the daemon is ready.
func (d *daemon) startNode(ctx context.Context) (*node.Node, error) {
	if err := d.configureProcess(); err != nil {
		return nil, err
	}
	log := d.log
	d.liveness = newLiveness()
	var healthSocket *os.File
	if fd, ok := d.inherited[healthFDName]; ok {
		healthSocket = os.NewFile(uintptr(fd), healthFDName)
		delete(d.inherited, healthFDName)
	}
	n, err := node.New(node.Options{
		HealthSocket: healthSocket,
		Paths:        d.opts.Paths,
		Logger:       log,
		Now:          wallClock,
		Trial:        newBinaryCheckFunc(d.binary, d.opts.Paths),
		Watchdog:     d.nodeWatchdog(),
		Turns:        d.liveness.keepaliveCallback(),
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
		d.liveness.disableSystemdWatchdog()
		return nil, sleepBeforeRestart(ctx, err)
	}
	d.notifySystemdOrWarn("READY=1")
	if n.CanModifyMachine() {
		go setSystemdShutdownOrder(log)
		go startServicesUnit(log)
	}
	return n, nil
}

// action is what the daemon must do when waitForAction returns.
type action int

const (
	actionStop action = iota
	actionReplace
	actionRestart // replaces a reset of the machine in shadow mode
)

// waitForAction blocks until the node has to be stopped, replaced or restarted. On SIGHUP, it asks the node to
// prepare for a reload, which the node may refuse.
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

// reexec closes the node without stopping its resources, and executes the installed program in this process. It
// returns only if that fails, in which case the old program starts the node again.
func (d *daemon) reexec(n *node.Node) {
	d.log.Info("replacing the daemon in place", "program", d.binary)
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // cannot fail on Linux 2.6 or later
	d.notifySystemdOrWarn("RELOADING=1", fmt.Sprintf("MONOTONIC_USEC=%d", now.Nano()/1000))
	d.liveness.disableSystemdWatchdog()
	if fd := n.HealthSocketForReload(); fd >= 0 {
		d.inherited[healthFDName] = fd
	}
	closed := make(chan error, 1)
	go func() { closed <- n.Close() }()
	select {
	case err := <-closed:
		if err != nil {
			d.log.Warn("failed to close the node before the reload", "code", reason.DaemonCloseFailed, "err", err)
		}
		closed <- nil
	case <-time.After(closeTimeout): // execve(2) ends whatever is still running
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
		// Ignore SIGHUP so that it cannot kill the new program before that has installed its handler. Other
		// signals keep their default action, so that a process that is starting can still be terminated.
		signal.Ignore(unix.SIGHUP)
		err = unix.Exec(d.binary, os.Args, env)
		undo()
	}
	d.log.Error("failed to execute the new program; the old program continues",
		"code", reason.ReloadFailed, "program", d.binary, "err", err)
	<-closed
}

// watchdogFDName is the name of the watchdog's file descriptor in a handover and in the service manager's
// descriptor store.
const watchdogFDName = "watchdog"

// healthFDName is the name of the health endpoint's listening socket in a handover.
const healthFDName = "health"

// nodeWatchdog returns the node's interface to the machine's watchdog, or nil if no watchdog is used.
func (d *daemon) nodeWatchdog() *watchdogs.Watchdog {
	if d.watchdogDevice == nil {
		return nil
	}
	return &watchdogs.Watchdog{
		Device:  d.watchdogDevice,
		Systemd: func(ctx context.Context) watchdog.Systemd { return watchdog.System{}.ReadSystemdSettings(ctx) },
		Keep: func(fd int) error {
			if os.Getenv("NOTIFY_SOCKET") == "" {
				return errors.New("no service manager is available to store file descriptors")
			}
			return notifySystemdWithFD(fd, "FDSTORE=1", "FDNAME="+watchdogFDName, "FDPOLL=0")
		},
		Drop: func() error { return notifySystemd("FDSTOREREMOVE=1", "FDNAME="+watchdogFDName) },
	}
}

func (d *daemon) notifySystemdOrWarn(lines ...string) {
	if err := notifySystemd(lines...); err != nil {
		d.log.Warn("failed to notify systemd", "code", reason.SystemdRequestFailed, "what", lines[0], "err", err)
	}
}

// setSystemdShutdownOrder makes systemd keep disks and networks available at shutdown until the groups have been stopped.
// It does nothing unless this process belongs to picket.service, so that a daemon in a lab does not affect the
// host's systemd.
func setSystemdShutdownOrder(log *slog.Logger) {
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
