package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
)

// failingBackend fails all appends and stable writes while it is armed.
type failingBackend struct {
	storeBackend
	armed *atomic.Bool
}

var errDisk = errors.New("input/output error")

func (f failingBackend) StoreLogs(ls []*raft.Log) error {
	if f.armed.Load() {
		return errDisk
	}
	return f.storeBackend.StoreLogs(ls)
}

func (f failingBackend) Set(k, v []byte) error {
	if f.armed.Load() {
		return errDisk
	}
	return f.storeBackend.Set(k, v)
}

func TestStoreErrorIsFatal(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var armed atomic.Bool
		c := newCluster(t, 1, 1)
		c.tuneOptions = func(o *Options) {
			o.wrapBackend = func(in storeBackend) storeBackend { return failingBackend{in, &armed} }
		}
		c.bootstrap()
		c.propose("good")
		armed.Store(true)
		_, _, err := c.members[0].node.Propose(wait.Context(t, 5*time.Second), []byte("bad"))
		if !errors.Is(err, ErrUnknown) {
			t.Errorf("got %v", err)
		}
		got := c.members[0].fatals()
		if len(got) != 1 || !errors.Is(got[0], errDisk) || !strings.Contains(got[0].Error(), "raft.db") {
			t.Errorf("fatal: %v", got)
		}
	})
}

// hangingBackend blocks appends while it is armed, until gate is closed.
type hangingBackend struct {
	storeBackend
	armed *atomic.Bool
	gate  chan struct{}
}

func (h hangingBackend) StoreLogs(ls []*raft.Log) error {
	if h.armed.Load() {
		<-h.gate
	}
	return h.storeBackend.StoreLogs(ls)
}

// TestStalledLeaderIsReplaced checks that a leader whose disk hangs suspends its Raft traffic, so that the
// other nodes elect a new leader.
func TestStalledLeaderIsReplaced(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var armed atomic.Bool
		gate := make(chan struct{})
		c := newCluster(t, 3, 1)
		c.tuneOptions = func(o *Options) {
			if o.Name == "node1" {
				o.wrapBackend = func(in storeBackend) storeBackend { return hangingBackend{in, &armed, gate} }
			}
		}
		c.bootstrap()
		old := c.waitForLeader()
		if old.name != "node1" {
			t.Fatalf("%s leads", old.name)
		}
		release := sync.OnceFunc(func() { armed.Store(false); close(gate) })
		t.Cleanup(release)
		armed.Store(true)
		p, err := old.node.Submit(wait.Context(t, time.Second), []byte("stuck"))
		if err != nil {
			t.Fatal(err)
		}
		wait.Until(t, 10*time.Second, "another node leads", func() bool {
			return c.members[1].node.IsLeader() || c.members[2].node.IsLeader()
		})
		release()
		if _, _, err := p.Wait(wait.Context(t, 10*time.Second)); err == nil {
			t.Error("a proposal on the deposed leader was reported as committed")
		}
		c.propose("after")
		c.waitForAgreement(1)
	})
}

// buildStore creates a one-node cluster, commits n entries and stops the node.
func buildStore(t *testing.T, n int) (*cluster, *member) {
	t.Helper()
	c := newCluster(t, 1, 1)
	c.bootstrap()
	for i := range n {
		c.propose(strings.Repeat(fmt.Sprintf("entry-%d ", i), 4))
	}
	c.stop(c.members[0])
	return c, c.members[0]
}

// TestCheckDirWhileInUse checks that CheckDir accepts a store that a node is using, and notices damage that the node
// has not read yet.
func TestCheckDirWhileInUse(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.bootstrap()
		m := c.members[0]
		o := Options{Dir: m.dir, MachineID: "machine-" + string(m.name)}
		for i := range 20 {
			var wg sync.WaitGroup
			wg.Go(func() {
				if err := CheckDir(o); err != nil {
					t.Error(err)
				}
			})
			c.propose(fmt.Sprint("original", i))
			wg.Wait()
		}
		path := filepath.Join(m.dir, dbName)
		b, err := os.ReadFile(path)
		if err == nil {
			err = overwrite(path, []byte(strings.ReplaceAll(string(b), "original3", "damaged33")))
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := CheckDir(o); !errors.Is(err, ErrDamaged) {
			t.Errorf("CheckDir = %v, want ErrDamaged", err)
		}
	})
}

