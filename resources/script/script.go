// Package script runs init scripts (LSB 5.0, "Init Script Actions") and the resource.d scripts of Heartbeat 1.x
// as picket resources. The status action of such scripts is often unreliable, so the package also inspects a
// script's source and tracks the processes that it starts. It works on Linux only.
package script

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// Dirs returns the directories whose scripts may be run. Subdirectories are not allowed. The last directory is
// for the administrator's own scripts.
func Dirs() []string {
	return []string{"/etc/init.d", "/etc/rc.d/init.d", heartbeatDir, "/etc/picket/scripts"}
}

const heartbeatDir = "/etc/ha.d/resource.d"

const (
	// The interval at which waitRunning polls doubles from initialPollInterval up to maxPollInterval.
	initialPollInterval, maxPollInterval = 100 * time.Millisecond, time.Second
	// minStatusTimeout is the lower bound of the timeout for the status action before a start.
	minStatusTimeout = 5 * time.Second
	// minProcessLifetime is how long the processes of a start must stay alive if nothing else shows that the
	// service is running.
	minProcessLifetime = time.Second
	// maxArgs limits the number of a script's arguments, and maxArgBytes limits the length of each.
	maxArgs, maxArgBytes = 32, 256
)

// Options configures a [Script].
type Options struct {
	ID   ids.Resource
	Path string
	// Style is state.StyleLSB or state.StyleHeartbeat.
	Style string
	// Args holds the arguments that precede the action. Only the Heartbeat style accepts them.
	Args []string
	// FileArgs lists the indexes of the Args that are paths of files, whose contents are passed instead.
	FileArgs []int
	Node     ids.Node
	// Shadow is set if picket only monitors the service and another cluster manager starts it.
	Shadow bool
	// Supervisor runs the script.
	Supervisor *process.Supervisor
	// Logger receives warnings and diagnostics. If it is nil, they are discarded.
	Logger *slog.Logger
}

// Script is a resource that is managed by a script. It implements [resources.Resource].
type Script struct {
	opt   Options
	dirs  []string
	log   *slog.Logger
	epoch atomic.Uint64 // epoch of the last start

	mu            sync.Mutex
	analysisStamp fileStamp      // version of the file that was analyzed; guarded by mu
	analysis      scriptAnalysis // guarded by mu
}

// fileStamp identifies a version of a file, to detect changes.
type fileStamp struct {
	modTime time.Time
	size    int64
}

var _ resources.Resource = (*Script)(nil)

// New validates the options and returns a Script. It does not run the script.
func New(opt Options) (*Script, error) { return newWithDirs(opt, Dirs()) }

// newWithDirs is like New but allows the scripts in dirs instead of those in Dirs.
func newWithDirs(opt Options, dirs []string) (*Script, error) {
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	if err := process.CheckPath(opt.Path, dirs); err != nil {
		return nil, err
	}
	if err := CheckArgs(opt.Style, opt.Args); err != nil {
		return nil, err
	}
	return &Script{opt: opt, dirs: dirs, log: opt.Logger.With("resource", string(opt.ID))}, nil
}

// CheckPath returns an error if path does not name a file directly in one of the directories that [Dirs]
// returns. It does not access the file system.
func CheckPath(path string) error { return process.CheckPath(path, Dirs()) }

// StyleOf returns the default style of a script: the Heartbeat style for a script in Heartbeat's resource.d
// directory, and the LSB style for any other.
func StyleOf(path string) string {
	if filepath.Dir(path) == heartbeatDir {
		return state.StyleHeartbeat
	}
	return state.StyleLSB
}

// CheckArgs returns an error if style is unknown or if args is not valid for that style.
func CheckArgs(style string, args []string) error {
	switch {
	case style != state.StyleLSB && style != state.StyleHeartbeat:
		return clusterfile.NewValueError("use lsb or heartbeat", "invalid script style '%s'", process.SanitizeLine(style))
	case style == state.StyleLSB && len(args) > 0:
		return clusterfile.NewValueError("set 'style: heartbeat' if this is a Heartbeat resource script",
			"an init script accepts no arguments other than the action")
	case len(args) > maxArgs:
		return clusterfile.NewValueError(fmt.Sprintf("use at most %d", maxArgs), "the script has too many arguments (%d)", len(args))
	}
	for i, a := range args {
		if a == "" || len(a) > maxArgBytes || strings.Contains(a, "::") || process.SanitizeLine(a) != a {
			return fmt.Errorf("argument %d must be 1 to %d printable bytes and must not contain '::'", i+1, maxArgBytes)
		}
	}
	return nil
}

