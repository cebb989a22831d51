// Package disk stores the witness vote in the first block of a dedicated SCSI disk. It modifies the block only
// with COMPARE AND WRITE.
package disk

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/internal/kit"
	"github.com/picket-ha/picket/resources/reservation"
)

// Address identifies a disk by a device path that is the same on both nodes.
type Address struct{ path string }

// Parse parses an address of the form disk:/dev/disk/by-id/NAME or disk:/dev/mapper/NAME.
func Parse(address string) (Address, error) {
	scheme, name, _ := strings.Cut(kit.TrimPasted(address), ":")
	name = path.Clean(strings.TrimSpace(name))
	switch dir, _ := path.Split(name); {
	case !strings.EqualFold(scheme, "disk"), !strings.HasPrefix(name, "/dev/"), !kit.IsPrintable(name), strings.ContainsAny(name, " ?"):
		return Address{}, errors.New("the disk address does not specify a device: write disk:/dev/disk/by-id/NAME")
	case dir != "/dev/disk/by-id/" && dir != "/dev/mapper/":
		return Address{}, fmt.Errorf("%s may refer to a different disk on the other node or after a reboot: "+
			"write disk:/dev/disk/by-id/NAME (see ls -l /dev/disk/by-id)", name)
	}
	return Address{name}, nil
}

// String returns the canonical form of the address.
func (a Address) String() string { return "disk:" + a.path }

// blankMargin is the number of bytes at each end of an unused disk that must be blank. File systems, RAID, LVM
// and DRBD keep their signatures there.
const blankMargin = 1 << 20

// store implements vote.Store on a SCSI disk.
type store struct {
	address    Address
	cluster    string
	lun        lun
	blockSize  int // in bytes
	blockCount uint64
}

// New returns the store for a cluster at an address. It performs no I/O.
func New(a Address, cluster string) vote.Store {
	return &store{address: a, cluster: cluster, lun: &device{name: a.path, lanes: map[string]kit.Lane{}, sendTo: reservation.SendCommand}}
}

func (s *store) Offer(ctx context.Context, e vote.Epoch) error {
	if err := s.Check(ctx); err != nil {
		return err
	}
	return s.withAdvice(s.updateVote(ctx, e, func(b voteBlock, n *vote.StoredState) error {
		if _, known := b.votes[e]; !known && e <= b.forgotten {
			return fmt.Errorf("the disk has already stored vote %s, which is not older than %s; "+
				"if the cluster was restored from a snapshot or each node has overruled the other, wait until both nodes are running, then %s",
				b.forgotten, e, s.wipeAdvice())
		}
		n.Offered = true
		return nil
	}))
}

func (s *store) Offered(ctx context.Context, e vote.Epoch) (bool, error) {
	b, _, err := s.loadVoteBlock(ctx)
	return b.votes[e].Offered, s.withAdvice(err)
}

func (s *store) Claim(ctx context.Context, e vote.Epoch, c vote.Claim) error {
	return s.withAdvice(s.updateVote(ctx, e, func(_ voteBlock, n *vote.StoredState) error {
		if n.IsFree() {
			n.Claim = c
		}
		return nil
	}))
}

func (s *store) Claimed(ctx context.Context, e vote.Epoch) (vote.Claim, error) {
	b, _, err := s.loadVoteBlock(ctx)
	if c := b.votes[e].Claim; c.By != "" {
		// The claim may still be only in the disk's write cache. A disk without a cache need not support the
		// command.
		if _, err := s.lun.send(ctx, []byte{synchronizeCache, 8: 1, 9: 0}, nil, 0); err != nil && !isUnsupported(err) {
			return vote.Claim{}, s.withAdvice(err)
		}
		// The command also succeeds if the disk has lost its cache since the read.
		if b, _, err = s.loadVoteBlock(ctx); err == nil && b.votes[e].Claim != c {
			return vote.Claim{}, errors.New("the disk lost a claim before it was durable: check the logs of the storage system")
		}
	}
	return b.votes[e].Claim, s.withAdvice(err)
}

func (s *store) Withdraw(ctx context.Context, e vote.Epoch) error {
	return s.withAdvice(s.updateVote(ctx, e, func(_ voteBlock, n *vote.StoredState) error {
		n.Offered = false
		return nil
	}))
}

func (s *store) Check(ctx context.Context) error { return s.withAdvice(s.check(ctx)) }

func (s *store) Close() {}

