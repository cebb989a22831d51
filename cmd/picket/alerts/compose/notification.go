package compose

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Notification is a message as one target gets it.
type Notification struct {
	Cluster string
	// ID names the message in the whole world, Thread the one that it goes on with, "" where it begins something.
	ID, Thread string
	Number     uint64
	At         time.Time
	By         ids.Node // that sends it
	// Again says that it may have been sent before: whoever did that died, or was not answered.
	Again bool
	// Late is how old it is where it could not be sent before; else 0.
	Late     time.Duration
	Well     bool
	Severity reason.Severity // the most severe of what is not over
	Items    []state.AlertItem
	More     int
	// NodeIDs are numbers for nodes that do not change.
	NodeIDs map[ids.Node]uint64
	Link    string
	// Alone is the key of a message that is not in the log: a test, or NoLeader.
	Alone string

	// What it was made of, for its keys and incidents.
	clusterID string
	state     *state.State
	message   *state.AlertMessage
	target    *state.AlertTarget
}

// NewNotification makes the message for one target. It turns every text that comes from outside (names, reasons, output of
// agents) into one line of printable text. unique is the cluster's id.
func NewNotification(s *state.State, m *state.AlertMessage, t *state.AlertTarget, by ids.Node, clusterID string) Notification {
	name := func(n uint64) string { return fmt.Sprintf("picket-%s-%d", clusterID, n) }
	l := Notification{
		Cluster:   OneLine(s.Config.Cluster),
		ID:        name(m.ID),
		Number:    m.ID,
		At:        time.UnixMilli(m.At).UTC(),
		By:        by,
		Well:      m.Well,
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
	for _, i := range m.Items {
		if !t.Wants(i) {
			continue
		}
		i.Text, i.Action, i.Subject, i.Node = OneLine(i.Text), OneLine(i.Action), OneLine(i.Subject), ids.Node(OneLine(string(i.Node)))
		i.Text, i.Subject = state.RedactTargets(i.Text), state.RedactTargets(i.Subject)
		i.Code = reason.Code(OneLine(string(i.Code)))
		i.Groups = slices.Clone(i.Groups)
		if t.Program != nil && len(t.Groups) > 0 { // it is run for each group
			i.Groups = slices.DeleteFunc(i.Groups, func(g ids.Group) bool { return !slices.Contains(t.Groups, g) })
		}
		for j, g := range i.Groups {
			i.Groups[j] = ids.Group(OneLine(string(g)))
		}
		l.Items = append(l.Items, i)
		l.raiseSeverity(i)
	}
	for i := range s.Nodes {
		l.NodeIDs[s.Nodes[i].Name] = s.Nodes[i].Admitted
	}
	return l
}

// raiseSeverity raises the letter's severity to that of an item which is not over.
func (l *Notification) raiseSeverity(i state.AlertItem) {
	if i.Kind != state.AlertResolved {
		l.Severity = max(l.Severity, i.Severity)
	}
}

// OneLine makes one line of printable text: no line end, no escape, and nothing that turns the direction of writing.
func OneLine(s string) string {
	s = strings.Map(func(r rune) rune {
		switch {
		case r == '\t' || r == '\n' || r == '\r' || r == 0x2028 || r == 0x2029:
			return ' '
		case unicode.IsControl(r) || unicode.Is(unicode.Cf, r) || r == unicode.ReplacementChar:
			return '?'
		}
		return r
	}, strings.ToValidUTF8(s, "?"))
	return strings.Join(strings.Fields(s), " ")
}

// SeverityName is a severity as others read it.
func SeverityName(s reason.Severity) string {
	switch s {
	case reason.Critical:
		return "critical"
	case reason.Warning:
		return "warning"
	}
	return "info"
}
