package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources/process"
)

const (
	defaultSocketDir = "/run/postgresql"
	// pollInterval is the delay between two tests in pollUntil.
	pollInterval = 10 * time.Millisecond
	// idleTimeout is how long a stopping server may be idle before it receives a stronger signal. It also
	// limits the wait for a cancelled task.
	idleTimeout = 2 * time.Second
	// interruptedStartTimeout limits the time that a stop spends on an interrupted start, which is terminated after half of it.
	interruptedStartTimeout = 10 * time.Second
)

// pollUntil calls done repeatedly until it returns true or ctx ends. It reports whether done returned true.
func pollUntil(ctx context.Context, done func() bool) bool {
	for !done() {
		if !bounded.Sleep(ctx, pollInterval) {
			return false
		}
	}
	return true
}

// runProgram runs a program, with messages in English. Jobs with the same j.Resource run one at a time.
func (p instanceConfig) runProgram(ctx context.Context, j process.Job, argv ...string) (process.Outcome, error) {
	programs, err := p.node.Programs()
	if err != nil {
		return process.Outcome{}, err
	}
	return programs.Run(ctx, withProgram(j, argv))
}

func withProgram(j process.Job, argv []string) process.Job {
	j.Path, j.Args = argv[0], argv[1:]
	j.Env = append(j.Env, "PATH="+process.SearchPath, "LC_ALL=C.UTF-8")
	return j
}

// copyStallLimit is how long a copy from the primary may transfer nothing. It allows for the checkpoint with which a backup begins.
const copyStallLimit = 10 * time.Minute

// runCopy is like runAsPostgres for a program that copies data from the primary. TCP keepalives do not end its wait for a server
// process that hangs on a machine that still acknowledges packets.
func (p instanceConfig) runCopy(ctx context.Context, lane ids.Resource, argv ...string) error {
	programs, err := p.node.Programs()
	if err != nil {
		return err
	}
	j := process.Job{Resource: lane, Action: filepath.Base(argv[0])}
	out, err := programs.RunWhileProgressing(ctx, withProgram(j, asPostgres(argv...)), copyStallLimit)
	return cmp.Or(err, exitError(j, out))
}

// exitError returns an error if a program has exited with a nonzero code.
func exitError(j process.Job, out process.Outcome) error {
	if out.Code == 0 {
		return nil
	}
	return fmt.Errorf("%s failed: %s", j.Action, cmp.Or(out.Summary(), "exit code "+strconv.Itoa(out.Code)))
}

// runJob is like runProgram, but returns only the standard output. A nonzero exit code is an error.
func (p instanceConfig) runJob(ctx context.Context, j process.Job, argv ...string) (string, error) {
	out, err := p.runProgram(ctx, j, argv...)
	return out.Stdout, cmp.Or(err, exitError(j, out))
}

// asPostgres returns a command line that runs argv as the user postgres.
func asPostgres(argv ...string) []string {
	return append([]string{"/usr/bin/setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", "--"}, argv...)
}

// runAsPostgres is like runJob, but runs the program as the user postgres. lane becomes the job's Resource.
func (p instanceConfig) runAsPostgres(ctx context.Context, lane ids.Resource, argv ...string) (string, error) {
	return p.runJob(ctx, process.Job{Resource: lane, Action: filepath.Base(argv[0])}, asPostgres(argv...)...)
}

// awaitPidFileScript is a shell script that runs its arguments in the background. It exits when that process
// has written its PID to the file $0, or has exited. Without --foreground, pg_ctlcluster would do the waiting,
// and sleep for two seconds.
const awaitPidFileScript = `"$@" & while kill -0 $! 2>/dev/null; do grep -qsx $! "$0" && exit 0; sleep 0.02; done; exit 1`

// startServer stops any remaining server processes and starts the server. It does not wait until the server
// accepts connections.
func (s *diskState) startServer(ctx context.Context) error {
	return s.startServerWith(ctx, s.limitOptions(s.standbyLimits()))
}

