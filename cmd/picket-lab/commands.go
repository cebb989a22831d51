package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
)

func upCmd(f *globalFlags) *cobra.Command {
	var nodes int
	var witness, picket string
	var rootless, privileged, foreground, routed, hostPrefix bool
	var vips, single, own, shared []string
	var delay time.Duration
	c := &cobra.Command{
		Use: "up", Short: "Start a lab, which runs until you run picket-lab down", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o := netlab.Options{Dir: f.dir, Witness: witness, SingleNIC: single, Own: own, Rootless: rootless, Detach: !foreground, Echo: f.echoWriter()}
			if !cmd.Flags().Changed("privileged") { // --own is for databases, which picket protects with eBPF programs.
				privileged = len(own) > 0 && !rootless
			}
			o.Privileged, o.Cgroups = privileged, privileged
			o.Routed, o.SharedSubnet, o.Delay, o.HostPrefix = routed, shared, delay, hostPrefix
			for i := range nodes {
				o.Nodes = append(o.Nodes, fmt.Sprintf("node%d", i+1))
			}
			for _, v := range vips {
				a, err := netip.ParseAddr(v)
				if err != nil {
					return usageError(cmd, fmt.Errorf("--watch requires an IP address: %w", err))
				}
				o.VIPs = append(o.VIPs, a)
			}
			if o.Picket = picket; picket == "" {
				o.Picket = findPicket()
			}
			begin := time.Now()
			l, err := netlab.Start(cmd.Context(), o)
			if err != nil {
				return err
			}
			fmt.Printf("lab started in %s with %d nodes; its files are in %s\n", time.Since(begin).Round(time.Millisecond), nodes, l.Dir())
			if o.Picket == "" {
				fmt.Fprintln(os.Stderr, "warning: no picket binary was found, so the nodes cannot run picket; specify one with --picket")
			}
			st, err := l.Status(cmd.Context())
			if err == nil && st.CgroupError != "" {
				fmt.Fprintln(os.Stderr, "warning: the nodes have no cgroups, so a deadline cannot cover their services:", st.CgroupError)
			}
			if !foreground {
				return nil
			}
			select {
			case <-cmd.Context().Done():
			case <-l.Done():
			}
			return l.Close()
		},
	}
	c.Flags().IntVar(&nodes, "nodes", 3, fmt.Sprintf("number of nodes, 1 to %d", netlab.MaxNodes))
	c.Flags().StringVar(&witness, "witness", "", "node to mark as the witness in picket-lab status")
	c.Flags().StringSliceVar(&single, "single-nic", nil, "nodes that have only the eth0 interface, as is common for a witness")
	c.Flags().BoolVar(&routed, "routed", false, "put each node into its own subnets, and connect the subnets with a router")
	c.Flags().StringSliceVar(&shared, "shared-subnet", nil, "with --routed, nodes that stay in the client's subnet")
	c.Flags().DurationVar(&delay, "delay", 0, "with --routed, the one-way delay between two subnets, such as 20ms")
	c.Flags().BoolVar(&hostPrefix, "host-prefix", false, "with --routed, give the nodes /32 and /128 addresses")
	c.Flags().StringSliceVar(&own, "own", nil, "directories that are empty and private on each node; the nodes also get all user IDs of this machine (requires root)")
	c.Flags().StringVar(&picket, "picket", "", "path of the picket binary (default: next to picket-lab, or in PATH)")
	c.Flags().BoolVar(&rootless, "rootless", false, "use a user namespace even when running as root")
	c.Flags().BoolVar(&privileged, "privileged", false, "as root, use no user namespace and give each node a cgroup, so that the nodes can enforce deadlines (the default with --own)")
	c.Flags().BoolVar(&foreground, "foreground", false, "stay in the foreground, and stop the lab on Ctrl-C")
	c.Flags().StringSliceVar(&vips, "watch", nil, "virtual IPs for the observers to monitor from the start")
	return c
}

