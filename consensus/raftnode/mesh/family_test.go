package mesh

import (
	"fmt"
	"net/netip"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/goleak"

	"github.com/picket-ha/picket/consensus/raftnode/internal/memnet"
)

// familyEnv is the environment variable through which TestFamilies selects the IP versions of the lab's two
// links: 44, 66, or 46 for one of each. If it is unset, both links use IPv4.
const familyEnv = "PICKET_MESH_FAMILY"

// linkAddr returns a node's address on a link, 127.78.LINK.NODE or fd00:78:LINK::NODE, and its prefix length.
func linkAddr(link, node int) (netip.Addr, int) {
	if f := os.Getenv(familyEnv); f != "" && f[link] == '6' {
		return netip.MustParseAddr(fmt.Sprintf("fd00:78:%d::%d", link, node)), 64
	}
	return netip.AddrFrom4([4]byte{127, 78, byte(link), byte(node)}), 24
}

func TestMain(m *testing.M) {
	if f := os.Getenv(familyEnv); f != "" {
		if err := setUpLoopback(); err != nil {
			fmt.Fprintln(os.Stderr, "loopback of the test's namespace:", err)
			os.Exit(1)
		}
	}
	goleak.VerifyTestMain(m)
}

// setUpLoopback brings up the loopback interface of a new network namespace and adds the lab's IPv6 addresses.
func setUpLoopback() error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		return err
	}
	for link := range 2 {
		for node := range 4 {
			a, err := netlink.ParseAddr(fmt.Sprintf("fd00:78:%d::%d/64", link, node))
			if err != nil {
				return err
			}
			if err := netlink.AddrAdd(lo, a); err != nil {
				return err
			}
		}
	}
	return nil
}

// withNetwork runs a test whose outcome depends on timeouts. It runs in virtual time on an in-memory network, so load
// cannot change the outcome. Only under TestFamilies does it use real sockets, and network is then nil.
func withNetwork(t *testing.T, test func(t *testing.T, network *memnet.Network)) {
	t.Helper()
	if os.Getenv(familyEnv) != "" {
		test(t, nil)
		return
	}
	synctest.Test(t, func(t *testing.T) {
		// The clock stops when the test ends, so let goroutines that are still asleep finish first.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t, memnet.New())
	})
}
