package send

import (
	"encoding/base64"
	"net/http"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// maxNtfyText keeps below 4096 bytes: from there on ntfy makes an attachment of a message, or refuses it.
const maxNtfyText = 4000

// ntfyRequests is a message to the address of a topic. An end makes no sound.
func ntfyRequests(l compose.Notification, link string) []request {
	priority, tag := "2", "white_check_mark"
	switch {
	case l.Severity == reason.Critical:
		priority, tag = "5", "rotating_light"
	case l.Severity == reason.Warning:
		priority, tag = "3", "warning"
	case slices.ContainsFunc(l.Items, func(i state.AlertItem) bool { return i.Kind != state.AlertResolved }): // a test is to be heard
		priority = "3"
	}
	// The server decodes words of RFC 2047 in every header, so a title that only looks like one has to be encoded, too.
	h := http.Header{
		"X-Title":    {"=?UTF-8?B?" + base64.StdEncoding.EncodeToString([]byte(l.Title())) + "?="},
		"X-Priority": {priority},
		"X-Tags":     {tag},
	}
	if link != "" {
		h.Set("X-Click", link)
	}
	return []request{{body: truncateBytes(plainBody(l), maxNtfyText), header: h}}
}
