package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
)

// nodeFlags holds the flags that init and join share.
type nodeFlags struct {
	name    string
	links   []string
	port    int
	noStart bool
	asJSON  bool
	// watchdog is a device path, "auto" or "off".
	watchdog string
	// confirm lists the link addresses to accept even though no interface has them yet.
	confirm []string
	// confirmed is the parsed form of confirm, which validate fills in.
	confirmed []netip.Addr
}

func (n *nodeFlags) register(c *cobra.Command) {
	f := c.Flags()
	f.SortFlags = false
	f.StringVar(&n.name, "name", "", "this node's `NAME`, unique in the cluster (default: the host name)")
	f.StringArrayVar(&n.links, "link", nil, "heartbeat interface and this node's address on it, as `IF=ADDR`; repeat for each interface")
	f.IntVar(&n.port, "port", config.DefaultPort, "UDP and TCP `PORT`, which must be the same on every node")
	f.StringVar(&n.watchdog, "watchdog", config.WatchdogAuto,
		"watchdog `DEVICE` such as /dev/watchdog0, auto or off; used only if the cluster configuration enables it")
	f.StringSliceVar(&n.confirm, "allow-missing", nil,
		"accept this --link `ADDRESS` even though no interface has it yet")
	f.BoolVar(&n.noStart, "no-start", false, "do not install, enable or start the systemd unit")
	addJSONFlag(c, &n.asJSON)
}

// omittedSettings returns the value of config.InitOptions.Omitted for the command line of cmd.
func omittedSettings(cmd *cobra.Command) []string {
	return slices.DeleteFunc([]string{"name", "port", "watchdog", "witness"}, cmd.Flags().Changed)
}

// setupResult is the output of "picket init --json" and "picket join --json".
type setupResult struct {
	Changed   bool   `json:"changed"`
	Cluster   string `json:"cluster"`
	ClusterID string `json:"cluster_id"`
	Node      string `json:"node"`
	Role      string `json:"role"`
	Shadow    bool   `json:"shadow"`
	// Fingerprint is set only by init, and JoinCommand and Token only by the init that creates the cluster.
	Fingerprint string   `json:"ca_fingerprint,omitempty"`
	JoinCommand string   `json:"join_command,omitempty"`
	Token       string   `json:"token,omitempty"`
	Notes       []string `json:"notes,omitempty"`
}

// reportSetup prints the outcome of init or join. printFirstRun prints the text for a machine that has just
// become a node.
func (r *runner) reportSetup(asJSON bool, res setupResult, repeat *config.Repeat, err error, printFirstRun func()) error {
	// The cluster ID is known once the node's files exist, even if the service then fails to start.
	res.Changed = res.ClusterID != ""
	if repeat != nil {
		res.Changed, res.Node = repeat.Resumed, repeat.Node
	}
	r.changed = res.Changed
	conflict, isConflict := errors.AsType[*config.ConflictError](err)
	switch {
	case isConflict:
		return fmt.Errorf("%w\n%s", err, conflict.Advice())
	case err != nil:
		return r.addLinkSuggestion(err)
	case asJSON:
		return r.printJSON(res)
	case repeat != nil:
		r.printText(renderRepeatedSetup(res))
	default:
		printFirstRun()
	}
	return nil
}

// nodeNameFromHost derives a node name from a host name by converting it to lowercase and removing the domain.
func nodeNameFromHost(host string) string {
	name, _, _ := strings.Cut(strings.ToLower(host), ".")
	return name
}

// validateAndParseLinks checks the flags and returns the parsed links, or a usage error. It also sets the default node name.
func (n *nodeFlags) validateAndParseLinks() ([]config.Link, error) {
	if n.name == "" {
		h, err := os.Hostname()
		if err != nil {
			return nil, control.Usage("cannot read the host name (%v): specify the node name with --name", err)
		}
		n.name = nodeNameFromHost(h)
	}
	if err := ids.CheckName("node name", n.name); err != nil {
		if short := nodeNameFromHost(n.name); ids.CheckName("node name", short) == nil {
			return nil, control.Usage("%s: use --name %s", err, short)
		}
		return nil, control.Usage("%s (--name)", err)
	}
	if err := config.CheckPort(n.port); err != nil {
		return nil, control.Usage("%s (--port)", err)
	}
	if err := config.CheckWatchdogSetting(n.watchdog); err != nil {
		return nil, control.Usage("%s (--watchdog)", err)
	}
	var links []config.Link
	if len(n.links) > 0 {
		var err error
		if links, err = config.ParseLinks(n.links); err != nil {
			return nil, control.Usage("%s", err)
		}
	}
	for _, text := range n.confirm {
		a, err := netip.ParseAddr(text)
		if err != nil || !slices.ContainsFunc(links, func(l config.Link) bool { return l.Addr == a.Unmap() }) {
			return nil, control.Usage("--allow-missing '%s' does not match the address of any --link", text)
		}
		n.confirmed = append(n.confirmed, a.Unmap())
	}
	return links, nil
}

