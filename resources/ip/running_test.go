//go:build integration

package ip

import (
	"net/netip"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/resources/kind"
)

// TestIsPresent checks that an address added by another program is found on any interface except lo, and with
// any prefix length.
func TestIsPresent(t *testing.T) {
	a, b := testns.New(t), testns.New(t)
	testns.Veth(t, a, "eth0", "10.0.0.1/24", b, "eth0", "10.0.0.2/24")
	a.AddrAdd(t, "eth0", "10.0.0.200/32")
	a.AddrAdd(t, "lo", "10.0.0.201/32")
	err := a.Do(func() error {
		for addr, want := range map[string]bool{"10.0.0.200/24": true, "10.0.0.201/24": false, "10.0.0.2/24": false} {
			c := state.ResourceConfig{IP: &state.IPResource{Prefix: netip.MustParsePrefix(addr), Interface: "eth7"}}
			if got, err := isPresent(t.Context(), c, kind.Node{}); got != want || err != nil {
				t.Errorf("isPresent(%s) = %v, want %v (error: %v)", addr, got, want, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
