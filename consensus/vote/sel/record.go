package sel

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing/ipmi"
)

// recordType is an OEM type without a timestamp, whose thirteen bytes the BMC leaves alone: a kind, a key and a value.
const recordType = 0xea

// recordKind is what a record says. Those of a node are the next letter for the second one.
type recordKind byte

const (
	kindOffer      recordKind = 'O' // its value is the digest of the entry that it has to follow
	kindWithdrawal recordKind = 'W'
	kindClaim      recordKind = 'A' // of a node; its value is the entry of the claim
	kindProbe      recordKind = 'X' // of a node, to see that the BMC keeps what it writes; its value is random
)

// maxValue is the most that five bytes hold.
const maxValue = 1<<40 - 1

// voteKey stands for a cluster and an epoch.
type voteKey [7]byte

func keyOf(cluster string, e vote.Epoch) voteKey {
	sum := sha256.Sum256(fmt.Appendf(nil, "picket vote %s %s", cluster, e))
	return voteKey(sum[:])
}

// recordBody is an entry without its id, which the BMC chooses and may change.
type recordBody [14]byte

func bodyOf(r ipmi.Record) recordBody { return recordBody(r[2:]) }

func newBody(kind recordKind, k voteKey, value uint64) recordBody {
	b := append([]byte{recordType, byte(kind)}, k[:]...)
	return recordBody(append(b, binary.BigEndian.AppendUint64(nil, value)[3:]...))
}

func (b recordBody) record() ipmi.Record { return ipmi.Record(append([]byte{0, 0}, b[:]...)) }
func (b recordBody) kind() recordKind    { return recordKind(b[1]) }
func (b recordBody) key() voteKey        { return voteKey(b[2:]) }
func (b recordBody) value() uint64       { return binary.BigEndian.Uint64(b[6:]) & maxValue }

func (b recordBody) digest() uint64 {
	sum := sha256.Sum256(b[:])
	return binary.BigEndian.Uint64(sum[:]) & maxValue
}

// linkedEntry is an entry of recordType, and the one that it followed: zero if it was the oldest.
type linkedEntry struct{ prev, entry ipmi.Record }

// voteState is what a log says of one vote.
type voteState struct {
	offer     *linkedEntry // nil if there is none, and then there is no claim
	claim     *recordBody  // the first
	withdrawn bool
	used      bool // a claim or a withdrawal is there, with the offer or without
}

func (v voteState) isOffered() bool { return v.offer != nil && !v.withdrawn }

// evaluateVote reads a vote. An offer counts only in the place that it was written for: a copy that is stored later could
// outlast the first claim.
func evaluateVote(entries []linkedEntry, k voteKey) (v voteState) {
	for _, m := range entries {
		b := bodyOf(m.entry)
		if b.key() != k {
			continue
		}
		switch b.kind() {
		case kindOffer:
			if v.offer == nil && !v.used && b.value() == bodyOf(m.prev).digest() {
				v.offer = &m
			}
		case kindWithdrawal:
			v.withdrawn, v.used = true, true
		case kindClaim, kindClaim + 1:
			if v.offer != nil && v.claim == nil {
				v.claim = &b
			}
			v.used = true
		}
	}
	return v
}
