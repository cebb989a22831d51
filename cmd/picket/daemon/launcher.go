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

	"github.com/picket-ha/picket/consensus/backlog"
	"github.com/picket-ha/picket/consensus/launcher"
	"github.com/picket-ha/picket/resources/process"
)

const (
	// confinedEnv is set by picket.service: what this process forks would inherit limits that are not meant for it.
	confinedEnv = "PICKET_CONFINED"
	// launcherVerb is the first argument of a launcher. The second is its socket, or launcherCheck.
	launcherVerb = "launcher"
	// launcherCheck asks a program whether it knows launchers.
	launcherCheck = "--check"
	// launcherSocket is where picket-launcher.service listens.
	launcherSocket = "/run/picket-launcher/socket"
	// transientTimeout bounds the wait for systemd to take a transient unit.
	transientTimeout = 30 * time.Second
)

// RunLauncher runs this process as the one that starts programs for a confined daemon. ok is false if it was not started
// for that.
func RunLauncher(args []string) (code int, ok bool) {
	if len(args) != 3 || args[1] != launcherVerb {
		return 0, false
	}
	if args[2] == launcherCheck {
		return 0, true
	}
	backlog.SurviveBrokenPipe()
	_ = process.MarkCloseOnExec() // systemd passes none; old kernels lack the call
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	defer stop()
	if err := launcher.Serve(ctx, args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "picket:", err)
		_ = delayRestart(ctx, err)
		return 1, true
	}
	return 0, true
}

// useLauncher has a launcher start the programs of a confined daemon. A spare one listens beside the control socket,
// and ends when systemd removes that directory with the end of picket.service.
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

// startSpareLauncher has systemd run this very program as a launcher. The shell keeps systemd from resolving the link to a file
// that may be gone.
func startSpareLauncher(socket string) error {
	return startTransientUnit(fmt.Sprintf("%s-spare-%d", launcher.Unit, time.Now().UnixMilli()),
		"--description=Spare launcher that replaces "+launcher.Unit+".service", "-p", "OOMScoreAdjust=-1000", "-p", "Nice=-10",
		"/bin/sh", "-c", fmt.Sprintf("exec /proc/%d/exe %s '%s'", os.Getpid(), launcherVerb, socket))
}

// startServicesUnit gives the control groups of resources a unit, which does nothing else: they work without it. It is
// transient because a unit whose file is masked or removed loses KillMode=process, and its end would kill every service.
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

// startTransientUnit starts a unit whose end kills nothing but its main process. Without default dependencies that can be
// done while the machine shuts down.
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
