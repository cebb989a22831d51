package node

import (
	"log/slog"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/daemon/members"
)

func newTestStateFiles(dir string) *stateFiles {
	return newStateFiles(dir, slog.New(slog.DiscardHandler))
}

// TestRestoredBackup checks that the tracker accepts restarts that lose nothing and detects a peer that was
// restored from a backup.
func TestRestoredBackup(t *testing.T) {
	dir := t.TempDir()
	m, err := loadPeerStoreTracker(newTestStateFiles(dir))
	if err != nil {
		t.Fatal(err)
	}
	seq := uint64(1e9)
	beat := func(start, last, applied uint64) bool {
		for range 12 { // slightly more than a second of heartbeats
			seq += 1e8
			m.ObserveHeartbeat(
				7,
				"k",
				heartbeat.Beat{From: "node2", Session: start, Start: start, Seq: seq, LastIndex: last, Applied: applied},
			)
		}
		return m.IsRolledBack("node2")
	}
	for _, c := range []struct {
		what                 string
		start, last, applied uint64
		want                 bool
	}{
		{"first heard", 1, 10, 9, false},
		{"goes on", 1, 50, 50, false},
		{"an uncommitted end of the log is cut off", 1, 50, 50, false},
		{"an older version is starting slowly", 0, 50, 0, false},
		{"restarted: nothing applied yet, the log is there", 2, 50, 0, false},
		{"the backup: fewer starts", 1, 30, 0, true},
	} {
		if got := beat(c.start, c.last, c.applied); got != c.want {
			t.Fatalf("%s: restored=%t, want %t", c.what, got, c.want)
		}
	}
	m.ObserveHeartbeat(7, "k", heartbeat.Beat{From: "node2", Session: 2, Start: 2, Seq: seq + 1, LastIndex: 50, Applied: 50})
	m.Save()
	if m, err = loadPeerStoreTracker(newTestStateFiles(dir)); err != nil {
		t.Fatal(err)
	}
	if !beat(9, 30, 0) {
		t.Error(
			"a restored backup with a higher start counter was not detected: the tracker must notice the shorter log, " +
				"and the memory must outlive a restart",
		)
	}
	m.ObserveHeartbeat(99, "l", heartbeat.Beat{From: "node2", Start: 1, LastIndex: 1})
	if m.IsRolledBack("node2") {
		t.Error("a node that rejoined with a new key is still considered rolled back")
	}
}

