package blockdev

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/reservation"
)

// holdRetryDelay is the pause between two attempts to read a reservation.
const holdRetryDelay = 500 * time.Millisecond

// CheckHold is the health check of a reservation. check is [reservation.Hold.Check], and name says what is reserved.
//
// Reservations are read through the individual paths, which all fail for a while when a storage system changes controllers. Multipath
// queues the service's requests meanwhile, so this check waits too, and then ends like one that has timed out.
func CheckHold(ctx context.Context, name string, check func(context.Context) error) error {
	for {
		err := check(ctx)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, reservation.ErrPathUnregistered): // The path may be unused, and a restart would fail because of it.
			return markedError{fmt.Errorf("%s: %w", name, err), resources.ErrNotAsked}
		case !errors.Is(err, reservation.ErrUnreadable):
			return fmt.Errorf("this node no longer has exclusive access to %s: %w", name, err)
		}
		if !bounded.Sleep(ctx, holdRetryDelay) {
			return unsure(fmt.Errorf("cannot read the reservation of %s: %w", name, err))
		}
	}
}
