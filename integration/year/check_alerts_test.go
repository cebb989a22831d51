package main

import (
	"testing"
	"time"
)

func TestCheckPages(t *testing.T) {
	for name, c := range map[string]struct {
		pagedAt        time.Duration
		allOff, isLost bool
	}{
		"in time":                    {pagedAt: 90 * sec},
		"too late":                   {pagedAt: 150 * sec, isLost: true},
		"only for an earlier outage": {pagedAt: 10 * sec, isLost: true},
		"no node is running":         {pagedAt: 10 * sec, allOff: true},
	} {
		s := factsBuilder{weekFacts: weekFacts{nodes: nodeNames, end: 200 * sec, hasPager: true}, customized: map[string]bool{}}
		s.moveWeb(180 * sec)
		s.entries = append(s.entries, logEntry{T: int64(c.pagedAt), Word: entryPaged, Group: "web"})
		if c.allOff {
			s.addFault("blackout", "web", "node1", 30*sec, 170*sec)
		}
		s.loadServiceLog(s.entries)
		isLost := false
		s.checkPages(func(time.Duration, string, ...any) { isLost = true })
		if isLost != c.isLost {
			t.Errorf("%s: got a violation: %t, want %t", name, isLost, c.isLost)
		}
	}
}
