package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
)

func (r *runner) statusCommand() *cobra.Command {
	var asJSON, watch, check, all bool
	var every time.Duration
	c := &cobra.Command{
		Use:     "status [--all] [--json] [--watch] [--check]",
		GroupID: "look",
		Short:   "Show the cluster's health, nodes, resource groups and virtual IPs",
		Long: `Shows the state of the cluster. If something is wrong, the output begins with the cause, the
affected resource groups, and whether you need to act. Other warnings follow, then the nodes,
and then the groups with their virtual IPs and resources. Long lists are shortened, and many
groups in the same state share one row, unless you use --all. The "source" line says where the
information comes from and how old it is. To look up a [CODE], run "picket explain CODE".

The exit code is 0 if the cluster is healthy, 1 if it is degraded, and 3 if the daemon is not
running or there is no quorum or leader. With --check, it is 5 if a group that should be
running is down or does not respond to its health check.

The exit code does not check that every node is online, or that the cluster would survive the
loss of another node. It is 0, even with --check, for up to 10 minutes after a node was shut down
gracefully. To wait until every node is back, use "picket wait healthy". Before you take a node
down, use "picket node drain" or "picket wait safe-to-stop".`,
		Args: exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			if watch {
				return r.watchStatus(cmd.Context(), asJSON, all, every)
			}
			s, err := r.fetchStatus(cmd.Context())
			if err != nil {
				return err
			}
			if err := r.printResult(asJSON, s, renderStatus(s, r.now(), all)); err != nil {
				return err
			}
			if !asJSON && r.stdoutIsTerminal() {
				r.printText(r.hintAfterStatus(cmd.Context(), s))
			}
			if check && !s.LacksLeaderOrQuorum() && s.HasServiceOutage() {
				return exitCode(control.ExitDown)
			}
			return statusExitError(s)
		}),
	}
	addJSONFlag(c, &asJSON)
	c.Flags().BoolVar(&all, "all", false, "list every group, virtual IP and resource individually")
	c.Flags().BoolVar(&check, "check", false, "exit with code 5 if a group that should be running is down or not responding (does not check that all nodes are online)")
	c.Flags().BoolVar(&watch, "watch", false, "refresh the status until interrupted")
	c.Flags().DurationVar(&every, "every", time.Second, "`TIME` between refreshes with --watch (at least 100ms)")
	return c
}

// slowStatusDelay is how long fetchStatus waits before it warns that the daemon may be hung.
var slowStatusDelay = 5 * time.Second

// fetchStatus requests the status from the daemon. If the daemon is slow, it prints a warning and keeps
// waiting, because a machine that is swapping still responds eventually.
func (r *runner) fetchStatus(ctx context.Context) (s control.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		s, err = r.client().Status(ctx)
	}()
	select {
	case <-done:
	case <-time.After(slowStatusDelay):
		r.notef("picket: the daemon on this node has not responded for %v and may be hung; still waiting\n"+
			"  -> run picket status on another node, or check the daemon on this node: systemctl status picket", slowStatusDelay)
		<-done
	}
	return s, err
}

// clipRows truncates text to fit a screen with the given number of rows, and ends it with the number of omitted
// lines. It leaves two rows free for the cursor. A value of 0 means no limit.
func clipRows(text string, rows int) string {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if rows < 4 || len(lines) <= rows-2 {
		return text
	}
	n := rows - 3
	return strings.Join(lines[:n], "\n") + "\n" + faint(fmt.Sprintf("%d more lines (run picket status to see them)", len(lines)-n))
}

// statusExitError returns the exit code for the cluster's state as an error, or nil if the cluster is healthy.
func statusExitError(s control.Status) error {
	switch {
	case s.State == control.StateOK:
		return nil
	case s.LacksLeaderOrQuorum():
		return exitCode(control.ExitUnavailable)
	}
	return exitCode(control.ExitDegraded)
}

// These are the xterm control sequences that watchStatus uses. The alternate screen has no scrollback, and
// leaving it restores the original screen. A console without an alternate screen is only cleared.
const enterAltScreen, leaveAltScreen, clearScreen = "\x1b[?1049h", "\x1b[?1049l", "\x1b[H\x1b[2J"

// watchStatus prints the status repeatedly until ctx is done. It keeps polling while the daemon is unavailable.
func (r *runner) watchStatus(ctx context.Context, asJSON, all bool, every time.Duration) error {
	tick := time.NewTicker(max(every, 100*time.Millisecond))
	defer tick.Stop()
	onScreen := !asJSON && r.stdoutIsTerminal()
	if onScreen {
		io.WriteString(r.stdout, enterAltScreen)
		defer io.WriteString(r.stdout, leaveAltScreen)
	}
	for {
		s, err := r.fetchStatus(ctx)
		if onScreen { // Clear only now, so that the previous status stays visible during the request.
			io.WriteString(r.stdout, clearScreen)
		}
		if err == nil {
			_, rows := terminalSize(r.stdout)
			err = r.printResult(asJSON, s, clipRows(fitToWidth(renderStatus(s, r.now(), all), r.outputWidth()), rows))
		}
		if err != nil && ctx.Err() == nil {
			r.notef("picket: %s", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if !asJSON && !onScreen {
			r.printText("\n")
		}
	}
}
