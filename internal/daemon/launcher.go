package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/backlog"
	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/resources/process"
)

const (
	// confinedEnv is set by picket.service. It means that children of this process would inherit restrictions
	// that are meant only for the daemon.
	confinedEnv = "PICKET_CONFINED"
	// launcherVerb is the first argument of a launcher process. The second is its socket path or launcherCheck.
	launcherVerb = "launcher"
	// launcherCheck is the argument with which the previous release tests, before a reload, that this binary can act as a launcher.
	launcherCheck = "--check"
	// launcherSocket is the socket on which picket-launcher.service listens.
	launcherSocket = "/run/picket-launcher/socket"
	// transientTimeout bounds the wait for systemd to accept a transient unit.
	transientTimeout = 30 * time.Second
)

// RunLauncherIfRequested runs this process as the launcher, which starts programs on behalf of a confined daemon, and
// returns its exit code. If args, the complete command line, does not request a launcher, it does nothing and
// ok is false.
func RunLauncherIfRequested(args []string) (code int, ok bool) {
	if len(args) != 3 || args[1] != launcherVerb {
		return 0, false
	}
	if args[2] == launcherCheck {
		return 0, true
	}
	backlog.SurviveBrokenPipe()
	_ = process.MarkCloseOnExec() // systemd passes no descriptors, and old kernels lack the call
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	defer stop()
	if err := launcher.Serve(ctx, args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "picket:", err)
		_ = sleepBeforeRestart(ctx, err)
		return 1, true
	}
	return 0, true
}

// useLauncher makes a confined daemon start its programs through a launcher. A spare launcher, if one is
// needed, listens in the directory of the control socket, and exits when systemd removes that directory as
// picket.service stops.
func useLauncher(controlSocket string, log *slog.Logger) {
	if os.Getenv(confinedEnv) == "" {
		return
	}
	spare := filepath.Join(filepath.Dir(controlSocket), "launcher.sock")
	launcher.SetClient(&launcher.Client{
		Sockets: []string{launcherSocket, spare},
		Spare:   func() error { return startSpareLauncher(spare) },
		Log:     log,
	})
}

// startSpareLauncher asks systemd to run the binary of this process as a launcher. It goes through a shell
// because systemd would resolve /proc/PID/exe to a file that may have been deleted.
func startSpareLauncher(socket string) error {
	return startTransientUnit(fmt.Sprintf("%s-spare-%d", launcher.Unit, time.Now().UnixMilli()),
		"--description=Spare launcher that replaces "+launcher.Unit+".service", "-p", "OOMScoreAdjust=-1000", "-p", "Nice=-10",
		"/bin/sh", "-c", fmt.Sprintf("exec /proc/%d/exe %s '%s'", os.Getpid(), launcherVerb, socket))
}

// startServicesUnit creates a unit whose only purpose is to hold the control groups of resources, which also
// work without it. The unit is transient because a unit whose file is masked or removed loses KillMode=process,
// and stopping it would then kill every service.
func startServicesUnit(log *slog.Logger) {
	if !launcher.InUse() {
		return
	}
	err := startTransientUnit(launcher.ServicesUnit, "--description=Services that picket runs through scripts and agents",
		"-p", "Delegate=yes", "-p", "PartOf=picket.service", "/bin/sleep", "infinity")
	if err != nil {
		log.Debug("did not create the unit for resource control groups; it may already exist", "err", err)
	}
}

// startTransientUnit starts a unit that kills only its main process when it stops. The unit has no default
// dependencies, so it can be started even while the machine is shutting down.
func startTransientUnit(name string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), transientTimeout)
	defer cancel()
	args = append([]string{"--unit=" + name, "--collect", "--no-block",
		"-p", "DefaultDependencies=no", "-p", "KillMode=process", "-p", "TasksMax=infinity"}, args...)
	if out, err := exec.CommandContext(ctx, "systemd-run", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("systemd-run: %w: %s", err, process.SanitizeLine(string(out)))
	}
	return nil
}
