package send

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/secretfile"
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

// PagerDuty requires routing keys of routingKeyLength characters, and accepts summaries of up to
// maxPagerDutySummary. maxPagerDutyDetails keeps an event well below the limit of 512 KB.
const routingKeyLength, maxPagerDutySummary, maxPagerDutyDetails = 32, 1024, 32 << 10

// pagerDutyRequests returns the requests that send a notification's incidents to PagerDuty's Events API v2.
// PagerDuty incidents do not expire, so a one-shot incident is resolved immediately after it is triggered.
func pagerDutyRequests(l compose.Notification, link, routingKey string) (requests []request) {
	for _, x := range l.Incidents() {
		event := func(action string) jsonObject {
			return jsonObject{"routing_key": routingKey, "dedup_key": x.Key, "event_action": action}
		}
		if x.Phase != compose.PhaseClose {
			e := event("trigger")
			e["client"], e["payload"] = "picket", jsonObject{
				"summary":        truncateBytes(x.Letter.Title(), maxPagerDutySummary),
				"source":         l.Cluster,
				"severity":       compose.SeverityName(x.Severity),
				"timestamp":      l.At,
				"class":          x.Letter.Items[0].Code,
				"custom_details": jsonObject{"text": truncateBytes(bodyWithoutSeparator(x.Letter), maxPagerDutyDetails)},
			}
			if link != "" {
				e["client_url"], e["links"] = link, []jsonObject{{"href": link, "text": "Open the web UI"}}
			}
			requests = append(requests, request{body: e})
		}
		switch x.Phase {
		case compose.PhaseClose:
			requests = append(requests, request{body: event("resolve")})
		case compose.PhaseOneShot:
			requests = append(requests, request{body: event("resolve"), failureNote: "the incident that was just triggered is still open in PagerDuty"})
		}
	}
	return requests
}

// readRoutingKey reads an integration key from file. It checks the length because a key for PagerDuty's REST
// API, which is shorter, is easily mistaken for one.
func readRoutingKey(file string) (string, error) {
	key, err := secretfile.ReadLine(file)
	if key = strings.TrimSpace(key); err == nil && len(key) != routingKeyLength {
		err = fmt.Errorf("%s contains %d characters, but it must contain an Events API v2 integration key, which has %d",
			file, len(key), routingKeyLength)
	}
	return key, err
}