func (s *store) check(ctx context.Context) error {
	b, _, err := s.loadVoteBlock(ctx)
	if err != nil && !errors.Is(err, errForeignData) {
		return err
	}
	// Report a disk that is in use first, so that the error never advises wiping it.
	if busy := s.lun.checkNotInUse(ctx); busy != nil {
		return busy
	}
	if err == nil && b.cluster == "" {
		err = s.checkBlank(ctx)
	}
	if err != nil {
		return err
	}
	// The second block is blank, so this comparison must fail. If the disk writes anyway, it only replaces
	// zeros with zeros.
	blank, other := make([]byte, s.blockSize), make([]byte, s.blockSize)
	other[s.blockSize-1] = 1
	written, err := s.compareAndSwap(ctx, 1, other, blank)
	if written {
		return errors.New("the disk accepts COMPARE AND WRITE even when the comparison fails, " +
			"so a second claim could replace the first: use another witness store")
	}
	return err
}

// checkBlank checks that both ends of the disk are blank. A blank first block is not enough, because ext4, for
// example, leaves it blank.
func (s *store) checkBlank(ctx context.Context) error {
	end, step := min(uint64(blankMargin/s.blockSize), s.blockCount), uint64(64<<10/s.blockSize)
	for _, from := range []uint64{1, max(1, s.blockCount-end)} {
		for at := from; at < min(from+end, s.blockCount); at += step {
			raw, err := s.readBlocks(ctx, at, min(step, s.blockCount-at))
			if err != nil {
				return err
			}
			if len(bytes.TrimLeft(raw, "\x00")) > 0 {
				return errForeignData
			}
		}
	}
	return nil
}

func (s *store) readBlocks(ctx context.Context, first, blocks uint64) ([]byte, error) {
	raw, err := s.lun.send(ctx, buildCDB(read16, 0, first, uint32(blocks)), nil, int(blocks)*s.blockSize)
	if err == nil && len(raw) != int(blocks)*s.blockSize {
		err = errors.New("the disk's response is truncated: check the logs of the storage system")
	}
	return raw, err
}

// loadVoteBlock refreshes the disk's paths and capacity, and returns the first block in both decoded and raw
// form.
func (s *store) loadVoteBlock(ctx context.Context) (b voteBlock, raw []byte, err error) {
	if err := s.lun.resolvePaths(); err != nil {
		return b, nil, err
	}
	if raw, err = s.lun.send(ctx, buildCDB(readCapacity, 0x10, 0, 32), nil, 32); err != nil {
		return b, nil, err
	}
	raw = append(raw, make([]byte, 12)...)
	s.blockCount, s.blockSize = binary.BigEndian.Uint64(raw)+1, int(binary.BigEndian.Uint32(raw[8:]))
	if s.blockCount < 2 || s.blockSize < minBlockSize || s.blockSize > 64<<10 {
		return b, nil, fmt.Errorf("the disk is too small (%d blocks of %d bytes): create a LUN of at least 1 MiB", s.blockCount, s.blockSize)
	}
	if raw, err = s.readBlocks(ctx, 0, 1); err != nil {
		return b, nil, err
	}
	if b, err = parseBlock(raw); b.cluster != "" && b.cluster != s.cluster {
		return voteBlock{}, nil, fmt.Errorf("the disk holds the witness vote of another cluster, %.64q: give each cluster its own LUN; "+
			"if that cluster no longer exists, %s", b.cluster, s.wipeAdvice())
	}
	return b, raw, err
}

// updateVote applies edit to the state of one vote and writes the result, if it differs. It retries if the
// other node has written in the meantime.
func (s *store) updateVote(ctx context.Context, e vote.Epoch, edit func(voteBlock, *vote.StoredState) error) error {
	for range 8 {
		b, old, err := s.loadVoteBlock(ctx)
		if err != nil {
			return err
		}
		n := b.votes[e]
		if err := edit(b, &n); err != nil || n == b.votes[e] {
			return err
		}
		b.cluster = s.cluster
		b.set(e, n)
		next := make([]byte, s.blockSize)
		copy(next, b.encode())
		if written, err := s.compareAndSwap(ctx, 0, old, next); written || err != nil {
			return err
		}
	}
	return errors.New("the disk's contents keep changing between a read and the next write: " +
		"make sure that nothing else writes to the disk and that no cache is in the path")
}

// compareAndSwap writes next to a block if the block equals old, and reports whether it did. If the disk
// rejects the FUA bit, as one without a write cache may, it retries without the bit.
func (s *store) compareAndSwap(ctx context.Context, lba uint64, old, next []byte) (written bool, err error) {
	for _, flags := range []byte{fua, 0} {
		_, err = s.lun.send(ctx, buildCDB(compareAndWrite, flags, lba, 1), slices.Concat(old, next), 0)
		switch {
		case senseKey(err) == miscompare:
			return false, nil
		case !isUnsupported(err):
			return err == nil, err
		}
	}
	return false, errors.New("the disk does not support COMPARE AND WRITE: enable it on the storage system (VAAI ATS, " +
		"emulate_caw), or use another witness store")
}

