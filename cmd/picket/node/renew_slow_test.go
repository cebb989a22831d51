//go:build integration && slow

package node

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestClockSkew: one node's clock is wrong; the cluster runs, and every node's status says which, by how much,
// and how to mend it.
func TestClockSkew(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.found("prod")
	y.join(y.boxes[1])
	y.tune = func(o *Options) { o.Now = func() time.Time { return time.Now().Add(-3 * time.Hour) } }
	y.join(y.boxes[2])
	y.settled(3)
	for _, b := range y.boxes {
		eventually(t, patience, b.name+" names the wrong clock", func() bool {
			c := b.condition("CLOCK_SKEW")
			ok := strings.Contains(c, "the clock of node3 is 3 hours behind the leader's") || strings.Contains(c, "2 hours behind")
			if y.leader() == y.boxes[2] { // then all the others are ahead
				ok = strings.Contains(c, "hours ahead of the leader's")
			}
			return ok && strings.Contains(c, "timedatectl")
		})
	}
	var st control.Status
	st, err := y.boxes[0].cli.Status(t.Context())
	if err != nil || st.State != control.StateDegraded {
		t.Errorf("the state is %s: %v", st.State, err)
	}
}
