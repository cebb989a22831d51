package ocf

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/internal/secretfile"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

// invocation describes one run of an agent.
type invocation struct {
	action        string
	startsService bool // processes that the action leaves behind belong to the service
	probe         bool // a one-time monitor that asks whether the service runs here at all
	withoutParams bool // the resource's parameters are not passed
	expectPrimary bool // a monitor that expects a primary
	depth         int
	isUp          func(context.Context) bool // see process.Job
}

// invoke runs the agent after checking that its file is safe to run. A nonzero exit code is not an error.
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
	// If an agent reports a program as missing from HA_SBIN_DIR, name the directory where an administrator
	// would look for it.
	out.Stderr = strings.ReplaceAll(out.Stderr, filepath.Join(a.opt.Places.Shims, sbinDir), "/usr/sbin")
	return out, err
}

// newJob returns the supervisor job for an invocation.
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

// environment returns the agent's environment, except for its parameters. It consists of the variables of OCF
// Resource Agent API 1.1, section 3.4, and those of Pacemaker's additions that the agents in the
// resource-agents package read.
func (a *Agent) environment(ctx context.Context, c invocation) []string {
	env := process.Environment(a.opt.Node, ids.Epoch(a.epoch.Load()))
	env[0] = "PATH=" + a.opt.Places.Shims + ":" + process.SearchPath
	if a.opt.Copies != "" { // crm_mon_no_validation in ocf-shellfuncs makes $SHELL run code that requires bash.
		env[slices.Index(env, "SHELL=/bin/sh")] = "SHELL=/bin/bash"
	}
	interval := int64(0)
	if c.action == "monitor" && !c.probe {
		interval = max(a.monitorInterval().Milliseconds(), 1)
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

// paramEnv returns the resource's parameters as environment variables, and the values of the secrets among
// them. Unless requireSecrets is set, it omits a secret that cannot be read, because a stop must not fail for
// that reason.
func (a *Agent) paramEnv(requireSecrets bool) (env, secrets []string, err error) {
	for _, p := range a.opt.Params {
		v := p.Value
		if p.File != "" {
			if v, err = secretfile.ReadValue(p.File); err != nil {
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
	return append(env, a.safeUnmountEnv()...), secrets, nil
}

// safeUnmountEnv sets force_unmount=safe for the Filesystem agent, unless the parameter is configured, so
// that a stop kills only the processes that use the mount point. By default the agent calls fuser -m, which for
// a bind mount lists every process that uses the underlying disk (see get_pids in the agent). Red Hat's default
// is also "safe".
func (a *Agent) safeUnmountEnv() []string {
	const name = "force_unmount"
	set := slices.ContainsFunc(a.opt.Params, func(p state.Param) bool { return p.Name == name })
	if a.opt.Provider != "heartbeat" || a.opt.Agent != "Filesystem" || set {
		return nil
	}
	return []string{"OCF_RESKEY_" + name + "=safe"}
}

func (a *Agent) name() string { return "ocf:" + a.opt.Provider + ":" + a.opt.Agent }

// actionError returns the error for an action that exited with an unexpected code.
func (a *Agent) actionError(action string, out process.Outcome) error {
	s := fmt.Sprintf("%s: %s exited with code %d (%s)", a.name(), action, out.Code, describeExitCode(out.Code))
	w := a.exitReason(out)
	if w != "" {
		s += ": " + w
	}
	return &process.Failure{Code: out.Code, Said: w, Text: s}
}

// exitReason returns the last exit reason that the agent printed, or the most relevant line of its output if it
// printed none. Sensitive parameter values are masked.
func (a *Agent) exitReason(out process.Outcome) string {
	out.Stdout, out.Stderr = redact.MaskParams(out.Stdout, a.opt.Params), redact.MaskParams(out.Stderr, a.opt.Params)
	why := ""
	for l := range strings.Lines(out.Stderr) {
		if r, ok := strings.CutPrefix(strings.TrimSpace(l), exitReasonPrefix); ok && strings.TrimSpace(r) != "" {
			why = process.SanitizeLine(process.MaskSecrets(r))
		}
	}
	if why == "" {
		why = out.Summary()
	}
	return why
}

// isRunning implements [kind.Kind.Running]. It probes the agent as Pacemaker does, so it finds the service
// regardless of who started it. A promotable resource counts as running only if it is promoted.
func isRunning(ctx context.Context, c state.ResourceConfig, on kind.Node) (bool, error) {
	a, err := fromConfig(c, on)
	if err != nil {
		return false, err
	}
	if c.Copies == state.Promoted {
		return a.isPrimary(ctx)
	}
	switch answer, err := a.probe(ctx); answer {
	case process.AnswerRunning:
		return true, nil
	case process.AnswerStopped:
		return false, nil
	default:
		return false, err
	}
}

// isPrimary runs a probe and reports whether the service is promoted on this node.
func (a *Agent) isPrimary(ctx context.Context) (bool, error) {
	out, err := a.invoke(ctx, invocation{action: "monitor", probe: true})
	if err == nil && !isRunningCode(out.Code) && out.Code != codeNotRunning {
		err = a.actionError("monitor", out)
	}
	return err == nil && isPromotedCode(out.Code), err
}

// Confine implements resources.Confiner.
func (a *Agent) Confine(context.Context) (string, error) { return a.opt.Supervisor.Confine(a.opt.ID) }

// Escape implements resources.Confiner.
func (a *Agent) Escape(context.Context) (string, error) { return a.opt.Supervisor.Escape(a.opt.ID) }
