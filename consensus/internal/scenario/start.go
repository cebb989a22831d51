package scenario

import (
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
