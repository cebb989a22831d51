package sel

import (
	"context"
	"errors"
	"fmt"

	"github.com/picket-ha/picket/fencing/ipmi"
)

// tries bounds how often a call begins again because the log changed under it.
const tries = 4

// errMoved says that an entry is not where it was: the log was cleared, wrapped around or renumbered.
var errMoved = errors.New("an event log entry has moved")

// reader remembers how far a log was read, also where a context ended meanwhile.
type reader struct {
	log   *ipmi.EventLog
	last  ipmi.Record // zero if none was read
	marks []mark
}

// read reads to the end of the log, and says how a vote stands. That its offer is in its place afterwards shows that
// nothing behind it was lost or passed over.
func (r *reader) read(ctx context.Context, k key) (standing, error) {
	for range tries {
		err := r.readOn(ctx)
		v := judge(r.marks, k)
		if err == nil && v.offer != nil {
			_, err = r.reread(ctx, v.offer.before)
			if err == nil {
				_, err = r.reread(ctx, v.offer.entry)
			}
		}
		if err == nil {
			return v, nil
		}
		if !errors.Is(err, errMoved) && !errors.Is(err, ipmi.ErrNoEntry) {
			return standing{}, err
		}
		r.last, r.marks = ipmi.Record{}, nil
	}
	return standing{}, fmt.Errorf("the event log of %s changes faster than it can be read; find out what fills it with: ipmitool sel list",
		r.log)
}

// readOn reads what follows the last entry that was read. Ids say nothing of the order: each entry names the next.
func (r *reader) readOn(ctx context.Context) (err error) {
	id, fresh := uint16(ipmi.FirstEntryID), r.last == ipmi.Record{}
	if !fresh {
		if id, err = r.reread(ctx, r.last); err != nil {
			return err
		}
	}
	for n := 0; id != ipmi.LastEntryID; n++ {
		e, next, err := r.log.Entry(ctx, id)
		switch {
		case fresh && n == 0 && errors.Is(err, ipmi.ErrNoEntry): // it is empty
			return nil
		case err != nil:
			return err
		case n == ipmi.LastEntryID: // its entries name each other in a ring
			return errMoved
		case bodyOf(e)[0] == recordType:
			r.marks = append(r.marks, mark{r.last, e})
		}
		r.last, id = e, next
	}
	return nil
}

// reread sees that an entry is where it was, and returns the id of the next.
func (r *reader) reread(ctx context.Context, was ipmi.Record) (uint16, error) {
	e, next, err := r.log.Entry(ctx, was.ID())
	if err == nil && e != was {
		err = errMoved
	}
	return next, err
}
