package reservation

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/resources/deadline"
)

// leasedPath is a cancelingPath that cancels every guarded registration once its machine has a successor.
type leasedPath struct {
	*fakePath
	isReplaced *bool
}

func (p leasedPath) registerBefore(_ time.Duration, key Key) error {
	return p.change(func() error {
		if *p.isReplaced {
			return deadline.ErrLate
		}
		return p.disk.register(p.initiator, 0, key)
	})
}

// TestSecondFilesystemOnOneDisk pauses an owner before each command of its second Take, while its first file system is mounted.
// It must not regain access to the disk that its successor has taken meanwhile.
func TestSecondFilesystemOnOneDisk(t *testing.T) {
	for _, session := range []string{"first", "new"} {
		for pauseAt, isReplaced := 1, true; isReplaced; pauseAt++ {
			isReplaced = false
			m := newFakeDisk()
			if err := newTestHold(5, &fakePath{disk: m, initiator: "first"}).Take(t.Context()); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			path, commands := &fakePath{disk: m, initiator: session}, 0
			checkLockedOut := func() {
				if isReplaced && m.canWrite(session) {
					t.Fatalf("the %s session can write again after a pause before command %d", session, pauseAt)
				}
			}
			path.beforeCommand = func() {
				checkLockedOut()
				if commands++; commands == pauseAt {
					isReplaced = newTestHold(6, &fakePath{disk: m, initiator: "successor"}).Take(ctx) == nil
				}
			}
			h := newTestHold(5)
			h.Find = func() ([]Disk, error) { return []Disk{{"disk", []Path{leasedPath{path, &isReplaced}}}}, nil }
			h.GrantedUntil = func() time.Duration {
				if isReplaced && commands > pauseAt+5 {
					cancel()
					return 0
				}
				return deadline.Now() + time.Hour
			}
			err := h.Take(ctx)
			cancel()
			checkLockedOut()
			if (err != nil) != isReplaced || !isReplaced && !m.canWrite(session) {
				t.Errorf("%s session, pause before command %d: Take returns %v and leaves %+v", session, pauseAt, err, m)
			}
		}
	}
}

// TestInheritedKey checks that a Hold without a key maintains this machine's reservation, and never acquires one.
func TestInheritedKey(t *testing.T) {
	m, ownKeys := newFakeDisk(), KeyFileIn(t.TempDir())
	check := func(keys KeyFile, sessions ...string) error {
		var paths []*fakePath
		for _, s := range sessions {
			paths = append(paths, &fakePath{disk: m, initiator: s})
		}
		h := newTestHold(0, paths...)
		h.Key, h.NotedKeys = 0, keys
		return h.Check(t.Context())
	}
	if err := check(ownKeys, "a"); !errors.Is(err, errNotReserved) || len(m.keys) > 0 {
		t.Errorf("a free disk gives %v and has the keys %v", err, m.keys)
	}
	earlier := newTestHold(5, &fakePath{disk: m, initiator: "a"})
	earlier.NotedKeys = ownKeys
	if err := errors.Join(earlier.Take(t.Context()), check("", "a", "b"), check(ownKeys, "c")); err != nil || !m.canWrite("b") || !m.canWrite("c") {
		t.Errorf("new paths give %v, and the keys are %v", err, m.keys)
	}
	if err := errors.Join(m.register("late", 0, KeyOf(4)), check(ownKeys, "a")); err != nil || m.canWrite("late") {
		t.Errorf("the late key of an earlier owner gives %v, and the keys are %v", err, m.keys)
	}
	if err := newTestHold(6, &fakePath{disk: m, initiator: "successor"}).Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := check(ownKeys, "a"); !errors.Is(err, errKeyLost) || m.canWrite("a") {
		t.Errorf("the disk of a successor gives %v and has the keys %v", err, m.keys)
	}
}

// TestOnlyPathIsUnregistered checks that a path without a key is a failure if the disk has no other.
func TestOnlyPathIsUnregistered(t *testing.T) {
	m := newFakeDisk()
	h, renewed := newTestHold(5, &fakePath{disk: m, initiator: "old"}), &fakePath{disk: m, initiator: "new"}
	if err := h.Take(t.Context()); err != nil {
		t.Fatal(err)
	}
	renewed.beforeCommand = func() { renewed.unitAttentions = 1 } // The path responds, but accepts no registration.
	h.Find = newTestHold(5, renewed).Find
	if err := h.Check(t.Context()); !errors.Is(err, errKeyLost) {
		t.Errorf("Check returns %v although no path can write", err)
	}
}

// delayedPath is a blockingPath that answers a query after a delay.
type delayedPath struct {
	Path
	delay time.Duration
	err   error
}

func (delayedPath) patience() time.Duration { return devicePath{}.patience() }

func (p delayedPath) Look() (Status, error) {
	time.Sleep(p.delay)
	return Status{Holder: KeyOf(5)}, p.err
}

// TestSilentPathDelaysNoCheck checks that the keys are read through the other paths while one blocks, and that a slow path is awaited.
func TestSilentPathDelaysNoCheck(t *testing.T) {
	silent, dead, slow, fast := delayedPath{delay: time.Minute, err: errDead}, delayedPath{err: errDead}, delayedPath{delay: 3 * time.Second}, delayedPath{}
	for _, c := range []struct {
		paths  []Path
		within time.Duration
		fails  bool
	}{
		{[]Path{dead, fast}, 0, false},
		{[]Path{silent, silent, fast}, time.Second, false},
		{[]Path{slow, dead}, 3 * time.Second, false},
		{[]Path{silent, dead}, time.Minute, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			status, err := readStatus(Disk{Paths: c.paths})
			if took := time.Since(began); took > c.within || errors.Is(err, ErrUnreadable) != c.fails || (status.Holder == KeyOf(5)) == c.fails {
				t.Errorf("%+v: got %+v and %v after %v", c, status, err, took)
			}
			time.Sleep(time.Minute) // The silent paths must return before the bubble ends.
		})
	}
}