// ID returns the resource ID of a script. It joins the path and the arguments with "::", as Heartbeat's
// haresources file does. See redact.Names for the name that is displayed.
func ID(path string, args []string) ids.Resource {
	return ids.Resource("script:" + strings.Join(append([]string{path}, args...), "::"))
}

// Describe returns a description such as "script /etc/ha.d/resource.d/drbddisk". Arguments may be secret.
func (s *Script) Describe() string { return "script " + s.opt.Path }

// Start runs the script's start action and waits until the service is running. If the status action shows that
// the service is already running, Start takes it over instead, and logs a warning unless adopt is set. If the
// script responds the same way to every action, its status is ignored: the start action is run and must have a
// visible effect.
func (s *Script) Start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	s.epoch.Store(uint64(epoch))
	if adopt && s.opt.Supervisor.IsRunning(s.opt.ID) {
		// Monitoring continues after the adoption. A script that cannot be run right now is no reason to stop a
		// live service.
		return s.opt.Supervisor.CheckNotStopping(s.opt.ID)
	}
	st, err := s.statusBeforeStart(ctx)
	if err != nil {
		s.opt.Supervisor.RecordStartRefused(s.opt.ID)
		return err
	}
	if st.running && !s.opt.Supervisor.IsTracked(s.opt.ID) {
		if err := s.opt.Supervisor.CheckStalePIDFile(ctx, s.opt.ID, s.newJob("status", false)); err != nil {
			return err
		}
	}
	running, inconclusive, trace := s.adoptIfRunning(ctx, st, adopt)
	if running {
		return nil
	}
	if err := s.runStartAction(ctx, st, trace); err != nil {
		return err
	}
	s.opt.Supervisor.RecordStarted(s.opt.ID)
	return s.waitRunning(ctx, inconclusive)
}

// statusBeforeStart runs the status action before a start. It has its own timeout, because a hanging script
// would otherwise use up the start timeout here and on every other node that tries.
func (s *Script) statusBeforeStart(ctx context.Context) (statusResult, error) {
	statusCtx, cancel := context.WithTimeout(ctx, s.opt.Supervisor.StatusTimeout(s.opt.ID, minStatusTimeout))
	defer cancel()
	st, err := s.runStatusWithRecheck(statusCtx)
	if err != nil && statusCtx.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("the resource was not started because picket cannot determine whether it is already running: %w", err)
	}
	return st, err
}

// adoptIfRunning takes over the service if it is already running, and reports whether it is. st is the status
// before the start. inconclusive is set if the status carries no information; trace is then the trace of the
// status action, if one was taken.
func (s *Script) adoptIfRunning(ctx context.Context, st statusResult, adopt bool) (running, inconclusive bool, trace process.Trace) {
	known := s.opt.Supervisor.IsTracked(s.opt.ID)
	switch worth, started := s.opt.Supervisor.StatusReliability(s.opt.ID); {
	case started && worth == process.StatusMeaningless:
		return s.checkProcessesAlive(st.description) == nil, true, nil
	case started && worth == process.StatusUnproven && adopt && !st.running:
		return s.checkProcessesAlive(st.description) == nil, false, nil
	case !st.running, st.contradicted && !known:
		return false, false, nil
	case !known && s.opt.Supervisor.HasOnlyOtherInstances(s.opt.ID):
		s.log.Warn("the script's status action reports an instance that picket does not manage; starting the service anyway",
			"code", reason.ScriptStatusUnreliable,
			"status", st.description)
		return false, false, nil
	case !known:
		if t, meaningful := s.isStatusMeaningful(ctx, st); !meaningful {
			return false, true, t
		}
	}
	if !adopt {
		s.log.Warn("the service is already running and is now managed by picket; make sure that nothing starts it at boot",
			"code", reason.ResourceAlreadyActive)
	}
	s.markStatusReliable()
	// The script may lose sight of the processes before the first health check, which reports any problem.
	_ = s.opt.Supervisor.VerifyRunning(ctx, s.opt.ID, s.newJob("status", false))
	return true, false, nil
}

