// Package hooksim simulates webhook receivers for tests. Each receiver rejects the requests that the real
// service rejects according to its documentation or source code, which internal/report/alerts/send/DESIGN.md lists.
// It also rejects requests that the real service would accept but misinterpret, such as text that would become
// a mention.
package hooksim

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// URL paths of the receivers.
const (
	Picket       = "/hook"
	Slack        = "/services/T0/B0/slack-secret"
	Teams        = "/workflows/1/triggers/manual/paths/invoke"
	PagerDuty    = "/v2/enqueue"
	Alertmanager = "/api/v2/alerts"
	Ntfy         = "/topic"
)

// RoutingKey is the only routing key that the simulated PagerDuty accepts.
const RoutingKey = "0123456789abcdef0123456789abcdef"

// Notification is a message or an alert that a receiver has accepted.
type Notification struct {
	// Path identifies the receiver.
	Path string
	// Key and Firing are set by the receivers that track incidents. OpensIncident is true if the notification
	// started a new incident.
	Key                   string
	Firing, OpensIncident bool
	// Title, Text and Link are decoded to the form that a person would see.
	Title, Text, Link string
	// Urgency is the severity or priority in the receiver's own terms.
	Urgency string
	// ExpiresAt is when the receiver resolves the alert automatically. The zero time means never.
	ExpiresAt time.Time
}

// Server is an http.Handler that serves all receivers. The zero value is ready to use.
type Server struct {
	// OnNotification, if not nil, is called with every accepted notification.
	OnNotification func(Notification)

	mu       sync.Mutex
	received []Notification
	firing   []Notification
}

// ServeHTTP validates a request for the receiver at its path, and records or rejects it.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	parse := map[string]func(http.Header, []byte) ([]Notification, error){
		Picket: parsePicket, Slack: parseSlack, Teams: parseTeams, PagerDuty: parsePagerDuty, Alertmanager: parseAlertmanager, Ntfy: parseNtfy,
	}[r.URL.Path]
	body, err := io.ReadAll(r.Body)
	if err != nil || parse == nil || r.Method != http.MethodPost {
		http.Error(w, "nothing is at "+r.URL.String(), http.StatusNotFound)
		return
	}
	if r.URL.Path != Ntfy && r.Header.Get("Content-Type") != "application/json" {
		http.Error(w, "that is no JSON", http.StatusUnsupportedMediaType)
		return
	}
	list, err := parse(r.Header, body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	for _, x := range list {
		x.Path = r.URL.Path
		s.record(x)
	}
	if r.URL.Path == Teams || r.URL.Path == PagerDuty {
		w.WriteHeader(http.StatusAccepted)
	}
	fmt.Fprint(w, "ok")
}

func (s *Server) record(x Notification) {
	s.mu.Lock()
	defer s.mu.Unlock()
	same := func(o Notification) bool { return o.Path == x.Path && o.Key == x.Key }
	x.OpensIncident = x.Firing && !slices.ContainsFunc(s.firing, same)
	if s.firing = slices.DeleteFunc(s.firing, same); x.Firing {
		s.firing = append(s.firing, x)
	}
	s.received = append(s.received, x)
	if s.OnNotification != nil {
		s.OnNotification(x)
	}
}

// Notifications returns the notifications that the receiver at path has accepted so far.
func (s *Server) Notifications(path string) []Notification {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.received), func(x Notification) bool { return x.Path != path })
}

// FiringKeys returns the keys of the alerts that are currently firing at the receiver at path.
func (s *Server) FiringKeys(path string) (keys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.firing {
		if x.Path == path && (x.ExpiresAt.IsZero() || x.ExpiresAt.After(time.Now())) {
			keys = append(keys, x.Key)
		}
	}
	return keys
}

// ForgetFiringAlerts makes the receivers forget their firing alerts, as Alertmanager does when it restarts.
func (s *Server) ForgetFiringAlerts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.firing = nil
}