// addLinkSuggestion adds the corrected command line to an error about links that do not match this machine's
// interfaces. It returns other errors unchanged.
func (r *runner) addLinkSuggestion(err error) error {
	var linksErr *config.LinksError
	if !errors.As(err, &linksErr) {
		return err
	}
	if linksErr.Right == nil {
		return control.Usage("%s", linksErr.Text)
	}
	args := slices.Clone(r.args)
	for i, a := range args {
		for j, l := range linksErr.Given {
			if rest, ok := strings.CutSuffix(a, l.String()); ok && (rest == "" || rest == "--link=") {
				args[i] = rest + linksErr.Right[j].String()
			}
		}
	}
	return control.Usage("%s\nRun: picket %s", linksErr.Text, withTokenFromStdin(strings.Join(args, " ")))
}

func (r *runner) initCommand() *cobra.Command {
	var n nodeFlags
	var cluster, witness string
	var shadow bool
	c := &cobra.Command{
		Use:     "init [--cluster NAME] [--name NODE] [--link IF=ADDR]...",
		GroupID: "setup",
		Short:   "Create a new cluster with this machine as its first node",
		Long: `Creates a cluster: generates the certificate authority, the keys and this node's certificate,
writes /etc/picket/node.yaml, starts the daemon, and prints the command for joining the next
node.

Specify one --link for each network that the nodes share. Two links that cannot fail together
are recommended. You can omit --link if this machine has only one address. A two-node cluster
needs --witness, unless a third machine joins as a witness node.

With --shadow, the cluster makes decisions but does not act on them. It runs alongside
Pacemaker, keepalived or Heartbeat, and "picket shadow" reports where picket would have decided
differently.

On a machine that is already this node, the command succeeds, creates no token and changes
nothing, except that it starts the daemon if necessary. If a flag contradicts the node's
settings, the command fails and lists the differences.`,
		Example: "  picket init --cluster demo\n  picket init --name node1 --cluster prod --link eth0=192.168.60.11 --link eth1=10.10.10.11",
		Args:    exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			links, err := n.validateAndParseLinks()
			if err != nil {
				return err
			}
			if err := ids.CheckName("cluster name", cluster); err != nil {
				return control.Usage("%s (--cluster)", err)
			}
			address, survives, err := operate.ParseWitness(cmp.Or(witness, "none"), shadow)
			if err != nil {
				return control.Usage("%s (--witness)", err)
			}
			res, err := r.hooks.Init(cmd.Context(), config.InitOptions{
				Paths:     r.paths,
				Name:      n.name,
				Cluster:   cluster,
				Links:     links,
				Confirmed: n.confirmed,
				Port:      n.port,
				NoStart:   n.noStart,
				Watchdog:  n.watchdog,
				Shadow:    shadow,
				Witness:   address,
				Omitted:   omittedSettings(cmd),
			})
			if address != "" && res.Repeat == nil {
				res.Notes = append(res.Notes, survives)
			}
			out := setupResult{
				Cluster: cluster, ClusterID: res.ClusterID, Node: n.name, Role: config.RoleMember, Shadow: shadow,
				Fingerprint: res.Fingerprint, JoinCommand: res.JoinCommand, Token: tokenInCommand(res.JoinCommand), Notes: res.Notes,
			}
			return r.reportSetup(n.asJSON, out, res.Repeat, err, func() {
				r.printText(renderInit(cluster, n.name, shadow, r.stdoutIsTerminal(), res))
				if !r.stdoutIsTerminal() { // Scripts parse the join command on stdout, so it must keep its --token flag.
					r.notef("note: to keep the token out of the output of ps, replace the token flag with '--token-file -' and pass the token, or all of the output above, on stdin")
				}
			})
		}),
	}
	n.register(c)
	c.Flags().StringVar(&cluster, "cluster", "picket", "cluster `NAME`, which must match the cluster configuration")
	c.Flags().StringVar(&witness, "witness", "", "witness `ADDRESS` for a two-node cluster, as in picket witness use")
	c.Flags().BoolVar(&shadow, "shadow", false, "create a shadow cluster, which only observes another cluster manager")
	return c
}

