package machine

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

type fakeExpiringAddress struct {
	fakeResource
	inherited, extended int
}

func (a *fakeExpiringAddress) Inherit() { a.inherited++ }
func (a *fakeExpiringAddress) Extend()  { a.extended++ }

// TestInheritedAddressGetsGrants checks that a recorded address gets the grants of its group, and no others, without a start.
func TestInheritedAddressGetsGrants(t *testing.T) {
	r, a := newResourcesTest(t).node, &fakeExpiringAddress{}
	x := r.instances["ip:192.168.60.200"]
	x.resource, x.config.IP.Lifetime = a, 3*time.Second
	r.Inherit([]core.RunEntry{{Group: "web", Epoch: 7, Held: []state.ResourceConfig{x.config}}})
	r.forgetRemoved() // The node has not applied the configuration yet.
	if r.Extend(time.Hour, []ids.Group{"db"}); a.inherited != 1 || a.extended != 0 || r.grantedUntil(x) != 0 {
		t.Errorf("after another group's grant: %+v, granted until %v", a, r.grantedUntil(x))
	}
	if r.Extend(time.Minute, []ids.Group{"web"}); a.extended != 1 || r.grantedUntil(x) != time.Minute {
		t.Errorf("after its group's grant: %+v, granted until %v", a, r.grantedUntil(x))
	}
}
