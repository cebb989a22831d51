// Package hooksim plays the receivers of webhooks, for tests. Each refuses what its documentation or its source says the
// real one refuses (cmd/picket/alerts/send/DESIGN.md names those), and also what the real one would take and then
// misread, such as a mention in a text.
package hooksim

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Paths at which the receivers listen.
const (
	Picket       = "/hook"
	Slack        = "/services/T0/B0/slack-secret"
	Teams        = "/workflows/1/triggers/manual/paths/invoke"
	PagerDuty    = "/v2/enqueue"
	Alertmanager = "/api/v2/alerts"
	Ntfy         = "/topic"
)

// RoutingKey is the one key that PagerDuty knows.
const RoutingKey = "0123456789abcdef0123456789abcdef"

// Notification is one thing that a receiver has taken.
type Notification struct {
	// Path is the receiver's.
	Path string
	// Key and Firing are of those that keep a list. Pages says that it begins an incident.
	Key                   string
	Firing, OpensIncident bool
	// Title and Text are as a person reads them.
	Title, Text, Link string
	// Urgency is in the receiver's own words.
	Urgency string
	// ExpiresAt is when it ends by itself; zero: never.
	ExpiresAt time.Time
}

// Server is all receivers. The zero value is ready.
type Server struct {
	// OnNotification is told of all that is taken; it may be nil.
	OnNotification func(Notification)

	mu       sync.Mutex
	received []Notification
	firing   []Notification
}

// ServeHTTP takes a request or refuses it.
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

// Notifications is what a receiver has taken so far.
func (s *Server) Notifications(path string) []Notification {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.received), func(x Notification) bool { return x.Path != path })
}

// FiringKeys are the keys that fire at a receiver.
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

// Restart has the receivers forget what is open, as Alertmanager does.
func (s *Server) Restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.firing = nil
}