// startServerWith is like startServer, with the given settings on the command line.
func (s *diskState) startServerWith(ctx context.Context, overrides settings) error {
	if err := s.stopServer(ctx); err != nil {
		return err
	}
	if err := s.makePicketDir(); err != nil {
		return err
	}
	if err := s.setPartialSegmentsAside(); err != nil {
		return err
	}
	if err := s.removeConflictSlot(ctx); err != nil {
		return err
	}
	// pg_ctlcluster or the distribution's unit would create the default socket directory, which a reboot removes.
	if !s.debian && !exists(defaultSocketDir) {
		_ = makePostgresDir(defaultSocketDir, 0o755) // The server reports an error if it needs the directory.
	}
	pidFile := filepath.Join(s.dataDir, "postmaster.pid")
	_ = os.Remove(pidFile) // After a reboot, the PID in the file may belong to another process.
	if s.rec.System != "" {
		_ = s.updateRecord(func(r *replicaRecord) { r.DataDir = s.dataDir }) // A full disk must not prevent the start.
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		return err
	}
	env := []string{"HOME=" + u.HomeDir, "USER=postgres", "LOGNAME=postgres"} // Archive commands and ~/.pgpass depend on them.
	_, err = s.runJob(ctx, process.Job{Resource: s.id, Action: "start", Service: true, Env: env},
		append([]string{"/bin/sh", "-c", awaitPidFileScript, pidFile}, s.serverCommand(withSafeWrites(overrides))...)...)
	if err != nil {
		return fmt.Errorf("%w; %w", err, s.notRunningError())
	}
	return nil
}

// serverProcess is a process of the server. child is set if its title marks it as a child of the postmaster,
// and busy if it is running or in uninterruptible sleep. recovers is set for the startup process, which replays WAL,
// and for the processes that it may have to wait for.
type serverProcess struct {
	pid, parent           int
	child, busy, recovers bool
	state                 byte // as in proc_pid_stat(5)
}

// recoveryTitle matches the titles of the processes that take part in recovery, with or without a cluster_name.
var recoveryTitle = lazyregexp.New(`^postgres: (?:.*: )?(?:startup|checkpointer|io worker)\b`)

// processes is like scanProcesses but ignores errors. Callers must draw no conclusion about safety from an
// empty list.
func (s *diskState) processes() []serverProcess {
	list, _ := s.scanProcesses("/proc")
	return list
}

// scanProcesses lists the server's processes in the proc file system at root. It also finds a server that
// picket did not start, and processes whose postmaster or data directory is gone. If it returns an error, the
// list may be incomplete.
func (s *diskState) scanProcesses(root string) (list []serverProcess, scanErr error) {
	note := func(err error) {
		// A process may exit during the scan, and a security module may hide one that is not this server's.
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ESRCH) && !errors.Is(err, fs.ErrPermission) {
			scanErr = cmp.Or(scanErr, err)
		}
	}
	ownNamespace, _ := os.Readlink(root + "/self/ns/pid")
	entries, scanErr := os.ReadDir(root)
	for _, e := range entries {
		if parseInt(e.Name()) == 0 {
			continue
		}
		dir := root + "/" + e.Name()
		stat, err := os.ReadFile(dir + "/stat")
		note(err)
		_, rest, ok := strings.Cut(string(stat), " (postgres) ")
		if !ok {
			_, rest, _ = strings.Cut(string(stat), " (postmaster) ")
		}
		f := strings.Fields(rest)
		if len(f) < 2 || f[0] == "Z" {
			continue
		}
		title, err := os.ReadFile(dir + "/cmdline")
		note(err)
		cwd, _ := os.Readlink(dir + "/cwd")
		cwd = strings.TrimSuffix(cwd, " (deleted)")
		matches := cwd != "" && (cwd == s.dataDir || cwd == s.rec.DataDir) ||
			strings.Contains(string(title), "config_file="+s.configDir+"/") ||
			s.debian && strings.HasPrefix(string(title), fmt.Sprintf("postgres: %d/%s: ", s.Version, s.Name))
		if !matches {
			continue
		}
		namespace, err := os.Readlink(dir + "/ns/pid") // A server in a container may use the same paths.
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ESRCH) && exists(dir) {
			scanErr = cmp.Or(scanErr, err)
		}
		if namespace == ownNamespace {
			list = append(list, serverProcess{
				pid: int(parseInt(e.Name())), parent: int(parseInt(f[1])),
				child: strings.HasPrefix(string(title), "postgres: "), busy: f[0] == "R" || f[0] == "D",
				recovers: recoveryTitle.Match(title), state: f[0][0],
			})
		}
	}
	if scanErr != nil {
		return list, fmt.Errorf("cannot determine whether %s is running: %w", s.Describe(), scanErr)
	}
	return list, nil
}

// postmasterPID returns the PID of the process that started the others, or 0 if there is none.
func postmasterPID(list []serverProcess) int {
	for _, p := range list {
		if !p.child && !slices.ContainsFunc(list, func(o serverProcess) bool { return o.pid == p.parent }) {
			return p.pid
		}
	}
	return 0
}

