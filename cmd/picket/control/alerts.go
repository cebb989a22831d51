package control

import (
	"time"
)

// Alerts lists the alert targets and the recent alerts. It is the response of GET /v1/alerts and the output of
// "picket alerts --json".
type Alerts struct {
	// Targets lists the alert targets in the order of the cluster configuration. It is never null.
	Targets []AlertTarget `json:"targets"`
	// Messages lists the most recent alerts, oldest first. It is never null.
	Messages []AlertMessage `json:"messages"`
}

// AlertTarget is a destination for alerts, with the outcome of the latest delivery to it.
type AlertTarget struct {
	// Target identifies the destination, for example "mail:admin@example.org".
	Target string `json:"target"`
	// Severity is the lowest severity that the target receives.
	Severity string `json:"severity"`
	// Groups restricts the target to alerts about these resource groups. If it is empty, all groups are
	// included.
	Groups []string `json:"groups,omitempty"`
	// KeepaliveMS is set if the target is a dead man's switch, and is the interval in milliseconds. State is then "sent"
	// or "waits", and At is when the current leader last reached the target.
	KeepaliveMS int64 `json:"keepalive_ms,omitempty"`
	// State is the delivery state of the target's latest alert: "waits", "sent" or "given-up". It is empty if
	// there has been no alert.
	State string `json:"state,omitempty"`
	// At is the Time of that delivery; see [AlertDelivery].
	At time.Time `json:"at,omitzero"`
	// Text explains State.
	Text string `json:"text,omitempty"`
}

// AlertMessage is one alert, which may report several items.
type AlertMessage struct {
	// Number identifies the alert.
	Number uint64 `json:"number"`
	// Thread is the Number of the alert that this one follows up on, or the alert's own Number if it begins a
	// thread.
	Thread uint64 `json:"thread"`
	// Time is when the alert was recorded.
	Time time.Time `json:"time"`
	// Well is true if no problems remained at the time of the alert.
	Well bool `json:"well,omitempty"`
	// Items lists what the alert reports.
	Items []AlertItem `json:"items"`
	// More is the number of items that were omitted from Items.
	More int `json:"more,omitempty"`
	// Deliveries gives the delivery state for each target of the alert.
	Deliveries []AlertDelivery `json:"deliveries"`
}

// AlertItem is one problem, incident or recovery that an alert reports.
type AlertItem struct {
	// Kind is "down" (services are down), "wrong" (any other ongoing problem), "fence" (a node was confirmed
	// down), "service" (services failed and are running again) or "over" (a reported problem has been
	// resolved).
	Kind string `json:"kind"`
	// Code is the reason code.
	Code string `json:"code"`
	// Severity is the severity of the item.
	Severity string `json:"severity"`
	// Text describes what happened.
	Text string `json:"text"`
	// Action suggests what the operator should do, if anything.
	Action string `json:"action,omitempty"`
}

// AlertDelivery is the outcome of sending an alert to one target.
type AlertDelivery struct {
	// Target identifies the destination, as in [AlertTarget].
	Target string `json:"target"`
	// State is "waits" (not delivered yet), "sent" or "given-up".
	State string `json:"state"`
	// Time is when State was recorded, or the zero time if nothing has been recorded yet.
	Time time.Time `json:"time,omitzero"`
	// Node is the node that sent the alert.
	Node string `json:"node,omitempty"`
	// Text explains State.
	Text string `json:"text,omitempty"`
}