// findPicket returns the path of the picket binary next to this program or in PATH, or "" if there is none.
func findPicket() string {
	if self, err := os.Executable(); err == nil {
		p := filepath.Join(filepath.Dir(self), "picket")
		if st, err := os.Stat(p); err == nil && st.Mode().IsRegular() {
			return p
		}
	}
	p, err := exec.LookPath("picket")
	if err != nil {
		return ""
	}
	return p
}

func downCmd(f *globalFlags) *cobra.Command {
	var keep bool
	c := &cobra.Command{
		Use: "down", Short: "Stop the lab and remove its directory", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			l, err := f.openLab()
			if err != nil {
				// A lab that was killed leaves its files behind.
				if !keep && netlab.Remove(f.dir) == nil {
					fmt.Println("no lab was running; removed its leftover files")
					return nil
				}
				return err
			}
			if err := l.Close(); err != nil || keep {
				return err
			}
			return netlab.Remove(f.dir)
		},
	}
	c.Flags().BoolVar(&keep, "keep", false, "keep the lab directory, which contains the state, logs and observer records")
	return c
}

func statusCmd(f *globalFlags) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "status", Short: "Show the state of the lab's nodes, links and BMCs (not the cluster status)", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := f.openLab()
			if err != nil {
				return err
			}
			s, err := l.Status(cmd.Context())
			if err != nil {
				return err
			}
			if asJSON {
				e := json.NewEncoder(os.Stdout)
				e.SetIndent("", "  ")
				return e.Encode(s)
			}
			return printStatus(os.Stdout, s)
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func printStatus(w io.Writer, s netlab.Status) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tPOWER\tBOOT\tDAEMON\tBMC\tCABLES")
	for _, n := range s.Nodes {
		boot := "-"
		if len(n.Boot) > 8 {
			boot = n.Boot[:8]
		}
		bmc := n.BMC
		switch {
		case n.Faults == nil:
			bmc += " dead"
		case *n.Faults != bmcsim.Faults{}:
			bmc += " faulty"
		}
		var cuts []string
		for _, c := range n.Cuts {
			cuts = append(cuts, fmt.Sprintf("%s cut (%s)", c.Link, c))
		}
		if cuts == nil {
			cuts = []string{"fine"}
		}
		name := n.Name
		if n.Witness {
			name += " (witness)"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", name, n.Power, boot, n.Daemon, bmc, strings.Join(cuts, ", "))
	}
	return t.Flush()
}

func cutCmd(f *globalFlags) *cobra.Command {
	var direction, peer, what string
	var carrier bool
	var amount, loss, twice int
	var seed uint64
	c := &cobra.Command{
		Use: "cut NODE LINK", Short: "Cut or degrade a network link: eth0, eth1, mgmt0 or bmc", Args: cobra.ExactArgs(2),
		Long: `Cuts or degrades one of a node's network links: eth0, eth1, mgmt0, or bmc (the link of the
node's BMC). By default, the switch drops the packets and the link keeps its carrier; --carrier takes
the switch port down instead. The direction "in" means packets to the node, and "out" means packets
from the node. The fault persists across reboots of the node until you run picket-lab heal. A link can
have only one fault at a time.

--peer limits the fault to traffic between NODE and one other node. --what selects the kind of fault:

  tcp, udp  drop packets of this protocol on picket's port, 6940
  large     drop packets larger than --amount bytes (an MTU black hole)
  loss      drop --amount percent of the packets
  double    deliver each packet twice (requires --direction in)
  jitter    delay each frame by 0 to --amount ms, which reorders frames; also drop --loss percent
            and duplicate --twice percent of them, using the random seed --seed`,
		RunE: func(cmd *cobra.Command, a []string) error {
			l, err := f.openLab()
			if err != nil {
				return err
			}
			if carrier {
				if direction != string(netlab.Both) {
					return usageError(cmd, errors.New("--carrier always cuts both directions; omit --direction"))
				}
				return l.CutCarrier(cmd.Context(), a[0], a[1])
			}
			return l.Impair(cmd.Context(), a[0], netlab.Cut{Link: a[1], Direction: netlab.Direction(direction), Peer: peer, What: netlab.FaultKind(what), Amount: amount, Loss: loss, Twice: twice, Seed: seed})
		},
	}
	c.Flags().StringVar(&direction, "direction", string(netlab.Both), "direction to cut, as seen from the node: in, out or both")
	c.Flags().BoolVar(&carrier, "carrier", false, "take the switch port down, so that the link loses carrier")
	c.Flags().StringVar(&peer, "peer", "", "affect only traffic between NODE and this node")
	c.Flags().StringVar(&what, "what", "", "kind of fault: tcp, udp, large, loss, double or jitter (default: drop all packets)")
	c.Flags().IntVar(&amount, "amount", 0, "bytes for --what large, percent for --what loss, milliseconds for --what jitter")
	c.Flags().IntVar(&loss, "loss", 0, "percentage of frames to drop with --what jitter")
	c.Flags().IntVar(&twice, "twice", 0, "percentage of frames to duplicate with --what jitter")
	c.Flags().Uint64Var(&seed, "seed", 0, "random seed for --what jitter")
	return c
}

