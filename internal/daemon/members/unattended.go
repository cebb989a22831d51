package members

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/picket-ha/picket/internal/config"
)

// This file gives "picket bootstrap" the parts of a setup that it needs apart from Init and Join.

// HasNodeFiles reports whether this machine has a node configuration or a Raft store, even if its daemon is
// stopped or cannot start.
func HasNodeFiles(p config.Paths) bool { return checkNotAlreadyNode(p) != nil }

// LoadMatchingNode is like LoadFiles, but returns a *config.ConflictError if b contradicts the node.
func LoadMatchingNode(p config.Paths, b config.Bootstrap) (NodeFiles, error) {
	n, err := loadExistingNode(p)
	if err != nil {
		return NodeFiles{}, err
	}
	if n != nil {
		n.compare("cluster", n.conf.Cluster, b.Cluster, "a machine can belong to only one cluster; "+n.leaveClusterAdvice())
		n.compareShadow(false)
		if len(b.Links) == 0 {
			n.compareSeedAddress(b.Seeds)
		}
		n.compareNodeSettings(config.Node{Name: b.Name, Role: b.Role, Links: b.Links, Port: b.Port, Watchdog: b.Watchdog, Health: b.Health}, b.Omitted)
		if len(n.differences) > 0 {
			return NodeFiles{}, &config.ConflictError{Node: n.describe(), Differences: n.differences}
		}
	}
	return LoadFiles(p)
}

// compareSeedAddress records a difference if this machine has a seed address but none of the node's addresses. Its
// disk is then probably a copy of another node's.
func (n *existingNode) compareSeedAddress(seeds []netip.Addr) {
	var addrs []netip.Addr
	for _, l := range n.conf.Links {
		addrs = append(addrs, l.Addr)
	}
	seedLinks, _ := LinksWithAddrs(seeds)
	if present, err := LinksWithAddrs(addrs); err == nil && len(present) == 0 && len(seedLinks) > 0 {
		n.compare("links", describeLinks(n.conf.Links), describeLinks(seedLinks), fmt.Sprintf(
			"if this machine is a copy of %[1]s, stop picket and remove %[2]s and %[3]s; if it is %[1]s with a new address, edit 'links' in %[2]s",
			n.conf.Name, n.paths.ConfigPath, n.paths.StateDir))
	}
}

// EnsureDaemonStarted enables and starts picket.service unless that has been done, and reports whether it had to.
// If systemd cannot run the daemon and it is not running, the only note tells the operator how to start it.
func EnsureDaemonStarted(ctx context.Context, p config.Paths) (started bool, notes []string, err error) {
	return ensureUnitStarted(ctx, p, false)
}

// IsDaemonStarted reports whether EnsureDaemonStarted would have nothing to do.
func IsDaemonStarted(ctx context.Context, p config.Paths) bool {
	if hasSystemd() && hasDefaultPaths(p) {
		return isUnitEnabledAndActive(ctx, "picket.service")
	}
	return IsDaemonListening(p)
}

// IsDaemonListening reports whether a daemon accepts connections on the control socket.
func IsDaemonListening(p config.Paths) bool { return isListening(p.Socket) }

// LinksWithAddrs returns a link for each of addrs that an interface of this machine currently has.
func LinksWithAddrs(addrs []netip.Addr) ([]config.Link, error) {
	nics, err := readNICs()
	var out []config.Link
	for _, a := range addrs {
		if i := slices.IndexFunc(nics, func(n nic) bool { return slices.Contains(n.addrs, a) }); i >= 0 {
			out = append(out, config.Link{Interface: nics[i].name, Addr: a})
		}
	}
	return out, err
}

// LinksInSubnetsOf returns the links that Join would select in order to join through addrs.
func LinksInSubnetsOf(addrs []netip.Addr) ([]config.Link, error) {
	var cluster []netip.AddrPort
	for _, a := range addrs {
		cluster = append(cluster, netip.AddrPortFrom(a, 0))
	}
	links, _, err := resolveLinks(nil, nil, cluster)
	return links, err
}
