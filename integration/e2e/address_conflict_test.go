//go:build integration

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// argAddressClaimer is the argument that makes this test binary run addressClaimerMain on a lab machine.
const argAddressClaimer = "claim-an-address"

// addressClaimerMain announces an IP address with a MAC address five times a second until it is killed (RFC
// 5227 section 2.3). It imitates a machine that was assigned an address that is in use, or a cloned machine
// with another one's MAC address. It answers no ARP requests, so the observers, which query the virtual IP,
// receive replies only from the owner.
func addressClaimerMain(args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("an address and a MAC are wanted, not %q", args)
	}
	addr, err := netip.ParseAddr(args[0])
	if err != nil {
		return err
	}
	mac, err := net.ParseMAC(args[1])
	if err != nil {
		return err
	}
	nic, err := net.InterfaceByName(netlab.LinkPublic)
	if err != nil {
		return err
	}
	c, err := packet.Listen(nic, packet.Raw, unix.ETH_P_ARP, nil)
	if err != nil {
		return err
	}
	defer c.Close()
	p, err := arp.NewPacket(arp.OperationRequest, mac, addr, make(net.HardwareAddr, 6), addr)
	if err != nil {
		return err
	}
	body, err := p.MarshalBinary()
	if err != nil {
		return err
	}
	f, err := (&ethernet.Frame{Destination: ethernet.Broadcast, Source: mac, EtherType: ethernet.EtherTypeARP, Payload: body}).MarshalBinary()
	if err != nil {
		return err
	}
	for {
		if _, err := c.WriteTo(f, &packet.Addr{HardwareAddr: ethernet.Broadcast}); err != nil {
			return err
		}
		<-time.After(200 * time.Millisecond)
	}
}

// withAddressClaimed calls during while the lab's client announces addr with the MAC address mac.
func (s *scenario) withAddressClaimed(addr, mac string, during func()) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	ended := make(chan string, 1)
	go func() {
		// Process 1 of every lab machine is this test binary.
		out, err := s.Lab.Run(ctx, netlab.Client, "/proc/1/exe", argAddressClaimer, addr, mac)
		ended <- fmt.Sprintf("%s%s %v", out.Stdout, out.Stderr, err)
	}()
	during()
	select {
	case out := <-ended:
		s.Errorf("nobody claimed %s: %s", addr, out)
	default:
	}
	cancel()
	<-ended
}

// assertConflictReported waits for a status condition with the given code and subject that mentions all parts.
// It then checks that an event reports the conflict too, and that the conflict causes no move, election or
// fencing.
func (s *scenario) assertConflictReported(code, subject string, parts ...string) {
	s.Helper()
	var found cluster.Condition
	s.awaitStatus(fmt.Sprintf("status has %s of %s, and names %v", code, subject, parts), func(st cluster.Status) bool {
		c, ok := st.FindCondition(code, subject)
		found = c
		for _, p := range parts {
			ok = ok && strings.Contains(c.Text+"; "+c.Action, p)
		}
		return ok
	})
	s.Logf("status: %s; %s", found.Text, found.Action)
	if events := s.eventLog(); !strings.Contains(events, "["+code+"]") {
		s.Errorf("no event says %s", code)
	}
	st := s.assertStatusHolds("the service is owned", watchPeriod, isWebRunning)
	s.assertNotMoved(st)
	s.assertNoElection(st)
	s.assertNoFencing()
}

// withLinkAddressConflict assigns the public link address of node n to the lab's client, waits until the status
// names the client's MAC address, and calls during. It removes the address afterwards.
func (s *scenario) withLinkAddressConflict(n string, during func()) {
	s.Helper()
	addr := netlab.Addr(s.NodeIndex(n), netlab.LinkPublic).String()
	mac := s.runOnClient("cat", "/sys/class/net/eth0/address")
	s.runOnClient("ip", "addr", "add", addr+"/32", "dev", "eth0")
	defer s.runOnClient("ip", "addr", "del", addr+"/32", "dev", "eth0")
	s.awaitStatus("status names the machine by its MAC", func(st cluster.Status) bool {
		c, ok := st.FindCondition("LINK_ADDRESS_CONFLICT", n+":eth0")
		return ok && strings.Contains(c.Text, mac) && strings.Contains(c.Text, addr)
	})
	s.Logf("%s", s.runPicket(n, "why", n))
	during()
}

