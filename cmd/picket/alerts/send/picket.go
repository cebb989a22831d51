package send

import (
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
)

// Hook is what a webhook without a format gets: a contract that only grows (docs/reference/alerts.md).
type Hook struct {
	ID       string     `json:"id"`               // the same for each try of one alert
	Thread   string     `json:"thread,omitempty"` // the alert that it goes on with
	Cluster  string     `json:"cluster"`
	Number   uint64     `json:"number"`
	Time     time.Time  `json:"time"`
	Node     string     `json:"node"` // that sends it
	Severity string     `json:"severity"`
	Title    string     `json:"title"`
	Again    bool       `json:"again"` // it may have been sent before
	Well     bool       `json:"well"`  // nothing is wrong any more
	Items    []HookItem `json:"items"`
	More     int        `json:"more,omitempty"` // items that were left out
	Link     string     `json:"link,omitempty"` // to the page
}

// HookItem is one thing that an alert tells.
type HookItem struct {
	Key      string   `json:"key"`    // the same at its beginning and its end
	Status   string   `json:"status"` // firing or resolved
	Kind     string   `json:"kind"`   // down, wrong, fence, service, over, test
	Code     string   `json:"code"`
	Severity string   `json:"severity"`
	Text     string   `json:"text"`
	Action   string   `json:"action,omitempty"`
	Subject  string   `json:"subject,omitempty"`
	Node     string   `json:"node,omitempty"`
	Groups   []string `json:"groups,omitempty"`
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
