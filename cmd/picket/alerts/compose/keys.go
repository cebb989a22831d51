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

// ItemStatus is an item for a program that keeps a list of what is wrong.
type ItemStatus struct {
	state.AlertItem
	// Key is the same at the beginning and at the end.
	Key string
	// Firing says that it lasts. What has no end, such as a fence, is never so.
	Firing bool
}

// ItemStatuses gives the items their keys. They follow from the log alone, so every leader finds the same. Services that are
// down have an item each: those that went down together need not come back together.
func (l Notification) ItemStatuses() []ItemStatus {
	var out []ItemStatus
	put := func(i state.AlertItem, key string) {
		out = append(out, ItemStatus{i, l.Cluster + "/" + strings.Replace(strings.TrimSpace(key), " ", "/", 1), isOngoing(i)})
	}
	for n, i := range l.Items {
		switch {
		case l.Alone != "":
			put(i, l.Alone)
		case i.Kind == state.AlertDown || i.Kind == state.AlertResolved && l.isOutageResolution(i):
			for _, g := range i.Groups {
				if i.Groups = []ids.Group{g}; l.target.Wants(i) { // it would not be told the end of the others
					put(i, downKeyPrefix+string(g))
				}
			}
		case i.Kind == state.AlertProblem || i.Kind == state.AlertResolved:
			put(i, l.itemTopicKeys(i)[0])
		default:
			put(i, fmt.Sprintf("%s %d.%d", i.Kind, l.Number, n+1))
		}
	}
	return out
}

// isOngoing reports whether an item begins something whose end is told.
func isOngoing(i state.AlertItem) bool {
	return i.Kind == state.AlertDown || i.Kind == state.AlertProblem
}

// itemTopicKeys are the keys of what an item begins or ends.
func (l Notification) itemTopicKeys(i state.AlertItem) []string {
	if i.Kind == state.AlertResolved && l.isOutageResolution(i) {
		i.Kind = state.AlertDown
	}
	return topicKeys(l.state, i)
}

// isOutageResolution reports whether an end is that of services that were down: its kind no longer says so.
func (l Notification) isOutageResolution(i state.AlertItem) bool {
	if len(i.Groups) == 0 {
		return false
	}
	t := l.state.Alerts.Topic(downKeyPrefix + string(i.Groups[0]))
	return i.Subject == "" || t != nil && t.Item.Code == i.Code && t.Item.Subject == i.Subject
}
