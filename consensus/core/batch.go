package core

import "github.com/picket-ha/picket/consensus/state"

// Batch delivers several events in one step. They are handled in order, and the components are then stepped once, so
// that the cost of looking at every group is not paid for each event. The events must all be of one of the types
// Proposed, Received and RunDone.
type Batch []Event

// AppliedBatch is like Batch for log entries. Each of them holds a state, which is too large to be copied into an interface.
type AppliedBatch []Applied

func (Batch) event()        {}
func (AppliedBatch) event() {}

// ApplyEntries applies the first entries of a nonempty list with state.ApplyBatch. They were created in the given term,
// and their log indexes begin at index. It returns one event for each entry that it has applied. All of these hold the
// state after the last of them, so they must be delivered in one step (see BatchOf).
func ApplyEntries(s state.State, index, term uint64, entries []state.Entry) []Applied {
	// Every node must see the state after an entry at which checksums are compared.
	checksumAt := max(index, (s.Index/checksumIndexInterval+1)*checksumIndexInterval)
	next, results := state.ApplyBatch(s, index, entries[:min(uint64(len(entries)), checksumAt-index+1)])
	out := make([]Applied, len(results))
	for i, r := range results {
		out[i] = Applied{Index: index + uint64(i), Term: term, Entry: entries[i], Result: r, State: next}
	}
	return out
}

// BatchOf returns an event that delivers all of the given events in one step.
func BatchOf[E Event](events []E) Event {
	if len(events) == 1 {
		return events[0]
	}
	if applied, ok := any(events).([]Applied); ok {
		return AppliedBatch(applied)
	}
	b := make(Batch, len(events))
	for i, e := range events {
		b[i] = e
	}
	return b
}

// MayBundle reports whether a message may travel together with others to the same node, which receives them as a
// Batch. That applies to the messages of which there is one for each group, once every node understands bundles.
func (c *Core) MayBundle(m Message) bool {
	return (m.Report != nil || m.Ready != nil) && c.st.FormatEnabled(9)
}
