//go:build integration

package addrfilter

import (
	"errors"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/deadline"
)

const patience = 20 * time.Second

var (
	vip4, vip6 = netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("fd00::100")
	vips       = []netip.Addr{vip4, vip6}
)

// network is a node that has the virtual IPs, and a client. The test's goroutine runs in the node's namespace.
type network struct {
	t            testing.TB
	node, client *testns.NS
	eth0         *prober
}

// enterNamespace moves the calling goroutine into a new network namespace for the rest of the test.
func enterNamespace(t testing.TB) *testns.NS {
	ns := testns.New(t)
	runtime.LockOSThread()
	original, err := netns.Get()
	must(t, err)
	must(t, netns.Set(ns.Handle))
	t.Cleanup(func() {
		must(t, errors.Join(netns.Set(original), original.Close()))
		runtime.UnlockOSThread()
	})
	if err := checkSupport(); err != nil {
		t.Skipf("needs root and tcx: %v", err)
	}
	return ns
}

func newNetwork(t testing.TB) *network {
	n := &network{t: t, client: testns.New(t), node: enterNamespace(t)}
	n.eth0 = n.connect("eth0", "0")
	n.addVIPs()
	n.awaitAnswers()
	return n
}

// connect adds a link between the node and the client, and returns a prober for the node's end.
func (n *network) connect(name, subnet string) *prober {
	v4, v6 := "10.0."+subnet+".", "fd00:"+subnet+"::"
	testns.Veth(n.t, n.node, name, v4+"1/24", n.client, name, v4+"2/24")
	run(n.t, "ip", "addr", "add", v6+"1/64", "dev", name, "nodad")
	p := &prober{
		From: host{IPv4: netip.MustParseAddr(v4 + "2"), IPv6: netip.MustParseAddr(v6 + "2")},
		To:   host{IPv4: netip.MustParseAddr(v4 + "1"), IPv6: netip.MustParseAddr(v6 + "1"), MAC: n.link(name).HardwareAddr},
	}
	must(n.t, n.client.Do(func() error {
		run(n.t, "ip", "addr", "add", v6+"2/64", "dev", name, "nodad")
		nic, err := net.InterfaceByName(name)
		if err == nil {
			p.From.MAC = nic.HardwareAddr
			p.conn, err = packet.Listen(nic, packet.Raw, unix.ETH_P_ALL, nil)
		}
		return err
	}))
	n.t.Cleanup(func() { p.conn.Close() })
	return p
}

func (n *network) addVIPs() {
	run(n.t, "ip", "addr", "replace", vip4.String()+"/24", "dev", "eth0")
	run(n.t, "ip", "addr", "replace", vip6.String()+"/64", "dev", "eth0", "nodad", "preferred_lft", "0")
}

func (n *network) link(name string) *netlink.LinkAttrs {
	l, err := n.node.Link.LinkByName(name)
	must(n.t, err)
	return l.Attrs()
}

// probe returns the answers for the virtual IPs, as soon as the link works.
func (n *network) probe(p *prober) (answers map[netip.Addr]answer) {
	n.t.Helper()
	wait.Until(n.t, patience, "the node answers for its own address", func() bool {
		var err error
		answers, err = p.Probe()
		return err == nil
	})
	return answers
}

func (n *network) awaitAnswers() {
	n.t.Helper()
	wait.Until(n.t, patience, "the virtual IPs answer", func() bool {
		a, all := n.probe(n.eth0), answer{Neighbour: true, Echo: true}
		return a[vip4] == all && a[vip6] == all
	})
}

func (n *network) isSilent(p *prober) bool {
	a := n.probe(p)
	return !a[vip4].Any() && !a[vip6].Any()
}

func (n *network) assertSilent(when string) {
	n.t.Helper()
	if !n.isSilent(n.eth0) {
		n.t.Fatalf("%s: a blocked address answers", when)
	}
}

func open(t testing.TB) *Filter {
	t.Helper()
	f, err := Open(t.Context())
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

// blocks returns blocks of both virtual IPs, with times relative to now.
func blocks(from, until time.Duration) []Block {
	now := deadline.Now()
	return []Block{{vip4, now + from, now + until}, {vip6, now + from, now + until}}
}

func run(t testing.TB, program string, args ...string) {
	t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		t.Skipf("needs %s: make test provides it", program)
	}
	if err != nil {
		t.Fatalf("%s %v: %v: %s", program, args, err, out)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
