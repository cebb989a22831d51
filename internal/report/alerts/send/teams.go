package send

import (
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

const (
	// maxTeamsText limits the encoded size of a message's text. Teams accepts about 28 KB, but a workflow
	// responds before it discovers that a message is too large, so the limit leaves a wide margin.
	maxTeamsText = 12 << 10
	// teamsErrorMarker appears in the body of a 200 response with which an older Teams connector refuses a
	// message.
	teamsErrorMarker = "returned HTTP error"
)

// teamsRequests returns the request that posts a notification to a Teams workflow as an adaptive card. The card
// uses TextRun elements, because a TextBlock would interpret the text as Markdown.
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
	for text := range strings.SplitSeq(truncate(bodyWithoutSeparator(l), maxTeamsText, truncationNotice, teamsRuneSize), "\n") {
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

// teamsRuneSize returns the maximum number of bytes that a character adds to the JSON of a card.
func teamsRuneSize(r rune) int {
	switch r {
	case '\n':
		return 100 // A line break starts a new block.
	case '<', '>', '&', '"', '\\':
		return len(`\u003c`)
	}
	return utf8.RuneLen(r)
}