// TestLateHeartbeatIsNotRollback checks that a single delayed heartbeat is not mistaken for a rollback.
func TestLateHeartbeatIsNotRollback(t *testing.T) {
	m, err := loadPeerStoreTracker(newTestStateFiles(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	m.ObserveHeartbeat(7, "k", heartbeat.Beat{From: "node2", Session: 2, Start: 2, Seq: 9e9, LastIndex: 80, Applied: 80})
	m.ObserveHeartbeat(7, "k", heartbeat.Beat{From: "node2", Session: 2, Start: 2, Seq: 1e9, LastIndex: 40, Applied: 40})
	m.ObserveHeartbeat(7, "k", heartbeat.Beat{From: "node2", Session: 1, Start: 1, Seq: 5e9, LastIndex: 40, Applied: 40})
	if m.IsRolledBack("node2") {
		t.Error("a late heartbeat was mistaken for a restored backup")
	}
}

// TestCheckClaimDuringCatchUp checks the answers to a starting node to which the leader is already replicating
// entries. Progress that the same process reports in the meantime must not count against it, or it would never
// vote again. Progress of its earlier processes must count, however far it has caught up since.
func TestCheckClaimDuringCatchUp(t *testing.T) {
	m, err := loadPeerStoreTracker(newTestStateFiles(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	x := &state.Node{Name: "node2", Admitted: 7}
	checkClaim := func(what string, start, session, last uint64, behind bool) {
		t.Helper()
		if a := m.CheckStoreClaim("node2", x, members.StoreClaim{Start: start, Session: session, Last: last, Key: "k"}); a.Behind != behind {
			t.Errorf("%s: %+v", what, a)
		}
	}
	beat := func(start, session, at uint64) {
		m.ObserveHeartbeat(
			7,
			"k",
			heartbeat.Beat{From: "node2", Start: start, Session: session, Seq: at * 1e9, LastIndex: at, Applied: at},
		)
	}
	checkClaim("nothing was heard", 1, 11, 0, false)
	beat(1, 11, 20)
	checkClaim("a node that has just joined, and is full already", 1, 11, 0, false)
	checkClaim("another process with the same counter", 1, 12, 20, true)
	beat(1, 11, 80)
	checkClaim("a restart that lost nothing, not heard yet", 2, 13, 80, false)
	checkClaim("a restart that lost entries, not heard yet", 2, 13, 79, true)
	beat(2, 13, 100)
	checkClaim("a restart that lost nothing, and is further already", 2, 13, 80, false)
	checkClaim("a restart that lost entries, and was brought up before it was asked for", 2, 13, 79, true)
	beat(2, 13, 120)
	checkClaim("the same, later", 2, 13, 79, true)
	beat(3, 14, 120)
	checkClaim("what every process before had applied counts", 3, 14, 119, true)
	checkClaim("what every process before had applied counts", 3, 14, 120, false)
}

// TestHeartbeatBacklogIsNotRollback checks a slow machine that reads the heartbeats of one link long after
// newer ones from another. A heartbeat that a node sent before it had an entry must not be taken as evidence
// that it has lost the entry.
func TestHeartbeatBacklogIsNotRollback(t *testing.T) {
	m, err := loadPeerStoreTracker(newTestStateFiles(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	beat := func(start, at, last uint64) {
		m.ObserveHeartbeat(7, "k", heartbeat.Beat{From: "node2", Boot: "b", Session: start, Start: start, Seq: at * 1e8,
			LastIndex: last, Applied: last})
	}
	beat(1, 300, 24)
	for at := uint64(260); at < 300; at++ {
		beat(1, at, 23)
	}
	beat(2, 400, 24)
	for at := uint64(301); at < 390; at++ {
		beat(1, at, 24)
	}
	if m.IsRolledBack("node2") {
		t.Error("a heartbeat backlog was mistaken for a restored backup")
	}
	for at := uint64(401); at < 420; at++ {
		beat(2, at, 23)
	}
	if list := m.Conditions("node3"); !m.IsRolledBack("node2") || len(list) != 1 || list[0].Subject != "node2" ||
		list[0].Reason.Advice() == "" {
		t.Errorf("a node that reported a lost log entry for two seconds is not flagged as rolled back: conditions %v", list)
	}
}

// TestPeerRolledBackWithMemory checks a virtual machine that resumes from yesterday's snapshot, with the same
// process and the log of that time. If it does not reset itself, it must be ignored after a second, unless it
// has lost no entries.
func TestPeerRolledBackWithMemory(t *testing.T) {
	for _, lost := range []uint64{0, 5000} {
		const own, interval = 77, 200 * time.Millisecond
		j := heartbeat.NewReplayFilter(own, interval, time.Second)
		j.SetPeers([]ids.Node{"node2"})
		m, err := loadPeerStoreTracker(newTestStateFiles(t.TempDir()))
		if err != nil {
			t.Fatal(err)
		}
		now, clock := time.Hour, 100*time.Hour
		beats := func(n int, last uint64) {
			for range n {
				now, clock = now+interval, clock+interval
				b := heartbeat.Beat{From: "node2", Boot: "boot", Session: 5, Start: 3, Seq: uint64(clock), Echo: own,
					LastIndex: last, Applied: last, Word: heartbeat.Word{Term: 4, Heard: uint64(now - interval)}}
				switch v, _ := j.Check(now, "eth0", b); v { // Dispatch as heartbeat/udp does.
				case heartbeat.Accepted:
					m.ObserveHeartbeat(7, "k", b)
				case heartbeat.RolledBack:
					m.ObserveRolledBackHeartbeat(7, b)
				}
			}
		}
		beats(50, 9000)
		clock -= 24 * time.Hour
		beats(2, 9000-lost)
		if m.IsRolledBack("node2") {
			t.Error("the peer was flagged as rolled back before it had time to reset itself")
		}
		beats(8, 9000-lost)
		if m.IsRolledBack("node2") != (lost > 0) {
			t.Errorf("the peer lost %d log entries, but IsRolledBack = %t", lost, m.IsRolledBack("node2"))
		}
	}
}

// loadPeerStoreTracker returns a tracker with the progress that is saved in files.
func loadPeerStoreTracker(files *stateFiles) (*peerStoreTracker, error) {
	var saved map[ids.Node]peerProgress
	err := readStateFile(files.dir, peerProgressFile, &saved)
	return newPeerStoreTracker(files, saved), err
}
