package state

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Alert creates one alert message about recent events and current problems. The current leader sends the
// message once the entry is committed, so the failure of a leader does not lose it.
type Alert struct {
	// After is the ID of the latest message known to the proposer. If two leaders propose the same alert, the
	// second entry is therefore refused.
	After uint64 `json:"after"`
	// Told is the highest log index that the message covers.
	Told uint64 `json:"told"`
	// Thread is the ID of the message that this one follows up on, or 0.
	Thread uint64      `json:"thread,omitempty"`
	Well   bool        `json:"well,omitempty"`
	Items  []AlertItem `json:"items"`
	More   int         `json:"more,omitempty"`
	// Begun lists the ongoing problems that the message reports, and Over lists the keys of the topics that it
	// resolves.
	Begun []OpenAlertTopic `json:"begun,omitempty"`
	Over  []string         `json:"over,omitempty"`
	// Forget lists the keys of topics that have been resolved for longer than AlertTopicRetention, on the proposer's
	// clock.
	Forget []string `json:"forget,omitempty"`
	// NewIncident moves the topics in Begun to a thread that begins with this message, even if they are open. A pager
	// notifies nobody of a change to an incident that it already has.
	NewIncident bool `json:"new_incident,omitempty"`
}

// OpenAlertTopic is an ongoing problem that an Alert reports.
type OpenAlertTopic struct {
	Key  string    `json:"key"`
	Item AlertItem `json:"item"`
}

func (cmd Alert) apply(c applyContext) Result {
	a := &c.s.Alerts
	switch {
	case len(c.s.Config.Alerts) == 0:
		return refuse(reason.RefusedUnknown, "what", "alert", "name", "without targets")
	case cmd.After != a.LastMessageID() || cmd.Told < a.Told || cmd.Told >= c.index || a.IsFullOfPending() || len(cmd.Items) == 0:
		return refuse(reason.RefusedOpen, "what", "the alert history", "why", "another alert was recorded first")
	}
	m := AlertMessage{ID: c.index, At: c.at, Thread: c.index, IsAllClear: cmd.Well, More: max(cmd.More, 0)}
	if cmd.Thread != 0 && cmd.Thread < c.index {
		m.Thread = cmd.Thread
	}
	for _, i := range cmd.Items {
		if len(m.Items) == MaxAlertItems {
			m.More++
			continue
		}
		m.Items = append(m.Items, c.clipAlertItem(i))
	}
	for i := range c.s.Config.Alerts {
		if t := &c.s.Config.Alerts[i]; slices.ContainsFunc(cmd.Items, t.Wants) {
			m.Deliveries = append(m.Deliveries, AlertDelivery{Target: t.ID})
		}
	}
	a.Told = cmd.Told
	a.Messages = append(slices.Clone(a.Messages), m)
	if over := len(a.Messages) - MaxAlerts; over > 0 { // Drop the oldest message that is not pending.
		i := slices.IndexFunc(a.Messages, func(m AlertMessage) bool { return !m.Pending() })
		a.Messages = slices.Delete(a.Messages, i, i+1)
	}
	was := *a
	cmd.updateTopics(c, m.Thread)
	c.recordResolvedIncidents(&was)
	return Result{}
}

// updateTopics removes the topics that were resolved long ago, and then opens and resolves the topics that cmd
// lists.
func (cmd Alert) updateTopics(c applyContext, thread uint64) {
	list := slices.DeleteFunc(slices.Clone(c.s.Alerts.Topics), func(t AlertTopic) bool {
		if c.has(ruleTimedByEntries) {
			return t.Thread == 0 && slices.Contains(cmd.Forget, t.Key)
		}
		return t.Thread == 0 && c.at-t.Over > AlertTopicRetention.Milliseconds()
	})
	at := func(key string) (int, bool) {
		return slices.BinarySearchFunc(list, key, func(t AlertTopic, k string) int { return strings.Compare(t.Key, k) })
	}
	for _, b := range cmd.Begun {
		key := clip(b.Key)
		i, known := at(key)
		if !known && len(list) == MaxAlertTopics {
			old := slices.IndexFunc(list, func(t AlertTopic) bool { return t.Thread == 0 })
			if old < 0 && b.Item.Kind == AlertDown && c.has(ruleOutagesPage) {
				old = slices.IndexFunc(list, func(t AlertTopic) bool { return t.Item.Kind != AlertDown })
			}
			if old < 0 {
				continue // The list is full of open topics, so the resolution of this one will not be reported.
			}
			list = slices.Delete(list, old, old+1)
			i, _ = at(key)
		}
		if !known {
			list = slices.Insert(list, i, AlertTopic{Key: key})
		}
		t := &list[i]
		if t.Thread == 0 {
			t.Thread, t.Over = thread, 0
			t.Times++
		}
		if cmd.NewIncident && c.has(ruleOutagesPage) {
			t.Thread = c.index
		}
		t.Item, t.Stale = c.clipAlertItem(b.Item), false
	}
	for _, key := range cmd.Over {
		if i, known := at(clip(key)); known && list[i].Thread != 0 {
			list[i].Thread, list[i].Over = 0, max(c.at, 1)
		}
	}
	c.s.Alerts.Topics = nilIfEmpty(list)
}

// clipAlertItem limits the size of an item from an entry.
func (c applyContext) clipAlertItem(i AlertItem) AlertItem {
	i.Kind, i.Code = clip(i.Kind), reason.Code(clip(string(i.Code)))
	i.Text, i.Action, i.Subject, i.Node = clip(i.Text), clip(i.Action), clip(i.Subject), ids.Node(clip(string(i.Node)))
	i.Parts = i.Parts.Clipped()
	if !c.has(ruleStructuredAlerts) {
		i.Parts = nil
	}
	limit := maxAlertGroups
	if !c.has(ruleAlertDetails) {
		limit = maxAlertGroupsBeforeFormat8
	}
	i.Groups = i.Groups[:min(len(i.Groups), limit)]
	i.Groups = slices.Clone(i.Groups)
	for j, g := range i.Groups {
		i.Groups[j] = ids.Group(clip(string(g)))
	}
	return i
}

func (Alert) describe() string { return genericDescription }

func (cmd Alert) event(_ *State, index uint64) Event {
	over := map[bool]string{true: "resolved: "}[cmd.Items[0].Kind == AlertResolved]
	return Event{Kind: "alert", Text: "alert " + itoa(index) + ": " + over + cmd.Items[0].Text}
}
