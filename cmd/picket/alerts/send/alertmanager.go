package send

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
)

const (
	// firesFor is how long an alert fires after picket has last told it. Without an end Alertmanager would call it
	// resolved after its resolve_timeout, also where the whole cluster has died meanwhile.
	firesFor = 7 * 24 * time.Hour
	// passesIn is how long that fires which has no end: Alertmanager tells nobody of what ends within group_wait.
	passesIn = 3 * time.Minute
	// endedBefore dates an end back: one that is still to come by Alertmanager's clock loses against the later one that it
	// has.
	endedBefore = 30 * time.Second
)

// alertmanager is the alerts of a letter, for the API v2. Their labels are their identity: those hold nothing that may
// differ between beginning and end, and the rest is in annotations.
func alertmanager(l compose.Notification, link string, now time.Time) []post {
	var alerts []object
	for _, x := range l.Incidents() {
		a := object{
			"labels": object{"alertname": "Picket", "cluster": l.Cluster, "severity": compose.SeverityName(x.Severity), "incident": x.Key},
			"annotations": object{
				"summary":     x.Letter.Title(),
				"description": fitBytes(bodyOf(x.Letter), 8<<10),
				"groups":      groupsOf(x.Letter),
			},
		}
		// A missing start is taken to be the end. Of two starts of one alert the earlier one is kept.
		start := slices.MinFunc([]time.Time{l.At, now}, time.Time.Compare).UTC()
		switch x.Phase {
		case compose.PhaseOpen:
			a["startsAt"], a["endsAt"] = start, now.Add(firesFor).UTC()
		case compose.PhaseOneShot:
			a["startsAt"], a["endsAt"] = start, now.Add(passesIn).UTC()
		case compose.PhaseClose:
			a["endsAt"] = start.Add(-endedBefore)
		}
		if link != "" {
			a["generatorURL"] = link
		}
		alerts = append(alerts, a)
	}
	if len(alerts) == 0 {
		return nil
	}
	return []post{{body: alerts}}
}

// groupsOf lists the services that a letter is about.
func groupsOf(l compose.Notification) string {
	var all []string
	for _, i := range l.Items {
		for _, g := range i.Groups {
			all = append(all, string(g))
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}
