// Package script runs init scripts (LSB 5.0, Init Script Actions) and the resource.d scripts of Heartbeat 1.x as
// resources. Linux only.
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

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// Dirs are the directories whose scripts may be run, and nothing below them. The last is for scripts of the site's own.
func Dirs() []string {
	return []string{"/etc/init.d", "/etc/rc.d/init.d", heartbeatDir, "/etc/picket/scripts"}
}

const heartbeatDir = "/etc/ha.d/resource.d"

const (
	// initialPollInterval is the time between the first two questions for the status after a start, and maxPollInterval between the last.
	initialPollInterval, maxPollInterval = 100 * time.Millisecond, time.Second
	// minStatusTimeout is how long a status may take before a start, at least.
	minStatusTimeout = 5 * time.Second
	// minProcessLifetime is how long the processes of a start have to live if nothing else shows that the service runs.
	minProcessLifetime = time.Second
	// maxArgs is how many arguments a script may have, and maxArgBytes how long one may be, in bytes.
	maxArgs, maxArgBytes = 32, 256
)

// Options say which script is run how.
type Options struct {
	ID   ids.Resource
	Path string
	// Style is state.StyleLSB or state.StyleHeartbeat.
	Style string
	// Args come before the action; Heartbeat's style only.
	Args []string
	Node ids.Node
	// Shadow says that the service is only watched, and that somebody else starts it.
	Shadow bool
	// Supervisor runs the script.
	Supervisor *process.Supervisor
	// Logger receives what was found on the way; nil discards it.
	Logger *slog.Logger
}

// Script is one script; it implements resources.Resource.
type Script struct {
	opt   Options
	dirs  []string
	log   *slog.Logger
	epoch atomic.Uint64 // of the last start

	mu            sync.Mutex
	analysisStamp fileStamp      // of the script's file, when text was read; guarded by mu
	analysis      scriptAnalysis // guarded by mu
}

// fileStamp tells whether a file has changed.
type fileStamp struct {
	modTime time.Time
	size    int64
}

var _ resources.Resource = (*Script)(nil)

// New checks the options; nothing is run yet.
func New(opt Options) (*Script, error) { return newWithDirs(opt, Dirs()) }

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

// CheckPath returns an error that says why a script is not one that may be run, by its path alone, or nil.
func CheckPath(path string) error { return process.CheckPath(path, Dirs()) }

// StyleOf is the style of a script by its directory: Heartbeat's own scripts are where Heartbeat kept them.
func StyleOf(path string) string {
	if filepath.Dir(path) == heartbeatDir {
		return state.StyleHeartbeat
	}
	return state.StyleLSB
}

// CheckArgs returns an error that says what is wrong with a script's arguments, or nil.
func CheckArgs(style string, args []string) error {
	switch {
	case style != state.StyleLSB && style != state.StyleHeartbeat:
		return clusterfile.Invalid("use lsb or heartbeat", "invalid script style '%s'", process.SanitizeLine(style))
	case style == state.StyleLSB && len(args) > 0:
		return clusterfile.Invalid("set 'style: heartbeat' if this is a Heartbeat resource script",
			"an init script accepts no arguments other than the action")
	case len(args) > maxArgs:
		return clusterfile.Invalid(fmt.Sprintf("use at most %d", maxArgs), "the script has too many arguments (%d)", len(args))
	}
	for _, a := range args {
		if a == "" || len(a) > maxArgBytes || strings.Contains(a, "::") || process.SanitizeLine(a) != a {
			return fmt.Errorf("the argument '%s' must be 1 to %d printable bytes and must not contain '::'", process.SanitizeLine(a), maxArgBytes)
		}
	}
	return nil
}

// ID is the resource's name: the path, and its arguments as haresources writes them.
func ID(path string, args []string) ids.Resource {
	return ids.Resource("script:" + strings.Join(append([]string{path}, args...), "::"))
}

// Describe names the resource: "script /etc/ha.d/resource.d/drbddisk r0".
func (s *Script) Describe() string {
	return strings.Join(append([]string{"script " + s.opt.Path}, s.opt.Args...), " ")
}

// Start runs the script with start, unless its status says that the service runs, and waits until it does. A service
// that runs already is taken over; that is logged unless adopt is set. If the script ignores what it is asked, its
// status counts for nothing: the start is run, and has to do something.
func (s *Script) Start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	s.epoch.Store(uint64(epoch))
	if adopt && s.opt.Supervisor.IsRunning(s.opt.ID) {
		// Its checks go on: a script that cannot be asked just now is no reason to end it.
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
	runs, inconclusive, trace := s.adoptIfRunning(ctx, st, adopt)
	if runs {
		return nil
	}
	if err := s.runStartAction(ctx, st, trace); err != nil {
		return err
	}
	s.opt.Supervisor.RecordStarted(s.opt.ID)
	return s.waitRunning(ctx, inconclusive)
}

// statusBeforeStart asks for the status before a start, with a limit: a script that hangs would use up the time of the
// start, and of every other node that tries.
func (s *Script) statusBeforeStart(ctx context.Context) (statusResult, error) {
	statusCtx, cancel := context.WithTimeout(ctx, s.opt.Supervisor.StatusTimeout(s.opt.ID, minStatusTimeout))
	defer cancel()
	st, err := s.confirmedStatus(statusCtx)
	if err != nil && statusCtx.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("the resource was not started because picket cannot determine whether it is already running: %w", err)
	}
	return st, err
}

