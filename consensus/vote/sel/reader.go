package sel

import (
	"context"
	"errors"
	"fmt"

	"github.com/picket-ha/picket/fencing/ipmi"
)

// maxAttempts bounds how often a call begins again because the log changed under it.
const maxAttempts = 4

// errEntryMoved says that an entry is not where it was: the log was cleared, wrapped around or renumbered.
var errEntryMoved = errors.New("an event log entry has moved")

// logReader remembers how far a log was read, also where a context ended meanwhile.
type logReader struct {
	log     *ipmi.EventLog
	last    ipmi.Record // zero if none was read
	entries []linkedEntry
}

// readVote reads to the end of the log, and says how a vote stands. That its offer is in its place afterwards shows that
// nothing behind it was lost or passed over.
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

// readNewEntries reads what follows the last entry that was read. Ids say nothing of the order: each entry names the next.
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
		case fromStart && n == 0 && errors.Is(err, ipmi.ErrNoEntry): // it is empty
			return nil
		case err != nil:
			return err
		case n == ipmi.LastEntryID: // its entries name each other in a ring
			return errEntryMoved
		case bodyOf(e)[0] == recordType:
			r.entries = append(r.entries, linkedEntry{r.last, e})
		}
		r.last, id = e, next
	}
	return nil
}

// verifyEntry sees that an entry is where it was, and returns the id of the next.
func (r *logReader) verifyEntry(ctx context.Context, expected ipmi.Record) (uint16, error) {
	e, next, err := r.log.Entry(ctx, expected.ID())
	if err == nil && e != expected {
		err = errEntryMoved
	}
	return next, err
}
