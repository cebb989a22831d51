package send

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
)

const (
	// firingDuration is how long an alert fires after picket has last told it. Without an end Alertmanager would call it
	// resolved after its resolve_timeout, also where the whole cluster has died meanwhile.
	firingDuration = 7 * 24 * time.Hour
	// oneShotDuration is how long that fires which has no end: Alertmanager tells nobody of what ends within group_wait.
	oneShotDuration = 3 * time.Minute
	// resolveBackdate dates an end back: one that is still to come by Alertmanager's clock loses against the later one that it
	// has.
	resolveBackdate = 30 * time.Second
)

// alertmanagerRequests is the alerts of a letter, for the API v2. Their labels are their identity: those hold nothing that may
// differ between beginning and end, and the rest is in annotations.
func alertmanagerRequests(l compose.Notification, link string, now time.Time) []request {
	var alerts []jsonObject
	for _, x := range l.Incidents() {
		a := jsonObject{
			"labels": jsonObject{"alertname": "Picket", "cluster": l.Cluster, "severity": compose.SeverityName(x.Severity), "incident": x.Key},
			"annotations": jsonObject{
				"summary":     x.Letter.Title(),
				"description": truncateBytes(plainBody(x.Letter), 8<<10),
				"groups":      groupNames(x.Letter),
			},
		}
		// A missing start is taken to be the end. Of two starts of one alert the earlier one is kept.
		start := slices.MinFunc([]time.Time{l.At, now}, time.Time.Compare).UTC()
		switch x.Phase {
		case compose.PhaseOpen:
			a["startsAt"], a["endsAt"] = start, now.Add(firingDuration).UTC()
		case compose.PhaseOneShot:
			a["startsAt"], a["endsAt"] = start, now.Add(oneShotDuration).UTC()
		case compose.PhaseClose:
			a["endsAt"] = start.Add(-resolveBackdate)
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

// groupNames lists the services that a letter is about.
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
