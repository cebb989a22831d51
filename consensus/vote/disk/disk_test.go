package disk

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/internal/kit"
	"github.com/picket-ha/picket/consensus/vote/votetest"
	"github.com/picket-ha/picket/resources/reservation"
)

// fakeDisk is an in-memory disk. It can inject faults that the real target in integration/vmlab/stores does not
// have.
type fakeDisk struct {
	mu           sync.Mutex
	data         []byte
	skipsCompare bool  // write even if the comparison fails
	writeErr     error // returned by every write, if set
}

func blankDisk() *fakeDisk { return &fakeDisk{data: make([]byte, 3<<20)} }

func (m *fakeDisk) newStore(cluster string) vote.Store {
	return &store{address: Address{"/dev/mapper/vote"}, cluster: cluster, lun: m}
}

func (m *fakeDisk) resolvePaths() error                 { return nil }
func (m *fakeDisk) checkNotInUse(context.Context) error { return nil }

func (m *fakeDisk) send(_ context.Context, cdb, data []byte, n int) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	at := m.data[binary.BigEndian.Uint64(cdb[2:])*minBlockSize:]
	switch {
	case cdb[0] == readCapacity:
		return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(len(at)/minBlockSize-1)), minBlockSize), nil
	case cdb[0] != compareAndWrite:
		return slices.Clone(at[:n]), nil
	case m.writeErr != nil:
		return nil, m.writeErr
	case !m.skipsCompare && !bytes.Equal(at[:minBlockSize], data[:minBlockSize]):
		return nil, reservation.CommandError{Status: 2, Key: miscompare}
	}
	copy(at, data[minBlockSize:])
	return nil, nil
}

func wantError(t *testing.T, err error, substr string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), substr) {
		t.Errorf("got %v, want %q", err, substr)
	}
}

func TestParse(t *testing.T) {
	for _, s := range []string{"disk:/dev/disk/by-id/wwn-0x6", "\ufeff'DISK: /dev//disk/by-id/wwn-0x6' \r\n", "disk:///dev/disk/by-id/wwn-0x6"} {
		if a, err := Parse(s); err != nil || a.String() != "disk:/dev/disk/by-id/wwn-0x6" {
			t.Errorf("%q is %s, %v", s, a, err)
		}
	}
	for _, s := range []string{"disk:", "disk:sdb", "disk:/dev/sdb", "disk:/dev/disk/by-id/", "disk:/dev/disk/by-id/../../sdb", "disk:/srv/file"} {
		_, err := Parse(s)
		wantError(t, err, "write disk:/dev/disk/by-id/NAME")
	}
}

func TestContract(t *testing.T) {
	m := blankDisk()
	votetest.Contract(t, 100, func(ids.Node) vote.Store { return m.newStore("ab") })
}

