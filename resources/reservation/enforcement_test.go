package reservation

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/picket-ha/picket/resources/deadline"
)

// TestWriteProbe checks how each response to the probe is judged, and that the probe cannot change data.
func TestWriteProbe(t *testing.T) {
	conflict, block := CommandError{Status: scsiConflict}, bytes.Repeat([]byte{7}, 512)
	for _, c := range []struct {
		empty, compare error
		want           Access
	}{
		{conflict, nil, AccessRejected},
		{nil, conflict, AccessRejected},
		{nil, CommandError{Status: 2, Key: senseMiscompare}, AccessUnenforced},
		{nil, CommandError{Status: 2, Key: senseIllegalRequest}, AccessUnknown},
		{errDead, errDead, AccessUnknown},
	} {
		got := probeSCSIWrite(func(cdb, data []byte, _ int) ([]byte, error) {
			switch {
			case cdb[0] == opReadCapacity:
				return []byte{6: 2, 7: 0}, nil
			case cdb[0] == opRead:
				return block, nil
			case cdb[0] == opWrite && cdb[7]|cdb[8] == 0:
				return nil, c.empty
			case cdb[0] != opCompareAndWrite || bytes.Equal(data[:512], block) || !bytes.Equal(data[512:], block):
				t.Errorf("the command %x could change the disk", cdb)
			}
			return nil, c.compare
		})
		if got != c.want {
			t.Errorf("%v and %v give %q, want %q", c.empty, c.compare, got, c.want)
		}
	}
}

// FuzzWriteProbe checks that no response of a disk leads to a comparison that would match its contents.
func FuzzWriteProbe(f *testing.F) {
	f.Add([]byte{7: 2}, []byte{1, 2})
	f.Add([]byte{4: 0xff, 7: 0}, []byte{})
	f.Fuzz(func(t *testing.T, capacity, block []byte) {
		probeSCSIWrite(func(cdb, data []byte, _ int) ([]byte, error) {
			if cdb[0] == opReadCapacity {
				return capacity, nil
			}
			if cdb[0] == opCompareAndWrite && (bytes.HasPrefix(data, block) || !bytes.HasSuffix(data, block)) {
				t.Errorf("the data %x could change the block %x", data, block)
			}
			return block, nil
		})
	})
}

// TestTrialYieldsToOwner checks that a trial neither blocks an owner on any machine nor releases that owner's reservation.
func TestTrialYieldsToOwner(t *testing.T) {
	for _, owner := range []string{"a", "b"} {
		m := newFakeDisk()
		tester := Disk{Paths: []Path{&fakePath{disk: m, initiator: "a"}}}
		for range 2 {
			if err := BeginTrial(tester); err != nil || m.canWrite("c") {
				t.Fatalf("the trial has not reserved the disk: %v", err)
			}
			if err := newTestHold(5, &fakePath{disk: m, initiator: owner}).Take(t.Context()); err != nil {
				t.Fatal(err)
			}
			EndTrial(tester)
			if m.status().Holder != KeyOf(5) || (CheckHeld(tester) == nil) != (owner == "a") {
				t.Fatalf("after the trial, the disk of %s has %+v", owner, m.status())
			}
		}
	}
}

// TestReturningPathIsRegistered checks that a path is registered again if it disappears and returns as a new session.
func TestReturningPathIsRegistered(t *testing.T) {
	m := newFakeDisk()
	first := &fakePath{disk: m, initiator: "a"}
	h := newTestHold(5, first, &fakePath{disk: m, initiator: "old", name: "sdb"})
	if err := h.Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.Find = newTestHold(5, first, &fakePath{disk: m, initiator: "new", name: "sdb"}).Find
	if err := h.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !m.canWrite("new") {
		t.Error("the new session is not registered")
	}
}

// probedPath is a path whose write probe has a fixed result.
type probedPath struct {
	*fakePath
	access Access
}

func (p probedPath) probeWrite() Access { return p.access }

// TestTakeoverNeedsEnforcement checks that a disk that ignores its reservation is taken over only from an owner that is confirmed down.
func TestTakeoverNeedsEnforcement(t *testing.T) {
	for _, c := range []struct {
		access           Access
		isProof, isTaken bool
	}{
		{AccessRejected, true, true},
		{AccessUnknown, true, true},
		{AccessUnenforced, true, false},
		{AccessUnenforced, false, true},
	} {
		m := newFakeDisk()
		if err := newTestHold(5, &fakePath{disk: m, initiator: "a"}).Take(t.Context()); err != nil {
			t.Fatal(err)
		}
		h, path := newTestHold(6), probedPath{&fakePath{disk: m, initiator: "b"}, c.access}
		h.Find = func() ([]Disk, error) { return []Disk{{Name: "sdb", Paths: []Path{path}}}, nil }
		if c.isProof {
			h.GrantedUntil = func() time.Duration { return deadline.Now() + time.Hour }
		}
		err := h.Take(t.Context())
		h.Close()
		if (err == nil) != c.isTaken || m.canWrite("b") != c.isTaken || m.canWrite("a") == c.isTaken {
			t.Errorf("%+v: Take returns %v and leaves %+v", c, err, m.status())
		}
	}
}

// TestOwnerReturnsWithNewSession checks that a target may recognize a registered machine after a new login, but no other machine.
func TestOwnerReturnsWithNewSession(t *testing.T) {
	m, ownKeys := newFakeDisk(), KeyFileIn(t.TempDir())
	take := func(key Key, session string, keys KeyFile) error {
		h, path := newTestHold(0), probedPath{&fakePath{disk: m, initiator: session}, AccessUnenforced}
		defer h.Close()
		h.Find = func() ([]Disk, error) { return []Disk{{Name: "sdb", Paths: []Path{path}}}, nil }
		h.Key, h.NotedKeys, h.GrantedUntil = key, keys, func() time.Duration { return deadline.Now() + time.Hour }
		return h.Take(t.Context())
	}
	if err := errors.Join(take(KeyOf(5), "old", ownKeys), take(KeyOf(6), "new", ownKeys)); err != nil || m.holder != "new" || m.canWrite("old") {
		t.Errorf("Take returns %v and leaves %+v", err, m)
	}
	if take(KeyOf(7), "other machine", KeyFileIn(t.TempDir())) == nil {
		t.Error("another machine has taken over a disk that ignores its reservation")
	}
	interrupted := KeyFileIn(t.TempDir()) // The start on this machine has ended before it preempted the holder.
	if err := errors.Join(interrupted.add(KeyOf(8)), m.register("ended", 0, KeyOf(8)), take(KeyOf(9), "next", interrupted)); err != nil {
		t.Errorf("after an interrupted start and a new login, Take returns %v", err)
	}
}
