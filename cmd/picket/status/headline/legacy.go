package headline

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Versions up to 0.2.0 report troubles and headlines only as sentences. This file recovers the structured fields from
// their wording, which no longer changes.

// legacyAwaitingStatus is the wording of awaitingStatus in those versions.
const legacyAwaitingStatus = "it is believed once it has answered"

// fillLegacyFields fills in the structured fields of a trouble from an older leader. It recognizes the node at
// fault only if that node is among nodes and is not online.
func fillLegacyFields(t control.Trouble, nodes []control.NodeStatus) control.Trouble {
	if t.Cause != "" {
		return t
	}
	claim, cause, _ := strings.Cut(t.Text, ": ")
	t.Cause = cause
	if t.Code == string(reason.NodeRemoved) || t.Code == string(reason.NodeReplaced) {
		return t // The sentence is about the node, and not about its groups.
	}
	claim = reason.WithoutDuration(claim, time.Duration(t.ForMS)*time.Millisecond)
	_, t.Impact, _ = strings.Cut(claim, " are ")
	if t.Impact == "" {
		_, t.Impact, _ = strings.Cut(claim, " is ")
	}
	first, _ := CutFirstClause(cause)
	words := namePattern.FindAllString(first, -1)
	if i := slices.IndexFunc(nodes, func(n control.NodeStatus) bool { return !n.Is(state.NodeOnline) && slices.Contains(words, n.Name) }); i >= 0 {
		t.Node, t.Summary = nodes[i].Name, first
	}
	return t
}

// legacyTextNamesCause is TextNamesCause for a headline from an older daemon.
func legacyTextNamesCause(h control.Headline) bool {
	if slices.Contains(h.Codes, string(reason.WaitsForNewer)) {
		return true
	}
	return h.Node != "" && strings.HasPrefix(h.Text, h.Node+" ") && strings.Contains(h.Text, "; ") && !strings.HasSuffix(h.Text, "in danger")
}
