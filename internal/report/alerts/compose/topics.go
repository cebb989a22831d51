package compose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/redact"
)

// keyedItem is an item together with the key of its topic.
type keyedItem struct {
	key  string
	item state.AlertItem
}

// topicItem returns the item to store with the topic. Groups that are down for the same reason share an item,
// but each has its own topic, which names only that group.
func (k keyedItem) topicItem() state.AlertItem {
	i := k.item
	if g, ok := strings.CutPrefix(k.key, downKeyPrefix); ok {
		i.Groups = []ids.Group{ids.Group(g)}
	}
	return i
}

// describeCount says that the topic has been opened n times. Some topics cover several causes, so the count must not read as
// that of the item's cause.
func (k keyedItem) describeCount(s *state.State, n int) string {
	switch i := k.topicItem(); {
	case i.Kind == state.AlertDown:
		return fmt.Sprintf("%d outages of %s reported within a day, from any cause", n, i.Groups[0])
	case IsAboutLostNode(s, i):
		return fmt.Sprintf("%d failures of %s reported within a day, from any cause", n, i.Subject)
	case isAboutUnreadyReplica(i):
		return fmt.Sprintf("%d replica problems of %s reported within a day", n, i.Subject)
	case i.Code.Has(reason.AboutLink):
		return fmt.Sprintf("%d link problems of %s reported within a day", n, i.Subject)
	}
	return fmt.Sprintf("this kind of problem was reported %d times within a day", n)
}

// downKeyPrefix starts the topic key of a group that is down.
const downKeyPrefix = "down "

// assignTopicKeys pairs the items with their topic keys and keeps the most severe item for each key. It drops
// informational items and conditions that an operator has requested.
func assignTopicKeys(s *state.State, list []state.AlertItem) []keyedItem {
	var out []keyedItem
	for _, i := range list {
		if i.Severity < reason.Warning || i.Kind != state.AlertDown && i.Code.Has(reason.Requested) {
			continue
		}
		for _, key := range topicKeys(s, i) {
			at := slices.IndexFunc(out, func(o keyedItem) bool { return o.key == key })
			switch {
			case at < 0:
				out = append(out, keyedItem{key, i})
			case out[at].item.Severity < i.Severity:
				out[at].item = i
			}
		}
	}
	return out
}

func hasNodeLossCode(i state.AlertItem) bool { return i.Code.Has(reason.AboutLostNode) }

// IsAboutLostNode reports whether an item describes a cluster node at some stage between its loss and its
// return.
func IsAboutLostNode(s *state.State, i state.AlertItem) bool {
	return hasNodeLossCode(i) && s.Node(ids.Node(i.Subject)) != nil
}

// isAboutUnreadyReplica reports whether an item describes a replica that cannot take over. A replica that fails and
// then catches up remains in one topic.
func isAboutUnreadyReplica(i state.AlertItem) bool {
	return i.Code.Has(reason.AboutUnreadyReplica)
}

// HasOpenTopic reports whether a topic of the item has been reported and not yet resolved.
func HasOpenTopic(s *state.State, i state.AlertItem) bool {
	return slices.ContainsFunc(topicKeys(s, i), func(key string) bool {
		t := s.Alerts.Topic(key)
		return t != nil && t.Thread != 0
	})
}

// topicKeys returns the keys of an item's topics: one for each group of an outage, or otherwise one for the
// item's subject. The keys stay the same while the stage of the problem and the numbers in its text change.
func topicKeys(s *state.State, i state.AlertItem) (out []string) {
	switch {
	case i.Kind == state.AlertDown:
		for _, g := range i.Groups {
			out = append(out, downKeyPrefix+string(g))
		}
		return out
	case IsAboutLostNode(s, i):
		return []string{"node " + i.Subject}
	case isAboutUnreadyReplica(i):
		return []string{"copies " + i.Subject}
	case i.Code.Has(reason.AboutLink):
		return []string{"link " + i.Subject}
	}
	return []string{string(i.Code) + " " + state.RedactTargets(redact.Names{}.Hide(i.Subject))}
}
