package heartbeat

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestReplyToOutdatedProcess checks that a process with outdated sequence numbers, whether it is the current
// process or an earlier one, is notified of the highest accepted number. The replies must be rate-limited so
// that replays cause no flood, and a heartbeat that is only slightly late must get none.
func TestReplyToOutdatedProcess(t *testing.T) {
	f := NewReplayFilter(1, testInterval, 5*testInterval)
	f.SetPeers([]ids.Node{"b"})
	now := time.Duration(0)
	check := func(what string, session, start, seq uint64, want Verdict, wantReply bool) {
		t.Helper()
		now += testInterval / 4
		b := Beat{From: "b", Boot: "x", Session: session, Start: start, Echo: 1, Seq: seq * uint64(testInterval)}
		if v, a := f.Check(now, "eth0", b); v != want || a != wantReply {
			t.Errorf("%s: %s, answered: %t", what, v, a)
		}
	}
	wantHighest := func(session, want uint64) {
		t.Helper()
		if h := f.HighestAcceptedSeq("b", session); h != want*uint64(testInterval) {
			t.Errorf("HighestAccepted for session %d = %v, want %d intervals", session, time.Duration(h), want)
		}
	}
	check("a first beat", 7, 1, 100, Accepted, true)
	check("the next", 7, 1, 101, Accepted, false)
	check("one that is late", 7, 1, 99, Replayed, false)
	check("the same process, set back", 7, 1, 50, Replayed, true)
	check("at once again", 7, 1, 51, Replayed, false)
	wantHighest(7, 101)
	check("the next process", 8, 2, 110, Accepted, true)
	wantHighest(7, 110)
	check("the first one, set back to before that", 7, 1, 52, Replayed, true)
	wantHighest(7, 110)
	wantHighest(8, 110)
	wantHighest(9, 0)
	check("the living one meanwhile", 8, 2, 111, Accepted, false)
}

// TestRollbackIsDistinguishedFromReplay checks that a heartbeat is classified as RolledBack only if it
// acknowledges a recent heartbeat and yet has an old sequence number. Replayed, delayed and reordered packets
// must never get that verdict.
func TestRollbackIsDistinguishedFromReplay(t *testing.T) {
	const window = 5 * testInterval
	f := NewReplayFilter(1, testInterval, window)
	f.SetPeers([]ids.Node{"b"})
	check := func(what string, now, sent, heard time.Duration, want Verdict) {
		t.Helper()
		b := Beat{
			From:    "b",
			Boot:    "x",
			Session: 7,
			Start:   1,
			Echo:    1,
			Seq:     uint64(1000*testInterval + sent),
			Word:    Word{Term: 1, Heard: uint64(heard)},
		}
		if v, _ := f.Check(now, "eth0", b); v != want {
			t.Errorf("%s: %s, want %s", what, v, want)
		}
	}
	check("a first beat", 100*testInterval, 100*testInterval, 99*testInterval, Accepted)
	check("a later one", 200*testInterval, 200*testInterval, 199*testInterval, Accepted)
	check("a recording", 201*testInterval, 150*testInterval, 149*testInterval, Replayed)
	check("one that was held back for a window", 205*testInterval, 194*testInterval, 193*testInterval, Replayed)
	check("the machine as it was, which has heard nothing yet", 206*testInterval, 120*testInterval, 119*testInterval, Replayed)
	check("the machine as it was, which hears this node", 207*testInterval, 121*testInterval, 206*testInterval, RolledBack)
	check("the one that lives", 207*testInterval, 207*testInterval, 206*testInterval, Accepted)
}

// TestPausedReceiverSeesNoRollback checks a virtual machine whose clock stood still while heartbeats were queued for it.
// It reads one link's queue before the other's, so old heartbeats follow new ones and still seem to be recent.
func TestPausedReceiverSeesNoRollback(t *testing.T) {
	const pausedAt = 100 * testInterval
	f := NewReplayFilter(1, testInterval, 5*testInterval)
	f.SetPeers([]ids.Node{"b"})
	for _, iface := range []string{"eth0", "eth1"} {
		for sent := pausedAt; sent < 2*pausedAt; sent += testInterval {
			b := Beat{From: "b", Boot: "x", Session: 7, Start: 1, Echo: 1, Seq: uint64(sent), Word: Word{Term: 1, Heard: uint64(pausedAt)}}
			if v, _ := f.Check(pausedAt+testInterval, iface, b); v == RolledBack {
				t.Fatalf("the heartbeat that was sent at %v on %s is taken for a rollback", sent, iface)
			}
		}
	}
}
