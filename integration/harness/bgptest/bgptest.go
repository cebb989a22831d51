// Package bgptest runs real routing daemons in a routed lab, with the configuration files in examples/bgp: BIRD on the
// router, and BIRD or FRR on the three nodes. It observes the routes on the router, and shares no code with picket.
package bgptest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// Examples is the directory of the published files, as seen from a package directly below integration.
const Examples = "../../examples/bgp/"

// VIPs lists the IPv4 and the IPv6 address in examples/bgp/cluster.yaml.
var VIPs = []netip.Addr{netip.MustParseAddr("192.0.2.80"), netip.MustParseAddr("2001:db8::80")}

// sessionTimeout bounds the wait for the daemons and their sessions.
const sessionTimeout = time.Minute

// A Daemon describes how to run a routing daemon on a lab machine, with its control socket at the default path.
type Daemon struct {
	// Programs lists the external programs that the lab needs, including the router's.
	Programs []string
	// Lab holds the options that the lab needs.
	Lab netlab.Options
	// PIDFile holds the ID of the process that speaks BGP, and Config is the configuration file.
	PIDFile, Config string

	example string
	// start is a shell script that starts the processes that are missing. It can use the function in scriptPrelude.
	start string
}

const scriptPrelude = `runs() { [ -s $1 ] && [ -e /proc/$(cat $1)/exe ]; }; `

// These are the supported routing daemons.
var (
	BIRD = Daemon{
		Programs: []string{"bird"},
		Lab:      netlab.Options{Routed: true},
		PIDFile:  "/run/bird/bird.pid",
		Config:   "/run/bird.conf",
		example:  "bird-node.conf",
		start:    "mkdir -p /run/bird; runs /run/bird/bird.pid || bird -c /run/bird.conf -P /run/bird/bird.pid",
	}
	FRR = Daemon{
		Programs: []string{"bird", "/usr/lib/frr/bgpd"},
		Lab:      netlab.Options{Routed: true, Own: []string{"/etc/frr"}},
		PIDFile:  "/run/frr/bgpd.pid",
		Config:   "/etc/frr/frr.conf",
		example:  "frr-node.conf",
		start: `install -d -o frr -g frr /run/frr; touch /etc/frr/vtysh.conf
			for d in zebra bfdd bgpd; do runs /run/frr/$d.pid || { rm -f /run/frr/loaded; /usr/lib/frr/$d -d -P 0; }; done
			[ -e /run/frr/loaded ] || vtysh -b; touch /run/frr/loaded`,
	}
)

// Start starts BIRD on the router and d on the nodes, wherever they are not running, and waits for all sessions. Call it
// again after a node has rebooted. edits holds pairs of old and new text for the published files.
func (d Daemon) Start(ctx context.Context, c *cluster.Cluster, edits ...string) error {
	return cluster.PollUntil(ctx, sessionTimeout, func() (string, error) {
		err := BIRD.startOn(ctx, c, netlab.Router, "bird-router.conf", edits)
		for i, n := range c.Nodes {
			router4, router6 := d.Lab.Gateway(i, netlab.LinkPublic)
			addrs := []string{"192.168.61.11", d.Lab.Addr(i, netlab.LinkPublic).String(), "192.168.61.1", router4.String(), "fd00:61::1", router6.String()}
			err = errors.Join(err, d.startOn(ctx, c, n, d.example, slices.Concat(addrs, edits)))
		}
		if err != nil {
			return "", err
		}
		return "", CheckSessions(ctx, c)
	})
}

func (d Daemon) startOn(ctx context.Context, c *cluster.Cluster, machine, example string, edits []string) error {
	text, err := os.ReadFile(Examples + example)
	if err == nil {
		_, err = shell(ctx, c, machine, scriptPrelude+`printf %s "$1" >`+d.Config+"; "+d.start, strings.NewReplacer(edits...).Replace(string(text)))
	}
	return err
}

// CheckSessions returns an error unless the router has a BGP and a BFD session with every node for each address family.
func CheckSessions(ctx context.Context, c *cluster.Cluster) error {
	out, err := shell(ctx, c, netlab.Router, "birdc show protocols; birdc show bfd sessions")
	if want := 2 * len(c.Nodes); err == nil && (strings.Count(out, " Established") != want || strings.Count(out, " Up ") != want) {
		return fmt.Errorf("the router lacks a session:\n%s", out)
	}
	return err
}

var nextHopPattern = regexp.MustCompile(`via (\S+)`)

// CheckRoutes returns an error unless, for each of VIPs, the router's BIRD has a host route via each of the given nodes and
// no other, and the router's kernel uses one of them. nodes must be sorted.
func CheckRoutes(ctx context.Context, c *cluster.Cluster, nodes ...string) error {
	for _, vip := range VIPs {
		prefix, family, addrOf := netip.PrefixFrom(vip, vip.BitLen()), 4, BIRD.Lab.Addr
		if vip.Is6() {
			family, addrOf = 6, BIRD.Lab.Addr6
		}
		out, err := shell(ctx, c, netlab.Router, fmt.Sprintf("birdc show route table master%d where net = %s; echo kernel:; ip -%[1]d route show %[2]s", family, prefix))
		if err != nil {
			return err
		}
		var want []string
		for _, n := range nodes {
			want = append(want, addrOf(c.NodeIndex(n), netlab.LinkPublic).String())
		}
		learned, installed, _ := strings.Cut(out, "kernel:")
		used := nextHops(installed)
		if !slices.Equal(nextHops(learned), want) || len(used) != min(len(want), 1) || len(used) == 1 && !slices.Contains(want, used[0]) {
			return fmt.Errorf("the router should reach %s via %v, but has:\n%s", prefix, nodes, out)
		}
	}
	return nil
}

// nextHops returns the sorted gateways in a list of routes.
func nextHops(routes string) (hops []string) {
	for _, m := range nextHopPattern.FindAllStringSubmatch(routes, -1) {
		hops = append(hops, m[1])
	}
	slices.Sort(hops)
	return hops
}

// shell runs a script on a machine and returns its output. Every command in it must succeed.
func shell(ctx context.Context, c *cluster.Cluster, machine, script string, args ...string) (string, error) {
	out, err := c.Lab.Run(ctx, machine, append([]string{"sh", "-ec", script, "-"}, args...)...)
	if err == nil && out.Code != 0 {
		err = fmt.Errorf("%q on %s: exit code %d: %s%s", script, machine, out.Code, out.Stdout, out.Stderr)
	}
	return out.Stdout, err
}
