//go:build integration

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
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

// argAddressClaimer makes this test binary, run on a machine of the lab, a machine that claims what is another's.
const argAddressClaimer = "claim-an-address"

// addressClaimerMain announces an address with a MAC five times a second until it is killed (RFC 5227 section 2.3): what a
// machine does that is given an address, or a copied one that has another's MAC. It answers nobody, so
// that the observers, which ask who has the service address, hear the owner alone.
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

// withAddressClaimed lets the client claim an address with a MAC while during runs.
func (s *scenario) withAddressClaimed(addr, mac string, during func()) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	ended := make(chan string, 1)
	go func() {
		out, err := s.Lab.Run(ctx, netlab.Client, "/proc/1/exe", argAddressClaimer, addr, mac) // pid 1 of every machine is this binary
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

// assertConflictReported waits until the status says what is claimed, and demands that this changes nothing.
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

// runOnClient runs a program on the client, which has to succeed, and returns what it said.
func (s *scenario) runOnClient(argv ...string) string {
	s.Helper()
	return strings.TrimSpace(s.runOn(netlab.Client, argv...))
}

// withLinkAddressConflict gives the client a node's link address while during runs, and demands that it is named with its MAC.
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

// awaitConditionCleared waits until a finding is no longer told: no packet shows it any more.
func (s *scenario) awaitConditionCleared(code string) {
	s.Helper()
	s.awaitStatusWithin(2*time.Minute, "it is forgotten once it is not seen any more", func(st cluster.Status) bool { return !hasCondition(st, code) })
}

// Another machine has a node's link address, announces a service address that runs here, or has a node's MAC: picket
// names it, holds on to what it owns, and fences nobody.
func TestAddressConflict(t *testing.T) {
	tc := newCluster(t)
	const foreignMAC = "02:00:00:00:77:77"
	tc.runScenario("addresses-and-mac-of-the-owner", func(s *scenario) {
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
	// What is said of it is tested in cmd/picket/machine (TestOnlyAddressOwnerReportsConflict).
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

// testVIPTakenWhileStopped: another host has the service address. Nobody takes it, and the operator is told who has it.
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

// runHelperProcess ends the process when it was started as a machine that claims.
func runHelperProcess() {
	if len(os.Args) > 1 && os.Args[1] == argRowWriter {
		fmt.Fprintln(os.Stderr, rowWriterMain(os.Args[2:]))
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argAlertReceiver {
		if err := alertReceiverMain(); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argAddressClaimer {
		fmt.Fprintln(os.Stderr, addressClaimerMain(os.Args[2:]))
		os.Exit(1)
	}
}
