package cli

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources/postgresql"
)

func (r *runner) configNewCommand() *cobra.Command {
	var o starterOptions
	c := &cobra.Command{
		Use:   "new ADDRESS [UNIT|postgresql]",
		Short: "Generate a configuration with a virtual IP and a service or database",
		Long: `Prints a cluster configuration for the current members of the cluster. It has one resource
group, which contains the virtual IP ADDRESS and needs no fence device. The virtual IP is placed
on the interface that has its subnet on this machine. Nothing changes until you run
"picket apply".

With a systemd unit UNIT, the group uses 'proof: expiry'. After a failure, UNIT may run on two
nodes for a while, although the old instance is cut off from the network. Use this only for a
stateless service, such as a proxy or a web server.

With "postgresql", the group replicates this machine's PostgreSQL cluster to all members, and
uses 'proof: replication'. If the machine has several clusters, name one instead, as in 17/main.`,
		Example: `  picket config new 192.168.60.200 haproxy >cluster.yaml
  picket config new 192.168.60.201 postgresql --alert admin@example.org >cluster.yaml`,
		Args: cobra.RangeArgs(1, 2),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			s, err := r.fetchStatus(cmd.Context())
			if err != nil {
				return err
			}
			if s.Revision != 0 {
				return control.Refused("", "this cluster already has a configuration, and applying a new one would replace it",
					"edit the existing configuration instead: picket config show >cluster.yaml")
			}
			if o.subnets, err = localSubnets(); err != nil {
				return err
			}
			o.address, o.service, o.databases = args[0], append(args, "")[1], postgresql.FindLocalClusters(os.DirFS("/"))
			text, err := starterConfig(s, o)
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
	c.Flags().StringVar(&o.alert, "alert", "", "send alerts to this email address or webhook `URL`")
	c.Flags().StringVar(&o.minStandbys, "min-standbys", "", "make each commit wait for this `NUMBER` of standbys (required for two members)")
	c.Flags().BoolVar(&o.mayRunTwice, "may-run-twice", false, "state that two instances of UNIT do no harm, if picket does not know it to be stateless")
	return c
}

// starterOptions holds the arguments of picket config new, and what it has found on this machine.
type starterOptions struct {
	address, service, alert, minStandbys string
	mayRunTwice                          bool
	subnets                              []subnet
	databases                            []string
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

// placeAddress returns the virtual IP with the prefix length and the interface of its subnet.
func placeAddress(nets []subnet, address string) (subnet, error) {
	bare, _, _ := strings.Cut(address, "/") // The prefix length is taken from the subnet.
	addr, err := netip.ParseAddr(bare)
	if err != nil {
		return subnet{}, control.Usage("'%s' is not an IP address: specify the virtual IP that clients will use, such as 192.168.60.200", address)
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
			return subnet{}, control.Usage("this machine has no subnet with room for a virtual IP: write the configuration yourself, " +
				"and set 'announce' as docs/reference/resources.md describes for routed networks")
		}
		return subnet{}, control.Usage("%s is not in any subnet of this machine: choose an unused address in %s", addr, strings.Join(available, " or "))
	}
	if slices.ContainsFunc(nets, func(n subnet) bool { return n.Addr() == addr }) {
		return subnet{}, control.Usage("%s is this machine's own address: choose an unused address in %s", addr, nets[at].Masked())
	}
	return subnet{nets[at].nic, netip.PrefixFrom(addr, nets[at].Bits())}, nil
}

// starterConfig returns a configuration for the cluster described by s. For a service, it is the equivalent of
// examples/load-balancer.yaml.
func starterConfig(s control.Status, o starterOptions) (string, error) {
	vip, err := placeAddress(o.subnets, o.address)
	if err != nil {
		return "", err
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
	writeGroup := writeServiceGroup
	if postgreSQLName.MatchString(o.service) {
		writeGroup = writeDatabaseGroup
	}
	if err := writeGroup(&b, members, vip, o); err != nil {
		return "", err
	}
	if strings.Contains(o.alert, "://") {
		fmt.Fprintf(&b, "alerts:\n  - webhook: %q\n", o.alert)
	} else if o.alert != "" {
		_, domain, _ := strings.Cut(o.alert, "@") // The default sender needs a fully qualified host name.
		fmt.Fprintf(&b, "alerts:\n  - mail: {to: %q, from: %q}\n", o.alert, "picket@"+domain)
	}
	if _, err := config.ParseCluster("generated configuration", []byte(b.String())); err != nil {
		return "", control.Usage("%s", err)
	}
	return b.String(), nil
}

func writeServiceGroup(b *strings.Builder, members []string, vip subnet, o starterOptions) error {
	if o.minStandbys != "" {
		return control.Usage("--min-standbys applies only to postgresql")
	}
	unit := state.ResourceConfig{Systemd: &state.SystemdResource{Unit: strings.TrimSuffix(o.service, ".service") + ".service"}}
	switch {
	case config.HoldsData(unit):
		return control.Usage("%s stores data, so it needs storage or replication that picket manages: see docs/choose-a-setup.md", o.service)
	case o.service != "" && !o.mayRunTwice && !config.IsStateless(&unit):
		return control.Usage("picket does not know %s to be stateless, and it could run on two nodes after a failure: "+
			"add --may-run-twice if it keeps no data and that does no harm, and otherwise see docs/choose-a-setup.md", o.service)
	}
	fmt.Fprintf(b, `groups:
  web:
    nodes: [%s] # the most preferred first
    proof: expiry # needs no fence device; only for services without data of their own
    resources: # started in this order, stopped in reverse
      - ip: %s
        interface: %s
`, strings.Join(members, ", "), vip.Prefix, vip.nic)
	if o.service != "" {
		fmt.Fprintf(b, "      - systemd: %s\n", unit.Systemd.Unit)
		if o.mayRunTwice {
			b.WriteString("        may_run_twice: true\n")
		}
	}
	return nil
}

// postgreSQLName matches the names of PostgreSQL's units, and VERSION/NAME. It captures the version and the name, if there are any.
var postgreSQLName = lazyregexp.New(`^(?:postgres(?:ql)?(?:[@-](\d+)(?:-(.+?))?)?(?:\.service)?|(\d+)/(.+))$`)

// chooseDatabase returns the one local cluster to which service refers.
func chooseDatabase(service string, found []string) (string, error) {
	m := postgreSQLName.FindStringSubmatch(service)
	wantedVersion, wantedName := cmp.Or(m[1], m[3]), cmp.Or(m[2], m[4])
	matching := slices.DeleteFunc(slices.Clone(found), func(c string) bool {
		version, name, _ := strings.Cut(c, "/")
		return version != cmp.Or(wantedVersion, version) || name != cmp.Or(wantedName, name)
	})
	switch {
	case len(matching) == 1:
		return matching[0], nil
	case len(found) == 0:
		return "", control.Usage("picket found no PostgreSQL cluster on this machine: run the command as root on the node " +
			"that has the database, or write the group as docs/how-to/postgresql.md describes")
	}
	return "", control.Usage("name one of this machine's PostgreSQL clusters instead of %s: %s", service, strings.Join(found, ", "))
}

func writeDatabaseGroup(b *strings.Builder, members []string, vip subnet, o starterOptions) error {
	db, err := chooseDatabase(o.service, o.databases)
	switch {
	case err != nil:
		return err
	case o.mayRunTwice:
		return control.Usage("--may-run-twice does not apply to postgresql, which must have only one primary")
	case len(members) < 2:
		return control.Usage("the cluster has no member for a standby: run picket join on another machine first")
	case len(members) == 2 && o.minStandbys == "":
		return control.Usage("with two members, choose what happens while one is down: add --min-standbys 1 to make commits wait for it, " +
			"or --min-standbys 0 to keep committing with a single copy")
	}
	fmt.Fprintf(b, `groups:
  db:
    nodes: [%s] # the most preferred first
    proof: replication # needs no fence device, because the standbys stop confirming the old primary's commits
    resources: # started in this order, stopped in reverse
      - postgresql: %s
`, strings.Join(members, ", "), db)
	if o.minStandbys != "" {
		fmt.Fprintf(b, "        min_standbys: %s\n", o.minStandbys)
	}
	// The rule would take precedence over those of a database that is already in use on another node.
	fmt.Fprintf(b, "        # pg_hba: [host all all %s scram-sha-256] # admits clients, if pg_hba.conf does not\n", vip.Masked())
	fmt.Fprintf(b, "      - ip: %s\n        interface: %s\n", vip.Prefix, vip.nic)
	if o.alert == "" {
		b.WriteString("# alerts: # Without a target, a failure reaches nobody.\n#   - mail: admin@example.org\n")
	}
	return nil
}
