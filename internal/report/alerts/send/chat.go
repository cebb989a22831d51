package send

import (
	"encoding/base64"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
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

// Slack refuses a header or a section text that exceeds these lengths.
const maxSlackHeader, maxSlackSection = 150, 3000

// slackEscaper prevents Slack from interpreting text as a link or a mention, such as <!channel>.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// jsonObject is a JSON object in a request body.
type jsonObject = map[string]any

// slackRequests returns the request that posts a notification to a Slack incoming webhook. The blocks use
// plain_text, in which *, _ and : have no special meaning. The text outside the blocks is what a phone
// notification shows.
func slackRequests(l compose.Notification, link string) []request {
	escaped := func(s string, limit int, mark string) string {
		return slackEscaper.Replace(truncate(s, limit, mark, func(r rune) int { return len(slackEscaper.Replace(string(r))) }))
	}
	block := func(kind, text string) jsonObject {
		return jsonObject{"type": kind, "text": jsonObject{"type": "plain_text", "text": text, "emoji": false}}
	}
	title := escaped(l.Title(), maxSlackHeader, "...")
	blocks := []jsonObject{block("header", title), block("section", escaped(bodyWithoutSeparator(l), maxSlackSection, truncationNotice))}
	if link != "" {
		text := jsonObject{"type": "mrkdwn", "verbatim": true, "text": "<" + slackEscaper.Replace(link) + "|Open the web UI>"}
		blocks = append(blocks, jsonObject{"type": "section", "text": text})
	}
	return []request{{body: jsonObject{"text": title, "mrkdwn": false, "unfurl_links": false, "blocks": blocks}}}
}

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

// signatureSeparator starts the signature of a mail.
const signatureSeparator = "\n-- \n"

// truncationNotice ends a text that was too long for its receiver.
const truncationNotice = "... (truncated; run: picket alerts)"

// bodyWithoutSeparator returns a notification's body without the signature separator, for receivers other than mail.
func bodyWithoutSeparator(l compose.Notification) string {
	return strings.TrimSpace(strings.Replace(l.Body(), signatureSeparator, "\n", 1))
}

// truncate returns s if the total cost of its characters is at most limit, and otherwise a prefix of s followed
// by suffix that stays within the limit. Receivers count the escaped text, so cost returns the size of a
// character after escaping.
func truncate(s string, limit int, suffix string, cost func(rune) int) string {
	sum, cut := 0, 0
	for at, r := range s {
		if sum <= limit-len(suffix) {
			cut = at
		}
		if sum += cost(r); sum > limit {
			return s[:cut] + suffix
		}
	}
	return s
}

// truncateBytes truncates s to at most limit bytes, including truncationNotice.
func truncateBytes(s string, limit int) string {
	return truncate(s, limit, truncationNotice, utf8.RuneLen)
}
