package cli

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
)

func (r *runner) configNewCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "new ADDRESS [UNIT]",
		Short: "Generate a starter configuration with a virtual IP and a service",
		Long: `Prints a cluster configuration for the current members of the cluster. It has one resource
group, which contains the virtual IP ADDRESS and, optionally, the systemd unit UNIT. The
virtual IP is placed on the interface that has its subnet on this machine. Nothing changes
until you run "picket apply".

The group uses 'proof: expiry', so it needs no fence device. After a failure, UNIT may
therefore run on two nodes for a while, although the old instance is cut off from the
network. UNIT must be a service that picket knows to be stateless, such as a proxy or a web
server.`,
		Example: "  picket config new 192.168.60.200 haproxy >cluster.yaml",
		Args:    cobra.RangeArgs(1, 2),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			s, err := r.fetchStatus(cmd.Context())
			if err != nil {
				return err
			}
			if s.Revision != 0 {
				return control.Refused("", "this cluster already has a configuration, and applying a new one would replace it",
					"edit the existing configuration instead: picket config show >cluster.yaml")
			}
			nets, err := localSubnets()
			if err != nil {
				return err
			}
			text, err := starterConfig(s, nets, args[0], append(args, "")[1])
			if err != nil {
				return err
			}
			r.printText(text)
			switch {
			case r.stdoutIsTerminal():
				r.notef("\nNext: to save this configuration, rerun the command with >cluster.yaml at the end.")
			case r.stdinIsTerminal():
				r.notef("Next: review the file, then apply it:\n\n  picket apply cluster.yaml")
			}
			return nil
		}),
	}
}

// subnet is one of this machine's addresses, with its prefix length and the name of its network interface.
type subnet struct {
	nic string
	netip.Prefix
}

func localSubnets() ([]subnet, error) {
	nics, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	var out []subnet
	for _, nic := range nics {
		addrs, err := nic.Addrs()
		if err != nil {
			return nil, fmt.Errorf("read the addresses of %s: %w", nic.Name, err)
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
				out = append(out, subnet{nic.Name, p})
			}
		}
	}
	return out, nil
}

// starterConfig returns the equivalent of examples/load-balancer.yaml for the cluster described by s, with
// address as the virtual IP. unit may be empty.
func starterConfig(s control.Status, nets []subnet, address, unit string) (string, error) {
	bare, _, _ := strings.Cut(address, "/") // The prefix length is taken from the subnet.
	addr, err := netip.ParseAddr(bare)
	if err != nil {
		return "", control.Usage("'%s' is not an IP address: specify the virtual IP that clients will use, such as 192.168.60.200", address)
	}
	at := slices.IndexFunc(nets, func(n subnet) bool { return n.Contains(addr) && !n.IsSingleIP() })
	if at < 0 {
		var available []string
		for _, n := range nets {
			if !n.IsSingleIP() {
				available = append(available, fmt.Sprintf("%s (%s)", n.Masked(), n.nic))
			}
		}
		if len(available) == 0 {
			return "", control.Usage("this machine has no subnet with room for a virtual IP: write the configuration yourself, " +
				"and set 'announce' as docs/reference/resources.md describes for routed networks")
		}
		return "", control.Usage("%s is not in any subnet of this machine: choose an unused address in %s", addr, strings.Join(available, " or "))
	}
	if slices.ContainsFunc(nets, func(n subnet) bool { return n.Addr() == addr }) {
		return "", control.Usage("%s is this machine's own address: choose an unused address in %s", addr, nets[at].Masked())
	}
	var members []string
	for _, n := range s.Nodes {
		if n.Role == config.RoleMember {
			members = append(members, n.Name)
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "cluster: %s\nnodes:\n", s.Cluster)
	for _, name := range members {
		fmt.Fprintf(&b, "  %s: {}\n", name)
	}
	fmt.Fprintf(&b, `groups:
  web:
    nodes: [%s] # the most preferred first
    proof: expiry # needs no fence device; only for services without data of their own
    resources: # started in this order, stopped in reverse
      - ip: %s/%d
        interface: %s
`, strings.Join(members, ", "), addr, nets[at].Bits(), nets[at].nic)
	if unit != "" {
		fmt.Fprintf(&b, "      - systemd: %s.service\n", strings.TrimSuffix(unit, ".service"))
	}
	if _, err := config.ParseCluster("generated configuration", []byte(b.String())); err != nil {
		return "", control.Usage("%s", err)
	}
	return b.String(), nil
}
