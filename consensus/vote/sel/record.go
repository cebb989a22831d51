package sel

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing/ipmi"
)

// recordType is an OEM record type without a timestamp, whose 13 data bytes the BMC stores unchanged. They hold
// a kind, a key and a value.
const recordType = 0xea

// recordKind identifies the meaning of a record. For claims and probes, the first node uses the constant and
// the second node uses the next letter.
type recordKind byte

const (
	// kindOffer marks an offer. Its value is the digest of the entry that must immediately precede it.
	kindOffer      recordKind = 'O'
	kindWithdrawal recordKind = 'W'
	kindClaim      recordKind = 'A' // kindClaim marks a node's claim. Its value is vote.Claim.Entry.
	kindProbe      recordKind = 'X' // kindProbe marks a node's test of whether the BMC stores its entries. Its value is random.
)

// maxValue is the largest value that fits in a record's five value bytes.
const maxValue = 1<<40 - 1

// voteKey is a truncated hash that identifies a cluster and an epoch.
type voteKey [7]byte

func keyOf(cluster string, e vote.Epoch) voteKey {
	sum := sha256.Sum256(fmt.Appendf(nil, "picket vote %s %s", cluster, e))
	return voteKey(sum[:])
}

// recordBody is an entry without its ID, which the BMC assigns and may change.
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

// linkedEntry is an entry of recordType together with the entry that preceded it. prev is zero for the oldest
// entry in the log.
type linkedEntry struct{ prev, entry ipmi.Record }

// voteState is the state of one vote according to an event log.
type voteState struct {
	offer     *linkedEntry // nil if there is no valid offer, in which case claim is nil too
	claim     *recordBody  // the first claim after the offer
	withdrawn bool
	used      bool // the log has a claim or a withdrawal, with or without an offer
}

func (v voteState) isOffered() bool { return v.offer != nil && !v.withdrawn }

// evaluateVote derives the state of a vote from the entries. An offer is valid only directly after the entry
// that it names, because a duplicate that is stored later could outlive the first claim.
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
