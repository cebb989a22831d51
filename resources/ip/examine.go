package ip

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

var _ resources.Examiner = (*Address)(nil)

// Examine implements resources.Examiner. It checks the interface, and whether this machine has the address on
// another interface. It does not probe the network, because until the start the address may legitimately be on
// the active node. With BGP, it also checks the routing daemon.
func (a *Address) Examine(ctx context.Context) *resources.Obstacle {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return nil
	}
	l, err := a.usableLink(0)
	if err != nil {
		missing := errors.Is(err, errNoLink)
		text := err.Error()
		if missing {
			text += ": correct 'interface' in the cluster configuration, or add that name to the NIC with: " +
				"ip link property add dev NIC altname " + a.opt.Interface
		}
		return &resources.Obstacle{Text: text, Sure: missing, Absent: true}
	}
	if err := a.checkBridgePort(l); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
	if err != nil {
		return nil
	}
	for _, f := range found {
		if f.index != l.index && a.isForeign(f) {
			return &resources.Obstacle{Text: a.wrongInterfaceMessage(f), Sure: true}
		}
	}
	if a.opt.Announce == state.AnnounceBGP {
		return a.examineRouting(ctx, len(found) > 0)
	}
	if p := a.opt.Prefix; a.opt.Announce == state.AnnounceNone && !p.IsSingleIP() && a.lacksSubnet(l.index) {
		return &resources.Obstacle{Works: true, Text: fmt.Sprintf(
			"%s is not in %s, so the active node would no longer reach that subnet through its router: write %s/%d",
			l.name, p.Masked(), p.Addr(), p.Addr().BitLen())}
	}
	return nil
}

// lacksSubnet reports whether the interface with the given index is known to have no address whose subnet contains
// the virtual IP.
func (a *Address) lacksSubnet(index int) bool {
	all, err := a.ns.cache.get(0)
	if err != nil {
		return false
	}
	for _, same := range all {
		for _, f := range same {
			if f.index == index && f.prefix().Contains(a.opt.Prefix.Addr()) {
				return false
			}
		}
	}
	return true
}

// checkBridgePort returns an error if l is a port of a bridge, bond or team. The master device takes all
// incoming frames, so the port never receives the replies to its own ARP requests. An address on a port works,
// and is accepted, only if the master has an address in the same subnet.
func (a *Address) checkBridgePort(l link) error {
	if l.master == 0 {
		return nil
	}
	m, err := a.ns.nl.LinkByIndex(l.master)
	if err != nil || !slices.Contains([]string{"bridge", "bond", "team"}, m.Type()) || !a.lacksSubnet(l.master) {
		return nil
	}
	masterName := m.Attrs().Name
	return fmt.Errorf("%s is a port of %s, so an address on it would be unreachable: set 'interface: %s' in the cluster configuration",
		l.name, masterName, masterName)
}

// wrongInterfaceMessage returns the error text for an address that this machine has on another interface than
// the configured one.
func (a *Address) wrongInterfaceMessage(f ifAddr) string {
	return fmt.Sprintf(
		"%s is on interface %s of this node but is configured for %s: remove the address, "+
			"or correct 'interface' in the cluster configuration",
		a.opt.Prefix.Addr(),
		a.ns.linkName(f.index),
		a.opt.Interface,
	)
}
