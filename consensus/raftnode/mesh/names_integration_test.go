//go:build integration

package mesh

import (
	"net/netip"
	"testing"

	"github.com/picket-ha/picket/integration/testns"
)

// TestAlternativeInterfaceName checks that a link can refer to its NIC by an alternative name.
func TestAlternativeInterfaceName(t *testing.T) {
	ns := testns.New(t)
	lo, err := ns.Link.LinkByName("lo")
	if err == nil {
		err = ns.Link.LinkAddAltName(lo, "beats0")
	}
	if err != nil {
		t.Fatal(err)
	}
	l := Link{Interface: "beats0", Addr: netip.MustParseAddr("127.0.0.1")}
	err = ns.Do(func() error {
		_, subnet, err := lookupNIC(l)
		if subnet != netip.MustParsePrefix("127.0.0.0/8") {
			t.Errorf("subnet %v", subnet)
		}
		l.Interface = "beats1"
		if _, _, wrong := lookupNIC(l); wrong == nil {
			t.Error("lookupNIC found the nonexistent interface beats1")
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
