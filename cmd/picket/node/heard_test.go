//go:build integration

package node

import (
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestHeard: each node can tell another whether it has heard a third one since it began.
func TestHeard(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.settled(3)
	n, other := y.boxes[0].running(), y.boxes[1]
	for name, want := range map[string]string{y.boxes[2].name: "yes", "nobody": "no"} {
		eventually(t, patience, name+": "+want, func() bool {
			got, err := n.calls.CallIdempotent(within(t, patience), ids.Node(other.name), "heard-ever", []byte(name))
			return err == nil && string(got) == want
		})
	}
}
