package postgresql

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

func TestCommonOffset(t *testing.T) {
	type positions = map[ids.Node]int64
	for name, c := range map[string]struct {
		checkpoint         int64
		received, replayed positions
		want               int64
	}{
		"alone":              {9000, nil, nil, 9000},
		"first of its page":  {8192 + 24, nil, nil, 8192},
		"all confirm":        {9000, positions{"b": 9120}, positions{"b": 5}, 9000},
		"one lags":           {9000, positions{"b": 9120, "c": 8192}, positions{"b": 5, "c": 7}, 7},
		"one was never seen": {9000, nil, positions{"b": 0}, 0},
		"unclean":            {9000, nil, positions{"b": 9900, "c": 9800}, 9800},
	} {
		if got := commonOffset(controlData{checkpoint: c.checkpoint, walPageSize: 8192}, c.received, c.replayed); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestShutdownMode(t *testing.T) {
	type view = resources.View
	for name, c := range map[string]struct {
		change    func(*view)
		immediate bool
	}{
		"restart":       {func(*view) {}, false},
		"cut off":       {func(v *view) { v.Nodes[0].Silent = true }, true},
		"switchover":    {func(v *view) { v.Nodes[0].Silent, v.Leaving = true, true }, false},
		"alone in sync": {func(v *view) { v.Nodes[0].Silent, v.Nodes[0].Complete = true, false }, false},
		"deposed":       {func(v *view) { v.Deposed, v.Leaving = true, true }, true},
		"replaced":      {func(v *view) { v.Owner, v.Epoch = "b", 20 }, true},
		"one of two is silent": {func(v *view) {
			v.Nodes = []resources.Peer{{Name: "b", Complete: true, Silent: true}, {Name: "c", Complete: true, Up: true}}
		}, false},
		"log not read": {func(v *view) { *v = view{} }, false},
	} {
		v := view{Self: "a", Owner: "a", Epoch: 10, Founded: true, Nodes: []resources.Peer{{Name: "b", Complete: true}}}
		c.change(&v)
		if got := shutdownMode(replicaRecord{Epoch: 10, Promoted: true}, v, true); (got == immediateShutdown) != c.immediate {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestLostWALWithoutWaldump(t *testing.T) {
	for file, want := range map[string]bool{"pg_wal/000000020000000000000003": false, "pg_wal/000000010000000000000004": true, "unmounted": false} {
		s := diskState{dataDir: writeTree(t, file), control: controlData{checkpoint: 0x3000028, timeline: 1, segmentSize: 16 << 20}}
		s.binDir = writeTree(t, "psql", "pg_rewind", "pg_basebackup")
		if got := s.lacksCheckpointWAL(t.Context()); got != want || !strings.Contains(s.missingProgramNotes()[0], "lacks pg_waldump,") {
			t.Errorf("with %s: got %t and %q", file, got, s.missingProgramNotes())
		}
	}
}

func TestLagSurvivesLostSlot(t *testing.T) {
	var w standbyTracker
	w.evaluate(resources.Peer{Up: true}, walSender{connected: true, flushed: 100}, 100, 0, time.Unix(1, 0))
	if got := w.knownFlush(walSender{flushed: 900}); got != 100 {
		t.Errorf("with a new slot, the standby is taken to have received %d bytes of WAL instead of 100", got)
	}
}

func TestSilentStandby(t *testing.T) {
	type poll struct {
		ms                int
		flushed, position int64
		works, needsWAL   bool
	}
	for name, polls := range map[string][]poll{
		"idle and deaf":  {{0, 100, 100, true, true}, {500, 140, 140, true, false}, {60000, 140, 140, true, false}},
		"idle and dead":  {{0, 100, 100, true, true}, {500, 100, 140, true, false}, {1000, 100, 140, false, false}},
		"busy and deaf":  {{-500, 50, 90, false, false}, {0, 100, 190, true, false}, {500, 200, 290, true, false}},
		"busy and dead":  {{-500, 100, 140, false, false}, {0, 100, 190, false, false}},
		"late to answer": {{-500, 100, 140, false, false}, {0, 100, 190, false, false}, {500, 190, 190, true, false}},
	} {
		var w standbyTracker
		for _, c := range polls { // The heartbeats time out at 0 ms.
			peer, now := resources.Peer{Complete: true, Silent: c.ms >= 0}, time.UnixMilli(int64(1e6+c.ms))
			sender := walSender{connected: true, streaming: true, flushed: c.flushed}
			if works, needsWAL := w.worksWhileSilent(peer, sender, c.position, now); works != c.works || needsWAL != c.needsWAL {
				t.Errorf("%s: at %+v, got %t and %t", name, c, works, needsWAL)
			}
			w.evaluate(peer, sender, c.position, 0, now)
		}
	}
}
