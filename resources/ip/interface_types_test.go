//go:build integration

package ip

import (
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/integration/wait"
)

// addLink adds an interface, or skips the test if the kernel does not support its type.
func (r *testNode) addLink(l netlink.Link) {
	r.t.Helper()
	if err := r.nl.LinkAdd(l); err != nil {
		r.t.Skipf("this kernel cannot create a %s link: %v", l.Type(), err)
	}
}

func (r *testNode) addAltName(name, other string) {
	r.t.Helper()
	r.must(r.nl.LinkAddAltName(r.dev(name), other))
}

// TestInterfaceTypes checks that an address can be started, monitored, restored and moved on each type of
// interface, and by an alternative interface name.
func TestInterfaceTypes(t *testing.T) {
	t.Parallel()
	vlan := func(name string) func(r *testNode) {
		return func(r *testNode) {
			on := netlink.LinkAttrs{Name: name, ParentIndex: r.dev("eth0").Attrs().Index}
			r.addLink(&netlink.Vlan{LinkAttrs: on, VlanId: 60})
			r.up(name)
		}
	}
	for _, c := range []struct {
		name, on string
		make     func(r *testNode) // sets up the interface on each node
		far      func(r *testNode) // sets up the client, if it needs a matching interface
	}{
		{name: "alternative name", on: "svc0", make: func(r *testNode) { r.addAltName("eth0", "svc0") }},
		{name: "former name", on: "eth0", make: func(r *testNode) { r.rename("eth0", "lan0"); r.addAltName("lan0", "eth0") }},
		{name: "bridge", on: "br0", make: func(r *testNode) {
			r.addLink(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0"}})
			r.must(r.nl.LinkSetMaster(r.dev("eth0"), r.dev("br0")))
			r.up("br0")
		}},
		{name: "bond", on: "bond0", make: func(r *testNode) {
			b := netlink.NewLinkBond(netlink.LinkAttrs{Name: "bond0"})
			b.Mode, b.Miimon = netlink.BOND_MODE_ACTIVE_BACKUP, 10
			r.addLink(b)
			r.down("eth0")
			r.must(r.nl.LinkSetMaster(r.dev("eth0"), r.dev("bond0")))
			r.up("bond0")
		}},
		{name: "macvlan", on: "svc0", make: func(r *testNode) {
			on := netlink.LinkAttrs{Name: "svc0", ParentIndex: r.dev("eth0").Attrs().Index}
			r.addLink(&netlink.Macvlan{LinkAttrs: on, Mode: netlink.MACVLAN_MODE_BRIDGE})
			r.up("svc0")
		}},
		{name: "VLAN", on: "eth0.60", make: vlan("eth0.60"), far: vlan("eth0.60")},
		{name: "VLAN with a name", on: "vlan60", make: vlan("vlan60"), far: vlan("vlan60")},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t)
			c.make(l.n1)
			c.make(l.n2)
			if c.far != nil {
				l.client.removeAddr("eth0", "192.168.60.9/24")
				c.far(l.client)
				l.client.addAddr(c.on, "192.168.60.9/24", "")
			}
			for _, r := range []*testNode{l.n1, l.n2} {
				wait.Until(t, 5*time.Second, "carrier", func() bool { return r.dev(c.on).Attrs().OperState == netlink.OperUp })
				serveTCP(r)
				a := r.newAddress(Options{Interface: c.on})
				if o := a.Examine(t.Context()); o != nil {
					t.Errorf("examined: %+v", o)
				}
				mustStart(t, a)
				wait.Until(t, 5*time.Second, "a connection", func() bool { return canConnect(l.client, "192.168.60.200") })
				r.removeAddr(c.on, "192.168.60.200/24")
				if err := a.Monitor(t.Context()); err != nil {
					t.Error(err)
				}
				wait.Until(t, 5*time.Second, "a connection", func() bool { return canConnect(l.client, "192.168.60.200") })
				mustStop(t, a)
				if got := r.addrs(c.on); len(got) != 0 {
					t.Errorf("addresses after Stop = %q, want none", got)
				}
			}
		})
	}
}

// TestDummy checks an address on a dummy interface, which has no neighbors. Such an address is for local
// programs or for routed traffic.
func TestDummy(t *testing.T) {
	r := newTestNode(t)
	r.addLink(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Name: "svc0"}})
	r.up("svc0")
	a := r.newAddress(Options{Interface: "svc0"})
	mustStart(t, a)
	r.removeAddr("svc0", "192.168.60.200/24")
	if err := a.Monitor(t.Context()); err != nil || !r.hasAddr("svc0", "192.168.60.200/24") {
		t.Errorf("%v: %q", err, r.addrs("svc0"))
	}
	mustStop(t, a)
}

// TestBridgePort checks that Start and Examine reject a bridge port, which never receives ARP replies, and that
// Start accepts it once the bridge has an address in the subnet.
func TestBridgePort(t *testing.T) {
	l := newLab(t)
	l.n1.addLink(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0"}})
	l.n1.must(l.n1.nl.LinkSetMaster(l.n1.dev("eth0"), l.n1.dev("br0")))
	l.n1.up("br0")
	const want = "eth0 is a port of br0, so an address on it would be unreachable: set 'interface: br0' in the cluster configuration"
	a := l.n1.newAddress(Options{})
	wantErr(t, a.Start(t.Context(), 1, false), want)
	mustStop(t, a)
	if o := a.Examine(t.Context()); o == nil || o.Text != want || !o.Sure {
		t.Errorf("examined: %+v", o)
	}
	l.n1.addAddr("br0", ownAddr, "")
	serveTCP(l.n1)
	mustStart(t, a)
	wait.Until(t, 5*time.Second, "a connection", func() bool { return canConnect(l.client, "192.168.60.200") })
	mustStop(t, a)
}
