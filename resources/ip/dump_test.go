package ip

import (
	"errors"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/resources"
)

// TestCompleteDump checks that a partial list is never returned, and that constant changes are not a definite failure.
func TestCompleteDump(t *testing.T) {
	interrupted := func(times int) func() ([]int, error) {
		return func() ([]int, error) {
			if times == 0 {
				return []int{1, 2}, nil
			}
			times--
			return []int{1}, netlink.ErrDumpInterrupted
		}
	}
	if list, err := completeDump(interrupted(maxDumpAttempts - 1)); len(list) != 2 || err != nil {
		t.Errorf("got %v, %v, want the list of the last attempt", list, err)
	}
	if list, err := completeDump(interrupted(maxDumpAttempts)); list != nil || !errors.Is(err, resources.ErrUnsure) {
		t.Errorf("got %v, %v, want ErrUnsure", list, err)
	}
}