func anyBusy(list []serverProcess) bool {
	return slices.ContainsFunc(list, func(p serverProcess) bool { return p.busy })
}

// isRecoveryBusy reports whether a server that accepts no connections is working on its recovery. Once that has begun, the
// other processes do not count, because refusing clients and reconnecting to the primary can keep them busy forever.
func isRecoveryBusy(list []serverProcess) bool {
	if recovery := slices.DeleteFunc(slices.Clone(list), func(p serverProcess) bool { return !p.recovers }); len(recovery) > 0 {
		list = recovery
	}
	return anyBusy(list)
}

// isRunningPrimary reports whether a primary is running, without querying the server.
func (s *diskState) isRunningPrimary() bool {
	pidFile, _ := readFileIn(s.dataDir, "postmaster.pid")
	return s.control.state == "in production" && strings.Contains(pidFile, "\nready") && !s.hasEnteredRecovery() && len(s.processes()) > 0
}

// acceptsPromotionRequest reports whether the postmaster would keep the file that "pg_ctl promote" creates. It removes that
// file some time after it has written its PID, and before it adds its status as the eighth line (PostmasterMain in
// postmaster.c).
func (s *diskState) acceptsPromotionRequest() bool {
	lines := strings.Split(s.dataFile("postmaster.pid"), "\n")
	return len(lines) > 7 && lines[7] != ""
}

// stopServer stops the server, and returns nil only if none of its processes is left. It requests a fast
// shutdown first, then an immediate shutdown, and finally kills the processes.
//
// A clean shutdown sends all WAL to the standbys, and may use half of the available time as long as the server
// is computing or writing. A shutdown that is idle, for example because it waits for a standby, is cut short.
// With max_loss above 0, a standby may then lack acknowledged commits; see excludeStandbysLackingWAL.
func (s *diskState) stopServer(ctx context.Context) error { return s.stopServerWith(ctx, fastShutdown) }

// The signals with which a stop can begin.
const fastShutdown, immediateShutdown = unix.SIGINT, unix.SIGQUIT

// stopServerWith is like stopServer, but begins with the given kind of shutdown.
func (s *diskState) stopServerWith(ctx context.Context, mode unix.Signal) error {
	// An interrupted start continues, and would produce a server after the search below has found none.
	var startErr error
	if programs, err := s.node.Programs(); err == nil { // Without a supervisor, no start can have begun.
		waiting, cancel := context.WithTimeout(ctx, interruptedStartTimeout)
		defer cancel()
		startErr = programs.WaitForEarlierAction(waiting, s.id)
	}
	stopErr := s.terminateServer(ctx, mode)
	return cmp.Or(stopErr, startErr)
}

func (s *diskState) terminateServer(ctx context.Context, mode unix.Signal) error {
	list, err := s.scanProcesses("/proc")
	if len(list) == 0 {
		return err
	}
	cgroup, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", list[0].pid))
	for _, sig := range []unix.Signal{unix.SIGINT, unix.SIGQUIT, unix.SIGKILL} {
		postmasterPID := postmasterPID(list)
		if sig == fastShutdown && (postmasterPID == 0 || mode != fastShutdown) {
			continue
		}
		end, _ := ctx.Deadline()
		began, active, share := time.Now(), time.Now(), time.Until(end)/2
		signalled := map[int]bool{}
		pollUntil(ctx, func() bool {
			for _, p := range list {
				if !signalled[p.pid] && (sig != unix.SIGINT || p.pid == postmasterPID) {
					signalled[p.pid], _ = true, unix.Kill(p.pid, sig)
					if sig == immediateShutdown && p.state == 'T' { // A session that commitHolder has suspended exits before it can answer.
						_ = unix.Kill(p.pid, unix.SIGCONT)
					}
				}
			}
			if list, err = s.scanProcesses("/proc"); anyBusy(list) && sig == unix.SIGINT {
				active = time.Now()
			}
			return len(list) == 0 || sig != unix.SIGKILL && (time.Since(active) > idleTimeout || !end.IsZero() && time.Since(began) > share)
		})
	}
	if len(list) > 0 {
		return fmt.Errorf("process %d of %s did not exit, even after SIGKILL", list[0].pid, s.Describe())
	}
	if err != nil {
		return err
	}
	// The server ran in a systemd unit, whose pending ExecStop would hit the next server.
	if strings.Contains(string(cgroup), "/"+s.unit) {
		_, _ = s.runJob(ctx, process.Job{Resource: s.id, Action: "systemctl"}, "/bin/systemctl", "stop", s.unit)
	}
	return nil
}
