// Package hooksim simulates webhook receivers for tests. Each receiver rejects the requests that the real
// service rejects according to its documentation or source code, which internal/report/alerts/send/DESIGN.md lists.
// It also rejects requests that the real service would accept but misinterpret, such as text that would become
// a mention.
package hooksim

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"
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
