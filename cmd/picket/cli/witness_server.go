package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/internal/backlog"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/witnessd"
)

// addWitnessDirFlag gives a witness server command its own --state-dir flag, which replaces the global flag for
// a node's directory.
func addWitnessDirFlag(c *cobra.Command) *string {
	return c.Flags().String("state-dir", witnessd.DefaultDir, "`DIR` that holds the witness server's key and votes")
}

func (r *runner) witnessServeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "serve [--listen ADDRESS] [--page ADDRESS]",
		Short: "Run the witness server (normally started by systemd)",
		Long: `Runs the witness server until SIGTERM or SIGINT. The server stores the tie-breaker vote of each
cluster that was added to it. It is not a cluster node: it has no cluster keys, runs no
resources, and opens no outgoing connections. It does not need root, only one TCP port that the
nodes can reach.

With --page, the server also publishes the output of "picket witness list" and Prometheus
metrics (/metrics) over plain HTTP, without authentication.`,
		Example: "  picket witness serve --page 127.0.0.1:6944",
		Args:    exactArgs(),
	}
	dir := addWitnessDirFlag(c)
	listen := c.Flags().String("listen", fmt.Sprint(":", witness.DefaultPort), "`ADDRESS` on which to listen for nodes, such as 192.168.60.13:6943")
	page := c.Flags().String("page", "", "`ADDRESS` on which to serve the status page and metrics (default: disabled)")
	c.RunE = wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
		r.isDaemon.Store(true)
		log := slog.New(slog.NewTextHandler(r.stderr, nil))
		w, err := witnessd.Open(*dir, log)
		if err != nil {
			return err
		}
		defer w.Close()
		nodes, err := listenTCP(*listen, "--listen")
		if err != nil {
			return err
		}
		defer nodes.Close()
		backlog.SurviveBrokenPipe()
		if *page != "" {
			ln, err := listenTCP(*page, "--page")
			if err != nil {
				return err
			}
			go w.ServeStatusPage(cmd.Context(), ln, func(l witnessd.List) string { return colorize(fitToWidth(renderWitness(l, r.now()), maxWidth), nil) })
		}
		return w.Serve(cmd.Context(), nodes, func() {
			log.Info("witness server started", "address", nodes.Addr(), "clusters", len(w.List().Clusters))
			_, _ = daemon.SdNotify(false, daemon.SdNotifyReady) // systemd reports it if the notification does not arrive.
		})
	})
	return c
}

// listenTCP listens on an address of the form ADDRESS:PORT, :PORT or PORT. flag is the name of the flag to
// mention in an error.
func listenTCP(address, flag string) (net.Listener, error) {
	if _, err := strconv.Atoi(address); err == nil {
		address = ":" + address
	}
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, control.Usage("%s: set %s to a free port, as :PORT or as ADDRESS:PORT with an address of this machine", err, flag)
	}
	return ln, nil
}

