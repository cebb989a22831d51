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
	"github.com/picket-ha/picket/cmd/picket/witnessd"
	"github.com/picket-ha/picket/consensus/backlog"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote/witness"
)

// witnessDir gives a command of the witness's machine its own --state-dir in place of a node's.
func witnessDir(c *cobra.Command) *string {
	return c.Flags().String("state-dir", witnessd.DefaultDir, "`DIR` of the witness's key and votes")
}

func (r *runner) witnessServe() *cobra.Command {
	c := &cobra.Command{
		Use:   "serve [--listen ADDRESS] [--page ADDRESS]",
		Short: "On a witness: keep the votes of clusters (the systemd unit does this)",
		Long: `Keeps the third vote of each cluster that was added, until SIGTERM or SIGINT. It is no
node: it has no key of a cluster, runs nothing of theirs, and connects to nobody. It needs
no root, and nothing but one TCP port that the nodes reach.

With --page it shows what picket witness list shows over plain HTTP, and /metrics for
Prometheus, to everybody who reaches that address.`,
		Example: "  picket witness serve --page 127.0.0.1:6944",
		Args:    exactly(),
	}
	dir := witnessDir(c)
	listen := c.Flags().String("listen", fmt.Sprint(":", witness.DefaultPort), "where nodes are served, an `ADDRESS` such as 192.168.60.13:6943")
	page := c.Flags().String("page", "", "where page and metrics are served, an `ADDRESS` (default: nowhere)")
	c.RunE = runE(func(cmd *cobra.Command, _ []string) error {
		r.serving.Store(true)
		log := slog.New(slog.NewTextHandler(r.err, nil))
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
		backlog.OutliveReader()
		if *page != "" {
			ln, err := listenTCP(*page, "--page")
			if err != nil {
				return err
			}
			go w.ServePage(cmd.Context(), ln, func(l witnessd.List) string { return paint(fit(renderWitness(l, r.now()), maxWidth), nil) })
		}
		return w.Serve(cmd.Context(), nodes, func() {
			log.Info("the witness serves", "address", nodes.Addr(), "clusters", len(w.List().Clusters))
			_, _ = daemon.SdNotify(false, daemon.SdNotifyReady) // systemd says it where that does not arrive
		})
	})
	return c
}

// listenTCP takes ADDRESS:PORT, :PORT or PORT.
func listenTCP(address, flag string) (net.Listener, error) {
	if _, err := strconv.Atoi(address); err == nil {
		address = ":" + address
	}
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, control.Usage("%s: give %s a free port, as :PORT or as ADDRESS:PORT with an address of this machine", err, flag)
	}
	return ln, nil
}

func (r *runner) witnessAdd() *cobra.Command {
	c := &cobra.Command{
		Use:   "add NAME [--host HOST[:PORT]]",
		Short: "On a witness: make room for a cluster, and print the line for its nodes",
		Long: `Prints the command that makes this machine the witness of one more cluster: run it on one
node of that cluster. The line works for the first cluster that uses it, and for no other.
Until then, adding the name again ends that line and prints another.

At the first use it makes the witness's key, and enables and starts picket-witness.service.`,
		Example: "  picket witness add shop\n  picket witness add branch-12 --host vote.example.org:443",
		Args:    exactly("NAME"),
	}
	dir := witnessDir(c)
	host := c.Flags().String("host", "", "how the nodes reach this machine, `HOST[:PORT]` (default: its first address)")
	c.RunE = runE(func(cmd *cobra.Command, args []string) error {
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
		ctx, cancel := timed(cmd)
		defer cancel()
		reply, notes, err := r.addToWitness(ctx, *dir, witnessd.Order{Add: args[0]})
		if err != nil {
			return err
		}
		for _, n := range notes {
			r.say("%s", n)
		}
		a := reply.Address
		a.Host, a.Port = cmp.Or(at.Host, a.Host), cmp.Or(at.Port, a.Port)
		r.say("Run this on one node of the cluster. Both must reach TCP port %d of %s;\nif they know this machine by another address, write that one.\n", a.Port, a.Host)
		line := a.Whole()
		if strings.Contains(line, "[") { // a pattern to a shell
			line = "'" + line + "'"
		}
		r.answer("picket witness use " + line)
		return nil
	})
	return c
}

