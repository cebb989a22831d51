package hooksim

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"time"
	"unicode/utf8"
)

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
