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

// TestRecreateDeletedFiles checks that files deleted under a running node are recreated while the log keeps
// committing, and that the node still has its term and entries after a restart.
func TestRecreateDeletedFiles(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.tuneOptions = func(o *Options) { o.TrailingLogs = 5 }
		c.bootstrap()
		n := 0
		proposeMore := func(k int) {
			for range k {
				c.propose(fmt.Sprint(n))
				n++
			}
		}
		proposeMore(40)
		for _, deleted := range [][]string{{"."}, {dbName}, {identityName}, {lockName}, {snapDir}, {dbName, snapDir}} {
			m := c.members[n%3]
			if len(deleted) == 1 && deleted[0] == "." {
				m = c.waitForLeader()
			}
			if err := m.node.raft.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
			for _, name := range deleted {
				if err := os.RemoveAll(filepath.Join(m.dir, name)); err != nil {
					t.Fatal(err)
				}
			}
			missing := m.node.Gone()
			if want := deleted; deleted[0] != "." && !slices.Equal(missing, want) || len(missing) == 0 {
				t.Errorf("after deleting %v, Gone reports the wrong files: %v", deleted, missing)
			}
			proposeErr := make(chan error, 1)
			go func() {
				var err error
				for range 10 {
					_, _, e := c.members[0].node.Propose(wait.Context(t, 3*time.Second), []byte("meanwhile"))
					if e != nil && !errors.Is(e, ErrNotLeader) {
						err = e
					}
				}
				proposeErr <- err
			}()
			if err := m.node.WriteAgain(); err != nil {
				t.Fatalf("after deleting %v, WriteAgain failed: %v", deleted, err)
			}
			if err := <-proposeErr; err != nil {
				t.Errorf("after deleting %v, a proposal failed: %v", deleted, err)
			}
			if missing := m.node.Gone(); len(missing) > 0 {
				t.Errorf("after deleting and recreating %v, Gone = %v, want none", deleted, missing)
			}
			proposeMore(3)
			c.waitForAgreement(n)
			term, last := m.node.Term(), m.node.LastIndex()
			c.stop(m)
			c.start(m)
			if m.node.Term() < term || m.node.OpenedAt() < last {
				t.Errorf("after deleting %v, the restarted node has term %d and entry %d, want at least %d and %d", deleted, m.node.Term(), m.node.OpenedAt(), term, last)
			}
			proposeMore(3)
			c.waitForAgreement(n)
		}
		for _, m := range c.members {
			if f := m.fatals(); len(f) > 0 {
				t.Errorf("%s: %v", m.name, f)
			}
		}
	})
}

// TestRecreateRefusesReplacedStore checks that a database file that something else has put in place is neither
// overwritten nor accepted by Open.
func TestRecreateRefusesReplacedStore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.bootstrap()
		m := c.members[0]
		path := filepath.Join(m.dir, dbName)
		b, err := os.ReadFile(path)
		if err == nil {
			err = errors.Join(os.Remove(path), os.WriteFile(path, b, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := m.node.WriteAgain(); !errors.Is(err, ErrFilesReplaced) || !slices.Equal(m.node.Gone(), []string{dbName}) {
			t.Errorf("WriteAgain = %v and Gone = %v, want ErrFilesReplaced and only the database", err, m.node.Gone())
		}
		c.stop(m)
		if err := c.open(m); !errors.Is(err, ErrStoreCopied) {
			t.Errorf("opening a copied store returned %v, want ErrStoreCopied", err)
		}
	})
}

// TestSnapshotTakenWithinAMinute checks that even a short-lived daemon takes snapshots.
func TestSnapshotTakenWithinAMinute(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.tuneOptions = func(o *Options) { o.SnapshotThreshold = 4 }
		c.bootstrap()
		for i := range 8 {
			c.propose(fmt.Sprint(i))
		}
		wait.Until(t, time.Minute, "a snapshot", func() bool { return c.members[0].node.Stats()["last_snapshot_index"] != "0" })
	})
}
