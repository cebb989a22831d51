package send

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/fencing/call"
)

// PagerDuty takes keys of this length, summaries up to that one, and events of 512 KB.
const routingKeyLength, maxPagerDutySummary, maxPagerDutyDetails = 32, 1024, 32 << 10

// pagerDutyRequests is the events of a letter, for the Events API v2. Nothing ends by itself there, so what has no end is
// resolved at once.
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
				"custom_details": jsonObject{"text": truncateBytes(plainBody(x.Letter), maxPagerDutyDetails)},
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

// readRoutingKey reads an integration key. A key of PagerDuty's REST API, which is easily taken for one, is shorter.
func readRoutingKey(file string) (string, error) {
	key, err := call.ReadSecret(file)
	if key = strings.TrimSpace(key); err == nil && len(key) != routingKeyLength {
		err = fmt.Errorf("%s contains %d characters, but it must contain an Events API v2 integration key, which has %d",
			file, len(key), routingKeyLength)
	}
	return key, err
}