// addToWitness starts the unit where no witness runs. Where there can be no unit, it writes the directory itself.
func (r *runner) addToWitness(ctx context.Context, dir string, o witnessd.Order) (reply witnessd.Reply, notes []string, err error) {
	if reply, err = witnessd.Send(ctx, dir, o); !errors.Is(err, witnessd.ErrDown) {
		return reply, nil, err
	}
	start := "picket witness serve --state-dir " + dir
	if dir == witnessd.DefaultDir {
		if os.Geteuid() != 0 {
			return reply, nil, control.Refused("", "this user may not set up a witness in "+dir, "run it as root, or give a --state-dir of your own")
		}
		if notes, err = r.hooks.StartWitness(ctx); err != nil {
			return reply, nil, fmt.Errorf("%w\nSee: journalctl -u picket-witness", err)
		}
		if len(notes) > 0 {
			reply, err = witnessd.Send(ctx, dir, o)
			return reply, notes, err
		}
		start = "picket witness serve"
	}
	w, err := witnessd.Open(dir, slog.New(slog.NewTextHandler(r.err, nil)))
	if err != nil {
		return reply, nil, err
	}
	defer w.Close()
	reply, err = w.Do(o)
	return reply, []string{"The witness does not run yet; start it: " + start}, err
}

func (r *runner) witnessRemove() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove NAME [--force]",
		Short: "On a witness: forget a cluster",
		Long: `Forgets a cluster and its votes. That is refused while one of its nodes was heard within
the last minute, or has gone on alone. With --force a cluster whose nodes are together goes
on, and survives the loss of neither until it has another third vote.`,
		Args: exactly("NAME"),
	}
	dir := witnessDir(c)
	force := c.Flags().Bool("force", false, "although the cluster depends on this witness")
	c.RunE = runE(func(cmd *cobra.Command, args []string) error {
		if err := ids.CheckName("name", args[0]); err != nil {
			return control.Usage("%s", err)
		}
		ctx, cancel := timed(cmd)
		defer cancel()
		if _, err := witnessd.Send(ctx, *dir, witnessd.Order{Remove: args[0], Force: *force}); err != nil {
			return err
		}
		r.answer(args[0] + " has no vote here any more.")
		return nil
	})
	return c
}

func (r *runner) witnessList() *cobra.Command {
	return r.listsWitness(&cobra.Command{
		Use:   "list",
		Short: "On a witness: show the clusters that depend on it",
		Long: `Shows each cluster, when its nodes were last heard, and who has gone on alone. The exit
code is 1 where a cluster is missed or damaged, or the witness cannot write.

  ready      either node can take the vote
  alone      a node has taken it
  no-offer   the cluster is heard, and has not offered a vote
  missed     no node was heard for a minute
  awaited    the witness has just started, and no node has asked yet
  unused     no cluster has used the line that picket witness add has printed
  damaged    its file cannot be read: remove the cluster, and add it again`,
		Args: exactly(),
	})
}

// listsWitness has a command show the list.
func (r *runner) listsWitness(c *cobra.Command) *cobra.Command {
	var asJSON bool
	jsonFlag(c, &asJSON)
	dir := witnessDir(c)
	c.RunE = runE(func(cmd *cobra.Command, _ []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Second) // the list is in its memory
		defer cancel()
		reply, err := witnessd.Send(ctx, *dir, witnessd.Order{})
		if err == nil {
			err = r.print(asJSON, reply.List, renderWitness(reply.List, r.now()))
		}
		if err == nil && !reply.List.Fine() {
			return exitWith(control.ExitDegraded)
		}
		return err
	})
	return c
}

func renderWitness(l witnessd.List, now time.Time) string {
	var b strings.Builder
	if l.Trouble != "" {
		b.WriteString(hanging(critical("NO VOTES")+" ", plain(l.Trouble)) + "\n")
	}
	if len(l.Clusters) == 0 {
		return b.String() + "No cluster depends on this witness. To add one: picket witness add NAME\n"
	}
	var rows [][]string
	for _, worst := range []bool{true, false} { // among a hundred, what is wrong stands first
		for _, c := range l.Clusters {
			if c.State.Bad() == worst {
				rows = append(rows, witnessRow(c, now))
			}
		}
	}
	table(&b, []string{"CLUSTER", "STATE", "WENT ON ALONE", "LAST HEARD"}, rows)
	return b.String()
}

func witnessRow(c witnessd.Cluster, now time.Time) []string {
	state, alone := string(c.State), "-"
	if c.State.Bad() {
		state = critical(state)
	} else if c.State != witnessd.Ready {
		state = warning(state)
	}
	if c.Alone != nil {
		alone = fmt.Sprintf("%s, %s ago", plain(string(c.Alone.Node)), sinceAt(c.Alone.At, now))
	}
	var nodes []string
	for _, n := range c.Nodes {
		heard := plain(n.Name) + " " + ageMS(n.HeardMS)
		if n.HeardMS < 0 {
			heard = plain(n.Name) + " not since the start"
		}
		if n.Missed {
			heard += " (missed)"
		}
		nodes = append(nodes, heard)
	}
	return []string{c.Name, state, alone, orDash(strings.Join(nodes, ", "))}
}
