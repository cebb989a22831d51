package hooksim

import (
	"encoding/json"
	"errors"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

var (
	slackEntities = strings.NewReplacer("&amp;", "&", "&lt;", "<", "&gt;", ">")
	slackLink     = regexp.MustCompile(`^<(https?://[^<>|]+)\|[^<>]+>$`)
)

// isSlackEscaped reports whether Slack's control characters (&, < and >) appear in s only as entities.
func isSlackEscaped(s string) bool {
	return !strings.ContainsAny(strings.NewReplacer("&amp;", "", "&lt;", "", "&gt;", "").Replace(s), "&<>")
}

// parseSlack validates and decodes a message for a Slack incoming webhook.
func parseSlack(_ http.Header, body []byte) ([]Notification, error) {
	var m struct {
		Text   string
		Blocks []struct {
			Type string
			Text struct {
				Type, Text      string
				Emoji, Verbatim *bool
			}
		}
	}
	switch {
	case json.Unmarshal(body, &m) != nil:
		return nil, errors.New("invalid_payload")
	case m.Text == "" && len(m.Blocks) == 0:
		return nil, errors.New("no_text")
	case len(m.Blocks) > 50:
		return nil, errors.New("invalid_blocks")
	case !isSlackEscaped(m.Text):
		return nil, errors.New("the text would be read as a mention or a link")
	}
	x := Notification{Title: slackEntities.Replace(m.Text)}
	for _, b := range m.Blocks {
		t, maxLen := b.Text, map[string]int{"header": 150, "section": 3000}[b.Type]
		plain := t.Type == "plain_text" && t.Verbatim == nil
		markdown := t.Type == "mrkdwn" && t.Emoji == nil && b.Type != "header"
		switch link := slackLink.FindStringSubmatch(t.Text); {
		case t.Text == "" || utf8.RuneCountInString(t.Text) > maxLen || !plain && !markdown:
			return nil, errors.New("invalid_blocks")
		case markdown && link != nil:
			x.Link = slackEntities.Replace(link[1])
		case markdown || !isSlackEscaped(t.Text):
			return nil, errors.New("a block would be read as markup")
		case b.Type == "section":
			x.Text += slackEntities.Replace(t.Text)
		}
	}
	return []Notification{x}, nil
}

// parseTeams validates and decodes an Adaptive Card for a Microsoft Teams workflow.
func parseTeams(_ http.Header, body []byte) ([]Notification, error) {
	var m struct {
		Type        string
		Attachments []struct {
			ContentType string
			Content     struct {
				Type, Version string
				Body          []struct {
					Type    string
					Inlines []struct{ Type, Text, Color string }
				}
				Actions []struct{ Type, URL string }
			}
		}
	}
	if len(body) > 28000 {
		return nil, errors.New("request entity too large")
	}
	if json.Unmarshal(body, &m) != nil || m.Type != "message" || len(m.Attachments) != 1 {
		return nil, errors.New("that is no message with an attachment")
	}
	card := m.Attachments[0].Content
	if m.Attachments[0].ContentType != "application/vnd.microsoft.card.adaptive" || card.Type != "AdaptiveCard" || card.Version < "1.2" {
		return nil, errors.New("that is no adaptive card that knows TextRuns")
	}
	var x Notification
	for n, b := range card.Body {
		if b.Type != "RichTextBlock" || len(b.Inlines) != 1 || b.Inlines[0].Type != "TextRun" || b.Inlines[0].Text == "" {
			return nil, errors.New("a block is empty, or would be read as Markdown")
		}
		if run := b.Inlines[0]; n == 0 {
			x.Title, x.Urgency = run.Text, run.Color
		} else {
			x.Text += run.Text + "\n"
		}
	}
	for _, a := range card.Actions {
		if x.Link = a.URL; a.Type != "Action.OpenUrl" || a.URL == "" {
			return nil, errors.New("a webhook cannot have that action")
		}
	}
	return []Notification{x}, nil
}

// parseNtfy validates and decodes a message for an ntfy topic.
func parseNtfy(h http.Header, body []byte) ([]Notification, error) {
	title, err := new(mime.WordDecoder).DecodeHeader(h.Get("X-Title"))
	switch {
	case len(body) >= 4096 || !utf8.Valid(body):
		return nil, errors.New("attachments not allowed")
	case !slices.Contains([]string{"", "1", "2", "3", "4", "5"}, h.Get("X-Priority")):
		return nil, errors.New("invalid priority parameter")
	case err != nil || h.Get("Content-Type") == "text/markdown" || json.Valid(body):
		return nil, errors.New("a person could not read that")
	}
	return []Notification{{Title: title, Text: string(body), Link: h.Get("X-Click"), Urgency: h.Get("X-Priority")}}, nil
}
