package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Alerted records the outcome of delivering an alert message to one target.
type Alerted struct {
	Message uint64 `json:"message"`
	Target  string `json:"target"`
	// Why explains why the delivery was abandoned. It is "" if the message was sent.
	Why string   `json:"why,omitempty"`
	By  ids.Node `json:"by"`
}

func (cmd Alerted) apply(c applyContext) Result {
	a := &c.s.Alerts
	i := slices.IndexFunc(a.Messages, func(m AlertMessage) bool { return m.ID == cmd.Message })
	j := -1
	if i >= 0 {
		j = slices.IndexFunc(a.Messages[i].Deliveries, func(d AlertDelivery) bool { return d.Target == cmd.Target })
	}
	if j < 0 || a.Messages[i].Deliveries[j].State != DeliveryPending {
		return refuse(reason.RefusedUnknown, "what", "alert", "name", itoa(cmd.Message))
	}
	a.Messages = slices.Clone(a.Messages)
	m := &a.Messages[i]
	m.Deliveries = slices.Clone(m.Deliveries)
	m.Deliveries[j] = AlertDelivery{
		Target: cmd.Target,
		State:  DeliverySent,
		At:     c.at,
		By:     ids.Node(clip(string(cmd.By))),
		Why:    clip(cmd.Why),
	}
	if cmd.Why != "" {
		m.Deliveries[j].State = DeliveryGivenUp
	}
	return Result{}
}

func (Alerted) describe() string { return genericDescription }

func (cmd Alerted) event(*State, uint64) Event {
	if cmd.Why == "" {
		return Event{
			Kind: "alert",
			Text: "alert " + itoa(cmd.Message) + " was sent by " + string(cmd.By) + " to " + RedactTargets(cmd.Target),
		}
	}
	return Event{
		Kind:   "alert",
		Reason: reason.New(reason.AlertGivenUp, "target", RedactTargets(cmd.Target), "alert", itoa(cmd.Message), "why", cmd.Why),
	}
}
