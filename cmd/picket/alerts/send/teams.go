package send

import (
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/consensus/reason"
)

const (
	// maxTeamsText is how much of a message is its text. Teams takes about 28 KB, and a workflow has answered by the time
	// that it finds a message too large: so this keeps far below.
	maxTeamsText = 12 << 10
	// teamsErrorMarker is how the older connectors refuse, with the status 200.
	teamsErrorMarker = "returned HTTP error"
)

// teamsRequests is an adaptive card for a workflow. Its texts are TextRuns: a TextBlock would read them as Markdown.
func teamsRequests(l compose.Notification, link string) []request {
	line := func(spacing string, run jsonObject) jsonObject {
		run["type"] = "TextRun"
		return jsonObject{"type": "RichTextBlock", "spacing": spacing, "inlines": []jsonObject{run}}
	}
	color := "good"
	switch l.Severity {
	case reason.Critical:
		color = "attention"
	case reason.Warning:
		color = "warning"
	}
	body := []jsonObject{line("none", jsonObject{"text": l.Title(), "weight": "bolder", "size": "medium", "color": color})}
	spacing := "default"
	for text := range strings.SplitSeq(truncate(plainBody(l), maxTeamsText, truncationNotice, teamsEncodedSize), "\n") {
		if text == "" {
			spacing = "default"
			continue
		}
		body, spacing = append(body, line(spacing, jsonObject{"text": text})), "none"
	}
	card := jsonObject{
		"$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
		"type":    "AdaptiveCard",
		"version": "1.2",
		"msteams": jsonObject{"width": "full"},
		"body":    body,
	}
	if link != "" {
		card["actions"] = []jsonObject{{"type": "Action.OpenUrl", "title": "Open the web UI", "url": link}}
	}
	attachment := jsonObject{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": nil, "content": card}
	return []request{{body: jsonObject{"type": "message", "attachments": []jsonObject{attachment}}}}
}

// teamsEncodedSize is what a character adds to the JSON of a card at most.
func teamsEncodedSize(r rune) int {
	switch r {
	case '\n':
		return 100 // the next block
	case '<', '>', '&', '"', '\\':
		return len(`\u003c`)
	}
	return utf8.RuneLen(r)
}