// parsePicket validates and decodes picket's own JSON format, for a generic receiver that tracks alerts by key.
func parsePicket(_ http.Header, body []byte) (list []Notification, err error) {
	var m struct {
		Title, Link string
		Items       []struct{ Key, Status, Severity, Text string }
	}
	if err := json.Unmarshal(body, &m); err != nil {
		return nil, err
	}
	for _, i := range m.Items {
		if i.Key == "" || i.Status != "firing" && i.Status != "resolved" {
			return nil, errors.New("an item lacks its key or its status")
		}
		list = append(list, Notification{Key: i.Key, Firing: i.Status == "firing", Title: m.Title, Text: i.Text, Link: m.Link, Urgency: i.Severity})
	}
	return list, nil
}

// parsePagerDuty validates and decodes an event for the PagerDuty Events API v2.
func parsePagerDuty(_ http.Header, body []byte) ([]Notification, error) {
	var e struct {
		RoutingKey string `json:"routing_key"`
		Action     string `json:"event_action"`
		DedupKey   string `json:"dedup_key"`
		Links      []struct{ Href string }
		Payload    struct {
			Summary, Source, Severity string
			Timestamp                 time.Time
			Details                   struct{ Text string } `json:"custom_details"`
		}
	}
	err := json.Unmarshal(body, &e)
	p := e.Payload
	x := Notification{Key: e.DedupKey, Firing: e.Action == "trigger", Title: p.Summary, Text: p.Details.Text, Urgency: p.Severity}
	switch {
	case err != nil || len(body) > 512<<10:
		return nil, errors.New("the event is invalid")
	case e.RoutingKey != RoutingKey:
		return nil, fmt.Errorf("the routing key %s is invalid", e.RoutingKey)
	case e.DedupKey == "" || len(e.DedupKey) > 255: // an incident without a key could never be resolved
		return nil, errors.New("dedup_key is invalid")
	case e.Action == "resolve":
	case e.Action != "trigger":
		return nil, errors.New("event_action is invalid")
	case p.Summary == "" || utf8.RuneCountInString(p.Summary) > 1024 || p.Source == "" ||
		!slices.Contains([]string{"critical", "error", "warning", "info"}, p.Severity):
		return nil, errors.New("the payload is invalid")
	}
	for _, l := range e.Links {
		if x.Link = l.Href; l.Href == "" {
			return nil, errors.New("a link has no href")
		}
	}
	return []Notification{x}, nil
}

var labelNamePattern = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_]*$`)

// parseAlertmanager validates and decodes a list of alerts for the Alertmanager API v2.
func parseAlertmanager(_ http.Header, body []byte) (list []Notification, err error) {
	var alerts []struct {
		Labels, Annotations map[string]string
		StartsAt, EndsAt    time.Time
		GeneratorURL        string
	}
	if err := json.Unmarshal(body, &alerts); err != nil {
		return nil, err
	}
	for _, a := range alerts {
		for _, set := range []map[string]string{a.Labels, a.Annotations} {
			for name := range set {
				if !labelNamePattern.MatchString(name) {
					return nil, fmt.Errorf("invalid name %q", name)
				}
			}
		}
		firing := a.EndsAt.After(time.Now())
		switch {
		case len(a.Labels) == 0:
			return nil, errors.New("it has no label")
		case a.EndsAt.IsZero():
			return nil, errors.New("it would be resolved by resolve_timeout")
		case a.EndsAt.Before(a.StartsAt), firing && a.StartsAt.IsZero():
			return nil, errors.New("it would not start before its end")
		}
		list = append(list, Notification{
			Key:       fmt.Sprint(a.Labels), // all labels, sorted by name
			Firing:    firing,
			Title:     a.Annotations["summary"],
			Text:      a.Annotations["description"],
			Link:      a.GeneratorURL,
			Urgency:   a.Labels["severity"],
			ExpiresAt: a.EndsAt,
		})
	}
	return list, nil
}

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
