package compose

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// NoLeader is the key of the alert that a node sends by itself. It is the same on every node and at every time, so that
// two halves of a cluster are one incident, and any node can end it.
const NoLeader = "no-leader"

// Keyed is an item for a program that keeps a list of what is wrong.
type Keyed struct {
	state.AlertItem
	// Key is the same at the beginning and at the end.
	Key string
	// Firing says that it lasts. What has no end, such as a fence, is never so.
	Firing bool
}

// Keyed gives the items their keys. They follow from the log alone, so every leader finds the same. Services that are
// down have an item each: those that went down together need not come back together.
func (l Letter) Keyed() []Keyed {
	var out []Keyed
	put := func(i state.AlertItem, key string) {
		out = append(out, Keyed{i, l.Cluster + "/" + strings.Replace(strings.TrimSpace(key), " ", "/", 1), lasts(i)})
	}
	for n, i := range l.Items {
		switch {
		case l.Alone != "":
			put(i, l.Alone)
		case i.Kind == state.AlertDown || i.Kind == state.AlertResolved && l.wasDown(i):
			for _, g := range i.Groups {
				if i.Groups = []ids.Group{g}; l.target.Wants(i) { // it would not be told the end of the others
					put(i, downKey+string(g))
				}
			}
		case i.Kind == state.AlertProblem || i.Kind == state.AlertResolved:
			put(i, l.topics(i)[0])
		default:
			put(i, fmt.Sprintf("%s %d.%d", i.Kind, l.Number, n+1))
		}
	}
	return out
}

// lasts reports whether an item begins something whose end is told.
func lasts(i state.AlertItem) bool { return i.Kind == state.AlertDown || i.Kind == state.AlertProblem }

// topics are the keys of what an item begins or ends.
func (l Letter) topics(i state.AlertItem) []string {
	if i.Kind == state.AlertResolved && l.wasDown(i) {
		i.Kind = state.AlertDown
	}
	return keys(l.state, i)
}

// wasDown reports whether an end is that of services that were down: its kind no longer says so.
func (l Letter) wasDown(i state.AlertItem) bool {
	if len(i.Groups) == 0 {
		return false
	}
	t := l.state.Alerts.Topic(downKey + string(i.Groups[0]))
	return i.Subject == "" || t != nil && t.Item.Code == i.Code && t.Item.Subject == i.Subject
}
