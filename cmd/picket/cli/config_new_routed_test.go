package cli

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestStarterConfigWithHostPrefix checks that a machine with a /32 address is not told to find an unused address in it.
func TestStarterConfigWithHostPrefix(t *testing.T) {
	for _, address := range []string{"192.0.2.11", "192.0.2.200"} {
		_, err := starterConfig(control.Status{}, starterOptions{subnets: []subnet{{"eth0", netip.MustParsePrefix("192.0.2.11/32")}}, address: address})
		if err == nil || strings.Contains(err.Error(), "192.0.2.11/32") || !strings.Contains(err.Error(), "announce") {
			t.Errorf("%s: %v", address, err)
		}
	}
}
