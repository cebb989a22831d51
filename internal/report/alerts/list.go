package alerts

import (
	"context"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/status"
)

// Alerts returns the configured targets and the recent messages, from this node's Raft log and from those that
// it sent without a leader.
func (r *Notifier) Alerts(ctx context.Context) (control.Alerts, error) {
	s := r.knownState()
	keepalives := r.leaderKeepalives(ctx, &s)
	why := r.deliveryFailureLookup(ctx, &s)
	r.mu.Lock()
	s.Alerts.Messages = slices.Clone(s.Alerts.Messages)
	for _, m := range r.leaderlessSent { // The ID of such a message is the last log index at the time it was sent.
		at := slices.IndexFunc(s.Alerts.Messages, func(o state.AlertMessage) bool { return o.ID > m.ID || o.At > m.At })
		if at < 0 {
			at = len(s.Alerts.Messages)
		}
		s.Alerts.Messages = slices.Insert(s.Alerts.Messages, at, m)
	}
	unsent := map[string]string{}
	for target, d := range r.leaderless.targets {
		unsent[target] = d.lastError
	}
	r.mu.Unlock()
	out := control.Alerts{Targets: []control.AlertTarget{}, Messages: []control.AlertMessage{}}
	for i := range s.Config.Alerts {
		t := &s.Config.Alerts[i]
		x := control.AlertTarget{Target: state.RedactTargets(t.ID), Severity: compose.SeverityName(max(t.MinSeverity, reason.Warning))}
		for _, g := range t.Groups {
			x.Groups = append(x.Groups, string(g))
		}
		for _, m := range s.Alerts.Messages {
			for _, d := range m.Deliveries {
				if d.Target != t.ID {
					continue
				}
				if x.State, x.Text = deliveryStateName(d), why(m.ID, d); d.At != 0 {
					x.At = status.TimeFromLogMillis(d.At)
				}
			}
		}
		if unsent[t.ID] != "" {
			x.State, x.Text = "waits", unsent[t.ID]
		}
		if t.Keepalive != 0 {
			keepalives[t.ID].describe(&x, t.Keepalive)
		}
		out.Targets = append(out.Targets, x)
	}
	for _, m := range s.Alerts.Messages {
		x := control.AlertMessage{
			Number:     m.ID,
			Thread:     m.Thread,
			Time:       status.TimeFromLogMillis(m.At),
			Well:       m.IsAllClear,
			More:       m.More,
			Items:      []control.AlertItem{},
			Deliveries: []control.AlertDelivery{},
		}
		for _, i := range m.Items {
			x.Items = append(x.Items, control.AlertItem{
				Kind:     i.Kind,
				Code:     string(i.Code),
				Severity: compose.SeverityName(i.Severity),
				Text:     state.RedactTargets(i.Text),
				Action:   i.Action,
			})
		}
		for _, d := range m.Deliveries {
			x.Deliveries = append(x.Deliveries, control.AlertDelivery{
				Target: state.RedactTargets(d.Target),
				State:  deliveryStateName(d),
				Time:   status.TimeFromLogMillis(d.At),
				Node:   string(d.By),
				Text:   why(m.ID, d),
			})
		}
		out.Messages = append(out.Messages, x)
	}
	return out, nil
}

func deliveryStateName(d state.AlertDelivery) string {
	if d.State == state.DeliveryPending {
		return "waits"
	}
	return d.State
}
