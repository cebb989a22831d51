package logins

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/web"
)

// record holds what is known about one login. It does not contain the signature, so it cannot be used to log
// in.
type record struct {
	ID    string `json:"id"`
	Key   uint32 `json:"key"`
	Until int64  `json:"until"` // expiry time in Unix seconds
	// By is the user who created the login, such as "alice(uid 1000)", and Node is the node on which it was
	// created. Both are empty for a login that was first seen when it was used.
	By   string   `json:"by,omitempty"`
	Node ids.Node `json:"node,omitempty"`
	// Watchers are the nodes that have seen the creator in their operators group. Each of them ends the login
	// when the creator leaves that group.
	Watchers []ids.Node `json:"watchers,omitempty"`
	// Ended is the reason why the login ended before its expiry, or "" if it has not.
	Ended string `json:"ended,omitempty"`
}

func newRecord(g web.Grant) record { return record{ID: g.ID, Key: g.Key, Until: g.Until.Unix()} }

// decodeRecords decodes the JSON list of records that nodes save and exchange.
func decodeRecords(b []byte) (list []record, err error) {
	err = json.Unmarshal(b, &list)
	return list, err
}

func (r record) expiry() time.Time { return time.Unix(r.Until, 0).UTC() }

func (r record) creator() string {
	if r.By == "" {
		return "an unknown user"
	}
	return r.By + " on " + string(r.Node)
}

// merge combines two records of the same login. The result does not depend on the order of the arguments, and a
// login that has ended in either record remains ended.
func merge(a, b record) record {
	a.Key, a.Until = max(a.Key, b.Key), max(a.Until, b.Until)
	if cmp.Or(cmp.Compare(a.By, b.By), cmp.Compare(a.Node, b.Node)) < 0 {
		a.By, a.Node = b.By, b.Node
	}
	a.Watchers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Watchers, b.Watchers))))
	a.Ended = max(a.Ended, b.Ended)
	return a
}

// endedRetention is how long after its expiry a login that ended early is remembered. Otherwise, a clock that
// is slow or is stepped backward could make the login valid again.
const endedRetention = 24 * time.Hour

// obsoleteReason returns the reason why r can be discarded, or "" if it must be kept. Each node decides this
// from its own clock and keys and does not propagate the result, so that one wrong clock cannot end logins on
// every node.
func (r record) obsoleteReason(now time.Time, oldestKey uint32) string {
	switch {
	case r.Key < oldestKey:
		return "the cluster key was rotated"
	case r.Ended == "" && !now.Before(r.expiry()), now.After(r.expiry().Add(endedRetention)):
		return "it has expired"
	}
	return ""
}

func (r record) createdEvent() reason.Reason {
	return reason.New(reason.PageLoginMade, "login", r.ID, "by", r.creator(), "until", r.expiry().Format(time.RFC3339))
}

func (r record) endedEvent(why string) reason.Reason {
	return reason.New(reason.PageLoginEnded, "login", r.ID, "by", r.creator(), "why", why)
}
