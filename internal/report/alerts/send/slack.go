package send

import (
	"strings"

	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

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
