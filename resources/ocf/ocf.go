// Package ocf runs resource agents of the Open Cluster Framework (OCF Resource Agent API 1.1) as resources, as they
// are. Linux only.
package ocf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/redact"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// Directories are the directories that agents know.
type Directories struct {
	Root  string // OCF_ROOT; agents are in resource.d/PROVIDER below it
	Tmp   string // HA_RSCTMP: agents keep their state of this boot there; made where missing
	Shims string // the tools in place of Pacemaker's (InstallShims)
}

// Root and Tmp are where Debian's resource-agents has them.
const (
	Root = "/usr/lib/ocf"
	Tmp  = "/run/resource-agents"
)

// Options say which agent is run how.
type Options struct {
	ID              ids.Resource
	Provider, Agent string
	// Instance is what agents call the resource (OCF_RESOURCE_INSTANCE): its name in the cluster file, or the agent's.
	Instance string
	Params   []state.Param
	Node     ids.Node
	// Interval is the time between two monitors, which agents are told.
	Interval time.Duration
	Places   Directories
	// Copies says whether other nodes run it too. Cluster has their attributes; without it those are files of this node.
	Copies  state.ReplicationMode
	Cluster resources.Cluster
	// Supervisor runs the agent.
	Supervisor *process.Supervisor
	// Logger receives what was found on the way; nil discards it.
	Logger *slog.Logger
}

// Agent is one resource of an agent; it implements resources.Resource.
type Agent struct {
	opt   Options
	log   *slog.Logger
	dir   string
	path  string
	epoch atomic.Uint64 // of the last start

	mu           sync.Mutex
	meta         Metadata // of the agent's file as it was at seen
	metaStamp    fileStamp
	validatedKey string   // what validate-all has accepted
	degraded     bool     // the last monitor said so
	notifyEnv    []string // what the call under way is told of other nodes
	shimState    shimState
}

// fileStamp tells whether a file has changed.
type fileStamp struct {
	modTime time.Time
	size    int64
}

var (
	_ resources.Resource = (*Agent)(nil)
	_ resources.Preparer = (*Agent)(nil)
)

// New checks the options; nothing is run yet.
func New(opt Options) (*Agent, error) {
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	if err := errors.Join(CheckName(opt.Provider), CheckName(opt.Agent), CheckName(opt.Instance), CheckParams(opt.Params)); err != nil {
		return nil, err
	}
	dir := filepath.Join(opt.Places.Root, "resource.d", opt.Provider)
	return &Agent{opt: opt, log: opt.Logger.With("resource", string(opt.ID)), dir: dir, path: filepath.Join(dir, opt.Agent)}, nil
}

// Describe names the resource: "agent ocf:heartbeat:apache", with the instance's name where that is another.
func (a *Agent) Describe() string {
	s := "agent ocf:" + a.opt.Provider + ":" + a.opt.Agent
	if a.opt.Instance != a.opt.Agent {
		s += " (" + a.opt.Instance + ")"
	}
	return s
}

// Prepare reads the agent's metadata, so that the start need not.
func (a *Agent) Prepare(ctx context.Context) {
	if _, err := a.Metadata(ctx); err != nil {
		a.log.Debug("cannot read the agent's metadata yet", "error", err) // the start says so
	}
}