func TestUnusableDiskIsNotModified(t *testing.T) {
	offered := func(m *fakeDisk, cluster string) {
		if err := m.newStore(cluster).Offer(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		words string
		spoil func(*fakeDisk)
	}{
		{"not blank", func(m *fakeDisk) { m.data[510] = 0x55 }},
		{"not blank", func(m *fakeDisk) { m.data[64<<10] = 1 }},
		{"not blank", func(m *fakeDisk) { m.data[len(m.data)-1] = 1 }},
		{"not blank", func(m *fakeDisk) {
			offered(m, "ab")
			copy(m.data, bytes.Replace(m.data, []byte("0.1"), []byte("0.3"), 1))
		}},
		{"another cluster", func(m *fakeDisk) { offered(m, "cd") }},
		{"even when the comparison fails", func(m *fakeDisk) { m.skipsCompare = true }},
		{"write-protected", func(m *fakeDisk) { m.writeErr = reservation.CommandError{Status: 2, Key: dataProtect} }},
		{"reserved", func(m *fakeDisk) { m.writeErr = reservation.CommandError{Status: 0x18} }},
	} {
		m := blankDisk()
		c.spoil(m)
		before := slices.Clone(m.data)
		wantError(t, m.newStore("ab").Check(t.Context()), c.words)
		wantError(t, m.newStore("ab").Offer(t.Context(), 2), c.words)
		if !bytes.Equal(m.data, before) {
			t.Errorf("%s: the disk was changed", c.words)
		}
	}
}

// TestFullBlock checks that offers that are never withdrawn do not evict a claim, and that an evicted vote
// cannot be offered again.
func TestFullBlock(t *testing.T) {
	s, ctx := blankDisk().newStore(strings.Repeat("a", 64)), t.Context()
	c := vote.Claim{By: ids.Node(strings.Repeat("n", ids.MaxName)), Entry: 1 << 63}
	offer := func(from, to vote.Epoch) {
		for e := from; e < to; e++ {
			if err := s.Offer(ctx, e); err != nil {
				t.Fatal(err)
			}
		}
	}
	offer(1, 2)
	_, err := vote.ClaimIfFree(ctx, s, 1, c)
	offer(2, 100)
	if n, _ := vote.Read(ctx, s, 1); !n.IsHeldBy(c.By, c.Entry) {
		t.Errorf("%+v, %v", n, err)
	}
	err = s.Withdraw(ctx, 1)
	offer(100, 200)
	if n, _ := vote.Read(ctx, s, 1); n != (vote.StoredState{}) {
		t.Errorf("%+v, %v", n, err)
	}
	wantError(t, s.Offer(ctx, 1), "not older than 0.1")
}

// TestBlockFormatIsStable checks that the block format on existing disks remains readable.
func TestBlockFormatIsStable(t *testing.T) {
	b, err := parseBlock([]byte("picket vote 1\ncluster ab\nwrite 9\nforgotten 2.1\n3.1 withdrawn node1.41\n3.2 offered -\ncrc32 36ca14f0\n\x00\x00"))
	if got := fmt.Sprint(b, err); got != "{ab 9 33554433 map[50331649:{false {node1 41}} 50331650:{true { 0}}]} <nil>" {
		t.Error(got)
	}
}

// scriptedDisk is a disk that returns fixed responses and accepts every write.
type scriptedDisk struct {
	fakeDisk
	capacity []byte
}

func (p *scriptedDisk) send(_ context.Context, cdb, _ []byte, n int) ([]byte, error) {
	if cdb[0] == readCapacity {
		return p.capacity, nil
	}
	answer := make([]byte, n)
	copy(answer, p.data)
	return answer, nil
}

// FuzzDisk checks that, whatever a disk returns, a vote counts as offered only if the block is one that picket
// would write.
func FuzzDisk(f *testing.F) {
	capacity := []byte{6: 8, 10: 2, 11: 0}
	f.Add(capacity, voteBlock{cluster: "ab", votes: map[vote.Epoch]vote.StoredState{1: {Offered: true}}}.encode())
	f.Add(capacity, []byte{})
	f.Add([]byte{}, []byte("picket vote 1\n"))
	f.Fuzz(func(t *testing.T, capacity, data []byte) {
		s := &store{cluster: "ab", lun: &scriptedDisk{fakeDisk{data: data}, capacity}}
		if s.Check(t.Context()) == nil {
			t.Error("Check succeeded on a disk that acknowledges every write without storing it")
		}
		if n, _ := vote.Read(t.Context(), s, 1); n.Offered && !bytes.Contains(data, []byte("\n0.1 offered ")) {
			t.Errorf("the block %q was read as an offered vote, but contains no offer", data)
		}
	})
}

// fakeMultipath is a device with fixed paths that is never in use.
type fakeMultipath struct{ *device }

func (fakeMultipath) resolvePaths() error                 { return nil }
func (fakeMultipath) checkNotInUse(context.Context) error { return nil }

// TestRefusedPathFailsOver checks that a command fails over to the other path when one path returns ILLEGAL
// REQUEST. A storage array does that on a path whose controller does not own the LUN, or from which the LUN was
// unmapped.
func TestRefusedPathFailsOver(t *testing.T) {
	for _, refusal := range []reservation.CommandError{{Status: 2, Key: 5, ASC: 0x94, ASCQ: 0x01}, {Status: 2, Key: 5, ASC: 0x25}} {
		m := blankDisk()
		var refusing []string
		s := m.newStore("ab").(*store)
		s.lun = fakeMultipath{&device{paths: []string{"sda", "sdb"}, lanes: map[string]kit.Lane{},
			sendTo: func(path string, cdb, data []byte, responseLen int) ([]byte, error) {
				if slices.Contains(refusing, path) {
					return nil, refusal
				}
				return m.send(t.Context(), cdb, data, responseLen)
			}}}
		for i, path := range []string{"sda", "sdb"} {
			refusing = []string{path}
			if err := s.Offer(t.Context(), vote.Epoch(i+1)); err != nil {
				t.Errorf("Offer did not switch paths while %s returned %v: %v", path, refusal, err)
			}
		}
		refusing = []string{"sda", "sdb"}
		_, err := s.compareAndSwap(t.Context(), 1, make([]byte, s.blockSize), make([]byte, s.blockSize))
		wantError(t, s.withAdvice(err), "paths to it")
	}
}

// cachingDisk is a disk that rejects the FUA bit and keeps the first block in a volatile cache until SYNCHRONIZE
// CACHE. It loses that cache before the command that makes commandsUntilReset zero.
type cachingDisk struct {
	*fakeDisk
	medium             []byte
	commandsUntilReset int
}

func (c *cachingDisk) send(ctx context.Context, cdb, data []byte, n int) ([]byte, error) {
	if c.commandsUntilReset--; c.commandsUntilReset == 0 {
		copy(c.data, c.medium)
	}
	switch {
	case cdb[0] == synchronizeCache:
		copy(c.medium, c.data)
		return nil, nil
	case cdb[0] == compareAndWrite && cdb[1]&fua != 0:
		return nil, reservation.CommandError{Status: 2, Key: 5, ASC: 0x24}
	}
	return c.fakeDisk.send(ctx, cdb, data, n)
}

// TestCacheLossDuringTake checks that exactly one node gets the vote, at whichever point of the first node's
// attempt the disk loses its write cache.
func TestCacheLossDuringTake(t *testing.T) {
	for n, reached := 1, true; reached; n++ {
		m := blankDisk()
		if err := m.newStore("ab").Offer(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		c := &cachingDisk{m, slices.Clone(m.data[:minBlockSize]), n}
		take := func(node ids.Node) bool {
			got, _ := vote.ClaimIfFree(t.Context(), &store{cluster: "ab", lun: c}, 1, vote.Claim{By: node})
			return got.IsHeldBy(node, 0)
		}
		first := take("node1")
		reached = c.commandsUntilReset <= 0
		if second := take("node2"); first == second {
			t.Errorf("cache lost before command %d: node1 has the vote: %t; node2 has it: %t", n, first, second)
		}
	}
}

// TestEvictedVoteOfDiscardedLog checks the advice to a node whose term is below that of an evicted vote, because
// each node has overruled the other, and that following the advice makes the disk usable.
func TestEvictedVoteOfDiscardedLog(t *testing.T) {
	m := blankDisk()
	s := m.newStore("ab")
	for n := range uint64(30) {
		if err := s.Offer(t.Context(), vote.NewEpoch(vote.MinOverruleTerm(2, true), n+1)); err != nil {
			t.Fatal(err)
		}
	}
	next := vote.NewEpoch(vote.MinOverruleTerm(2, false), 1)
	wantError(t, s.Offer(t.Context(), next), "overruled")
	clear(m.data)
	if err := s.Offer(t.Context(), next); err != nil {
		t.Error(err)
	}
}
