package udp

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestPacer checks that one heartbeat is sent per interval, immediately after the leader's. If the leader's
// heartbeat is overdue, the pacer must keep its own schedule and request one for a limited time.
func TestPacer(t *testing.T) {
	const interval = 80 * time.Millisecond
	var p pacer
	for _, x := range []struct {
		at     int // all times are in ms
		leader ids.Node
		late   int
		turn   bool
		ask    ids.Node
		due    int
	}{
		{0, "", 0, true, "", 80},
		{50, "", 0, false, "", 80},
		{83, "", 3, true, "", 160},
		{120, "a", 0, false, "", 210}, // too soon after the previous heartbeat
		{200, "a", 0, true, "", 290},  // synchronized with the leader from here on
		{201, "a", 0, false, "", 291}, // the leader's heartbeat on a second link
		{280, "a", 0, true, "", 370},
		{371, "", 1, true, "a", 450}, // the leader's heartbeat is overdue
		{450, "", 0, true, "a", 530},
		{530, "", 0, true, "a", 610},
		{610, "", 0, true, "", 690}, // no more requests to that leader
		{710, "b", 20, true, "", 800},
		{5000, "b", 4200, true, "", 5090}, // this process was stalled
		{10000, "", 4910, true, "", 10080},
	} {
		late, turn := p.advance(time.Duration(x.at)*time.Millisecond, interval, x.leader)
		var ask ids.Node
		if turn {
			ask = p.overdueLeader(time.Duration(x.at)*time.Millisecond, interval)
		}
		got := fmt.Sprint(late, turn, ask, p.due)
		ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
		if want := fmt.Sprint(ms(x.late), x.turn, x.ask, ms(x.due)); got != want {
			t.Errorf("at %d ms: %s, want %s", x.at, got, want)
		}
	}
}