// Start looks for missing parameters, lets the agent check the parameters (validate-all, if it knows that), and starts.
// With adopt, a service that runs is taken over: its processes live as before, or the agent says so.
func (a *Agent) Start(ctx context.Context, epoch ids.Epoch, adopt bool) error {
	a.epoch.Store(uint64(epoch))
	if adopt && a.opt.Supervisor.IsRunning(a.opt.ID) {
		// Its checks go on: an agent that cannot be asked just now is no reason to end it.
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
		return nil
	}
	if err := a.opt.Supervisor.RecordStarting(a.opt.ID, probeErr); err != nil {
		return err
	}
	start := invocation{action: "start", startsService: true}
	if answer != process.AnswerRunning { // else it says so whatever becomes of this start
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

// probeBeforeStart asks whether it runs already, with a limit: an agent that hangs would use up the time of the start, and
// of every other node that tries. look is the error if that was no answer.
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

// waitRunning waits, for as long as the start may last, until the agent says that it runs. A start should not end
// before that (OCF Resource Agent Developer's Guide, start action), but some do.
func (a *Agent) waitRunning(ctx context.Context) error {
	w := a.opt.Supervisor.Watch(a.opt.ID)
	var notRunningErr error // what it comes to when the time is over
	for wait := initialPollInterval; ; wait = min(2*wait, maxPollInterval) {
		out, err := a.invoke(ctx, invocation{action: "monitor"})
		if err != nil {
			return cmp.Or(notRunningErr, err)
		}
		if isRunningCode(out.Code) {
			return nil
		}
		notRunningErr = fmt.Errorf("start succeeded, but %w", a.actionError("monitor", out))
		if _, gone := w.Poll(time.Now()); gone || isUnableCode(out.Code) {
			return notRunningErr
		}
		select {
		case <-ctx.Done():
			return notRunningErr
		case <-time.After(wait):
		}
	}
}

// minProbeTimeout is how long an agent may take before a start to say whether its service runs, at least.
const minProbeTimeout = 5 * time.Second

// initialPollInterval is the time between the first two questions whether a service has come up, and maxPollInterval between the last.
const initialPollInterval, maxPollInterval = 100 * time.Millisecond, time.Second

// checkParams checks the parameters before a start.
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
	return a.validate(ctx, m)
}

// validate lets the agent itself check the parameters, if it can, and once for the same ones.
func (a *Agent) validate(ctx context.Context, m Metadata) error {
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
	if err := linkPrograms(a.opt.Places.Shims); err != nil {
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

// Stop stops. It returns nil only when no process that the agent has started is left, and the agent says that nothing
// runs, or cannot tell more than the kernel does (process.TakeDown).
func (a *Agent) Stop(ctx context.Context) error {
	probeJob, err := a.newJob(ctx, invocation{action: "monitor", probe: true})
	if err != nil {
		return err
	}
	return a.opt.Supervisor.StopService(ctx, process.Stopping{Resource: a.opt.ID, Stop: a.runStopAction, Ask: a.probe, Look: probeJob})
}

// runStopAction runs the agent's stop. If that cannot be run, or read, the service was not told.
func (a *Agent) runStopAction(ctx context.Context) error {
	out, err := a.invoke(ctx, invocation{action: "stop", startsService: true})
	switch {
	case err != nil:
		return err
	case out.Code == codeSuccess:
		return nil
	case isUnableCode(out.Code):
		return process.NotRunError{Err: a.actionError("stop", out)}
	}
	return a.actionError("stop", out)
}

// probe asks as a probe does, before a start and after a stop. An agent that lacks what it needs on this node cannot tell
// more.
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
	case isUnableCode(out.Code):
		return process.AnswerUnavailable, a.actionError("monitor", out)
	}
	return process.AnswerUnknown, a.actionError("monitor", out)
}

// Monitor asks the agent.
func (a *Agent) Monitor(ctx context.Context) error { return a.MonitorDepth(ctx, 0) }

// MonitorDepth asks the agent for a costlier look: OCF_CHECK_LEVEL, 0 to 100.
func (a *Agent) MonitorDepth(ctx context.Context, depth int) error {
	_, err := a.runMonitor(ctx, invocation{action: "monitor", depth: depth})
	return err
}

// runMonitor returns the exit code of a monitor, and an error unless that means that the service runs.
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

// evaluateMonitor says what speaks against a service by the outcome of its monitor.
func (a *Agent) evaluateMonitor(ctx context.Context, out process.Outcome) error {
	switch {
	case out.IsInterpreterFailure():
		return a.opt.Supervisor.ClassifyMonitorError(a.opt.ID, process.NotRunError{Err: a.actionError("monitor", out)})
	case isUnableCode(out.Code), out.Code > 128 && !isRunningCode(out.Code): // the latter: somebody ended the agent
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

// Metadata asks the agent of this machine what it knows, anew when its file has changed. It starts nothing.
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
	a.mu.Lock()
	defer a.mu.Unlock()
	a.meta, a.metaStamp = m, fileStamp{st.ModTime(), st.Size()}
	return m, nil
}

// invocation is one action of an agent.
type invocation struct {
	action        string
	startsService bool // what it leaves is the service
	probe         bool // a monitor that asks whether it runs here at all
	withoutParams bool // without parameters
	expectPrimary bool // a monitor that expects a primary
	depth         int
	isUp          func(context.Context) bool // process.Job.Up
}

func (a *Agent) invoke(ctx context.Context, c invocation) (process.Outcome, error) {
	if err := process.CheckProgram(a.path, []string{a.dir}); err != nil {
		return process.Outcome{}, process.NotRunError{Err: err}
	}
	if err := os.MkdirAll(a.opt.Places.Tmp, 0o755); err != nil {
		return process.Outcome{}, fmt.Errorf("cannot create the runtime directory for agents: %w", err)
	}
	j, err := a.newJob(ctx, c)
	if err != nil {
		return process.Outcome{}, err
	}
	out, err := a.opt.Supervisor.Run(ctx, j)
	// What an agent misses in HA_SBIN_DIR people look for where it belongs.
	out.Stderr = strings.ReplaceAll(out.Stderr, filepath.Join(a.opt.Places.Shims, sbinDir), "/usr/sbin")
	return out, err
}

func (a *Agent) newJob(ctx context.Context, c invocation) (process.Job, error) {
	env := a.environment(ctx, c)
	var hide []string
	if !c.withoutParams {
		params, secrets, err := a.paramEnv(c.action == "start")
		if err != nil {
			return process.Job{}, err
		}
		env, hide = append(env, params...), secrets
	}
	j := process.Job{
		Resource: a.opt.ID,
		Action:   c.action,
		Service:  c.startsService,
		Path:     a.path,
		Args:     []string{c.action},
		Env:      env,
		Hide:     hide,
		Up:       c.isUp,
	}
	if c.withoutParams {
		j.Keep = maxMetadataBytes + 1
	}
	return j, nil
}

// environment is what an agent is told beside its parameters (OCF Resource Agent API 1.1, 3.4; Pacemaker's additions
// that agents of resource-agents read).
func (a *Agent) environment(ctx context.Context, c invocation) []string {
	env := process.Environment(a.opt.Node, ids.Epoch(a.epoch.Load()))
	env[0] = "PATH=" + a.opt.Places.Shims + ":" + process.SearchPath
	if a.opt.Copies != "" { // crm_mon_no_validation of ocf-shellfuncs has it run what only bash reads
		env[slices.Index(env, "SHELL=/bin/sh")] = "SHELL=/bin/bash"
	}
	interval := int64(0)
	if c.action == "monitor" && !c.probe {
		interval = max(a.opt.Interval.Milliseconds(), 1)
	}
	meta := map[string]string{"interval": strconv.FormatInt(interval, 10), "name": c.action, "on_node": string(a.opt.Node), "on_node_uuid": string(a.opt.Node)}
	if interval > 0 && a.opt.Copies == state.Promoted {
		// Agents that read the role compare it with the names from before Pacemaker 2.1.
		if meta["role"] = "Slave"; c.expectPrimary {
			meta["role"] = "Master"
		}
	}
	if end, ok := ctx.Deadline(); ok {
		meta["timeout"] = strconv.FormatInt(max(time.Until(end).Milliseconds(), 1), 10)
	}
	for _, k := range []string{"interval", "name", "on_node", "on_node_uuid", "role", "timeout"} {
		if meta[k] != "" {
			env = append(env, "OCF_RESKEY_CRM_meta_"+k+"="+meta[k])
		}
	}
	env = append(env, a.cloneEnvironment()...)
	return append(env, "OCF_RESKEY_crm_feature_set=3.19.0", "OCF_ROOT="+a.opt.Places.Root, "OCF_RA_VERSION_MAJOR=1", "OCF_RA_VERSION_MINOR=1",
		"OCF_RESOURCE_INSTANCE="+a.opt.Instance, "OCF_RESOURCE_TYPE="+a.opt.Agent, "OCF_RESOURCE_PROVIDER="+a.opt.Provider,
		"OCF_CHECK_LEVEL="+strconv.Itoa(c.depth), "OCF_OUTPUT_FORMAT=text", "OCF_EXIT_REASON_PREFIX="+exitReasonPrefix,
		"HA_RSCTMP="+a.opt.Places.Tmp, "HA_SBIN_DIR="+filepath.Join(a.opt.Places.Shims, sbinDir),
		"HA_LOGFACILITY=none", "HA_LOGD=no", "HA_debug=0", "HA_cluster_type=picket")
}

// paramEnv are the parameters as variables, and the secrets among them. Without need, a secret that cannot be read is
// left out: a stop must not fail for it.
func (a *Agent) paramEnv(requireSecrets bool) (env, secrets []string, err error) {
	for _, p := range a.opt.Params {
		v := p.Value
		if p.File != "" {
			if v, err = readSecret(p.File); err != nil {
				if requireSecrets {
					return nil, nil, fmt.Errorf("parameter '%s' of %s: %w", p.Name, a.name(), err)
				}
				a.log.Warn("failed to read a secret; running the agent without that parameter",
					"code", reason.AgentWarning, "parameter", p.Name, "error", err)
				continue
			}
			secrets = append(secrets, v)
		}
		env = append(env, "OCF_RESKEY_"+p.Name+"="+v)
	}
	return append(env, a.filesystemWorkaround()...), secrets, nil
}

// filesystemWorkaround has the agent Filesystem end the processes that use its directory, and not all that use the
// disk: by default it asks fuser -m, which below a bind mount names every process on the disk (get_pids in the agent;
// Red Hat's default is this).
func (a *Agent) filesystemWorkaround() []string {
	const name = "force_unmount"
	set := slices.ContainsFunc(a.opt.Params, func(p state.Param) bool { return p.Name == name })
	if a.opt.Provider != "heartbeat" || a.opt.Agent != "Filesystem" || set {
		return nil
	}
	return []string{"OCF_RESKEY_" + name + "=safe"}
}

func (a *Agent) name() string { return "ocf:" + a.opt.Provider + ":" + a.opt.Agent }

// actionError is the sentence for an exit code that is no success.
func (a *Agent) actionError(action string, out process.Outcome) error {
	s := fmt.Sprintf("%s: %s exited with code %d (%s)", a.name(), action, out.Code, describeExitCode(out.Code))
	w := a.exitReason(out)
	if w != "" {
		s += ": " + w
	}
	return &process.Failure{Code: out.Code, Said: w, Text: s}
}

// exitReason is the exit reason that an agent gave, or else its last words.
func (a *Agent) exitReason(out process.Outcome) string {
	out.Stdout, out.Stderr = redact.MaskParams(out.Stdout, a.opt.Params), redact.MaskParams(out.Stderr, a.opt.Params)
	why := ""
	for l := range strings.Lines(out.Stderr) {
		if r, ok := strings.CutPrefix(strings.TrimSpace(l), exitReasonPrefix); ok && strings.TrimSpace(r) != "" {
			why = process.SanitizeLine(r)
		}
	}
	if why == "" {
		why = out.Summary()
	}
	return why
}