func (r *runner) witnessAddCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "add NAME [--host HOST[:PORT]]",
		Short: "Add a cluster to this witness server",
		Long: `Adds a cluster to the witness server on this machine and prints a command to run on one node of
that cluster. The command works only for the first cluster that uses it. Until it has been
used, adding the same name again invalidates it and prints a new one. Once a cluster uses the
name, adding it again succeeds, changes nothing and prints no command.

On first use, this command also generates the server's key, and enables and starts
picket-witness.service.`,
		Example: "  picket witness add shop\n  picket witness add branch-12 --host vote.example.org:443",
		Args:    exactArgs("NAME"),
	}
	dir := addWitnessDirFlag(c)
	host := c.Flags().String("host", "", "`HOST[:PORT]` at which the nodes reach this machine (default: its first address)")
	addJSONFlag(c, new(bool))
	c.RunE = wrapRunErrors(func(cmd *cobra.Command, args []string) error {
		if err := ids.CheckName("name", args[0]); err != nil {
			return control.Usage("%s", err)
		}
		var at witness.Address
		var err error
		if *host != "" {
			if at.Host, at.Port, err = witness.ParseHost(strings.TrimSpace(*host), 0); err != nil {
				return control.Usage("%s (--host)", err)
			}
		}
		ctx, cancel := requestContext(cmd)
		defer cancel()
		reply, notes, err := r.addToWitness(ctx, *dir, witnessd.AdminRequest{Add: args[0]})
		if err != nil && !reply.Unchanged {
			return err
		}
		for _, n := range notes {
			r.notef("%s", n)
		}
		if reply.Unchanged {
			r.notef("A cluster already uses the name %[1]s. To add a different cluster, choose another name, or first run: picket witness remove %[1]s", args[0])
			// Scripts run the text output as a command, so there must be none.
			return r.printResult(r.jsonRequested, witnessAddResult{Changed: r.changed}, "")
		}
		a := reply.Address
		a.Host, a.Port = cmp.Or(at.Host, a.Host), cmp.Or(at.Port, a.Port)
		r.notef("Run the following command on one node of the cluster. Both nodes must be able to reach TCP\nport %d of %s. If they reach this machine at a different address, use that address instead.\n", a.Port, a.Host)
		line := a.StringWithSecret()
		if strings.Contains(line, "[") { // A shell would treat the brackets of an IPv6 address as a pattern.
			line = "'" + line + "'"
		}
		command := "picket witness use " + line
		return r.printResult(r.jsonRequested, witnessAddResult{Changed: true, Address: a.StringWithSecret(), Command: command}, command)
	})
	return c
}

// witnessAddResult is the output of "picket witness add --json".
type witnessAddResult struct {
	Changed bool `json:"changed"`
	// Address is the argument for "picket witness use", and Command the whole command line. Both are empty if
	// a cluster already uses the name.
	Address string `json:"address,omitempty"`
	Command string `json:"command,omitempty"`
}

// addToWitness sends o to the witness server. If the server is not running, it starts the systemd unit first.
// If no unit can serve dir, because dir is not the default or systemd is not running, it writes to dir
// directly.
func (r *runner) addToWitness(ctx context.Context, dir string, o witnessd.AdminRequest) (reply witnessd.AdminResponse, notes []string, err error) {
	if reply, err = witnessd.SendAdminRequest(ctx, dir, o); !errors.Is(err, witnessd.ErrDown) {
		return reply, nil, err
	}
	start := "picket witness serve --state-dir " + dir
	if dir == witnessd.DefaultDir {
		if os.Geteuid() != 0 {
			return reply, nil, control.Refused("", "permission denied: cannot set up a witness server in "+dir, "run the command as root, or use --state-dir with a directory that you own")
		}
		if notes, err = r.hooks.StartWitness(ctx); err != nil {
			return reply, nil, fmt.Errorf("%w\nCheck the log on this machine: journalctl -u picket-witness", err)
		}
		if len(notes) > 0 {
			r.changed = true
			reply, err = witnessd.SendAdminRequest(ctx, dir, o)
			return reply, notes, err
		}
		start = "picket witness serve"
	}
	w, err := witnessd.Open(dir, slog.New(slog.NewTextHandler(r.stderr, nil)))
	if err != nil {
		return reply, nil, err
	}
	defer w.Close()
	reply, err = w.ExecuteAdminRequest(o)
	return reply, []string{"The witness server is not running yet. Start it with: " + start}, err
}

func (r *runner) witnessRemoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove NAME [--force]",
		Short: "Remove a cluster from this witness server",
		Long: `Removes a cluster and its votes from the witness server. The command is refused if one of the
cluster's nodes has contacted the server within the last minute, or is using the witness vote to
run without its peer. If you use --force while both nodes are connected to each other, the
cluster keeps running but cannot tolerate a node failure until it has another witness.`,
		Args: exactArgs("NAME"),
	}
	dir := addWitnessDirFlag(c)
	force := c.Flags().Bool("force", false, "remove the cluster even if it depends on this witness")
	addJSONFlag(c, new(bool))
	c.RunE = wrapRunErrors(func(cmd *cobra.Command, args []string) error {
		if err := ids.CheckName("name", args[0]); err != nil {
			return control.Usage("%s", err)
		}
		ctx, cancel := requestContext(cmd)
		defer cancel()
		reply, err := witnessd.SendAdminRequest(ctx, *dir, witnessd.AdminRequest{Remove: args[0], Force: *force})
		if reply.Unchanged {
			return r.printChange(false, "nothing to change: "+args[0]+" has already been removed from this witness server")
		}
		if err != nil {
			return err
		}
		return r.printChange(true, args[0]+" was removed from this witness server.")
	})
	return c
}

