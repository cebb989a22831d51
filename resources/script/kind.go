package script

import (
	"context"
	"errors"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

// Kind is the resource kind for LSB init scripts and Heartbeat resource scripts.
var Kind = kind.Kind{
	Name:     "script",
	Keys:     keys.Specs(),
	Read:     parseConfigEntry,
	New:      func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) { return fromConfig(c, on) },
	Running:  isRunning,
	Process:  describeProcess,
	Programs: true,
}

var keys = clusterfile.Keys[state.ScriptResource]{
	{
		Name: "script", Default: clusterfile.Required,
		Doc: "A file directly in `/etc/init.d`, `/etc/rc.d/init.d`, `/etc/ha.d/resource.d` or `/etc/picket/scripts`. It must be " +
			"writable only by root.",
		Value: clusterfile.Custom(schema.Path, func(e *clusterfile.Entry, f clusterfile.Field, r *state.ScriptResource) {
			var ok bool
			r.Path, ok = e.Text(f, "script", "the script's path, such as /etc/init.d/foo")
			if err := CheckPath(r.Path); ok && err != nil {
				e.Fail(f.Val, suggestPath(r.Path), "%s", err)
			}
		}),
	},
	{
		Name: "style", Default: "`heartbeat` in `/etc/ha.d/resource.d`, and `lsb` elsewhere",
		Doc: "`lsb` runs `SCRIPT start|stop|status` and interprets the exit code. `heartbeat` runs `SCRIPT ARGS... " +
			"start|stop|status`, and considers the service running if `status` prints `running` or `OK`.",
		Value: clusterfile.Custom(schema.Enum(state.StyleLSB, state.StyleHeartbeat), func(e *clusterfile.Entry, f clusterfile.Field, r *state.ScriptResource) {
			r.Style, _ = e.Text(f, "style", "lsb or heartbeat")
			if err := CheckArgs(r.Style, nil); err != nil {
				e.Fail(f.Pos(), "", "%s", err)
			}
		}),
	},
	{
		Name: "args",
		Doc: "Up to 32 arguments that precede the action, for the `heartbeat` style. Write `{file: PATH}` for a " +
			"[secret](../security.md#secrets).",
		Value: clusterfile.Custom(schema.Arguments(0), func(e *clusterfile.Entry, f clusterfile.Field, r *state.ScriptResource) {
			r.Args, r.FileArgs = e.Arguments(f, "args of "+e.What, "[r0], the arguments that precede the action", "an argument of "+e.What)
		}),
	},
}

// parseConfigEntry parses a "script" entry of the cluster configuration into res.
func parseConfigEntry(e *clusterfile.Entry, res *state.ResourceConfig) {
	var s state.ScriptResource
	keys.Read(e, &s)
	if e.Bad() {
		return
	}
	if s.Style == "" {
		s.Style = StyleOf(s.Path)
	}
	if err := CheckArgs(s.Style, s.Args); err != nil {
		e.Fail(e.At, "", "%s", err)
	}
	res.ID, res.Script = ID(s.Path, s.Args), &s
}

// suggestPath returns advice for a script that is outside the allowed directories, or is given by its bare name
// as for service(8). It returns "" if it has no advice.
func suggestPath(path string) string {
	name := path[strings.LastIndexByte(path, '/')+1:]
	switch {
	case CheckPath("/etc/init.d/"+name) != nil, strings.Contains(path, ".."):
		return ""
	case name == path:
		return "write /etc/init.d/" + name
	}
	return "copy it to /etc/picket/scripts on every node, and write /etc/picket/scripts/" + name
}

// fromConfig returns the Script for a resource configuration. It does not run the script.
func fromConfig(c state.ResourceConfig, on kind.Node) (*Script, error) {
	supervisor, err := on.Programs()
	if err != nil {
		return nil, err
	}
	return New(Options{
		ID:         c.ID,
		Path:       c.Script.Path,
		Style:      c.Script.Style,
		Args:       c.Script.Args,
		FileArgs:   c.Script.FileArgs,
		Node:       on.Name,
		Shadow:     on.Shadow,
		Supervisor: supervisor,
		Logger:     on.Log,
	})
}

// isRunning implements [kind.Kind.Running].
func isRunning(ctx context.Context, c state.ResourceConfig, on kind.Node) (bool, error) {
	s, err := fromConfig(c, on)
	if err != nil {
		return false, err
	}
	return s.isRunning(ctx)
}

// isRunning reports whether the status action finds the service running, regardless of who started it. A script
// that runs a harmful command for every action is not run (see invoke). If the status is inconclusive,
// isRunning tries no other action, because the effect is unknown.
func (s *Script) isRunning(ctx context.Context) (bool, error) {
	st, err := s.runStatusAction(ctx)
	switch {
	case err != nil:
		return false, err
	case st.silent:
		return false, errStatusInconclusive
	case !st.running && !st.known:
		return false, errors.New(st.description)
	}
	if !st.running || st.contradicted {
		return false, nil
	}
	return s.opt.Supervisor.CheckStalePIDFile(ctx, s.opt.ID, s.newJob("status", false)) == nil, nil
}

// describeProcess implements [kind.Kind.Process]. It returns what the status action prints for a running
// service, because most scripts name the process there.
func describeProcess(ctx context.Context, c state.ResourceConfig, on kind.Node) string {
	s, err := fromConfig(c, on)
	if err != nil {
		return ""
	}
	st, err := s.runStatusAction(ctx)
	if err != nil || !st.running {
		return ""
	}
	return process.Outcome{Stdout: st.out.Stdout}.Summary()
}
