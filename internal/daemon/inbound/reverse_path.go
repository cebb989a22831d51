package inbound

import (
	"bytes"
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/internal/netif"
)

// echoTimeout leaves time to repeat a lost ARP request.
const echoTimeout = 2 * time.Second

// A virtualIP is a virtual IP together with the nodes that have its interface.
type virtualIP struct {
	*state.IPResource
	nodes []ids.Node
}

// selectVIPs returns one virtual IP of the node self for each interface and address family, preferably one that it has now.
func selectVIPs(s state.State, self ids.Node) (out []virtualIP) {
	for _, g := range s.Config.Groups {
		current := s.Group(g.Name)
		for _, r := range g.Resources {
			if r.IP == nil || !slices.Contains(g.Nodes, self) {
				continue
			}
			at := slices.IndexFunc(out, func(v virtualIP) bool {
				return v.Interface == r.IP.Interface && v.Prefix.Addr().Is4() == r.IP.Prefix.Addr().Is4()
			})
			if at < 0 {
				out = append(out, virtualIP{r.IP, g.Nodes})
			} else if current != nil && current.Owner.Node == self {
				out[at] = virtualIP{r.IP, g.Nodes}
			}
		}
	}
	return out
}

func (t *Tester) testReversePath(ctx context.Context, vip virtualIP, paths []path) control.ReversePathTest {
	addr := vip.Prefix.Addr()
	out := control.ReversePathTest{Addr: addr.String(), Interface: vip.Interface}
	nic, err := netif.ByName(vip.Interface)
	if err != nil || nic.Flags&net.FlagLoopback != 0 || vip.Announce == state.AnnounceBGP {
		out.PacketResult = untested("the interface on which its packets arrive is unknown")
		return out
	}
	out.Interface = nic.Name // sysctl does not know alternative names.
	isStrict := addr.Is4() && linkmon.RPFilter(nic.Name) == 1
	if isStrict {
		out.SubnetInterface = competingInterface(vip.Prefix, nic)
	}
	reply, err := replyInterface(addr, nic)
	if err != nil {
		out.PacketResult = untested(err.Error())
		return out
	}
	out.ReplyInterface, out.Strict = reply.Name, isStrict
	switch {
	case reply.Index == nic.Index:
		out.PacketResult = untested("the route is symmetric")
	case !isLocal(addr):
		out.PacketResult = untested("this node does not have the address now")
	case addr.Is4() && (vip.Announce == state.AnnounceNone || len(nic.HardwareAddr) == 0):
		out.PacketResult = untested("the other nodes may not share an Ethernet segment with it")
	default:
		out.PacketResult = t.imitateRemoteClient(ctx, vip, nic.HardwareAddr, slices.DeleteFunc(slices.Clone(paths), func(p path) bool {
			return p.addr.Is4() != addr.Is4() || !slices.Contains(vip.nodes, p.Peer) || routeIndex(addr, p.Far.Addr) != reply.Index
		}))
	}
	return out
}

// imitateRemoteClient makes the far ends of paths send an echo request through the interface of the virtual IP. A second request
// takes the path itself, to show that echo requests are admitted at all. The replies are ignored, because the sender's own filter
// may drop them.
func (t *Tester) imitateRemoteClient(ctx context.Context, vip virtualIP, mac net.HardwareAddr, paths []path) control.PacketResult {
	network, _ := icmpFor(vip.Prefix.Addr())
	listener, err := net.ListenPacket(network, "")
	if err != nil {
		return untested(err.Error())
	}
	defer listener.Close()
	result := untested("no other node has a link on the network of the default route")
	var probes []probe
	for _, p := range paths {
		client, reference := p.probeTo(0), p.probeTo(0)
		client.To, client.Interface, client.MAC = netip.AddrPortFrom(vip.Prefix.Addr(), 0), vip.Interface, mac
		client.Payload, reference.Payload = rand.Text(), rand.Text()
		probes = append(probes, client, reference)
	}
	sent := t.requestProbes(ctx, probes)
	arrived := receiveEchoes(listener, probes)
	for i := 0; i < len(probes); i += 2 {
		switch {
		case arrived[i]:
			return control.PacketResult{From: sent[i].From, Result: control.PacketArrived}
		case result.Result == control.PacketBlocked:
		case sent[i].Result != echoSent:
			result = sent[i]
		case arrived[i+1]:
			result = control.PacketResult{From: sent[i].From, Result: control.PacketBlocked}
		default:
			result = untested("this node receives no ICMP echo requests")
		}
	}
	return result
}

// receiveEchoes reports for each probe whether it arrives within echoTimeout.
func receiveEchoes(listener net.PacketConn, probes []probe) []bool {
	arrived, packet := make([]bool, len(probes)), make([]byte, 256)
	_ = listener.SetReadDeadline(time.Now().Add(echoTimeout)) // The socket is open.
	for slices.Contains(arrived, false) {
		n, _, err := listener.ReadFrom(packet)
		if err != nil {
			break
		}
		for i, p := range probes {
			arrived[i] = arrived[i] || bytes.HasSuffix(packet[:n], []byte(p.Payload))
		}
	}
	return arrived
}
