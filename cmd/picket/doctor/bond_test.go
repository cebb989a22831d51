package doctor

import (
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestRedundantBondNeedsNoSecondLink(t *testing.T) {
	f := healthyFacts()
	f.Links = f.Links[:1]
	f.Links[0].BondPorts = 2
	for _, x := range EvaluateFacts(f) {
		if x.Level != OK {
			t.Errorf("unexpected finding: %+v", x)
		}
	}
}

func TestCountBondPorts(t *testing.T) {
	port := func(master int, flags uint32) netlink.Link {
		return &netlink.Device{LinkAttrs: netlink.LinkAttrs{MasterIndex: master, RawFlags: flags}}
	}
	links := []netlink.Link{
		&netlink.Bond{LinkAttrs: netlink.LinkAttrs{Name: "bond0", Index: 1}},
		port(1, unix.IFF_LOWER_UP), port(1, unix.IFF_LOWER_UP), port(1, unix.IFF_UP),
		&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0", Index: 2}},
		port(2, unix.IFF_LOWER_UP), port(2, unix.IFF_LOWER_UP),
	}
	for name, want := range map[string]int{"bond0": 2, "br0": 0, "eth9": 0} {
		if got := countBondPorts(links, name); got != want {
			t.Errorf("countBondPorts(%s) = %d, want %d", name, got, want)
		}
	}
}
