//go:build integration && slow

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestAddressDeadlineInterference reproduces situations in which users of other cluster managers lost a virtual IP or
// found it on two nodes. After each scenario, every address must be on exactly one node, and must answer the client.
func TestAddressDeadlineInterference(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		play func(*addressScenario)
	}{
		{"interface-is-recreated", (*addressScenario).recreateInterfaces},
		{"mac-address-changes", (*addressScenario).changeOwnerMAC},
		{"address-is-marked-duplicate", (*addressScenario).failDuplicateDetection},
		{"own-address-is-lost-with-carrier", (*addressScenario).loseOwnAddressAndCarrier},
		{"running-group-gains-addresses", (*addressScenario).extendRunningGroup},
		{"standby-already-has-address", (*addressScenario).configureDuplicatedAddress},
	} {
		t.Run(c.name, func(t *testing.T) { playAddressScenario(t, newCluster, dualStackGroups("node1")[:1], c.play) })
	}
}

// recreateInterfaces deletes and creates the group's interface on the standby nodes and then on the owner, as a network
// manager does with a VLAN. The addresses must move to one of the new interfaces, and must be able to return.
//
// See https://github.com/acassen/keepalived/issues/2564.
func (s *addressScenario) recreateInterfaces() {
	nic := s.moveToMacvlan()
	owner := s.firstGroupOwner()
	standbys := slices.DeleteFunc(slices.Clone(s.Nodes), func(n string) bool { return n == owner })
	for _, n := range standbys {
		s.runOn(n, "ip", "link", "delete", nic)
		s.addMacvlan(n, nic)
	}
	s.runOn(owner, "ip", "link", "delete", nic)
	s.awaitServedWithout(owner)
	s.addMacvlan(owner, nic)
	s.retryPicket(owner, "group", "move", s.groups[0].name, "--to", owner)
	s.awaitServedWithout(standbys...)
}

// changeOwnerMAC gives the owner's interface another MAC address, as a bond can when it changes its active port. The
// client must learn the new one.
//
// See https://github.com/acassen/keepalived/issues/2298.
func (s *addressScenario) changeOwnerMAC() {
	const mac = "02:00:00:00:77:01"
	nic := s.moveToMacvlan()
	s.runOn(s.firstGroupOwner(), "ip", "link", "set", nic, "address", mac)
	for _, a := range s.groups[0].addresses {
		s.pollUntil("the client has the new MAC address for "+a.String(), func() bool {
			return strings.Contains(s.runOnClient("ip", "neighbour", "show", a.Addr().String()), mac)
		})
	}
	s.assertNotRestarted(s.groups)
}

// failDuplicateDetection leaves an IPv6 address of the owner in the state dadfailed, which the kernel never clears. The
// address must answer again once the conflict is over.
//
// See https://github.com/kube-vip/kube-vip/issues/523.
func (s *addressScenario) failDuplicateDetection() {
	owner, a := s.firstGroupOwner(), s.groups[0].addresses[1].String()
	s.writeNodeFile(owner, "/proc/sys/net/ipv6/conf/eth0/accept_dad", "1")
	s.writeNodeFile(owner, "/proc/sys/net/ipv6/conf/eth0/dad_transmits", "1")
	s.writeNodeFile(owner, "/proc/sys/net/ipv6/conf/eth0/router_solicitation_delay", "0")
	s.runOnClient("ip", "address", "add", a, "dev", "eth0", "nodad", "preferred_lft", "0")
	s.must(s.Lab.PauseDaemon(s.ctx, owner)) // An extension of the lifetime would switch the detection off.
	s.runIPBatch(owner, []string{"address del " + a + " dev eth0", "address add " + a + " dev eth0"})
	s.pollUntil("the kernel detects the duplicate", func() bool {
		return strings.Contains(s.runOn(owner, "ip", "address", "show", "dadfailed"), a)
	})
	s.runOnClient("ip", "address", "del", a, "dev", "eth0")
	s.must(s.Lab.ResumeDaemon(s.ctx, owner))
	s.awaitServedWithout()
}

