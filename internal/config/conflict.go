package config

import (
	"errors"
	"fmt"
	"strings"
)

// ErrNotANode means that this machine has none of a node's files.
var ErrNotANode = errors.New("this machine is not a node")

// Repeat describes "picket init" or "picket join" on a machine that already was the requested node.
type Repeat struct {
	// Node is the name of the node.
	Node string
	// Resumed is true if the command completed a step that an earlier run had left undone, such as starting
	// the service.
	Resumed bool
}

// Difference is a setting in which "picket init" or "picket join" contradicts the node that this machine is.
type Difference struct {
	// Setting is cluster, name, role, links, port, watchdog, witness or shadow.
	Setting   string `json:"setting"`
	Current   string `json:"current"`
	Requested string `json:"requested"`
	// Action explains how to change the setting.
	Action string `json:"action"`
}

// ConflictError is the error of "picket init" or "picket join" on a machine that is already a node with
// different settings.
type ConflictError struct {
	// Node is a sentence that identifies the node.
	Node        string
	Differences []Difference
}

// Error names both values of each setting in one line.
func (e *ConflictError) Error() string {
	var all []string
	for _, d := range e.Differences {
		all = append(all, fmt.Sprintf("%s is %s, not %s", d.Setting, d.Current, d.Requested))
	}
	return e.Node + ", with different settings: " + strings.Join(all, "; ")
}

// Advice explains how to change each setting, one on each line.
func (e *ConflictError) Advice() string {
	var b strings.Builder
	b.WriteString("Nothing was changed. Correct the command, or change the settings as follows:")
	for _, d := range e.Differences {
		fmt.Fprintf(&b, "\n  %s: %s", d.Setting, d.Action)
	}
	return b.String()
}
