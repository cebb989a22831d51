package insync

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

func standbyOf(name ids.Node, bits int) Standby {
	s := Standby{Peer: resources.Peer{Name: name, Complete: bits&1 != 0}, IsAwaited: bits&2 != 0, WasBypassed: bits&4 != 0, HasCaughtUp: bits&8 != 0}
	if bits&16 != 0 {
		s.Failure, s.HasCaughtUp = "down", false
	}
	return s
}

// TestNoAcknowledgedWriteIsLost checks every combination of two standbys, minimums and outcomes.
func TestNoAcknowledgedWriteIsLost(t *testing.T) {
	seen := map[Action]bool{}
	for bits := range 1 << 12 {
		standbys := []Standby{standbyOf("a", bits), standbyOf("b", bits>>5)}
		v := resources.View{Format: state.Format, Config: state.ResourceConfig{MinStandbys: bits >> 10 & 1}}
		v.Nodes = []resources.Peer{standbys[0].Peer, standbys[1].Peer}
		outcome := []Removal{Pending, Committed}[bits>>11]
		verdicts := Judge(v, standbys, true)
		awaited, stalled := Awaited(verdicts, map[ids.Node]Removal{"a": outcome, "b": outcome})
		working := 0
		for _, x := range verdicts {
			seen[x.Action] = true
			waits, isRemoved := slices.Contains(awaited, x.Name), x.Action == Exclude && outcome == Committed
			switch bypassed := x.WasBypassed || x.Complete && !x.IsAwaited; {
			case x.IsAwaited && !waits && !isRemoved:
				t.Errorf("%+v: commits stop waiting before the removal is committed", x)
			case bypassed && (x.Action != Exclude || waits && !x.IsAwaited):
				t.Errorf("%+v: a standby that lacks commits stays in the set, or looks as if it had them", x)
			case isRemoved && waits:
				t.Errorf("%+v: commits wait for a standby that has been removed", x)
			case x.Failure == "" && !bypassed && x.HasCaughtUp && !waits:
				t.Errorf("%+v: a working standby cannot join", x)
			}
			if x.Action == Await && x.Complete {
				working++
			}
		}
		if isBlocked := BlocksCommits(v, awaited, stalled); outcome == Committed && isBlocked != (working < v.Config.MinStandbys) {
			t.Errorf("%+v: with a minimum of %d, blocked is %t", verdicts, v.Config.MinStandbys, isBlocked)
		}
	}
	if len(seen) != 4 {
		t.Errorf("only the actions %v were taken", seen)
	}
}
