package compose

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// NoLeader is the key of the alert that a node sends on its own when there is no leader. The key is the same on
// every node and at all times, so that both halves of a partitioned cluster report one incident and any node
// can resolve it.
const NoLeader = "no-leader"

// ItemStatus is an alert item with the key and state that a receiver needs to maintain a list of current
// problems.
type ItemStatus struct {
	state.AlertItem
	// Key is the same in the report of a problem and in its resolution.
	Key string
	// Firing is set if the problem is ongoing. It is never set for an event that has no resolution, such as a
	// fence.
	Firing bool
}

// ItemStatuses returns the notification's items with their keys. The keys depend only on the Raft log, so every
// leader computes the same ones. Each group of an outage gets its own item, because groups that failed together
// need not recover together.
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
				if i.Groups = []ids.Group{g}; l.target.Wants(i) { // The target would not receive the resolutions of other groups.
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

// isOngoing reports whether an item describes a problem whose resolution will be reported later.
func isOngoing(i state.AlertItem) bool {
	return i.Kind == state.AlertDown || i.Kind == state.AlertProblem
}

// itemTopicKeys returns the keys of the topics that an item opens or resolves.
func (l Notification) itemTopicKeys(i state.AlertItem) []string {
	if i.Kind == state.AlertResolved && l.isOutageResolution(i) {
		i.Kind = state.AlertDown
	}
	return topicKeys(l.state, i)
}

// isOutageResolution reports whether the resolution i ends an outage of groups, which its kind no longer shows.
func (l Notification) isOutageResolution(i state.AlertItem) bool {
	if len(i.Groups) == 0 {
		return false
	}
	t := l.state.Alerts.Topic(downKeyPrefix + string(i.Groups[0]))
	return i.Subject == "" || t != nil && t.Item.Code == i.Code && t.Item.Subject == i.Subject
}