func (s *store) wipeAdvice() string { return "erase the disk with: shred -n 0 -z " + s.address.path }

// withAdvice appends advice to an error that does not have any yet. It omits the store's address, which the
// code that displays the error adds.
func (s *store) withAdvice(err error) error {
	var remedy string
	r, refused := errors.AsType[reservation.CommandError](err)
	_, isErrno := errors.AsType[syscall.Errno](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errForeignData):
		remedy = ": use a dedicated LUN for the witness; if no machine needs the data on this one, " + s.wipeAdvice()
	case r.Key == dataProtect:
		remedy = ": the disk is write-protected; give this node write access"
	case r.IsConflict():
		remedy = ": the disk is reserved; use a dedicated LUN for the witness"
	case refused, isErrno, errors.Is(err, context.DeadlineExceeded):
		remedy = ": check the storage system and this node's paths to it"
	}
	return fmt.Errorf("%w%s", err, remedy)
}

const (
	// minBlockSize is the smallest block size of any disk. An encoded voteBlock must fit in it.
	minBlockSize = 512
	headerFormat = "picket vote 1\ncluster %s\nwrite %d\nforgotten %s\n"
)

var errForeignData = errors.New("the disk is not blank and contains no witness vote that this version of picket can read")

// voteBlock is the decoded content of the disk's first block, which is stored as text.
type voteBlock struct {
	cluster string // "" if the block is blank
	// writeCount increases with each write, so that the block never has the same content twice and a delayed
	// COMPARE AND WRITE cannot match.
	writeCount uint64
	// forgotten is the highest epoch that was evicted to free space. An evicted vote may have had a claim, so
	// no epoch up to this one can be offered as a new vote.
	forgotten vote.Epoch
	votes     map[vote.Epoch]vote.StoredState
}

func (b voteBlock) encode() []byte {
	text := fmt.Appendf(nil, headerFormat, b.cluster, b.writeCount, b.forgotten)
	for _, e := range slices.Sorted(maps.Keys(b.votes)) {
		offer, claim := "withdrawn", "-"
		if b.votes[e].Offered {
			offer = "offered"
		}
		if c := b.votes[e].Claim; c.By != "" {
			claim = kit.FormatClaim(c)
		}
		text = fmt.Appendf(text, "%s %s %s\n", e, offer, claim)
	}
	return fmt.Appendf(text, "crc32 %08x\n", crc32.ChecksumIEEE(text))
}

// parseBlock decodes the first block. It accepts only a blank block, or content that encode reproduces byte for
// byte.
func parseBlock(raw []byte) (voteBlock, error) {
	b := voteBlock{votes: map[vote.Epoch]vote.StoredState{}}
	if raw = bytes.TrimRight(raw, "\x00"); len(raw) == 0 {
		return b, nil
	}
	var forgotten string
	_, _ = fmt.Sscanf(string(raw), headerFormat, &b.cluster, &b.writeCount, &forgotten)
	b.forgotten, _ = vote.ParseEpoch(forgotten)
	for line := range strings.Lines(string(raw)) {
		if f := strings.Fields(line); len(f) == 3 {
			if e, err := vote.ParseEpoch(f[0]); err == nil {
				c, _ := kit.ParseClaim(f[2])
				b.votes[e] = vote.StoredState{Offered: f[1] == "offered", Claim: c}
			}
		}
	}
	if b.cluster == "" || !bytes.Equal(raw, b.encode()) {
		return voteBlock{}, errForeignData
	}
	return b, nil
}

// set records the state of a vote and evicts other votes until the block fits. It evicts withdrawn votes first,
// then free ones, and then the rest, in each case starting with the oldest.
func (b *voteBlock) set(e vote.Epoch, n vote.StoredState) {
	b.writeCount++
	b.votes[e] = n
	for _, evictable := range []func(vote.StoredState) bool{
		func(n vote.StoredState) bool { return !n.Offered },
		vote.StoredState.IsFree,
		func(vote.StoredState) bool { return true },
	} {
		for _, old := range slices.Sorted(maps.Keys(b.votes)) {
			if old != e && evictable(b.votes[old]) && len(b.encode()) > minBlockSize {
				delete(b.votes, old)
				b.forgotten = max(b.forgotten, old)
			}
		}
	}
}
