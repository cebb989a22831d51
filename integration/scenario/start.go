package scenario

import (
	"fmt"
	"strconv"

	"github.com/picket-ha/picket/consensus/state"
)

// NewState returns the state of an empty cluster that uses the newest log format. Unlike a real cluster, it has
// spent no entry on enabling the format, so a test has the same log indexes in every format.
func NewState() state.State { return NewStateInFormat(state.Format) }

// NewStateInFormat is like NewState, but for the given log format. It is meant for tests of that format's rules,
// and of the upgrade from it.
func NewStateInFormat(format int) state.State {
	if format == 1 {
		return state.State{} // Every log begins in format 1, so the state does not record it.
	}
	return state.State{Format: format}
}

// versionSupporting returns the version that a node announces if the newest format that it supports is the given one.
func versionSupporting(format uint64) string {
	if format == 1 {
		return "1"
	}
	return "1+format" + strconv.FormatUint(format, 10)
}

// ThreeNodes returns a cluster in the given format whose nodes n1, n2 and n3 are up. It has the given configuration, and
// has applied the given commands after it.
func ThreeNodes(format int, config string, commands ...string) (state.State, error) {
	c, err := ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\nnode n3 ipmi-1\n" + config)
	if err != nil {
		return state.State{}, err
	}
	s, err := applyLines(NewStateInFormat(format), "admit n1 member eth0=10.0.0.1", "mint a", "mint b",
		"admit n2 member eth0=10.0.0.2 tok=a", "admit n3 member eth0=10.0.0.3 tok=b",
		"up n1 boot=a uuid=1", "up n2 boot=a uuid=2", "up n3 boot=a uuid=3")
	if err != nil {
		return s, err
	}
	s, result := state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Config: c}})
	if !result.OK() {
		return s, fmt.Errorf("the configuration was refused: %s", result.Refused)
	}
	return applyLines(s, commands...)
}

func applyLines(s state.State, lines ...string) (state.State, error) {
	for _, line := range lines {
		cmd, err := ParseCommand(s, line)
		if err != nil {
			return s, err
		}
		next, result := state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
		if !result.OK() {
			return s, fmt.Errorf("%s was refused: %s", line, result.Refused)
		}
		s = next
	}
	return s, nil
}
