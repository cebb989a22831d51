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

// argClaim makes this test binary, run on a machine of the lab, a machine that claims what is another's.
const argClaim = "claim-an-address"

// claimMain announces an address with a MAC five times a second until it is killed (RFC 5227 section 2.3): what a
// machine does that is given an address, or a copied one that has another's MAC. It answers nobody, so
// that the observers, which ask who has the service address, hear the owner alone.
func claimMain(args []string) error {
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

// claimed lets the client claim an address with a MAC while during runs.
func (s *story) claimed(addr, mac string, during func()) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	ended := make(chan string, 1)
	go func() {
		out, err := s.Lab.Run(ctx, netlab.Client, "/proc/1/exe", argClaim, addr, mac) // pid 1 of every machine is this binary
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

// clashed waits until the status says what is claimed, and demands that this changes nothing.
func (s *story) clashed(code, subject string, parts ...string) {
	s.Helper()
	var found cluster.Condition
	s.await(fmt.Sprintf("status has %s of %s, and names %v", code, subject, parts), func(st cluster.Status) bool {
		c, ok := st.Has(code, subject)
		found = c
		for _, p := range parts {
			ok = ok && strings.Contains(c.Text+"; "+c.Action, p)
		}
		return ok
	})
	s.Logf("status: %s; %s", found.Text, found.Action)
	if told := s.told(); !strings.Contains(told, "["+code+"]") {
		s.Errorf("no event says %s", code)
	}
	st := s.stays("the service is owned", quietly, running)
	s.unmoved(st)
	s.noElection(st)
	s.noFence()
}

// onClient runs a program on the client, which has to succeed, and returns what it said.
func (s *story) onClient(argv ...string) string {
	s.Helper()
	return strings.TrimSpace(s.on(netlab.Client, argv...))
}

// linkAddressTaken gives the client a node's link address while during runs, and demands that it is named with its MAC.
func (s *story) linkAddressTaken(n string, during func()) {
	s.Helper()
	addr := netlab.Addr(s.Index(n), netlab.LinkPublic).String()
	mac := s.onClient("cat", "/sys/class/net/eth0/address")
	s.onClient("ip", "addr", "add", addr+"/32", "dev", "eth0")
	defer s.onClient("ip", "addr", "del", addr+"/32", "dev", "eth0")
	s.await("status names the machine by its MAC", func(st cluster.Status) bool {
		c, ok := st.Has("LINK_ADDRESS_CONFLICT", n+":eth0")
		return ok && strings.Contains(c.Text, mac) && strings.Contains(c.Text, addr)
	})
	s.Logf("%s", s.picket(n, "why", n))
	during()
}

// forgotten waits until a finding is no longer told: no packet shows it any more.
func (s *story) forgotten(code string) {
	s.Helper()
	s.awaitIn(2*time.Minute, "it is forgotten once it is not seen any more", func(st cluster.Status) bool { return !has(st, code) })
}

// Another machine has a node's link address, announces a service address that runs here, or has a node's MAC: picket
// names it, holds on to what it owns, and fences nobody.
func TestAddressTaken(t *testing.T) {
	w := form(t)
	const stranger = "02:00:00:00:77:77"
	w.story("addresses-and-mac-of-the-owner", func(s *story) {
		s.linkAddressTaken(s.owner, func() {
			s.claimed(cluster.VIP, stranger, func() {
				s.clashed("LINK_ADDRESS_CONFLICT", s.owner+":eth0/"+cluster.VIP, stranger, cluster.VIP)
			})
		})
		s.must(s.Answers(s.ctx, act))
		mac := netlab.MAC(s.Index(s.owner), netlab.LinkPublic)
		s.claimed("192.168.60.77", mac, func() { s.clashed("LINK_SAME_MAC", s.owner+":eth0/mac", mac, "192.168.60.77") })
		s.forgotten("LINK_ADDRESS_CONFLICT")
		s.forgotten("LINK_SAME_MAC")
		s.must(s.Answers(s.ctx, act))
	})
	w.slowStory("link-address-of-another", func(s *story) {
		s.linkAddressTaken(s.others()[0], func() {
			st := s.stays("the service is owned", quietly, running)
			s.unmoved(st)
			s.noElection(st)
			s.noFence()
		})
		s.forgotten("LINK_ADDRESS_CONFLICT")
	})
	// What is said of it is tested in cmd/picket/machine (TestOnlyAddressOwnerReportsConflict).
	w.slowStory("by-hand-on-another-node", func(s *story) {
		other := s.others()[0]
		mac := netlab.MAC(s.Index(other), netlab.LinkPublic)
		s.claimed(cluster.VIP, mac, func() {
			s.clashed("LINK_ADDRESS_CONFLICT", s.owner+":eth0/"+cluster.VIP, mac+" (eth0 of "+other+")",
				"; on "+other+": ip address del "+cluster.VIP+" dev eth0")
		})
	})
	w.story("service-is-stopped", func(s *story) { s.takenWhileStopped() })
}

// takenWhileStopped: another host has the service address. Nobody takes it, and the operator is told who has it.
func (s *story) takenWhileStopped() {
	s.picket(s.owner, "group", "stop", cluster.Web)
	s.await("stopped", func(st cluster.Status) bool { return st.Group(cluster.Web).State == "stopped" })
	s.onClient("ip", "addr", "add", cluster.VIP+"/32", "dev", "eth0")
	mac := s.onClient("cat", "/sys/class/net/eth0/address")
	s.picket(s.owner, "group", "start", cluster.Web)
	st := s.await("the group has failed", func(st cluster.Status) bool { return st.Group(cluster.Web).State == "failed" })
	if g := st.Group(cluster.Web); !strings.Contains(g.Reason.Text, mac) || g.Owner != "" {
		s.Errorf("the reason does not name %s: %+v", mac, g)
	}
	s.onClient("ip", "addr", "del", cluster.VIP+"/32", "dev", "eth0")
	s.picket(s.owner, "group", "start", cluster.Web)
	s.well()
	s.noFence()
}

// claim ends the process when it was started as a machine that claims.
func claim() {
	if len(os.Args) > 1 && os.Args[1] == argRows {
		fmt.Fprintln(os.Stderr, writeRows(os.Args[2:]))
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argPost {
		if err := takePost(); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == argClaim {
		fmt.Fprintln(os.Stderr, claimMain(os.Args[2:]))
		os.Exit(1)
	}
}
