// Package ocf runs unmodified resource agents of the Open Cluster Framework (OCF Resource Agent API 1.1) as
// picket resources. It supports plain, cloned and promotable agents, and provides shims that replace the
// Pacemaker tools which agents call. It works on Linux only.
package ocf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// Directories holds the directories that agents use.
type Directories struct {
	Root  string // Root is OCF_ROOT. Agents are installed in resource.d/PROVIDER below it.
	Tmp   string // Tmp is HA_RSCTMP, where agents keep their state for the current boot. It is created if it is missing.
	Shims string // Shims holds the replacements for Pacemaker's tools; see [InstallShims].
}

// Root and Tmp are the values of OCF_ROOT and HA_RSCTMP that Debian's resource-agents package uses.
const (
	Root = "/usr/lib/ocf"
	Tmp  = "/run/resource-agents"
)

// Options configures an [Agent].
type Options struct {
	ID              ids.Resource
	Provider, Agent string
	// Instance is the name by which the agent knows the resource (OCF_RESOURCE_INSTANCE). It is the resource's
	// name in the cluster configuration, or the agent's name if the resource has none.
	Instance string
	Params   []state.Param
	Node     ids.Node
	// Interval is the time between two monitors. It is passed to the agent.
	Interval time.Duration
	Places   Directories
	// Copies specifies whether the resource is cloned or promotable. It is empty for a resource that runs on
	// only one node.
	Copies state.ReplicationMode
	// Cluster gives access to the attributes of all nodes. If it is nil, attributes are stored in files on this
	// node.
	Cluster resources.Cluster
	// Supervisor runs the agent.
	Supervisor *process.Supervisor
	// Logger receives warnings and diagnostics. If it is nil, they are discarded.
	Logger *slog.Logger
}

// Agent is a resource that is managed by an OCF agent. It implements [resources.Resource].
type Agent struct {
	opt   Options
	log   *slog.Logger
	dir   string
	path  string
	epoch atomic.Uint64 // epoch of the last start
	// interval is the current time between two monitors. Options.Interval is only its initial value.
	interval atomic.Int64

	mu           sync.Mutex
	meta         Metadata // cached metadata of the agent's file as of metaStamp
	metaStamp    fileStamp
	validatedKey string   // file stamp and parameters that validate-all last accepted
	degraded     bool     // whether the last monitor reported a degraded service
	notifyEnv    []string // notification variables for the action in progress
	shimState    shimState
}

// fileStamp identifies a version of a file, to detect changes.
type fileStamp struct {
	modTime time.Time
	size    int64
}

var (
	_ resources.Resource = (*Agent)(nil)
	_ resources.Preparer = (*Agent)(nil)
)

// New validates the options and returns an Agent. It does not run the agent.
func New(opt Options) (*Agent, error) {
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	if err := errors.Join(CheckName(opt.Provider), CheckName(opt.Agent), CheckName(opt.Instance), CheckParams(opt.Params)); err != nil {
		return nil, err
	}
	dir := filepath.Join(opt.Places.Root, "resource.d", opt.Provider)
	a := &Agent{opt: opt, log: opt.Logger.With("resource", string(opt.ID)), dir: dir, path: filepath.Join(dir, opt.Agent)}
	a.SetMonitorInterval(opt.Interval)
	return a, nil
}

// SetMonitorInterval implements [resources.IntervalSetter].
func (a *Agent) SetMonitorInterval(d time.Duration) { a.interval.Store(int64(d)) }

func (a *Agent) monitorInterval() time.Duration { return time.Duration(a.interval.Load()) }

// Describe returns a description such as "agent ocf:heartbeat:apache". It appends the instance name if that
// differs from the agent's name.
func (a *Agent) Describe() string {
	s := "agent ocf:" + a.opt.Provider + ":" + a.opt.Agent
	if a.opt.Instance != a.opt.Agent {
		s += " (" + a.opt.Instance + ")"
	}
	return s
}

// Prepare implements [resources.Preparer]. It caches the agent's metadata so that Start does not have to read
// it.
func (a *Agent) Prepare(ctx context.Context) {
	if _, err := a.Metadata(ctx); err != nil {
		a.log.Debug("cannot read the agent's metadata yet", "error", err) // Start reports the error.
	}
}

