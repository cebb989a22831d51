package send

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

const (
	// firingDuration is how long an alert keeps firing after picket last sent it. Without an explicit end,
	// Alertmanager would resolve the alert after its resolve_timeout, even if the whole cluster had failed in
	// the meantime.
	firingDuration = 7 * 24 * time.Hour
	// oneShotDuration is how long an alert that has no resolution fires. Alertmanager sends no notification for
	// an alert that ends within its group_wait.
	oneShotDuration = 3 * time.Minute
	// keepaliveMargin keeps a keepalive firing during a change of leader.
	keepaliveMargin = time.Minute
	// resolveBackdate is how far the end of a resolved alert is backdated. An end that is still in the future
	// on Alertmanager's clock would lose against the later end that Alertmanager already has.
	resolveBackdate = 30 * time.Second
)

// alertmanagerRequests returns the request that posts a notification's incidents to Alertmanager's API v2, or
// nil if there are none. An alert is identified by its labels, so they contain nothing that may change before
// the resolution; everything else goes into annotations.
func alertmanagerRequests(l compose.Notification, link string, now time.Time) []request {
	var alerts []jsonObject
	for _, x := range l.Incidents() {
		a := jsonObject{
			"labels": jsonObject{"alertname": "Picket", "cluster": l.Cluster, "severity": compose.SeverityName(x.Severity), "incident": x.Key},
			"annotations": jsonObject{
				"summary":     x.Letter.Title(),
				"description": truncateBytes(bodyWithoutSeparator(x.Letter), 8<<10),
				"groups":      groupNames(x.Letter),
			},
		}
		// Alertmanager sets a missing start to the end, and keeps the earlier of two starts for the same alert.
		start := slices.MinFunc([]time.Time{l.At, now}, time.Time.Compare).UTC()
		switch x.Phase {
		case compose.PhaseOpen:
			a["startsAt"], a["endsAt"] = start, now.Add(firingDuration).UTC()
		case compose.PhaseOneShot:
			a["startsAt"], a["endsAt"] = start, now.Add(oneShotDuration).UTC()
		case compose.PhaseClose:
			a["endsAt"] = start.Add(-resolveBackdate)
		}
		if l.Keepalive > 0 {
			a["labels"] = jsonObject{"alertname": "PicketKeepalive", "cluster": l.Cluster, "severity": "none"}
			a["endsAt"] = now.Add(2*l.Keepalive + keepaliveMargin).UTC()
		}
		if link != "" {
			a["generatorURL"] = link
		}
		alerts = append(alerts, a)
	}
	if len(alerts) == 0 {
		return nil
	}
	return []request{{body: alerts}}
}

// groupNames returns the sorted, space-separated names of the groups that a notification concerns.
func groupNames(l compose.Notification) string {
	var all []string
	for _, i := range l.Items {
		for _, g := range i.Groups {
			all = append(all, string(g))
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}
