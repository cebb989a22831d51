package sel

import (
	"context"
	"errors"
	"fmt"

	"github.com/picket-ha/picket/fencing/ipmi"
)

// maxAttempts bounds how often an operation restarts because the event log changed while it was running.
const maxAttempts = 4

// errEntryMoved means that an entry is no longer under its ID, because the log was cleared, wrapped around or
// was renumbered.
var errEntryMoved = errors.New("an event log entry has moved")

// logReader reads an event log incrementally. It keeps its position between calls, even if a call's context
// ended.
type logReader struct {
	log  *ipmi.EventLog
	last ipmi.Record // last entry read; zero if none
	// entries holds the entries of recordType that have been read, oldest first.
	entries []linkedEntry
}

// readVote reads to the end of the log and returns the state of a vote. It then verifies that the offer is
// still in place, which shows that no later entry was lost or skipped. If an entry has moved, it reads the
// whole log again.
func (r *logReader) readVote(ctx context.Context, k voteKey) (voteState, error) {
	for range maxAttempts {
		err := r.readNewEntries(ctx)
		v := evaluateVote(r.entries, k)
		if err == nil && v.offer != nil {
			_, err = r.verifyEntry(ctx, v.offer.prev)
			if err == nil {
				_, err = r.verifyEntry(ctx, v.offer.entry)
			}
		}
		if err == nil {
			return v, nil
		}
		if !errors.Is(err, errEntryMoved) && !errors.Is(err, ipmi.ErrNoEntry) {
			return voteState{}, err
		}
		r.last, r.entries = ipmi.Record{}, nil
	}
	return voteState{}, fmt.Errorf("the event log of %s changes faster than it can be read; find out what fills it with: ipmitool sel list",
		r.log)
}

// readNewEntries reads the entries that follow the last one read. IDs do not reflect the order, so it follows
// the next ID that comes with each entry.
func (r *logReader) readNewEntries(ctx context.Context) (err error) {
	id, fromStart := uint16(ipmi.FirstEntryID), r.last == ipmi.Record{}
	if !fromStart {
		if id, err = r.verifyEntry(ctx, r.last); err != nil {
			return err
		}
	}
	for n := 0; id != ipmi.LastEntryID; n++ {
		e, next, err := r.log.Entry(ctx, id)
		switch {
		case fromStart && n == 0 && errors.Is(err, ipmi.ErrNoEntry): // The log is empty.
			return nil
		case err != nil:
			return err
		case n == ipmi.LastEntryID: // The next IDs form a cycle.
			return errEntryMoved
		case bodyOf(e)[0] == recordType:
			r.entries = append(r.entries, linkedEntry{r.last, e})
		}
		r.last, id = e, next
	}
	return nil
}

// verifyEntry checks that an entry is still stored under the same ID, and returns the ID of the next entry.
func (r *logReader) verifyEntry(ctx context.Context, expected ipmi.Record) (uint16, error) {
	e, next, err := r.log.Entry(ctx, expected.ID())
	if err == nil && e != expected {
		err = errEntryMoved
	}
	return next, err
}
