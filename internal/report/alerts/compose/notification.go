package compose

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/redact"
)

// Notification is an alert message as it is sent to one target.
type Notification struct {
	Cluster string
	// ID identifies the message globally. Thread is the ID of the message that it follows up on, or "" if it
	// starts a thread.
	ID, Thread string
	// the Raft log index of the message
	Number uint64
	At     time.Time
	By     ids.Node // the node that sends it
	// Again is set if the message may have been sent before, by a node that then failed or got no response.
	Again bool
	// Late is the age of the message if it could not be sent promptly, and 0 otherwise.
	Late time.Duration
	// no problems remain
	Well     bool
	Severity reason.Severity // the highest severity among the unresolved items
	Items    []state.AlertItem
	// the number of items that were omitted
	More int
	// NodeIDs maps each node to a stable numeric ID.
	NodeIDs map[ids.Node]uint64
	Link    string
	// Alone is the key of a message that is not in the Raft log, which is a test, a keepalive or NoLeader. It is ""
	// for other messages.
	Alone string
	// Worsened is set if a NoLeader alert follows another, because more groups are affected.
	Worsened bool
	// Keepalive is the interval of a notification for a dead man's switch, and 0 for other notifications.
	Keepalive time.Duration

	current Health // see ApplyHealth

	// The inputs of NewNotification, from which keys and incidents are derived.
	clusterID string
	state     *state.State
	message   *state.AlertMessage
	target    *state.AlertTarget
}

// NewNotification returns the notification of message m for target t, to be sent by the given node. It keeps
// only the items that the target wants, and reduces every text of external origin (names, reasons, agent
// output) to one printable line.
func NewNotification(s *state.State, m *state.AlertMessage, t *state.AlertTarget, by ids.Node, clusterID string) Notification {
	name := func(n uint64) string { return fmt.Sprintf("picket-%s-%d", clusterID, n) }
	l := Notification{
		Cluster:   display.Line(s.Config.Cluster),
		ID:        name(m.ID),
		Number:    m.ID,
		At:        time.UnixMilli(m.At).UTC(),
		By:        by,
		Well:      m.IsAllClear,
		More:      m.More,
		NodeIDs:   map[ids.Node]uint64{},
		clusterID: clusterID,
		state:     s,
		message:   m,
		target:    t,
	}
	if m.Thread != m.ID {
		l.Thread = name(m.Thread)
	}
	names := redact.NamesIn(s)
	clean := func(text string) string { return state.RedactTargets(display.Line(names.Hide(text))) }
	for _, i := range m.Items {
		if !t.Wants(i) {
			continue
		}
		i.Text, i.Action, i.Subject, i.Node = clean(i.Text), clean(i.Action), clean(i.Subject), ids.Node(display.Line(string(i.Node)))
		i.Code, i.Parts = reason.Code(display.Line(string(i.Code))), cleanParts(i.Parts, clean)
		i.Groups = slices.Clone(i.Groups)
		if t.Program != nil && len(t.Groups) > 0 { // The program is run once for each group.
			i.Groups = slices.DeleteFunc(i.Groups, func(g ids.Group) bool { return !slices.Contains(t.Groups, g) })
		}
		for j, g := range i.Groups {
			i.Groups[j] = ids.Group(display.Line(string(g)))
		}
		l.Items = append(l.Items, i)
		l.raiseSeverity(i)
	}
	for i := range s.Nodes {
		l.NodeIDs[s.Nodes[i].Name] = s.Nodes[i].Admitted
	}
	return l
}

// raiseSeverity raises the notification's severity to that of item i, unless the item is a resolution.
func (l *Notification) raiseSeverity(i state.AlertItem) {
	if i.Kind != state.AlertResolved {
		l.Severity = max(l.Severity, i.Severity)
	}
}

// SeverityName returns the name of a severity as it appears in alerts.
func SeverityName(s reason.Severity) string {
	switch s {
	case reason.Critical:
		return "critical"
	case reason.Warning:
		return "warning"
	}
	return "info"
}
