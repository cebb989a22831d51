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
	// minBlockSize is what every disk has in a block.
	minBlockSize = 512
	headerFormat = "picket vote 1\ncluster %s\nwrite %d\nforgotten %s\n"
)

var errForeignData = errors.New("the disk is not blank and contains no witness vote that this version of picket can read")

// voteBlock is what the first block of the disk says, in text.
type voteBlock struct {
	cluster string // "" for a blank one
	// writeCount counts, so that no content comes twice: a command that is late finds nothing that it could match.
	writeCount uint64
	// forgotten is the latest epoch that had to make room. None up to it is offered again: it may have had a claim.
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

// parseBlock takes only what text would write again, byte for byte.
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

// set notes how a vote stands, and forgets others until all fit: the oldest that was withdrawn, else the oldest that
// is free, else the oldest.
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
