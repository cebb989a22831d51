package send

import (
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

// Hook is the JSON payload that a webhook without a format receives. It is a public contract, so fields may be
// added but not changed or removed (see docs/reference/alerts.md).
type Hook struct {
	ID       string     `json:"id"`               // the same for every attempt to send this alert
	Thread   string     `json:"thread,omitempty"` // the ID of the alert that this one follows up on
	Cluster  string     `json:"cluster"`
	Number   uint64     `json:"number"`
	Time     time.Time  `json:"time"`
	Node     string     `json:"node"` // the node that sends the alert
	Severity string     `json:"severity"`
	Title    string     `json:"title"`
	Again    bool       `json:"again"` // the alert may have been sent before
	Well     bool       `json:"well"`  // no problems remain
	Items    []HookItem `json:"items"`
	More     int        `json:"more,omitempty"` // the number of items that were omitted
	Link     string     `json:"link,omitempty"` // the URL of the web UI
}

// HookItem is one problem, event or resolution in a Hook.
type HookItem struct {
	Key      string   `json:"key"`    // the same for a problem and its resolution
	Status   string   `json:"status"` // "firing" or "resolved"
	Kind     string   `json:"kind"`   // "down", "wrong", "fence", "service", "config", "over", "test" or "keepalive"
	Code     string   `json:"code"`
	Severity string   `json:"severity"`
	Text     string   `json:"text"`
	Action   string   `json:"action,omitempty"`
	Subject  string   `json:"subject,omitempty"`
	Node     string   `json:"node,omitempty"`
	Groups   []string `json:"groups,omitempty"`
	// Remedy has the steps of Action, and marks those that can destroy data.
	Remedy reason.Remedy `json:"remedy,omitempty"`
}

func newHook(l compose.Notification, link string) Hook {
	h := Hook{
		ID:       l.ID,
		Thread:   l.Thread,
		Cluster:  l.Cluster,
		Number:   l.Number,
		Time:     l.At,
		Node:     string(l.By),
		Severity: compose.SeverityName(l.Severity),
		Title:    l.Title(),
		Again:    l.Again,
		Well:     l.Well,
		Items:    []HookItem{},
		More:     l.More,
		Link:     link,
	}
	for _, i := range l.ItemStatuses() {
		x := HookItem{
			Key:      i.Key,
			Status:   "resolved",
			Kind:     i.Kind,
			Code:     string(i.Code),
			Severity: compose.SeverityName(i.Severity),
			Text:     i.Text,
			Action:   i.Action,
			Remedy:   i.Remedy(),
			Subject:  i.Subject,
			Node:     string(i.Node),
		}
		if i.Firing {
			x.Status = "firing"
		}
		for _, g := range i.Groups {
			x.Groups = append(x.Groups, string(g))
		}
		h.Items = append(h.Items, x)
	}
	return h
}
