// Package testns gives tests private network namespaces that are connected by veth pairs, and can rerun a test
// in new namespaces. It changes nothing outside these namespaces.
package testns

import (
	"net"
	"runtime"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// NS is a network namespace that exists until the test ends.
type NS struct {
	Handle netns.NsHandle
	Link   *netlink.Handle
}

// New creates a network namespace in which only the loopback interface is up. It skips the test if the process
// lacks the required privilege.
func New(t testing.TB) *NS {
	t.Helper()
	runtime.LockOSThread()
	original, err := netns.Get()
	if err != nil {
		runtime.UnlockOSThread()
		t.Skipf("needs network namespaces: %v", err)
	}
	defer original.Close()
	created, err := netns.New()
	if err != nil {
		runtime.UnlockOSThread()
		t.Skipf("needs network namespaces (root, or unshare -Urn): %v", err)
	}
	if err := netns.Set(original); err != nil {
		// The thread stays locked, so the runtime discards it when this goroutine exits.
		t.Fatalf("cannot return to the first namespace: %v", err)
	}
	runtime.UnlockOSThread()
	h, err := netlink.NewHandleAt(created, unix.NETLINK_ROUTE)
	if err != nil {
		t.Fatal(err)
	}
	n := &NS{Handle: created, Link: h}
	t.Cleanup(func() {
		h.Close()
		_ = created.Close()
	})
	n.Up(t, "lo")
	return n
}

// Do runs f on a thread that has entered the namespace.
func (n *NS) Do(f func() error) error {
	runtime.LockOSThread()
	original, err := netns.Get()
	if err != nil {
		return err
	}
	defer original.Close()
	if err := netns.Set(n.Handle); err != nil {
		return err
	}
	err = f()
	if restoreErr := netns.Set(original); restoreErr != nil {
		return restoreErr // leave the thread locked, because it is in the wrong namespace
	}
	runtime.UnlockOSThread()
	return err
}

// Veth connects two namespaces with a veth pair, assigns the given names and addresses to its ends, and brings
// both up.
func Veth(t testing.TB, a *NS, aName, aAddr string, b *NS, bName, bAddr string) {
	t.Helper()
	err := a.Link.LinkAdd(&netlink.Veth{
		LinkAttrs:     netlink.LinkAttrs{Name: aName},
		PeerName:      bName,
		PeerNamespace: netlink.NsFd(int(b.Handle)),
	})
	if err != nil {
		t.Skipf("needs veth: %v", err)
	}
	a.AddrAdd(t, aName, aAddr)
	b.AddrAdd(t, bName, bAddr)
	a.Up(t, aName)
	b.Up(t, bName)
}

// Up brings an interface up.
func (n *NS) Up(t testing.TB, name string) { t.Helper(); n.withLink(t, name, n.Link.LinkSetUp) }

// Down takes an interface down.
func (n *NS) Down(t testing.TB, name string) { t.Helper(); n.withLink(t, name, n.Link.LinkSetDown) }

// Del deletes an interface.
func (n *NS) Del(t testing.TB, name string) { t.Helper(); n.withLink(t, name, n.Link.LinkDel) }

func (n *NS) withLink(t testing.TB, name string, f func(netlink.Link) error) {
	t.Helper()
	l, err := n.Link.LinkByName(name)
	if err == nil {
		err = f(l)
	}
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

// AddrAdd adds an address, such as 10.0.0.1/24, to an interface.
func (n *NS) AddrAdd(t testing.TB, name, addr string) {
	t.Helper()
	n.withLink(t, name, func(l netlink.Link) error { return n.Link.AddrAdd(l, parseAddr(t, addr)) })
}

// AddrDel removes an address from an interface.
func (n *NS) AddrDel(t testing.TB, name, addr string) {
	t.Helper()
	n.withLink(t, name, func(l netlink.Link) error { return n.Link.AddrDel(l, parseAddr(t, addr)) })
}

func parseAddr(t testing.TB, addr string) *netlink.Addr {
	t.Helper()
	ip, ipnet, err := net.ParseCIDR(addr)
	if err != nil {
		t.Fatal(err)
	}
	return &netlink.Addr{IPNet: &net.IPNet{IP: ip, Mask: ipnet.Mask}}
}