// TestFlippedBytes checks that a flipped bit anywhere in the store is either harmless (as in free space or a
// timestamp) or detected as damage. It must never yield different data.
func TestFlippedBytes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, m := buildStore(t, 40)
		path := filepath.Join(m.dir, dbName)
		good, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		m.mesh.Close()
		var want []string
		refused, harmless := 0, 0
		seed := int64(1)
		if tier.Slow {
			seed = rand.Int63()
		}
		rng := rand.New(rand.NewSource(seed))
		t.Logf("seed %d", seed)
		live := livePages(t, path)
		for range 400 {
			bad := slices.Clone(good)
			at := live[rng.Intn(len(live))]*os.Getpagesize() + rng.Intn(os.Getpagesize())
			if rng.Intn(2) == 0 { // Favor the start of a page, which holds its structure.
				at = at/os.Getpagesize()*os.Getpagesize() + rng.Intn(200)
			}
			bad[at] ^= 1 << rng.Intn(8)
			if err := overwrite(path, bad); err != nil {
				t.Fatal(err)
			}
			entries, err := readStoreContents(m.dir, path)
			switch {
			case errors.Is(err, ErrDamaged):
				refused++
			case err != nil:
				t.Fatalf("byte %d: unexpected error: %v", at, err)
			default:
				harmless++
				if want == nil {
					want = entries
				}
				if !slices.Equal(entries, want) || len(entries) < 40 {
					t.Fatalf("byte %d: the corruption was not detected, got entries %v", at, entries)
				}
			}
		}
		t.Logf("%d flips refused, %d harmless", refused, harmless)
		if refused == 0 || harmless == 0 {
			t.Errorf("%d flips were refused and %d were harmless, want some of each", refused, harmless)
		}
	})
}

// TestFlippedPageHeaders checks that flipping any bit in the header of any used page is either harmless or
// detected. An element count that is too small would otherwise hide the latest entries.
func TestFlippedPageHeaders(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, m := buildStore(t, 80)
		path := filepath.Join(m.dir, dbName)
		good, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		m.mesh.Close()
		want, err := readStoreContents(m.dir, path)
		if err != nil {
			t.Fatal(err)
		}
		for _, page := range livePages(t, path)[2:] { // The meta pages have their own checksum.
			for bit := range pageHeaderLen * 8 {
				bad := slices.Clone(good)
				at := page*os.Getpagesize() + bit/8
				bad[at] ^= 1 << (bit % 8)
				if err := overwrite(path, bad); err != nil {
					t.Fatal(err)
				}
				if got, err := readStoreContents(m.dir, path); !errors.Is(err, ErrDamaged) && (err != nil || !slices.Equal(got, want)) {
					t.Fatalf("page %d, header bit %d: got error %v and %d of %d entries and values, want ErrDamaged or intact contents", page, bit, err, len(got), len(want))
				}
			}
		}
	})
}

// overwrite replaces the content of a file in place. It does not empty the file first, which would make ext4 flush it.
func overwrite(path string, b []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Truncate(int64(len(b))), f.Close())
}

func livePages(t *testing.T, path string) []int {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	d := &boltChecker{f: f, usedPages: map[uint64]bool{}, order: binary.NativeEndian}
	if err := errors.Join(d.readMetaPages(), d.checkRoot(), d.checkFreelist()); err != nil {
		t.Fatal(err)
	}
	out := []int{0, 1}
	for p := range d.usedPages {
		out = append(out, int(p))
	}
	slices.Sort(out)
	return out
}

