package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/heartbeat"
)

// TestLinkChangesAreEmitted checks that every change of a link or a carrier produces a LinkChanged action with
// the right message.
func TestLinkChangesAreEmitted(t *testing.T) {
	c := New(Options{Self: "n1", Boot: "a", Session: session, Now: 100 * secs})
	var got []string
	for _, step := range []struct {
		after time.Duration
		ev    Event
	}{
		{0, Paths{[]heartbeat.Path{{Peer: "n2", Interface: "eth0"}}}},
		{0, Beat{Interface: "eth0", Beat: heartbeat.Beat{From: "n2", Session: 5, Seq: 1, Echo: session}}},
		{30 * secs, Tick{}},
		{30 * secs, Connectivity{Down: []string{"eth0"}}},
		{30 * secs, Connectivity{Up: []string{"eth0"}}},
	} {
		for _, a := range c.Step(100*secs+step.after, step.ev) {
			if l, ok := a.(LinkChanged); ok {
				got = append(got, string(l.Peer)+" "+l.Interface+" "+string(l.State)+": "+l.Told.Text)
			}
		}
	}
	want := []string{
		"n2 eth0 up: link n2:eth0 up",
		"n2 eth0 dead: link n2:eth0 is down",
		"n1 eth0 dead: eth0 of n1 has no carrier",
		"n1 eth0 up: eth0 of n1 has a carrier again",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
