//go:build integration

package addrfilter

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/testns"
)

// addContainer returns a namespace to which the node routes 10.0.5.2 and fd00:5::2. The client sends the packets for the virtual IPs to the node
// whether or not that answers for them.
func (n *network) addContainer() *testns.NS {
	t, container := n.t, testns.New(n.t)
	testns.Veth(t, n.node, "ct0", "10.0.5.1/24", container, "eth0", "10.0.5.2/24")
	run(t, "ip", "addr", "add", "fd00:5::1/64", "dev", "ct0", "nodad")
	for _, file := range []string{"ipv4/ip_forward", "ipv6/conf/all/forwarding"} {
		must(t, os.WriteFile("/proc/sys/net/"+file, []byte("1"), 0))
	}
	n.runIn(container, "ip addr add fd00:5::2/64 dev eth0 nodad; ip route add default via 10.0.5.1; ip route add default via fd00:5::1")
	for _, vip := range vips {
		n.runIn(n.client, fmt.Sprintf("ip neighbour replace %v dev eth0 lladdr %v", vip, n.link("eth0").HardwareAddr))
	}
	return container
}

// runIn runs commands that are separated by semicolons. It uses no shell, because BusyBox's would run its own ip.
func (n *network) runIn(ns *testns.NS, commands string) {
	for command := range strings.SplitSeq(commands, ";") {
		argv := strings.Fields(command)
		must(n.t, ns.Do(func() error { run(n.t, argv[0], argv[1:]...); return nil }))
	}
}

func (n *network) removeVIPs() {
	n.runIn(n.node, "ip addr del 10.0.0.100/24 dev eth0; ip addr del fd00::100/64 dev eth0")
}

// dialBetween returns both ends of a connection from one namespace to an address that leads into another.
func (n *network) dialBetween(from, to *testns.NS, addr netip.Addr) (client, server net.Conn) {
	var l *net.TCPListener
	must(n.t, to.Do(func() (err error) { l, err = net.ListenTCP("tcp", &net.TCPAddr{Port: 80}); return err }))
	defer l.Close()
	must(n.t, from.Do(func() (err error) {
		client, err = net.DialTimeout("tcp", netip.AddrPortFrom(addr, 80).String(), patience)
		return err
	}))
	server, err := l.Accept()
	must(n.t, err)
	n.t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

// TestForwardedPort checks that a connection through a forwarded port never resumes: not after Until, not after the address has been
// retired, and not after the block has ended.
func TestForwardedPort(t *testing.T) {
	n := newNetwork(t)
	container, f := n.addContainer(), open(t)
	run(t, "nft", `add table inet ports; add chain inet ports in { type nat hook prerouting priority -100; }
		add rule inet ports in fib daddr type local tcp dport 80 dnat ip to 10.0.5.2
		add rule inet ports in fib daddr type local tcp dport 80 dnat ip6 to fd00:5::2`)
	stages := []func(){
		func() { must(t, f.Set(blocks(0, 0))); n.removeVIPs() },
		func() { must(t, f.Retire(vips)) },
		func() { f = open(t) },
		func() { f.ClearRetired(); f.table.tendRetired() },
	}
	// Each stage has its own connections, because TCP would delay its next packet after a loss.
	clients, servers := make([][]net.Conn, len(stages)), make([][]net.Conn, len(stages))
	for i := range stages {
		for _, vip := range vips {
			client, server := n.dialBetween(n.client, container, vip)
			clients[i], servers[i] = append(clients[i], client), append(servers[i], server)
		}
	}
	for i, stage := range stages {
		t.Log("stage", i)
		stage()
		send(t, servers[i]...)
		receiveNothing(t, clients[i]...)
	}
	n.addVIPs()
	n.awaitAnswers()
}

// TestTranslatedSource checks that a connection which left through SNAT does not resume when the block ends.
func TestTranslatedSource(t *testing.T) {
	n := newNetwork(t)
	container, f := n.addContainer(), open(t)
	n.runIn(n.client, "ip addr add 10.0.0.77/24 dev eth0")
	run(t, "nft", `add table ip gateway; add chain ip gateway out { type nat hook postrouting priority 100; }
		add rule ip gateway out ip saddr 10.0.5.2 snat to 10.0.0.100`)
	inside, outside := n.dialBetween(container, n.client, netip.MustParseAddr("10.0.0.77"))
	must(t, f.Set(blocks(0, 0)))
	n.removeVIPs()
	run(t, "nft", "flush chain ip gateway out; add rule ip gateway out ip saddr 10.0.5.3 snat to 10.0.0.101")
	must(t, f.Retire(vips))
	f.ClearRetired()
	f.table.tendRetired()
	send(t, inside)
	receiveNothing(t, outside)
}

// TestRetiredAddressThatIsStillPresent checks that such an address does not wait for the regular check.
func TestRetiredAddressThatIsStillPresent(t *testing.T) {
	n := newNetwork(t)
	f := open(t)
	n.watch(f, time.Hour)
	for range 2 { // The first check of Watch may come after the first retirement.
		must(t, errors.Join(f.Set(blocks(0, time.Hour)), f.Retire(vips)))
		n.awaitAnswers()
	}
}

// TestRoutingToTheNextOwner checks that a former owner can still be the router between clients and the address.
func TestRoutingToTheNextOwner(t *testing.T) {
	n := newNetwork(t)
	next, f := n.addContainer(), open(t)
	must(t, f.Set(blocks(0, time.Hour)))
	n.removeVIPs()
	must(t, f.Retire(vips))
	n.runIn(next, "ip addr add 10.0.0.100/32 dev eth0; ip addr add fd00::100/128 dev eth0 nodad")
	n.runIn(n.node, "ip route add 10.0.0.100 via 10.0.5.2; ip route add fd00::100 via fd00:5::2")
	for _, vip := range vips {
		client, server := n.dialBetween(n.client, next, vip)
		send(t, client, server)
		receive(t, client, server)
	}
}