// loseOwnAddressAndCarrier disconnects the owner of the group web and removes its own address, as a network manager
// does. That makes the virtual IP the primary address. After the reconnection, the node must have only its own address.
//
// See https://github.com/kube-vip/kube-vip/issues/1385.
func (s *addressScenario) loseOwnAddressAndCarrier() {
	s.owner = s.before.Group(cluster.WebGroup).Owner
	own := fmt.Sprintf("%s/24", netlab.Addr(s.NodeIndex(s.owner), netlab.LinkPublic))
	responders := s.probeEveryNode()
	if listed := s.runOn(s.owner, "sh", "-ec", "ip address del "+own+" dev eth0; ip -4 address show primary"); !strings.Contains(listed, cluster.VIP) {
		s.Fatalf("the virtual IP did not become the primary address:\n%s", listed)
	}
	s.must(s.Lab.CutCarrier(s.ctx, s.owner, netlab.LinkPublic))
	next := s.awaitOtherOwner()
	s.must(s.Lab.Heal(s.ctx, "", ""))
	s.runOn(s.owner, "ip", "address", "add", own, "dev", "eth0")
	s.awaitHealthy()
	for _, vip := range deadlineVIPs {
		s.pollUntil("the new owner answers", func() bool { return len(responders(vip)) > 1 })
		if got, want := responders(vip), []string{s.owner, next}; !slices.Equal(got, want) {
			s.Errorf("%s was answered by %v in turn, want %v", vip, got, want)
		}
	}
	if listed := s.runOn(s.owner, "ip", "-4", "address"); strings.Contains(listed, cluster.VIP) || !strings.Contains(listed, own) {
		s.Errorf("the former owner must have %s and not %s:\n%s", own, cluster.VIP, listed)
	}
}

// extendRunningGroup adds addresses to a running group and reloads the standby nodes. The group's other addresses must
// stay where they are, without an interruption.
//
// See https://github.com/acassen/keepalived/issues/1603.
func (s *addressScenario) extendRunningGroup() {
	all, owner := s.groups, s.firstGroupOwner()
	s.spared = slices.Clone(all)
	s.spared[0].addresses = all[0].addresses[:2]
	s.applyGroups(s.spared)
	s.awaitServedWithout()
	s.applyGroups(all)
	for _, n := range s.Nodes {
		if n != owner {
			was := s.awaitHealthy().NodeNamed(n).Incarnation
			s.runPicket(n, "reload")
			s.awaitStatus(n+" has rejoined", func(st cluster.Status) bool { return st.NodeNamed(n).Incarnation != was })
		}
	}
}

// configureDuplicatedAddress adds a group with an IPv6 address that both its preferred node and a standby node already
// have. The reporter expected the standby to drop it. picket instead refuses the file until an administrator has removed it.
//
// See https://github.com/acassen/keepalived/issues/2700.
func (s *addressScenario) configureDuplicatedAddress() {
	groups := slices.Clone(s.groups)
	groups[0].name = "adopted"
	s.applyGroups(nil)
	s.awaitPlacedWithout()
	for _, n := range groups[0].nodes[:2] {
		s.runOn(n, "ip", "address", "add", groups[0].addresses[1].String(), "dev", "eth0", "nodad")
	}
	var o cluster.Options
	withExpiry(tolerantTiming)(&o)
	a := groups[0].addresses[1].String()
	err := s.Apply(s.ctx, o.File+"  adopted:\n    nodes: [node1, node2, node3]\n    proof: expiry\n    resources:\n"+ipResource(a))
	if err == nil || !strings.Contains(err.Error(), "on every node except node1") {
		s.Fatalf("apply did not refuse the duplicated address: %v", err)
	}
	s.runOn("node2", "ip", "address", "del", a, "dev", "eth0")
	s.applyGroups(groups)
	s.awaitServedWithout("node2", "node3")
}

func (s *addressScenario) firstGroupOwner() string {
	return s.before.Group(s.groups[0].name).Owner
}

// moveToMacvlan puts the first group on an interface that carries no cluster traffic, and returns the interface's name.
func (s *addressScenario) moveToMacvlan() string {
	s.Helper()
	const nic = "service0"
	for _, n := range s.Nodes {
		s.writeNodeFile(n, "/proc/sys/net/ipv4/conf/all/arp_ignore", "1")
		s.writeNodeFile(n, "/proc/sys/net/ipv6/conf/default/disable_ipv6", "0")
		s.addMacvlan(n, nic)
	}
	groups := slices.Clone(s.groups)
	groups[0].nic = nic
	s.applyGroups(nil)
	s.awaitPlacedWithout()
	s.applyGroups(groups)
	s.awaitServedWithout()
	s.before = s.awaitHealthy()
	return nic
}

func (s *addressScenario) addMacvlan(node, nic string) {
	s.Helper()
	s.runOn(node, "ip", "link", "add", nic, "link", "eth0", "up", "group", extraLinkGroup, "type", "macvlan", "mode", "bridge")
}
