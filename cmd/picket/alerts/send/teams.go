package send

import (
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/consensus/reason"
)

const (
	// teamsText is how much of a message is its text. Teams takes about 28 KB, and a workflow has answered by the time
	// that it finds a message too large: so this keeps far below.
	teamsText = 12 << 10
	// teamsFailed is how the older connectors refuse, with the status 200.
	teamsFailed = "returned HTTP error"
)

// teams is an adaptive card for a workflow. Its texts are TextRuns: a TextBlock would read them as Markdown.
func teams(l compose.Notification, link string) []post {
	line := func(spacing string, run object) object {
		run["type"] = "TextRun"
		return object{"type": "RichTextBlock", "spacing": spacing, "inlines": []object{run}}
	}
	color := "good"
	switch l.Severity {
	case reason.Critical:
		color = "attention"
	case reason.Warning:
		color = "warning"
	}
	body := []object{line("none", object{"text": l.Title(), "weight": "bolder", "size": "medium", "color": color})}
	spacing := "default"
	for text := range strings.SplitSeq(fit(bodyOf(l), teamsText, goesOn, teamsCost), "\n") {
		if text == "" {
			spacing = "default"
			continue
		}
		body, spacing = append(body, line(spacing, object{"text": text})), "none"
	}
	card := object{
		"$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
		"type":    "AdaptiveCard",
		"version": "1.2",
		"msteams": object{"width": "full"},
		"body":    body,
	}
	if link != "" {
		card["actions"] = []object{{"type": "Action.OpenUrl", "title": "Open the web UI", "url": link}}
	}
	attachment := object{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": nil, "content": card}
	return []post{{body: object{"type": "message", "attachments": []object{attachment}}}}
}

// teamsCost is what a character adds to the JSON of a card at most.
func teamsCost(r rune) int {
	switch r {
	case '\n':
		return 100 // the next block
	case '<', '>', '&', '"', '\\':
		return len(`\u003c`)
	}
	return utf8.RuneLen(r)
}