// markStatusReliable records that the status action has reported the service as running, and is therefore reliable.
func (s *Script) markStatusReliable() {
	s.opt.Supervisor.SetStatusReliability(s.opt.ID, process.StatusReliable)
	s.opt.Supervisor.RecordStarted(s.opt.ID)
}

// runStartAction runs the script's start action. st is the status before the start. If statusTrace is not nil,
// it is the trace of an inconclusive status action, and the start fails if it runs exactly the same commands.
func (s *Script) runStartAction(ctx context.Context, st statusResult, statusTrace process.Trace) error {
	_, statusErr := s.interpretStatusAfterStop(st)
	if err := s.opt.Supervisor.RecordStarting(s.opt.ID, statusErr); err != nil {
		return err
	}
	run := s.opt.Supervisor.Run
	var startTrace process.Trace
	if statusTrace != nil {
		run = func(ctx context.Context, j process.Job) (out process.Outcome, err error) {
			out, startTrace, err = s.opt.Supervisor.RunTraced(ctx, j)
			return out, err
		}
	} else if !st.running {
		// If the status already reports the service as running, it cannot show whether this start has
		// succeeded.
		run = func(ctx context.Context, j process.Job) (process.Outcome, error) {
			j.Up = s.reportsRunning
			return s.opt.Supervisor.Run(ctx, j)
		}
	}
	out, err := s.invoke(ctx, "start", true, run)
	switch {
	case err != nil:
		return err
	case out.Code != 0:
		s.opt.Supervisor.RecordStartFailed(s.opt.ID)
		return s.actionError("start", out)
	case statusTrace != nil && slices.Equal(startTrace, statusTrace):
		s.opt.Supervisor.RecordStartFailed(s.opt.ID)
		return fmt.Errorf("%s exits with code %d for every action and starts nothing%s", s.opt.Path, out.Code, statusTrace.CauseSuffix())
	}
	return nil
}

// reportsRunning reports whether the status action says that the service is running.
func (s *Script) reportsRunning(ctx context.Context) bool {
	st, err := s.runStatusAction(ctx)
	return err == nil && st.running && !st.contradicted
}

// Stop runs the script's stop action. It returns nil only if no process that the script started is left, and
// the status action either reports the service as stopped or cannot add anything to what the kernel shows. See
// [process.Supervisor.StopService].
func (s *Script) Stop(ctx context.Context) error {
	var stopSucceeded bool
	return s.opt.Supervisor.StopService(ctx, process.Stopping{
		Resource: s.opt.ID,
		Stop: func(ctx context.Context) error {
			err := s.runStopAction(ctx)
			stopSucceeded = err == nil
			return err
		},
		Ask: func(ctx context.Context) (process.Answer, error) {
			answer, err := s.probeAfterStop(ctx)
			if stopSucceeded && errors.Is(err, errStatusInconclusive) {
				return process.AnswerStopped, nil // The supervisor still checks for remaining processes.
			}
			return answer, err
		},
		Look: s.newJob("status", false),
	})
}

// runStopAction runs the script's stop action. It returns a [process.NotRunError] if the script cannot be run
// or parsed, or lacks its software or configuration, because the request then never reached the service.
func (s *Script) runStopAction(ctx context.Context) error {
	if s.unconditionalHarmfulCommand() != "" {
		return nil // The service was never started, and the script would only run its harmful command.
	}
	out, err := s.invoke(ctx, "stop", true, s.opt.Supervisor.Run)
	switch {
	case err != nil:
		return err
	case out.IsInterpreterFailure(), s.opt.Style == state.StyleLSB && isUnavailableCode(out.Code):
		return process.NotRunError{Err: s.actionError("stop", out)}
	case out.Code != 0:
		return s.actionError("stop", out)
	}
	return nil
}

// actionError returns the error for a nonzero exit code of an action other than status (LSB 5.0, section 22.2).
func (s *Script) actionError(action string, out process.Outcome) error {
	meanings := map[int]string{
		2:   " (invalid arguments)",
		3:   " (the action is not implemented)",
		4:   " (insufficient permissions)",
		5:   " (required software is not installed on this node)",
		6:   " (the service is not configured on this node)",
		126: " (a program could not be run)",
		127: " (a program was not found)",
	}
	if out.IsInterpreterFailure() && out.Code <= 2 {
		meanings[out.Code] = " (the script cannot be read)"
	}
	return &process.Failure{
		Code: out.Code,
		Said: out.Summary(),
		Text: fmt.Sprintf("%s %s exited with code %d%s%s", s.opt.Path, action, out.Code, meanings[out.Code], withColonPrefix(out.Summary())),
	}
}

