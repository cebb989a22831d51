//go:build integration

package ip

import (
	"bytes"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
)

// testNode is a network namespace that represents one machine in a test.
type testNode struct {
	t  testing.TB
	do func(func() error) error
	ns netns.NsHandle
	nl *netlink.Handle
}

// runInside runs f on a thread in the namespace, and fails the test if f returns an error.
func (r *testNode) runInside(f func() error) { r.t.Helper(); r.must(r.do(f)) }

func (r *testNode) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *testNode) dev(name string) netlink.Link {
	r.t.Helper()
	l, err := r.nl.LinkByName(name)
	r.must(err)
	return l
}

func (r *testNode) addAddr(name, cidr, label string) {
	r.t.Helper()
	a, err := netlink.ParseAddr(cidr)
	r.must(err)
	a.Label = label
	r.must(r.nl.AddrAdd(r.dev(name), a))
}

func TestMain(m *testing.M) {
	if os.Geteuid() != 0 {
		_ = testns.ReexecMain(unix.CLONE_NEWNET | unix.CLONE_NEWNS) // If this fails, each test reports the problem itself.
	}
	goleak.VerifyTestMain(m)
}

// newTestNode creates an empty network namespace that is deleted when the test ends.
func newTestNode(t testing.TB) *testNode {
	t.Helper()
	n := testns.New(t)
	return &testNode{t: t, do: n.Do, ns: n.Handle, nl: n.Link}
}

func (r *testNode) up(name string)   { r.t.Helper(); r.must(r.nl.LinkSetUp(r.dev(name))) }
func (r *testNode) down(name string) { r.t.Helper(); r.must(r.nl.LinkSetDown(r.dev(name))) }

// addrs returns the IPv4 addresses of an interface with their labels, in the kernel's order.
func (r *testNode) addrs(name string) []string {
	r.t.Helper()
	list, err := r.nl.AddrList(r.dev(name), netlink.FAMILY_V4)
	r.must(err)
	out := []string{}
	for _, a := range list {
		out = append(out, a.IPNet.String()+" "+a.Label)
	}
	return out
}

func (r *testNode) mac(name string) net.HardwareAddr { return r.dev(name).Attrs().HardwareAddr }

// plug creates a veth pair with the end name on the node and the end port on the bridge of sw.
func (r *testNode) plug(sw *testNode, name, port string) {
	r.t.Helper()
	v := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: port}, PeerName: name, PeerNamespace: netlink.NsFd(int(r.ns))}
	r.must(sw.nl.LinkAdd(v))
	r.must(sw.nl.LinkSetMaster(sw.dev(port), sw.dev("br0")))
	sw.up(port)
	r.up(name)
}

// lab is a test network of two nodes and a client on one bridge. The nodes' eth0 has no address, and the
// client's has 192.168.60.9.
type lab struct{ sw, n1, n2, client *testNode }

func newLab(t testing.TB) *lab {
	t.Helper()
	l := &lab{sw: newTestNode(t), n1: newTestNode(t), n2: newTestNode(t), client: newTestNode(t)}
	l.sw.must(l.sw.nl.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0"}}))
	l.sw.up("br0")
	l.n1.plug(l.sw, "eth0", "p1")
	l.n2.plug(l.sw, "eth0", "p2")
	l.client.plug(l.sw, "eth0", "p9")
	l.client.addAddr("eth0", "192.168.60.9/24", "")
	for _, r := range []*testNode{l.n1, l.n2, l.client} {
		wait.Until(t, 5*time.Second, "carrier", func() bool { return r.dev("eth0").Attrs().RawFlags&unix.IFF_LOWER_UP != 0 })
	}
	waitForForwarding(t, l.sw, "p1", "p2", "p9")
	return l
}

// waitForForwarding waits until the bridge ports are up, since a new port does not forward frames immediately.
func waitForForwarding(t testing.TB, sw *testNode, ports ...string) {
	t.Helper()
	for _, p := range ports {
		wait.Until(t, 5*time.Second, "forwarding port", func() bool {
			l, err := sw.nl.LinkByName(p)
			return err == nil && l.Attrs().OperState == netlink.OperUp
		})
	}
}

// newAddress creates an Address on the node, by default 192.168.60.200/24 on eth0, and closes it when the test
// ends.
func (r *testNode) newAddress(opt Options) *Address {
	r.t.Helper()
	if !opt.Prefix.IsValid() {
		opt.Prefix = netip.MustParsePrefix("192.168.60.200/24")
	}
	if opt.Interface == "" {
		opt.Interface = "eth0"
	}
	opt.ID = "ip:192.168.60.200"
	var a *Address
	r.runInside(func() (err error) { a, err = New(opt); return err })
	r.t.Cleanup(func() { r.must(a.Close()) })
	return a
}

func pause(d time.Duration) { <-time.After(d) }

// arpPacket is a captured ARP packet.
type arpPacket struct {
	at    time.Time
	ethTo net.HardwareAddr
	arp.Packet
}

// arpObserver captures the ARP packets that reach an interface.
type arpObserver struct {
	mu   sync.Mutex
	list []arpPacket
}

func (r *testNode) observeARP(name string) *arpObserver {
	r.t.Helper()
	o := &arpObserver{}
	var conn *packet.Conn
	r.runInside(func() (err error) {
		l := r.dev(name).Attrs()
		conn, err = packet.Listen(&net.Interface{Index: l.Index, Name: name, HardwareAddr: l.HardwareAddr}, packet.Raw, unix.ETH_P_ARP, nil)
		return err
	})
	done := make(chan struct{})
	r.t.Cleanup(func() { conn.Close(); <-done })
	go func() {
		defer close(done)
		buf := make([]byte, 2048)
		for {
			n, _, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			var f ethernet.Frame
			h := arpPacket{at: time.Now()}
			if f.UnmarshalBinary(buf[:n]) != nil || h.UnmarshalBinary(f.Payload) != nil {
				continue
			}
			h.ethTo = f.Destination
			o.mu.Lock()
			o.list = append(o.list, h)
			o.mu.Unlock()
		}
	}()
	return o
}

// packetsFrom returns the captured packets whose sender is hw.
func (o *arpObserver) packetsFrom(hw net.HardwareAddr) []arpPacket {
	o.mu.Lock()
	defer o.mu.Unlock()
	var out []arpPacket
	for _, h := range o.list {
		if bytes.Equal(h.SenderHardwareAddr, hw) {
			out = append(out, h)
		}
	}
	return out
}

// logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (n *logBuffer) Write(b []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.buf.Write(b)
}

func (n *logBuffer) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.buf.String()
}

func (n *logBuffer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(n, nil)) }