func (r *runner) witnessListCommand() *cobra.Command {
	return r.configureWitnessListCommand(&cobra.Command{
		Use:   "list",
		Short: "List the clusters that use this witness server",
		Long: `Lists each cluster with its state, when its nodes last contacted the server, and which node, if
any, is running without its peer. The exit code is 1 if a cluster is missed or damaged, or if
the server cannot write to its disk.

  ready      either node can claim the witness vote
  alone      a node has claimed the vote and runs without its peer
  no-offer   the cluster is in contact but has not offered a vote
  missed     no node has contacted the server for a minute
  awaited    the server has just started and no node has contacted it yet
  unused     no cluster has run the command that "picket witness add" printed
  damaged    the cluster's file is unreadable; remove and re-add the cluster`,
		Args: exactArgs(),
	})
}

// configureWitnessListCommand sets up c to list the clusters of the witness server, and returns c.
func (r *runner) configureWitnessListCommand(c *cobra.Command) *cobra.Command {
	var asJSON bool
	addJSONFlag(c, &asJSON)
	dir := addWitnessDirFlag(c)
	c.RunE = wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
		// A short timeout is enough, because the server has the list in memory.
		ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Second)
		defer cancel()
		reply, err := witnessd.SendAdminRequest(ctx, *dir, witnessd.AdminRequest{})
		if err == nil {
			err = r.printResult(asJSON, reply.List, renderWitness(reply.List, r.now()))
		}
		if err == nil && !reply.List.IsHealthy() {
			return exitCode(control.ExitDegraded)
		}
		return err
	})
	return c
}

func renderWitness(l witnessd.List, now time.Time) string {
	var b strings.Builder
	if l.Trouble != "" {
		b.WriteString(hangingLine(markAsCritical("CANNOT VOTE")+" ", display.Line(l.Trouble)) + "\n")
	}
	if len(l.Clusters) == 0 {
		return b.String() + "No cluster uses this witness server. To add one, run: picket witness add NAME\n"
	}
	var rows [][]string
	for _, worst := range []bool{true, false} { // List problems first, because there may be a hundred clusters.
		for _, c := range l.Clusters {
			if c.State.NeedsAttention() == worst {
				rows = append(rows, witnessRow(c, now))
			}
		}
	}
	writeTable(&b, []string{"CLUSTER", "STATE", "VOTE HELD BY", "LAST CONTACT"}, rows)
	return b.String()
}

func witnessRow(c witnessd.Cluster, now time.Time) []string {
	state, voteHolder := string(c.State), "-"
	if c.State.NeedsAttention() {
		state = markAsCritical(state)
	} else if c.State != witnessd.Ready {
		state = markAsWarning(state)
	}
	if c.Alone != nil {
		voteHolder = fmt.Sprintf("%s, %s ago", display.Line(string(c.Alone.Node)), formatSince(c.Alone.At, now))
	}
	var nodes []string
	for _, n := range c.Nodes {
		lastSeen := display.Line(n.Name) + " " + formatAgeMS(n.HeardMS)
		if n.HeardMS < 0 {
			lastSeen = display.Line(n.Name) + " none since startup"
		}
		if n.Missed {
			lastSeen += " (missed)"
		}
		nodes = append(nodes, lastSeen)
	}
	return []string{c.Name, state, voteHolder, orDash(strings.Join(nodes, ", "))}
}