// TestCheckStoreFileAcceptsValidStores checks that checkStoreFile reports no damage in large, compacted or
// emptied stores.
func TestCheckStoreFileAcceptsValidStores(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	b, err := openBolt(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { b.Close() }()
	check := func(what string) {
		t.Helper()
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := checkStoreFile(path, "join it again"); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		if b, err = openBolt(path); err != nil {
			t.Fatal(err)
		}
	}
	check("fresh")
	next, sizes := uint64(1), rand.New(rand.NewSource(1))
	grow := func(n int) {
		t.Helper()
		for n > 0 {
			var ls []*raft.Log
			for range min(n, 500) {
				ls = append(ls, &raft.Log{Index: next, Term: 1, Data: make([]byte, sizes.Intn(400))})
				next++
			}
			n -= len(ls)
			if err := b.StoreLogs(ls); err != nil {
				t.Fatal(err)
			}
		}
	}
	cut := func(lo, hi uint64) {
		t.Helper()
		if err := b.DeleteRange(lo, hi); err != nil {
			t.Fatal(err)
		}
	}
	grow(12000)
	check("grown")
	cut(1, 9000)
	check("compacted")
	grow(5000)
	cut(9001, 9100)
	cut(next-50, next-1)
	check("grown and cut at both ends")
	if err := b.StoreLogs([]*raft.Log{{Index: next, Term: 1, Data: make([]byte, 900_000)}}); err != nil {
		t.Fatal(err)
	}
	check("an entry over many pages")
	cut(1, next)
	check("emptied")
}

// readStoreContents checks and opens the store as Open does, and returns all entries and stable values.
func readStoreContents(dir, path string) ([]string, error) {
	if _, err := checkStoreFile(path, "join it again"); err != nil {
		return nil, err
	}
	o := &Options{Name: "node1", Dir: dir, MachineID: "machine-node1", Fatal: func(error) {}}
	in, err := openBolt(path)
	if err != nil {
		return nil, err
	}
	s := newStore(in, path, "join it again", o.Fatal)
	defer s.Close()
	if err := s.checkLog(0); err != nil {
		return nil, err
	}
	last, err := s.LastIndex()
	if err != nil {
		return nil, err
	}
	var out []string
	for i := uint64(1); i <= last; i++ {
		var l raft.Log
		if err := s.GetLog(i, &l); err != nil {
			return nil, err
		}
		out = append(out, fmt.Sprintf("%d %d %d %q", l.Index, l.Term, l.Type, l.Data))
	}
	for _, k := range []string{keyTerm, keyVoteTerm, keyVoteFor, keyStarts, keyStore} {
		v, err := s.Get([]byte(k))
		if err != nil {
			return nil, err
		}
		out = append(out, fmt.Sprintf("%s %q", k, v))
	}
	return out, nil
}

// TestDamagedEntryRefusesToStart checks that Open fails with a helpful message if a byte of an entry has
// changed on disk.
func TestDamagedEntryRefusesToStart(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, m := buildStore(t, 5)
		path := filepath.Join(m.dir, dbName)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		for i := range b {
			if strings.HasPrefix(string(b[i:min(i+8, len(b))]), "entry-3 ") {
				b[i+6] = '4'
				n++
			}
		}
		if n == 0 {
			t.Fatal("the entry is not in the file")
		}
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		err = c.open(m)
		if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "join it again") || !strings.Contains(err.Error(), path) {
			t.Errorf("got %v", err)
		}
	})
}

func copyDir(t *testing.T, from, to string) {
	t.Helper()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}

func TestCopiedOrRestoredStoreIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, m := buildStore(t, 3)
		orig, backup := m.dir, filepath.Join(t.TempDir(), "backup")
		copyDir(t, orig, backup)
		refuse := func(what string) {
			t.Helper()
			err := c.open(m)
			if !errors.Is(err, ErrStoreCopied) || !strings.Contains(err.Error(), "join it again") {
				t.Errorf("%s: got %v", what, err)
			}
			if err == nil {
				c.stop(m)
			}
		}
		m.dir = backup
		refuse("copy")

		m.dir = orig
		c.start(m) // The original still works.
		c.stop(m)

		old, err := os.ReadFile(filepath.Join(backup, dbName))
		if err != nil {
			t.Fatal(err)
		}
		now, err := os.ReadFile(filepath.Join(orig, dbName))
		if err != nil {
			t.Fatal(err)
		}
		write := func(b []byte) {
			t.Helper()
			if err := os.WriteFile(filepath.Join(orig, dbName), b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(old) // Restore in place: same inode, older contents.
		refuse("restored in place")
		write(now)
		c.start(m)
		c.stop(m)

		c.tuneOptions = func(o *Options) { o.MachineID = "another machine" }
		refuse("another machine")
		if err := c.open(m); err == nil || !strings.Contains(err.Error(), "leave the original unchanged") {
			t.Errorf("the error does not explain how to use a clone: %v", err)
		}
		c.tuneOptions = nil

		if err := os.Remove(filepath.Join(orig, identityName)); err != nil {
			t.Fatal(err)
		}
		refuse("no identity")
	})
}

func TestLostStoreIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, m := buildStore(t, 1)
		if err := os.Remove(filepath.Join(m.dir, dbName)); err != nil {
			t.Fatal(err)
		}
		if err := c.open(m); !errors.Is(err, ErrDamaged) {
			t.Errorf("got %v", err)
		}
		if _, err := os.Stat(filepath.Join(m.dir, dbName)); !errors.Is(err, fs.ErrNotExist) {
			t.Error("the lost store was replaced with an empty one, so the node could vote twice")
		}
	})
}

// TestCrashWhileCountingStarts checks that a crash at any step of incrementing the start counter is not
// mistaken for a restored backup.
func TestCrashWhileCountingStarts(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, m := buildStore(t, 1)
		id, err := readIdentity(m.dir)
		if err != nil {
			t.Fatal(err)
		}
		id.Starts, id.Opening = id.Starts+1, true // announced, but not yet written to the database
		if err := id.write(m.dir); err != nil {
			t.Fatal(err)
		}
		c.start(m)
		if m.node.StartCounter() != id.Starts {
			t.Errorf("counter %d, want %d", m.node.StartCounter(), id.Starts)
		}
		c.stop(m)
		if id, err = readIdentity(m.dir); err != nil {
			t.Fatal(err)
		}
		id.Opening = true // written to the database, but not yet confirmed
		if err := id.write(m.dir); err != nil {
			t.Fatal(err)
		}
		c.start(m)
		if m.node.StartCounter() != id.Starts+1 {
			t.Errorf("counter %d, want %d", m.node.StartCounter(), id.Starts+1)
		}
	})
}

func TestDamagedSnapshotIsRefused(t *testing.T) {
	for _, file := range []string{"state.bin", "meta.json"} {
		t.Run(file, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t, 1, 1)
				c.tuneOptions = func(o *Options) { o.TrailingLogs = 1 }
				c.bootstrap()
				m := c.members[0]
				for i := range 10 {
					c.propose(fmt.Sprint("state", i))
				}
				if err := m.node.Snapshot(wait.Context(t, 5*time.Second)); err != nil {
					t.Fatal(err)
				}
				c.stop(m)
				found, err := filepath.Glob(filepath.Join(m.dir, snapDir, "*", file))
				if err != nil || len(found) != 1 {
					t.Fatalf("snapshots: %v %v", found, err)
				}
				b, err := os.ReadFile(found[0])
				if err != nil {
					t.Fatal(err)
				}
				from, to := "state3", "state4"
				if file == "meta.json" {
					from, to = `"Term":2`, `"Term":3`
				}
				bad := strings.Replace(string(b), from, to, 1)
				if bad == string(b) {
					t.Fatalf("%q is not in %s", from, b)
				}
				if err := os.WriteFile(found[0], []byte(bad), 0o600); err != nil {
					t.Fatal(err)
				}
				if err := c.open(m); !errors.Is(err, ErrDamaged) {
					t.Errorf("got %v", err)
				}
			})
		})
	}
}
