//go:build integration

package udp

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/internal/netif"
)

// TestRoutedLinks checks the kernel's part in routed paths. Two hosts have two links each, all of which lead to one router.
func TestRoutedLinks(t *testing.T) {
	t.Parallel()
	for name, format := range map[string]string{"IPv4": "10.%d.%d.%d/24", "IPv6": "fd00:%d:%d::%d/64"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testRoutedLinks(t, func(link, host, last int) netip.Prefix {
				return netip.MustParsePrefix(fmt.Sprintf(format, link, host, last))
			})
		})
	}
}

func testRoutedLinks(t *testing.T, addr func(link, host, last int) netip.Prefix) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	router, hosts := testns.New(t), []*testns.NS{testns.New(t), testns.New(t)}
	for _, ns := range append(hosts, router) {
		for name, value := range map[string]string{"ipv6/conf/default/accept_dad": "0", "ipv4/conf/all/rp_filter": "2", "ipv4/ip_forward": "1", "ipv6/conf/all/forwarding": "1"} {
			if err := ns.Do(func() error { return os.WriteFile("/proc/sys/net/"+name, []byte(value), 0o644) }); err != nil {
				t.Skipf("needs a writable /proc/sys: %v", err)
			}
		}
	}
	// routeTo returns the route from a host's link to the same link of the other host.
	routeTo := func(host, link int) *netlink.Route {
		l, err := hosts[host].Link.LinkByName(fmt.Sprint("eth", link))
		must(err)
		dst, _ := netlink.ParseIPNet(addr(link, 1-host, 0).String())
		return &netlink.Route{LinkIndex: l.Attrs().Index, Dst: dst, Gw: addr(link, host, 1).Addr().AsSlice()}
	}
	connect := func(host, link int) Link {
		l := Link{fmt.Sprint("eth", link), addr(link, host, 2).Addr()}
		testns.Veth(t, hosts[host], l.Interface, addr(link, host, 2).String(), router, fmt.Sprintf("port%d%d", host, link), addr(link, host, 1).String())
		return l
	}
	la, lb := []Link{connect(0, 0), connect(0, 1)}, []Link{connect(1, 0), connect(1, 1)}
	const interval = 50 * time.Millisecond
	a := startHost(t, hostConfig{name: "a", links: la, port: 6940, session: 100, start: 1, interval: interval, system: namespaceSystem{hosts[0]}})
	b := startHost(t, hostConfig{name: "b", links: lb, port: 6940, session: 200, start: 1, interval: interval, system: namespaceSystem{hosts[1]}})
	a.setPeers(t, Peer{"b", lb})
	b.setPeers(t, Peer{"a", la})
	await := func(what string, second heartbeat.LinkState) {
		t.Helper()
		wait.Until(t, waitTimeout, what, func() bool { return b.linkState("a", "eth0") == heartbeat.LinkUp && b.linkState("a", "eth1") == second })
	}
	expectRoute := func(want bool) {
		t.Helper()
		must(hosts[0].Do(func() error {
			if netif.LacksRouteThrough("eth1", la[1].Addr, lb[1].Addr) == want {
				return fmt.Errorf("LacksRouteThrough = %v", want)
			}
			return nil
		}))
	}

	for link, second := range []heartbeat.LinkState{"", heartbeat.LinkUp} {
		must(hosts[0].Link.RouteAdd(routeTo(0, link)))
		must(hosts[1].Link.RouteAdd(routeTo(1, link)))
		await("a path appears with its routes", second)
	}
	expectRoute(true)

	detour := routeTo(0, 0)
	detour.Dst = routeTo(0, 1).Dst
	must(hosts[0].Link.RouteDel(routeTo(0, 1)))
	must(hosts[0].Link.RouteAdd(detour))
	await("heartbeats do not follow a route through the other link", heartbeat.LinkDead)
	expectRoute(false)
	must(hosts[0].Link.RouteReplace(routeTo(0, 1)))
	await("the route is back", heartbeat.LinkUp)

	port, err := router.Link.LinkByName("port10")
	must(err)
	detour = &netlink.Route{LinkIndex: port.Attrs().Index, Dst: netlink.NewIPNet(lb[1].Addr.AsSlice()), Gw: lb[0].Addr.AsSlice()}
	must(router.Link.RouteAdd(detour))
	await("heartbeats that arrive through the other link do not count", heartbeat.LinkDead)
	must(router.Link.RouteDel(detour))
	await("the router uses the right link again", heartbeat.LinkUp)
	if n := strings.Count(a.log.String(), "opened a heartbeat link"); n != 2 {
		t.Errorf("a has opened %d sockets, want 2", n)
	}

	hosts[0].Del(t, "eth1")
	await("the interface is gone", heartbeat.LinkDead)
	connect(0, 1)
	must(hosts[0].Link.RouteAdd(routeTo(0, 1)))
	await("the interface is back, like a restarted tunnel", heartbeat.LinkUp)
}