// Start checks for missing parameters, runs validate-all if the agent supports it, runs the start action, and
// waits until the agent reports the service as running. If adopt is set, Start takes over a running service
// instead: one whose known processes are still alive, or that the agent reports as running.
func (a *Agent) Start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	a.epoch.Store(uint64(epoch))
	if adopt && a.opt.Supervisor.IsRunning(a.opt.ID) {
		// Monitoring continues after the adoption. An agent that cannot be run right now is no reason to stop a
		// live service.
		return a.opt.Supervisor.CheckNotStopping(a.opt.ID)
	}
	if err := a.checkParams(ctx); err != nil {
		a.opt.Supervisor.RecordStartRefused(a.opt.ID)
		return err
	}
	answer, probeErr, err := a.probeBeforeStart(ctx)
	if err != nil {
		a.opt.Supervisor.RecordStartRefused(a.opt.ID)
		return err
	}
	if answer == process.AnswerRunning && !a.opt.Supervisor.IsTracked(a.opt.ID) {
		j, err := a.newJob(ctx, invocation{action: "monitor", probe: true})
		if err == nil {
			err = a.opt.Supervisor.CheckStalePIDFile(ctx, a.opt.ID, j)
		}
		if err != nil {
			return err
		}
	}
	if adopt && answer == process.AnswerRunning {
		a.opt.Supervisor.RecordStarted(a.opt.ID)
		a.findProcesses(ctx)
		return nil
	}
	if err := a.opt.Supervisor.RecordStarting(a.opt.ID, probeErr); err != nil {
		return err
	}
	start := invocation{action: "start", startsService: true}
	if answer == process.AnswerRunning { // The probe then cannot show whether this start has succeeded.
		a.findProcesses(ctx)
	} else {
		start.isUp = func(ctx context.Context) bool {
			answer, _ := a.probe(ctx)
			return answer == process.AnswerRunning
		}
	}
	out, err := a.invoke(ctx, start)
	if err != nil {
		return err
	}
	if out.Code != codeSuccess {
		a.opt.Supervisor.RecordStartFailed(a.opt.ID)
		return a.actionError("start", out)
	}
	a.opt.Supervisor.RecordStarted(a.opt.ID)
	return a.waitRunning(ctx)
}

// findProcesses records the processes of a service that someone else has started. The agent may lose sight of them before the
// first health check.
func (a *Agent) findProcesses(ctx context.Context) {
	if j, err := a.newJob(ctx, invocation{action: "monitor", probe: true}); err == nil {
		_ = a.opt.Supervisor.VerifyRunning(ctx, a.opt.ID, j) // The first health check reports any problem.
	}
}

// probeBeforeStart probes whether the service is already running. The probe has its own timeout, because a
// hanging agent would otherwise use up the start timeout here and on every other node that tries. probeErr is
// the error that the probe returned. err is set if the probe timed out, in which case the service must not be
// started.
func (a *Agent) probeBeforeStart(ctx context.Context) (answer process.Answer, probeErr, err error) {
	probeCtx, cancel := context.WithTimeout(ctx, a.opt.Supervisor.StatusTimeout(a.opt.ID, minProbeTimeout))
	defer cancel()
	if answer, probeErr = a.probe(probeCtx); answer == process.AnswerStopped && a.opt.Supervisor.ShouldRecheck(probeCtx, a.opt.ID) {
		answer, probeErr = a.probe(probeCtx)
	}
	if answer == process.AnswerUnknown && probeCtx.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("the resource was not started because picket cannot determine whether it is already running: %w", probeErr)
	}
	return answer, probeErr, err
}

// waitRunning polls the monitor action until it reports the service as running or ctx ends. It gives up early
// if the service's processes are gone or the agent cannot operate. A start action should not return before the
// service runs (OCF Resource Agent Developer's Guide, "start action"), but some do.
func (a *Agent) waitRunning(ctx context.Context) error {
	w := a.opt.Supervisor.Watch(a.opt.ID)
	var notRunningErr error // returned if the time runs out
	for wait := initialPollInterval; ; wait = min(2*wait, maxPollInterval) {
		out, err := a.invoke(ctx, invocation{action: "monitor"})
		if err != nil {
			return cmp.Or(notRunningErr, err)
		}
		if isRunningCode(out.Code) {
			return nil
		}
		notRunningErr = fmt.Errorf("start succeeded, but %w", a.actionError("monitor", out))
		if _, gone := w.Poll(time.Now()); gone || isCannotOperateCode(out.Code) {
			return notRunningErr
		}
		if !bounded.Sleep(ctx, wait) {
			return notRunningErr
		}
	}
}

