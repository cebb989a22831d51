package send

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/secretfile"
)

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