// withColonPrefix returns s prefixed with a colon and a space, or "" if s is empty.
func withColonPrefix(s string) string {
	if s == "" {
		return ""
	}
	return ": " + s
}

// invoke runs an action of the script through run. It refuses a script whose file is not safe to run, or that
// runs a harmful command for every action.
func (s *Script) invoke(ctx context.Context, action string, service bool,
	run func(context.Context, process.Job) (process.Outcome, error)) (process.Outcome, error) {
	if err := process.CheckProgram(s.opt.Path, s.dirs); err != nil {
		return process.Outcome{}, process.NotRunError{Err: err}
	}
	if command := s.unconditionalHarmfulCommand(); command != "" {
		return process.Outcome{}, process.NotRunError{Err: s.unconditionalCommandError(command)}
	}
	out, err := run(ctx, s.newJob(action, service))
	out.Stdout, out.Stderr = process.MaskArguments(out.Stdout, s.opt.Args), process.MaskArguments(out.Stderr, s.opt.Args)
	return out, err
}

// newJob returns the supervisor job for an action. If service is set, the processes that the action leaves
// behind belong to the service.
func (s *Script) newJob(action string, service bool) process.Job {
	env := append(process.Environment(s.opt.Node, ids.Epoch(s.epoch.Load())),
		// Without these variables, the init-functions of Debian, Red Hat and SUSE would redirect the action to
		// systemd, and the service would run where the supervisor cannot see it.
		"_SYSTEMCTL_SKIP_REDIRECT=1", "SYSTEMCTL_SKIP_REDIRECT=1", "SYSTEMD_NO_WRAP=1")
	if s.opt.Style == state.StyleHeartbeat {
		env = append(env, HeartbeatEnv(s.opt.Node)...)
	}
	// With this variable, packaging/keepalived.sh reports what is actually running instead of the starts that
	// it has recorded.
	if s.opt.Shadow {
		env = append(env, "PICKET_SHADOW=1")
	}
	return process.Job{
		Resource: s.opt.ID,
		Action:   action,
		Service:  service,
		Path:     s.opt.Path,
		Args:     append(slices.Clone(s.opt.Args), action),
		FileArgs: s.opt.FileArgs,
		Env:      env,
		Closed:   s.currentAnalysis().actsOnUnknownAction,
	}
}

// HeartbeatEnv returns the environment variables that Heartbeat 1.x and 2.x passed to their scripts.
func HeartbeatEnv(node ids.Node) []string {
	return []string{"HA_CURHOST=" + strings.ToLower(string(node)), "HA_DIR=/etc/ha.d", "HA_FUNCS=/etc/ha.d/shellfuncs", "HA_RESOURCEDIR=" + heartbeatDir,
		"HA_RCDIR=/etc/ha.d/rc.d", "HA_LOGFACILITY=none", "HA_LOGD=no", "HA_debug=0", "OCF_ROOT=/usr/lib/ocf"}
}

// Observe implements [resources.Observable].
func (s *Script) Observe(epoch ids.Epoch) { s.epoch.Store(uint64(epoch)) }

// Confine implements resources.Confiner.
func (s *Script) Confine(context.Context) (string, error) { return s.opt.Supervisor.Confine(s.opt.ID) }

// Escape implements resources.Confiner.
func (s *Script) Escape(context.Context) (string, error) { return s.opt.Supervisor.Escape(s.opt.ID) }

// DefaultTimeout is the time that systemd allows an init script for a start or a stop: its sysv-generator
// writes TimeoutSec=5min into the units that it generates (see src/sysv-generator/sysv-generator.c in systemd).
// Heartbeat set no limit for its scripts.
const DefaultTimeout = 5 * time.Minute

// Least implements [resources.TimeoutAdvisor]. It always returns [DefaultTimeout], because neither the header
// of an init script (LSB 5.0, section 22.3) nor a Heartbeat script can declare a timeout.
func (s *Script) Least(context.Context) (start, stop time.Duration, err error) {
	return DefaultTimeout, DefaultTimeout, nil
}
