package send

import (
	"encoding/base64"
	"net/http"
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

// maxNtfyText keeps a message below 4096 bytes, the size at which ntfy turns it into an attachment or refuses
// it.
const maxNtfyText = 4000

// ntfyRequests returns the request that publishes a notification to an ntfy topic. A resolution has a silent
// priority.
func ntfyRequests(l compose.Notification, link string) []request {
	priority, tag := "2", "white_check_mark"
	switch {
	case l.Severity == reason.Critical:
		priority, tag = "5", "rotating_light"
	case l.Severity == reason.Warning:
		priority, tag = "3", "warning"
	case slices.ContainsFunc(l.Items, func(i state.AlertItem) bool { return i.Kind != state.AlertResolved }):
		// A test alert must be audible.
		priority = "3"
	}
	// The server decodes RFC 2047 encoded words in every header, so always encode the title in case it happens
	// to look like one.
	h := http.Header{
		"X-Title":    {"=?UTF-8?B?" + base64.StdEncoding.EncodeToString([]byte(l.Title())) + "?="},
		"X-Priority": {priority},
		"X-Tags":     {tag},
	}
	if link != "" {
		h.Set("X-Click", link)
	}
	return []request{{body: truncateBytes(bodyWithoutSeparator(l), maxNtfyText), header: h}}
}
