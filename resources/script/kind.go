package script

import (
	"strings"

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// Kind is the resource kind for LSB init scripts and Heartbeat resource scripts.
var Kind = kind.Kind{
	Name:     "script",
	Keys:     []string{"style", "args"},
	Read:     parseConfigEntry,
	New:      func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) { return fromConfig(c, on) },
	Running:  isRunning,
	Process:  describeProcess,
	Programs: true,
}

// parseConfigEntry parses a "script" entry of the cluster configuration into res.
func parseConfigEntry(e *clusterfile.Entry, res *state.ResourceConfig) {
	var s state.ScriptResource
	for f := range e.Own {
		switch f.Name {
		case "script":
			path, ok := e.Text(f, "script", "the script's path, such as /etc/init.d/foo")
			if err := CheckPath(path); ok && err != nil {
				e.Fail(f.Val, suggestPath(path), "%s", err)
			}
			s.Path = path
		case "style":
			s.Style, _ = e.Text(f, "style", "lsb or heartbeat")
			if err := CheckArgs(s.Style, nil); err != nil {
				e.Fail(f.Pos(), "", "%s", err)
			}
		case "args":
			s.Args, s.FileArgs = e.Arguments(f, "args of "+e.What, "[r0], the arguments that precede the action", "an argument of "+e.What)
		}
	}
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
