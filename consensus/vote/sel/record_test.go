package sel

import (
	"testing"

	"github.com/picket-ha/picket/fencing/ipmi"
)

// FuzzLog checks that a vote that was taken never becomes available to another node, however many of its oldest
// entries the log loses. Each input byte appends one entry.
func FuzzLog(f *testing.F) {
	f.Add([]byte{0, 1, 2, 3, 4})
	f.Add([]byte{0, 1, 1, 3, 0, 1, 2, 5, 255})
	k := keyOf("c0ffee", epoch)
	f.Fuzz(func(t *testing.T, script []byte) {
		log := []recordBody{newBody(kindProbe, k, maxValue)}
		from := func(oldest int) voteState {
			var entries []linkedEntry
			var last ipmi.Record
			for _, b := range log[oldest:] {
				entries, last = append(entries, linkedEntry{last, b.record()}), b.record()
			}
			return evaluateVote(entries, k)
		}
		var offer recordBody
		for i, c := range script[:min(len(script), 64)] {
			// Create the offer as Offer does. Later offers are duplicates of it.
			if c%6 == 1 && offer == (recordBody{}) && !from(0).used {
				offer = newBody(kindOffer, k, log[i].digest())
			}
			v := uint64(i)
			log = append(log, []recordBody{{2, byte(i)}, offer, newBody(kindClaim, k, v), newBody(kindClaim+1, k, v),
				newBody(kindWithdrawal, k, v), newBody(recordKind(c), k, v)}[c%6])
		}
		whole := from(0)
		for i := range log {
			v := from(i)
			if v.claim != nil && v.claim.kind()-kindClaim > 1 {
				t.Fatalf("the claim belongs to neither node: %x", *v.claim)
			}
			if v.isOffered() && (!whole.isOffered() || (v.claim == nil) != (whole.claim == nil) || v.claim != nil && *v.claim != *whole.claim) {
				t.Fatalf("without its %d oldest entries the event log yields %+v, but the full log yields %+v", i, v, whole)
			}
		}
	})
}