// adoptIfRunning says whether the service runs already; if not, whether its status tells nothing, and what the script did for it
// if it is a shell's.
func (s *Script) adoptIfRunning(ctx context.Context, st statusResult, adopt bool) (running, inconclusive bool, trace process.Trace) {
	known := s.opt.Supervisor.IsTracked(s.opt.ID)
	switch worth, started := s.opt.Supervisor.StatusReliability(s.opt.ID); {
	case started && worth == process.StatusMeaningless:
		return s.checkProcesses(st.description) == nil, true, nil
	case started && worth == process.StatusUnproven && adopt && !st.running:
		return s.checkProcesses(st.description) == nil, false, nil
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
	s.recordRunning()
	return true, false, nil
}

// recordRunning notes that the service runs, by its own status.
func (s *Script) recordRunning() {
	s.opt.Supervisor.SetStatusReliability(s.opt.ID, process.StatusReliable)
	s.opt.Supervisor.RecordStarted(s.opt.ID)
}

// runStartAction runs the script's start. st was its status before, and deaf what it did for that, if that is known and told
// nothing.
func (s *Script) runStartAction(ctx context.Context, st statusResult, inconclusive process.Trace) error {
	_, statusErr := s.interpretStatus(st)
	if err := s.opt.Supervisor.RecordStarting(s.opt.ID, statusErr); err != nil {
		return err
	}
	run := s.opt.Supervisor.Run
	var startTrace process.Trace
	if inconclusive != nil {
		run = func(ctx context.Context, j process.Job) (out process.Outcome, err error) {
			out, startTrace, err = s.opt.Supervisor.RunTraced(ctx, j)
			return out, err
		}
	} else if !st.running { // else it says so whatever becomes of this start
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
	case inconclusive != nil && slices.Equal(startTrace, inconclusive):
		s.opt.Supervisor.RecordStartFailed(s.opt.ID)
		return fmt.Errorf("%s exits with code %d for every action and starts nothing%s", s.opt.Path, out.Code, inconclusive.CauseSuffix())
	}
	return nil
}

// reportsRunning reports whether the status says that the service runs.
func (s *Script) reportsRunning(ctx context.Context) bool {
	st, err := s.runStatusAction(ctx)
	return err == nil && st.running && !st.contradicted
}

// Stop runs the script with stop. It returns nil only when no process that the script has started is left, and its
// status says that the service does not run, or cannot tell more than the kernel does (process.TakeDown).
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
				return process.AnswerStopped, nil // the kernel is asked in any case
			}
			return answer, err
		},
		Look: s.newJob("status", false),
	})
}

// runStopAction runs the script's stop. If that cannot be run, or read, the service was not told.
func (s *Script) runStopAction(ctx context.Context) error {
	if s.unconditionalCommand() != "" {
		return nil // it was never started, and would do the same as ever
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

// actionError is the sentence for an exit code that is no success (LSB 5.0, 22.2: actions but status).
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
		Text: fmt.Sprintf("%s %s exited with code %d%s%s", s.opt.Path, action, out.Code, meanings[out.Code], withColon(out.Summary())),
	}
}

func withColon(s string) string {
	if s == "" {
		return ""
	}
	return ": " + s
}

func (s *Script) invoke(ctx context.Context, action string, service bool,
	run func(context.Context, process.Job) (process.Outcome, error)) (process.Outcome, error) {
	if err := process.CheckProgram(s.opt.Path, s.dirs); err != nil {
		return process.Outcome{}, process.NotRunError{Err: err}
	}
	if command := s.unconditionalCommand(); command != "" {
		return process.Outcome{}, process.NotRunError{Err: s.unconditionalCommandError(command)}
	}
	return run(ctx, s.newJob(action, service))
}

func (s *Script) newJob(action string, service bool) process.Job {
	env := append(process.Environment(s.opt.Node, ids.Epoch(s.epoch.Load())),
		// The init-functions of Debian, of Red Hat and of SUSE would hand the action over to systemd, and the service
		// would run where nobody here sees it.
		"_SYSTEMCTL_SKIP_REDIRECT=1", "SYSTEMCTL_SKIP_REDIRECT=1", "SYSTEMD_NO_WRAP=1")
	if s.opt.Style == state.StyleHeartbeat {
		env = append(env, HeartbeatEnv(s.opt.Node)...)
	}
	if s.opt.Shadow { // packaging/keepalived.sh then looks at what runs, and not at the starts that it remembers
		env = append(env, "PICKET_SHADOW=1")
	}
	return process.Job{
		Resource: s.opt.ID,
		Action:   action,
		Service:  service,
		Path:     s.opt.Path,
		Args:     append(slices.Clone(s.opt.Args), action),
		Env:      env,
		Closed:   s.currentAnalysis().actsOnUnknownAction,
	}
}

// HeartbeatEnv is what Heartbeat 1.x and 2.x gave to its scripts.
func HeartbeatEnv(node ids.Node) []string {
	return []string{"HA_CURHOST=" + strings.ToLower(string(node)), "HA_DIR=/etc/ha.d", "HA_FUNCS=/etc/ha.d/shellfuncs", "HA_RESOURCEDIR=" + heartbeatDir,
		"HA_RCDIR=/etc/ha.d/rc.d", "HA_LOGFACILITY=none", "HA_LOGD=no", "HA_debug=0", "OCF_ROOT=/usr/lib/ocf"}
}
