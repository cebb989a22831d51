package state

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Limits on the fields of Connectivity.
const (
	MaxPingTargets  = 16 // ping nodes
	MaxPingAddrs    = 8  // addresses per ping node
	MinPingInterval = 50 * time.Millisecond
	MaxPingInterval = 10 * time.Second
	MaxPingTimeout  = time.Minute
	MaxDamping      = 10 * time.Minute
)

// CheckConnectivity validates the ping nodes and their timing. A nil c is valid.
func CheckConnectivity(c *Connectivity) error {
	if c == nil {
		return nil
	}
	if len(c.Targets) == 0 || len(c.Targets) > MaxPingTargets {
		return fmt.Errorf("connectivity lists %d ping nodes: 1 to %d are allowed", len(c.Targets), MaxPingTargets)
	}
	seen := map[netip.Addr]string{}
	for i, t := range c.Targets {
		if err := checkPingName(t.Name); err != nil {
			return err
		}
		if i > 0 && c.Targets[i-1].Name >= t.Name {
			return fmt.Errorf("ping node %s is listed twice or is out of order", t.Name)
		}
		if len(t.Addrs) == 0 || len(t.Addrs) > MaxPingAddrs {
			return fmt.Errorf("ping node %s has %d addresses: 1 to %d are allowed", t.Name, len(t.Addrs), MaxPingAddrs)
		}
		for _, a := range t.Addrs {
			if !a.IsValid() || a.Is4In6() || a.Zone() != "" || a.IsUnspecified() || a.IsMulticast() || a.IsLoopback() {
				return fmt.Errorf("ping node %s: %s is not the address of another machine", t.Name, a)
			}
			if a.Is6() && a.IsLinkLocalUnicast() && c.Interface == "" {
				return fmt.Errorf("ping node %s: %s is a link-local address, which requires an interface in the connectivity section", t.Name, a)
			}
			if o, ok := seen[a]; ok {
				return fmt.Errorf("%s is an address of both ping node %s and ping node %s", a, o, t.Name)
			}
			seen[a] = t.Name
		}
	}
	return checkPingTimes(c)
}

func checkPingTimes(c *Connectivity) error {
	switch {
	case c.Interval < MinPingInterval || c.Interval > MaxPingInterval:
		return fmt.Errorf("connectivity interval is %s: it must be %s to %s", c.Interval, MinPingInterval, MaxPingInterval)
	case c.Timeout < 2*c.Interval || c.Timeout > MaxPingTimeout:
		return fmt.Errorf("the connectivity timeout must be between twice the interval and %s, so that one lost packet does not count as an outage: the interval is %s and the timeout is %s", MaxPingTimeout, c.Interval, c.Timeout)
	case c.Damping < 0 || c.Damping > MaxDamping:
		return fmt.Errorf("connectivity damping is %s: it must be 0 to %s", c.Damping, MaxDamping)
	}
	return nil
}

// checkPingName accepts a valid name or an IP address, because an unnamed ping node uses its address as its
// name.
func checkPingName(name string) error {
	if _, err := netip.ParseAddr(name); err == nil {
		return nil
	}
	return ids.CheckName("ping node", name)
}
