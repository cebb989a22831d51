package raftnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// Whatever is deleted below a node that runs is written again while the log goes on, and the next start finds all that
// it promised.
func TestWrittenAgain(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tune = func(o *Options) { o.TrailingLogs = 5 }
		c.up()
		n := 0
		more := func(k int) {
			for range k {
				c.propose(fmt.Sprint(n))
				n++
			}
		}
		more(40)
		for _, gone := range [][]string{{"."}, {dbName}, {identityName}, {lockName}, {snapDir}, {dbName, snapDir}} {
			m := c.members[n%3]
			if len(gone) == 1 && gone[0] == "." {
				m = c.leader()
			}
			if err := m.node.raft.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
			for _, name := range gone {
				if err := os.RemoveAll(filepath.Join(m.dir, name)); err != nil {
					t.Fatal(err)
				}
			}
			missed := m.node.Gone()
			if want := gone; gone[0] != "." && !slices.Equal(missed, want) || len(missed) == 0 {
				t.Errorf("%v was deleted, %v is missed", gone, missed)
			}
			busy := make(chan error, 1)
			go func() {
				var err error
				for range 10 {
					_, _, e := c.members[0].node.Propose(wait.Context(t, 3*time.Second), []byte("meanwhile"))
					if e != nil && !errors.Is(e, ErrNotLeader) {
						err = e
					}
				}
				busy <- err
			}()
			if err := m.node.WriteAgain(); err != nil {
				t.Fatalf("%v was deleted: %v", gone, err)
			}
			if err := <-busy; err != nil {
				t.Errorf("%v was deleted, and the log did not go on: %v", gone, err)
			}
			if missed := m.node.Gone(); len(missed) > 0 {
				t.Errorf("%v was deleted and written again, %v is missed", gone, missed)
			}
			more(3)
			c.agree(n)
			term, last := m.node.Term(), m.node.LastIndex()
			c.stop(m)
			c.start(m)
			if m.node.Term() < term || m.node.OpenedAt() < last {
				t.Errorf("%v was deleted: the next start knows term %d and entry %d, not %d and %d", gone, m.node.Term(), m.node.OpenedAt(), term, last)
			}
			more(3)
			c.agree(n)
		}
		for _, m := range c.members {
			if f := m.fatals(); len(f) > 0 {
				t.Errorf("%s: %v", m.name, f)
			}
		}
	})
}

// What somebody else has put there stays, and is not started from.
func TestAnotherStoreInThePlaceIsLeftAlone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.up()
		m := c.members[0]
		path := filepath.Join(m.dir, dbName)
		b, err := os.ReadFile(path)
		if err == nil {
			err = errors.Join(os.Remove(path), os.WriteFile(path, b, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := m.node.WriteAgain(); !errors.Is(err, ErrOther) || !slices.Equal(m.node.Gone(), []string{dbName}) {
			t.Errorf("%v, and %v is missed", err, m.node.Gone())
		}
		c.stop(m)
		if err := c.open(m); !errors.Is(err, ErrMoved) {
			t.Errorf("started from a copy: %v", err)
		}
	})
}

// A daemon that does not live for minutes takes its snapshots, too.
func TestSnapshotComesSoon(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.tune = func(o *Options) { o.SnapshotThreshold = 4 }
		c.up()
		for i := range 8 {
			c.propose(fmt.Sprint(i))
		}
		wait.Until(t, time.Minute, "a snapshot", func() bool { return c.members[0].node.Stats()["last_snapshot_index"] != "0" })
	})
}