// awaitConditionCleared waits until the status no longer has a condition with the given code. An address
// conflict is cleared only after no packet has shown it for some time.
func (s *scenario) awaitConditionCleared(code string) {
	s.Helper()
	s.awaitStatusWithin(2*time.Minute, "it is forgotten once it is not seen any more", func(st cluster.Status) bool { return !hasCondition(st, code) })
}

// TestAddressConflict checks the cases in which another machine has a node's link address, announces a running
// virtual IP, or has a node's MAC address. picket must identify that machine, keep its groups running and fence
// no node.
func TestAddressConflict(t *testing.T) {
	tc := newCluster(t)
	const foreignMAC = "02:00:00:00:77:77"
	tc.runSlowScenario("addresses-and-mac-of-the-owner", func(s *scenario) {
		s.withLinkAddressConflict(s.owner, func() {
			s.withAddressClaimed(cluster.VIP, foreignMAC, func() {
				s.assertConflictReported("LINK_ADDRESS_CONFLICT", s.owner+":eth0/"+cluster.VIP, foreignMAC, cluster.VIP)
			})
		})
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
		mac := netlab.MAC(s.NodeIndex(s.owner), netlab.LinkPublic)
		s.withAddressClaimed("192.168.60.77", mac, func() { s.assertConflictReported("LINK_SAME_MAC", s.owner+":eth0/mac", mac, "192.168.60.77") })
		s.awaitConditionCleared("LINK_ADDRESS_CONFLICT")
		s.awaitConditionCleared("LINK_SAME_MAC")
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	})
	tc.runSlowScenario("link-address-of-another", func(s *scenario) {
		s.withLinkAddressConflict(s.otherMembers()[0], func() {
			st := s.assertStatusHolds("the service is owned", watchPeriod, isWebRunning)
			s.assertNotMoved(st)
			s.assertNoElection(st)
			s.assertNoFencing()
		})
		s.awaitConditionCleared("LINK_ADDRESS_CONFLICT")
	})
	// TestOnlyAddressOwnerReportsConflict in internal/daemon/machine checks the details of this report.
	tc.runSlowScenario("by-hand-on-another-node", func(s *scenario) {
		other := s.otherMembers()[0]
		mac := netlab.MAC(s.NodeIndex(other), netlab.LinkPublic)
		s.withAddressClaimed(cluster.VIP, mac, func() {
			s.assertConflictReported("LINK_ADDRESS_CONFLICT", s.owner+":eth0/"+cluster.VIP, mac+" (eth0 of "+other+")",
				"; on "+other+": ip address del "+cluster.VIP+" dev eth0")
		})
	})
	tc.runScenario("service-is-stopped", func(s *scenario) { s.testVIPTakenWhileStopped() })
}

// testVIPTakenWhileStopped checks that no node starts a virtual IP that another host is using, and that the
// status identifies that host.
func (s *scenario) testVIPTakenWhileStopped() {
	s.runPicket(s.owner, "group", "stop", cluster.WebGroup)
	s.awaitStatus("stopped", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "stopped" })
	s.runOnClient("ip", "addr", "add", cluster.VIP+"/32", "dev", "eth0")
	mac := s.runOnClient("cat", "/sys/class/net/eth0/address")
	s.runPicket(s.owner, "group", "start", cluster.WebGroup)
	st := s.awaitStatus("the group has failed", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "failed" })
	if g := st.Group(cluster.WebGroup); !strings.Contains(g.Reason.Text, mac) || g.Owner != "" {
		s.Errorf("the reason does not name %s: %+v", mac, g)
	}
	s.runOnClient("ip", "addr", "del", cluster.VIP+"/32", "dev", "eth0")
	s.runPicket(s.owner, "group", "start", cluster.WebGroup)
	s.awaitHealthy()
	s.assertNoFencing()
}
