package core

import (
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Batch delivers several events in one step. They are handled in order, and the components are then stepped once, so
// that the cost of looking at every group is not paid for each event. The events must all be of one of the types
// Beat, Proposed, Received and RunDone.
type Batch []Event

// AppliedBatch is like Batch for consecutive log entries of one term. It stands for one Applied event for each entry, and all of
// these hold the state after the last entry.
type AppliedBatch struct {
	Index, Term uint64 // Index is that of the first entry
	Entries     []state.Entry
	Results     []state.Result
	State       state.State
	// checksums holds the checksums that are due within the batch. Every node divides the log differently, and the states in
	// between no longer exist.
	checksums []Checksum
}

func (Batch) event()        {}
func (AppliedBatch) event() {}

// ApplyEntries applies the first entries of a nonempty list with state.ApplyBatch, and returns the event for those that it
// has applied. They were created in the given term, and their log indexes begin at index.
func ApplyEntries(s state.State, index, term uint64, entries []state.Entry) AppliedBatch {
	b, before := AppliedBatch{Index: index, Term: term}, s.Index
	b.State, b.Results = state.ApplyBatch(s, index, entries, func(s *state.State) {
		if isChecksumDue(before, s.Index) {
			b.checksums = append(b.checksums, checksumOf(s))
		}
		before = s.Index
	})
	b.Entries = entries[:len(b.Results)]
	return b
}

// SkipEntry returns the event for a committed entry that is refused for the given reason although state.Apply would accept it.
func SkipEntry(s state.State, index, term uint64, e state.Entry, why reason.Reason) AppliedBatch {
	b := AppliedBatch{Index: index, Term: term, Entries: []state.Entry{e}, Results: []state.Result{{Refused: why}}, State: s}
	b.State.Index = index
	if isChecksumDue(s.Index, index) {
		b.checksums = []Checksum{checksumOf(&b.State)}
	}
	return b
}

// At returns the event for the entry at position i of the batch.
func (b *AppliedBatch) At(i int) Applied {
	return Applied{Index: b.Index + uint64(i), Term: b.Term, Entry: b.Entries[i], Result: b.Results[i], State: b.State}
}

// BatchOf returns an event that delivers all of the given events in one step.
func BatchOf[E Event](events []E) Event {
	if len(events) == 1 {
		return events[0]
	}
	b := make(Batch, len(events))
	for i, e := range events {
		b[i] = e
	}
	return b
}

// MayBundle reports whether the message may travel together with others to the same node, which receives them as a
// Batch. That applies to the messages of which there is one for each group.
func (m Message) MayBundle() bool { return m.Report != nil || m.Ready != nil }