func healCmd(f *globalFlags) *cobra.Command {
	return &cobra.Command{
		Use: "heal [NODE [LINK]]", Short: "Restore one link, all links of a node, or all links", Args: cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, a []string) error {
			l, err := f.openLab()
			if err != nil {
				return err
			}
			a = append(a, "", "")
			return l.Heal(cmd.Context(), a[0], a[1])
		},
	}
}

func powerCmd(f *globalFlags) *cobra.Command {
	return &cobra.Command{
		Use: "power NODE on|off|plug|unplug", Short: "Power a node on or off; its BMC keeps running unless you unplug the node", Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, a []string) error {
			l, err := f.openLab()
			if err != nil {
				return err
			}
			switch a[1] {
			case "on", "off":
				return l.SetPower(cmd.Context(), a[0], a[1] == "on")
			case "plug":
				return l.PlugPower(cmd.Context(), a[0])
			case "unplug":
				return l.UnplugPower(cmd.Context(), a[0])
			}
			return usageError(cmd, fmt.Errorf("unknown power action %q; use on, off, plug or unplug", a[1]))
		},
	}
}

// newNodeActionCmd returns a command whose only argument is a node, and which calls do for that node.
func newNodeActionCmd(f *globalFlags, verb, short string, do func(*netlab.Lab, context.Context, string) error) *cobra.Command {
	return &cobra.Command{
		Use: verb + " NODE", Short: short, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, a []string) error {
			l, err := f.openLab()
			if err != nil {
				return err
			}
			return do(l, cmd.Context(), a[0])
		},
	}
}

func bmcCmd(f *globalFlags) *cobra.Command {
	var slow time.Duration
	c := &cobra.Command{
		Use: "bmc NODE ok|dead|slow|lie-ok|lie-off|stale-off|refuse-off|wrong-guid|no-guid|fail-guid|reject-login", Short: "Inject or clear a fault in a node's BMC", Args: cobra.ExactArgs(2),
		Long: `Injects a fault into a node's simulated BMC, or clears the fault:

  ok            the BMC works normally
  dead          the BMC does not respond
  slow          the BMC delays each response by --delay
  lie-ok        the BMC acknowledges power commands but ignores them
  lie-off       like lie-ok, and the BMC also reports "off" while the node is running
  stale-off     the BMC reports "off" until the node's power is next switched
  refuse-off    the BMC refuses to power off a node that is already off
  wrong-guid    the BMC reports the GUID of another machine
  no-guid       the BMC has no GUID
  fail-guid     the BMC returns an error when its GUID is requested
  reject-login  the BMC rejects the password`,
		RunE: func(cmd *cobra.Command, a []string) error {
			faults, ok := map[string]bmcsim.Faults{
				"ok": {}, "dead": {Dead: true}, "slow": {Slow: slow}, "lie-ok": {LieOK: true}, "lie-off": {LieOff: true},
				"stale-off": {StaleOff: true}, "refuse-off": {RefuseOff: true}, "wrong-guid": {WrongGUID: true},
				"no-guid": {NoGUID: true}, "fail-guid": {FailGUID: true}, "reject-login": {RejectLogin: true},
			}[a[1]]
			if !ok {
				return usageError(cmd, fmt.Errorf("unknown BMC fault %q", a[1]))
			}
			l, err := f.openLab()
			if err != nil {
				return err
			}
			return l.SetBMCFaults(cmd.Context(), a[0], faults)
		},
	}
	c.Flags().DurationVar(&slow, "delay", 5*time.Second, "delay of each response with the slow fault")
	return c
}

