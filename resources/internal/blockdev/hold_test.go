package blockdev

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/reservation"
)

func TestCheckHold(t *testing.T) {
	withoutPaths := &reservation.Hold{Find: func() ([]reservation.Disk, error) { return []reservation.Disk{{Name: "dm-0"}}, nil }}
	for name, c := range map[string]struct {
		unreadableFor              time.Duration
		then                       error
		fails, unsure, neverCounts bool
	}{
		"the paths return in time":                  {unreadableFor: 8 * time.Second},
		"the paths stay away":                       {unreadableFor: time.Hour, fails: true, unsure: true},
		"another node has taken the disk meanwhile": {unreadableFor: time.Second, then: reservation.NewerKeyError{}, fails: true},
		"one path has no key":                       {then: reservation.ErrPathUnregistered, fails: true, unsure: true, neverCounts: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			began := time.Now()
			err := CheckHold(ctx, "/data", func(ctx context.Context) error {
				if time.Since(began) < c.unreadableFor {
					return withoutPaths.Check(ctx)
				}
				return c.then
			})
			if (err != nil) != c.fails || errors.Is(err, resources.ErrUnsure) != c.unsure || errors.Is(err, resources.ErrNotAsked) != c.neverCounts {
				t.Errorf("%s: got %#v", name, err)
			}
		})
	}
}
