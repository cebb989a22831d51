//go:build integration

package ipmi

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/integration/bmcsim"
)

// TestIPv6 checks that a BMC can be reached at an IPv6 address.
func TestIPv6(t *testing.T) {
	pc, err := net.ListenPacket("udp", "[::1]:0")
	if err != nil {
		t.Skip("needs IPv6 on loopback: ", err)
	}
	r := newFixture(t, func(_ *state.IPMIOpts, b *bmcsim.Options) { b.Conn = pc })
	rep := r.power(fencing.OpOff, time.Minute, openGate)
	r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down")
	if want := "ipmi [::1]:"; !strings.HasPrefix(r.dev.Describe(), want) || !strings.HasSuffix(r.dev.Describe(), " as admin") {
		t.Errorf("describe %q", r.dev.Describe())
	}
}
