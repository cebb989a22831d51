package disk

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/internal/kit"
)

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