func execCmd(f *globalFlags) *cobra.Command {
	c := &cobra.Command{
		Use: "exec NODE CMD [ARG...]", Short: "Run a command on a node, or on the client", Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, a []string) error {
			l, err := f.openLab()
			if err != nil {
				return err
			}
			sigs := make(chan os.Signal, 4)
			signal.Notify(sigs, unix.SIGINT, unix.SIGTERM, unix.SIGHUP, unix.SIGWINCH)
			defer signal.Stop(sigs)
			var env []string
			if term := os.Getenv("TERM"); term != "" {
				env = append(env, "TERM="+term)
			}
			// Detach from the command's context, because the program on the node handles interrupts itself.
			code, err := l.Exec(context.WithoutCancel(cmd.Context()), a[0], a[1:], env, [3]*os.File{os.Stdin, os.Stdout, os.Stderr}, sigs)
			if err != nil {
				return err
			}
			if code != 0 {
				return exitCode(code)
			}
			return nil
		},
	}
	c.Flags().SetInterspersed(false) // Flags after the node name belong to the command that is run.
	return c
}

func psCmd(f *globalFlags) *cobra.Command {
	return &cobra.Command{
		Use: "ps NODE", Short: "List a node's processes", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, a []string) error {
			l, err := f.openLab()
			if err != nil {
				return err
			}
			list, err := l.Processes(cmd.Context(), a[0])
			if err != nil {
				return err
			}
			t := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
			fmt.Fprintln(t, "PID\tPPID\tSTATE\tCOMMAND")
			for _, p := range list {
				fmt.Fprintf(t, "%d\t%d\t%s\t%s\n", p.PID, p.PPID, p.State, p.Command)
			}
			return t.Flush()
		},
	}
}

func watchCmd(f *globalFlags) *cobra.Command {
	return &cobra.Command{
		Use: "watch ADDRESS", Short: "Start monitoring a virtual IP with the observers", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, a []string) error {
			vip, err := netip.ParseAddr(a[0])
			if err != nil {
				return usageError(cmd, fmt.Errorf("watch requires an IP address: %w", err))
			}
			l, err := f.openLab()
			if err != nil {
				return err
			}
			return l.WatchVIP(cmd.Context(), vip)
		},
	}
}

func checkCmd(f *globalFlags) *cobra.Command {
	return &cobra.Command{
		Use: "check", Short: "Check the observers' records for split brain", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := f.openLab()
			if err != nil {
				return err
			}
			h, err := l.History(cmd.Context())
			if err != nil {
				return err
			}
			r := check.Run(h, check.Options{})
			if err := r.Write(os.Stdout); err != nil {
				return err
			}
			if !r.OK() {
				return exitCode(1)
			}
			return nil
		},
	}
}

func outageCmd(f *globalFlags) *cobra.Command {
	var last time.Duration
	c := &cobra.Command{
		Use: "outage ADDRESS", Short: "Show the longest outage that a client saw", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, a []string) error {
			l, err := f.openLab()
			if err != nil {
				return err
			}
			h, err := l.History(cmd.Context())
			if err != nil {
				return err
			}
			now := check.Now()
			g, err := h.LongestOutage(a[0], max(now-int64(last), h.WatchedSince(a[0])), now)
			if err != nil {
				return err
			}
			fmt.Println(g.Length().Round(time.Millisecond))
			return nil
		},
	}
	c.Flags().DurationVar(&last, "last", 30*time.Second, "length of the period to examine, ending now")
	return c
}
