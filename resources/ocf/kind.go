package ocf

import (
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// Kind is the resource kind for agents of the Open Cluster Framework (OCF). Parsing the configuration does not
// check parameters against the agent's metadata; the nodes do that, because the agent is installed there.
var Kind = kind.Kind{
	Name:    "ocf",
	Keys:    keys.Specs(),
	Deep:    true,
	Paced:   true,
	Asks:    true,
	Read:    parseConfigEntry,
	New:     newResource,
	Running: isRunning,
	// A node may keep its exports all the time, because clients connect through the group's virtual IP.
	Shared:     func(c state.ResourceConfig) bool { return c.OCF.Agent == "exportfs" },
	Programs:   true,
	Caveat:     func(state.ResourceConfig) string { return "except those that it has yet to receive" },
	Unverified: isUnverified,
}

// entry holds the keys of an "ocf" entry.
type entry struct {
	state.OCFResource
	name       string
	isPromoted bool
}

var keys = clusterfile.Keys[entry]{
	{
		Name: "ocf", Default: clusterfile.Required,
		Doc: "`PROVIDER:AGENT`, which refers to `/usr/lib/ocf/resource.d/PROVIDER/AGENT`. Most agents come from the " +
			"`resource-agents` package. See the [tested agents](agents.md).",
		Value: clusterfile.Custom(schema.Pattern(`.:.`, "PROVIDER:AGENT, such as heartbeat:apache"),
			func(e *clusterfile.Entry, f clusterfile.Field, r *entry) { r.Provider, r.Agent = parseAgentName(e, f) }),
	},
	{
		Name: "name", Default: "The agent's name",
		Doc: "A name that distinguishes this resource from others that use the same agent.",
		Value: clusterfile.Custom(schema.Text, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
			var ok bool
			r.name, ok = e.Text(f, "name", "a name that distinguishes this resource from others with the same agent, such as db2")
			if ok {
				e.FailIfError(f.Val, CheckName(r.name))
			}
		}),
	},
	{
		Name: "params",
		Doc: "Up to 128 parameters. Each value is a string, or `{file: PATH}` for a secret that is stored on each node in a file " +
			"with mode 0600.",
		Value: clusterfile.Custom(schema.Params, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) { r.Params = parseParams(e, f) }),
	},
	{
		Name: "promote",
		Doc: "`true` runs the agent on every node of the group and [promotes it on the active " +
			"node](../how-to/replicated-agents.md#use-a-promotable-ocf-agent), like a promotable clone in Pacemaker.",
		Value: clusterfile.Bool(false, func(r *entry, v bool) { r.isPromoted = v }),
	},
}

// parseConfigEntry parses an "ocf" entry of the cluster configuration into res.
func parseConfigEntry(e *clusterfile.Entry, res *state.ResourceConfig) {
	var r entry
	keys.Read(e, &r)
	o := r.OCFResource
	if r.isPromoted {
		res.Copies = state.Promoted
	}
	if e.Bad() {
		return
	}
	if err := CheckParams(o.Params); err != nil {
		e.Fail(e.At, "", "%s", err)
	}
	if why, fix := describeIncompatibility(o, res.Copies == state.Promoted); why != "" {
		e.Fail(e.At, fix, "the agent %s:%s %s", o.Provider, o.Agent, why)
	}
	if why := untestedWarning(o); why != "" && res.Copies == state.Promoted {
		e.Warn(e.At, "test switchover and failover before you rely on it", "the agent %s:%s with 'promote: true' %s", o.Provider, o.Agent, why)
	}
	if res.Copies == state.Promoted && len(res.Deep) > 0 {
		e.Fail(e.At, "remove 'depth' from its monitor", "a promotable agent does not support deep health checks")
	}
	res.ID, res.OCF = ID(o.Provider, o.Agent, r.name), &o
}