func (r *runner) joinCommand() *cobra.Command {
	var n nodeFlags
	var token, tokenFile, role string
	c := &cobra.Command{
		Use:     "join ADDRESS[,ADDRESS...] [--token-file FILE] [--name NODE] [--link IF=ADDR]...",
		GroupID: "setup",
		Short:   "Join this machine to an existing cluster",
		Long: `Joins the cluster of the node at ADDRESS. First run "picket token create" on that node. The
token can be used once, expires after a short time, and authenticates the cluster and the new
node to each other. At a terminal, the command prompts for the token and does not echo it.

Without --link, heartbeats use this machine's addresses in the subnets of ADDRESS, or else
the address from which its routes lead there. A machine in another subnet is refused unless UDP
passes between it and every running node. The node becomes a voter when its daemon is running
and has caught up with the Raft log, but voters are added in pairs. When the second node joins at
a terminal, the command prints the join command and a token for the third.

If the join is refused, the command reports the reason and leaves no files behind. The cluster
revokes the token, unless the error tells you to try again.

A witness node (--role witness) votes but never runs a group. A cluster of two nodes and a
witness tolerates the failure of any one of the three. A replica node (--role replica) never
votes and only holds asynchronous replicas, so it can be at a distant site.

On a machine that is already this node of this cluster, the command succeeds even if the token
is used or expired. It changes nothing, except that it starts the daemon if necessary. If the
arguments contradict the node's settings, the command fails and lists the differences.`,
		Example: "  picket join 192.168.60.11\n  picket join 192.168.60.11,10.10.10.11 --token-file - --name node2 --link eth0=192.168.60.12 --link eth1=10.10.10.12",
		Args:    exactArgs("ADDRESS"),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			links, err := n.validateAndParseLinks()
			if err != nil {
				return err
			}
			addrs, err := config.ParseJoinAddrs(args[0], n.port)
			if err != nil {
				return control.Usage("%s", err)
			}
			if role != config.RoleMember && role != config.RoleWitness && role != config.RoleReplica {
				return control.Usage("unknown role '%s': use member, witness or replica", role)
			}
			if token, err = r.readToken(token, tokenFile); err != nil {
				return err
			}
			res, err := r.hooks.Join(cmd.Context(), config.JoinOptions{
				Paths:     r.paths,
				Addrs:     addrs,
				Token:     token,
				Name:      n.name,
				Role:      role,
				Links:     links,
				Confirmed: n.confirmed,
				Port:      n.port,
				NoStart:   n.noStart,
				Watchdog:  n.watchdog,
				Omitted:   omittedSettings(cmd),
			})
			out := setupResult{Cluster: res.Cluster, ClusterID: res.ClusterID, Node: n.name, Role: role, Shadow: res.Shadow, Notes: res.Notes}
			return r.reportSetup(n.asJSON, out, res.Repeat, err, func() {
				r.printText(renderJoin(n.name, role, res))
				if r.stdoutIsTerminal() {
					r.printText("\n" + r.prepareNextJoinHint(cmd, res, !n.noStart))
				}
			})
		}),
	}
	n.register(c)
	c.Flags().StringVar(&token, "token", "", "the join `TOKEN` (other users of this machine can see it in the output of ps)")
	c.Flags().StringVar(&tokenFile, "token-file", "", "read the token from `FILE` ('-' for stdin)")
	c.Flags().StringVar(&role, "role", config.RoleMember, "member (votes and can run groups), witness (only votes) or replica (neither)")
	return c
}

const shadowNotice = "This is a shadow cluster: picket makes decisions but does not act on them (see picket shadow).\n"

func renderInit(cluster, node string, shadow, terminal bool, res config.InitResult) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Created cluster %s with %s as its first node.\n", cluster, node)
	if shadow {
		b.WriteString(shadowNotice)
	}
	b.WriteString("\n")
	fmt.Fprintf(&b, "cluster id      %s\nCA fingerprint  %s\n", display.Printable(res.ClusterID), display.Printable(res.Fingerprint))
	if terminal { // At a terminal, the next command to type comes last.
		writeNotes(&b, res.Notes)
		return b.String() + "\n" + renderJoinInstructions(res.JoinCommand)
	}
	fmt.Fprintf(&b, "\nRun this command on the next node, with that node's name and addresses:\n\n  %s\n", display.Printable(res.JoinCommand))
	writeNotes(&b, res.Notes)
	return b.String()
}

func renderJoin(node, role string, res config.JoinResult) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s has joined cluster %s as a %s.\n", node, display.Printable(res.Cluster), role)
	if res.Shadow {
		b.WriteString(shadowNotice)
	}
	fmt.Fprintf(&b, "\ncluster id      %s\n", display.Printable(res.ClusterID))
	if !res.Voter && role != config.RoleReplica {
		b.WriteString("vote            pending until the daemon is running and has caught up\n")
	}
	writeNotes(&b, res.Notes)
	return b.String()
}

func renderRepeatedSetup(res setupResult) string {
	outcome := "Nothing was changed."
	if res.Changed {
		outcome = "The remaining steps of its setup have been completed."
	}
	var b strings.Builder
	fmt.Fprintf(&b, "This machine is already %s of cluster %s. %s\n", display.Printable(res.Node), display.Printable(res.Cluster), outcome)
	if res.Shadow {
		b.WriteString(shadowNotice)
	}
	fmt.Fprintf(&b, "\ncluster id      %s\n", display.Printable(res.ClusterID))
	writeNotes(&b, res.Notes)
	return b.String() + "\nTo add another machine, run: picket token create\n"
}

func writeNotes(b *strings.Builder, notes []string) {
	if len(notes) > 0 {
		b.WriteString("\n")
	}
	for _, n := range notes {
		b.WriteString(display.Printable(n) + "\n")
	}
}
