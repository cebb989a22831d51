package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestRepeatedReportIsOneEntry checks that the repetitions of a report that contains an age become a single
// entry, although their bytes differ. A slow leader that proposed each repetition would fall further and
// further behind.
func TestRepeatedReportIsOneEntry(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b uuid=2", "grant web n2", "started web"), Options{})
	b.becomeLeader()
	b.advance(100 * time.Millisecond) // Let the leader announce itself.
	b.takeActions()
	g := b.s.Group("web")
	for ago := time.Second; ago < 5*time.Second; ago += time.Second {
		lost := reason.New(reason.LeaseLost, "node", "n2", "ago", ago.String())
		for _, cmd := range []state.Command{
			state.Released{Group: "web", Inc: g.Owner, Epoch: g.Epoch, Why: lost},
			state.NodeUp{Node: "n2", Boot: "b", Session: 77, Away: ago},
		} {
			entry, err := state.Encode(state.Entry{Cmd: cmd})
			if err != nil {
				t.Fatal(err)
			}
			b.step(Received{From: "n2", Msg: Message{Report: &Report{entry}}})
		}
	}
	trace := b.takeTrace()
	wantCount(t, "the release", countLines(trace, "propose Released"), 1)
	wantCount(t, "the announcement", countLines(trace, "propose NodeUp"), 1)
}
