package send

import (
	"strings"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
)

// Slack refuses a longer header, and a longer text of a section.
const slackHeader, slackSection = 150, 3000

// slackEscapes keep a text from being read as a link or a mention, such as <!channel>.
var slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// object is one of JSON.
type object = map[string]any

// slack is a message for an incoming webhook. Texts are plain_text, in which * _ and : mean nothing; the text outside of
// the blocks is what a phone shows.
func slack(l compose.Notification, link string) []post {
	escaped := func(s string, most int, mark string) string {
		return slackEscapes.Replace(fit(s, most, mark, func(r rune) int { return len(slackEscapes.Replace(string(r))) }))
	}
	block := func(kind, text string) object {
		return object{"type": kind, "text": object{"type": "plain_text", "text": text, "emoji": false}}
	}
	title := escaped(l.Title(), slackHeader, "...")
	blocks := []object{block("header", title), block("section", escaped(bodyOf(l), slackSection, goesOn))}
	if link != "" {
		text := object{"type": "mrkdwn", "verbatim": true, "text": "<" + slackEscapes.Replace(link) + "|Open the web UI>"}
		blocks = append(blocks, object{"type": "section", "text": text})
	}
	return []post{{body: object{"text": title, "mrkdwn": false, "unfurl_links": false, "blocks": blocks}}}
}