// minProbeTimeout is the lower bound of the timeout for the probe before a start.
const minProbeTimeout = 5 * time.Second

// The interval at which waitRunning polls doubles from initialPollInterval up to maxPollInterval.
const initialPollInterval, maxPollInterval = 100 * time.Millisecond, time.Second

// checkParams checks the parameters before a start. A mismatch with the metadata is only logged.
func (a *Agent) checkParams(ctx context.Context) error {
	m, err := a.Metadata(ctx)
	if err != nil {
		return err
	}
	if err := m.Check(a.opt.Params); err != nil {
		return fmt.Errorf("%s: %w", a.name(), err)
	}
	if d := m.Mismatches(a.opt.Params); d != "" {
		a.log.Warn("the parameters do not match the agent's metadata; passing them unchanged", "code", reason.AgentWarning, "why", d)
	}
	return a.runValidateAll(ctx, m)
}

// runValidateAll runs the agent's validate-all action, if it has one. A success is cached until the parameters or the
// agent's file change.
func (a *Agent) runValidateAll(ctx context.Context, m Metadata) error {
	params, _, err := a.paramEnv(true)
	if err != nil || !m.Has("validate-all") {
		return err
	}
	a.mu.Lock()
	cacheKey := fmt.Sprint(a.metaStamp, params)
	validated := a.validatedKey == cacheKey
	a.mu.Unlock()
	if validated {
		return nil
	}
	if err := linkSystemPrograms(a.opt.Places.Shims); err != nil {
		a.log.Warn("failed to link helper programs; an agent may not find a program that is installed",
			"code", reason.AgentWarning, "error", err)
	}
	out, err := a.invoke(ctx, invocation{action: "validate-all"})
	if err != nil {
		return err
	}
	if out.Code != codeSuccess && out.Code != codeUnimplemented {
		return a.actionError("validate-all", out)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.validatedKey = cacheKey
	return nil
}

// Stop stops the service. It returns nil only if no process that the agent started is left, and the agent
// either reports the service as stopped or cannot add anything to what the kernel shows. See
// [process.Supervisor.StopService].
func (a *Agent) Stop(ctx context.Context) error {
	probeJob, err := a.newJob(ctx, invocation{action: "monitor", probe: true})
	if err != nil {
		return err
	}
	return a.opt.Supervisor.StopService(ctx, process.Stopping{Resource: a.opt.ID, Stop: a.runStopAction, Ask: a.probe, Look: probeJob})
}

// runStopAction runs the agent's stop action. It returns a [process.NotRunError] if the agent cannot be run or
// cannot operate, because the request then never reached the service.
func (a *Agent) runStopAction(ctx context.Context) error {
	out, err := a.invoke(ctx, invocation{action: "stop", startsService: true})
	switch {
	case err != nil:
		return err
	case out.Code == codeSuccess:
		return nil
	case isCannotOperateCode(out.Code):
		return process.NotRunError{Err: a.actionError("stop", out)}
	}
	return a.actionError("stop", out)
}

// probe runs a one-time monitor, as used before a start and after a stop. The answer is
// [process.AnswerUnavailable] if the agent lacks what it needs on this node. The error is nil only if the
// service is stopped.
func (a *Agent) probe(ctx context.Context) (process.Answer, error) {
	if err := process.CheckProgram(a.path, []string{a.dir}); err != nil {
		return process.AnswerUnavailable, err
	}
	out, err := a.invoke(ctx, invocation{action: "monitor", probe: true})
	switch {
	case err != nil:
		return process.AnswerUnknown, err
	case out.Code == codeNotRunning:
		return process.AnswerStopped, nil
	case isRunningCode(out.Code):
		return process.AnswerRunning, fmt.Errorf("%s should be stopped but still reports that it is running", a.name())
	case isCannotOperateCode(out.Code):
		return process.AnswerUnavailable, a.actionError("monitor", out)
	}
	return process.AnswerUnknown, a.actionError("monitor", out)
}

// Monitor runs the agent's monitor action and returns nil if the service is running.
func (a *Agent) Monitor(ctx context.Context) error { return a.MonitorDepth(ctx, 0) }

// MonitorDepth is like Monitor but requests a more thorough check. The depth, from 0 to 100, is passed as
// OCF_CHECK_LEVEL.
func (a *Agent) MonitorDepth(ctx context.Context, depth int) error {
	_, err := a.runMonitor(ctx, invocation{action: "monitor", depth: depth})
	return err
}

// runMonitor runs a monitor and returns its exit code, with an error unless the service is running. A negative
// result is checked a second time if the service's main processes are still alive.
func (a *Agent) runMonitor(ctx context.Context, c invocation) (code int, err error) {
	out, err := a.invoke(ctx, c)
	if err == nil && (out.Code == codeNotRunning || out.Code == codeError) && !out.IsInterpreterFailure() &&
		a.opt.Supervisor.ShouldRecheck(ctx, a.opt.ID) {
		out, err = a.invoke(ctx, c)
	}
	if err != nil {
		return codeError, a.opt.Supervisor.ClassifyMonitorError(a.opt.ID, err)
	}
	return out.Code, a.evaluateMonitor(ctx, out)
}

// evaluateMonitor returns nil if the outcome of a monitor shows that the service is running, and otherwise an
// error that describes the problem. It logs a warning when the service becomes degraded.
func (a *Agent) evaluateMonitor(ctx context.Context, out process.Outcome) error {
	switch {
	case out.IsInterpreterFailure():
		return a.opt.Supervisor.ClassifyMonitorError(a.opt.ID, process.NotRunError{Err: a.actionError("monitor", out)})
	case isCannotOperateCode(out.Code), out.Code > 128 && !isRunningCode(out.Code):
		// Codes above 128 mean that a signal killed the agent.
		return a.opt.Supervisor.ClassifyMonitorError(a.opt.ID, a.actionError("monitor", out))
	case !isRunningCode(out.Code):
		return a.actionError("monitor", out)
	}
	probeJob, err := a.newJob(ctx, invocation{action: "monitor", probe: true})
	if err == nil {
		err = a.opt.Supervisor.VerifyRunning(ctx, a.opt.ID, probeJob)
	}
	if err != nil {
		return err
	}
	degraded := out.Code == codeDegraded || out.Code == codeDegradedPromoted
	a.mu.Lock()
	newlyDegraded := degraded && !a.degraded
	a.degraded = degraded
	a.mu.Unlock()
	if newlyDegraded {
		a.log.Warn("the agent reports that the resource is running but degraded",
			"code", reason.ResourceDegraded, "why", a.exitReason(out))
	}
	return nil
}

// Metadata returns the metadata of the agent installed on this node. The result is cached until the agent's
// file changes. Metadata does not start the service.
func (a *Agent) Metadata(ctx context.Context) (Metadata, error) {
	st, err := os.Stat(a.path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return Metadata{}, fmt.Errorf("cannot access %s: %w", a.path, err)
	}
	if err == nil {
		a.mu.Lock()
		now := fileStamp{st.ModTime(), st.Size()}
		m, known := a.meta, a.metaStamp == now
		a.mu.Unlock()
		if known {
			return m, nil
		}
	}
	out, err := a.invoke(ctx, invocation{action: "meta-data", withoutParams: true})
	if err != nil {
		return Metadata{}, err
	}
	if out.Code != codeSuccess {
		return Metadata{}, a.actionError("meta-data", out)
	}
	m, err := ParseMetadata([]byte(out.Stdout))
	if err != nil {
		return Metadata{}, fmt.Errorf("%s: %w", a.name(), err)
	}
	if st == nil { // The agent was installed after the call to Stat, so there is no stamp to cache it under.
		return m, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.meta, a.metaStamp = m, fileStamp{st.ModTime(), st.Size()}
	return m, nil
}

// Observe implements [resources.Observable].
func (a *Agent) Observe(epoch ids.Epoch) { a.epoch.Store(uint64(epoch)) }
