package logins

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/web"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// record is what is known of one login. It opens nothing: the signature is not in it.
type record struct {
	ID    string `json:"id"`
	Key   uint32 `json:"key"`
	Until int64  `json:"until"` // seconds since 1970
	// By is who made it, "alice(uid 1000)", and Node where. Both are empty for one that was first seen at a page.
	By   string   `json:"by,omitempty"`
	Node ids.Node `json:"node,omitempty"`
	// Watchers are the nodes that have seen its maker among their operators. Each ends it when that is over.
	Watchers []ids.Node `json:"watchers,omitempty"`
	// Ended says who or what has ended it before its time.
	Ended string `json:"ended,omitempty"`
}

func newRecord(g web.Grant) record { return record{ID: g.ID, Key: g.Key, Until: g.Until.Unix()} }

// decodeRecords reads what a node keeps, and sends to the others.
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

// merge joins what two nodes know of a login. The order does not matter, and nothing undoes an end.
func merge(a, b record) record {
	a.Key, a.Until = max(a.Key, b.Key), max(a.Until, b.Until)
	if cmp.Or(cmp.Compare(a.By, b.By), cmp.Compare(a.Node, b.Node)) < 0 {
		a.By, a.Node = b.By, b.Node
	}
	a.Watchers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Watchers, b.Watchers))))
	a.Ended = max(a.Ended, b.Ended)
	return a
}

// endedRetention is how long after its time an ended login is remembered: a clock may be late, or be set back.
const endedRetention = 24 * time.Hour

// obsoleteReason says why a login need not be remembered, or "". Each node finds that by its own clock and keys, and tells no
// other: a wrong clock must not end the logins of all.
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