// parseAgentName parses a field of the form PROVIDER:AGENT.
func parseAgentName(e *clusterfile.Entry, f clusterfile.Field) (provider, agent string) {
	s, ok := e.Text(f, "ocf", "PROVIDER:AGENT, such as heartbeat:apache")
	// Pacemaker's tools prefix the name with the class "ocf".
	if rest := strings.TrimLeft(strings.TrimPrefix(s, "ocf:"), ":"); strings.Contains(rest, ":") {
		s = rest
	}
	provider, agent, hasColon := strings.Cut(s, ":")
	if ok && !hasColon {
		fix := "write a provider and an agent, such as heartbeat:apache"
		switch w := strings.Split(s, "/"); {
		case CheckName(w[len(w)-1]) != nil:
		case len(w) == 1:
			fix = "write heartbeat:" + clusterfile.Clip(s) + " if the agent is from the resource-agents package"
		case CheckName(w[len(w)-2]) == nil: // The value is the path of the agent's file.
			fix = "write " + clusterfile.Clip(strings.Join(w[len(w)-2:], ":"))
		}
		e.Fail(f.Val, fix, "'%s' is not in the form PROVIDER:AGENT", clusterfile.Clip(s))
		return "", ""
	}
	for _, part := range []string{provider, agent} {
		if err := CheckName(part); ok && err != nil {
			e.Fail(f.Val, "", "%s", err)
		}
	}
	return provider, agent
}

// parseParams parses an agent's parameters. Every value is read as a string, regardless of its YAML type. The
// form {file: PATH} refers to a secret that is stored in a file on each node.
func parseParams(e *clusterfile.Entry, f clusterfile.Field) []state.Param {
	var out []state.Param
	for _, p := range e.Fields(f, "params of "+e.What,
		"one key per parameter, such as {configfile: /etc/foo.conf, password: {file: /etc/picket/foo}}") {
		param, name := state.Param{Name: p.Name}, clusterfile.Clip(p.Name)
		if e.IsMapping(p) {
			param.File = parseParamFilePath(e, p)
		} else if s, ok := e.Text(p, "the parameter '"+name+"'", "its value, or {file: /etc/picket/...} for a secret"); ok {
			param.Value = s
		}
		if err := CheckParam(param); err != nil {
			e.Fail(p.Key, "", "%s", err)
		}
		if param.File == "" && isSecretName(p.Name) && !e.IsLiteral(p.Key) {
			e.Fail(p.Key, "write {file: /etc/picket/"+name+"}, and store the secret in that file on every node with mode 0600; "+
				"if it is not a secret, end the line with '# picket: literal'",
				"the parameter '%s' appears to be a secret, which anyone with access to the configuration could read",
				name)
		}
		out = append(out, param)
	}
	return out
}

// parseParamFilePath parses the form {file: PATH} of a parameter and returns the path.
func parseParamFilePath(e *clusterfile.Entry, p clusterfile.Field) string {
	path, name := "", clusterfile.Clip(p.Name)
	for _, k := range e.Fields(p, "the parameter '"+name+"'", "{file: /etc/picket/...}") {
		if e.Known(k, "the parameter '"+name+"'", "file") {
			path, _ = e.Text(k, "file", "a path such as /etc/picket/foo")
		}
	}
	if path == "" {
		e.Fail(p.Key, "write {file: /etc/picket/"+name+"}", "the parameter '%s' does not specify a file", name)
	}
	return path
}

// isSecretName reports whether the name of a parameter suggests that its value is a secret.
func isSecretName(s string) bool {
	s = strings.ToLower(s)
	for _, w := range []string{"password", "passwd", "secret", "token"} {
		if strings.Contains(s, w) && !strings.HasSuffix(s, "file") {
			return true
		}
	}
	return s == "pass"
}

// newResource implements [kind.Kind.New]. It returns the local replica of a promotable resource if the node
// provides a Cluster, and the plain Agent otherwise.
func newResource(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
	a, err := fromConfig(c, on)
	if err != nil {
		return nil, err
	}
	if c.Copies == state.Promoted && on.Cluster != nil {
		return newReplica(a, on.Cluster), nil
	}
	return a, nil
}

// fromConfig returns the Agent for a resource configuration. It does not run the agent.
func fromConfig(c state.ResourceConfig, on kind.Node) (*Agent, error) {
	supervisor, err := on.Programs()
	if err != nil {
		return nil, err
	}
	tools, err := on.Tools()
	if err != nil {
		return nil, err
	}
	if on.Shadow {
		on.Cluster = nil // In shadow mode, agents must not write anything that other nodes read.
	}
	return New(Options{
		ID:         c.ID,
		Provider:   c.OCF.Provider,
		Agent:      c.OCF.Agent,
		Instance:   Instance(c.ID),
		Params:     c.OCF.Params,
		Node:       on.Name,
		Interval:   c.Monitor,
		Places:     Directories{Root: Root, Tmp: Tmp, Shims: tools},
		Copies:     c.Copies,
		Cluster:    on.Cluster,
		Supervisor: supervisor,
		Logger:     on.Log,
	})
}
