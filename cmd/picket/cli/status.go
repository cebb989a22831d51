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

func (r *runner) status() *cobra.Command {
	var asJSON, watch, check, all bool
	var every time.Duration
	c := &cobra.Command{
		Use:     "status [--all] [--json] [--watch] [--check]",
		GroupID: "look",
		Short:   "Show the cluster: what is wrong, what to do, every node, every group",
		Long: `Shows the cluster as this node sees it: first the cause of what is wrong, the services that
it concerns, and whether you must act; then what else is wrong, every node and the groups,
each with its reason. Many groups that stand alike are one row, unless you ask for --all. Every value has an age: "as of" and "heard" say how old what you
see is. More on a [CODE]: picket explain CODE.

Exit codes: 0 fine, 1 degraded, 3 no daemon or no quorum; with --check 5 where a
service that should run is down, or does not answer its check.`,
		Args: exactly(),
		RunE: runE(func(cmd *cobra.Command, _ []string) error {
			if watch {
				return r.watch(cmd.Context(), asJSON, all, every)
			}
			s, err := r.askStatus(cmd.Context())
			if err != nil {
				return err
			}
			if err := r.print(asJSON, s, renderStatus(s, r.now(), all)); err != nil {
				return err
			}
			if !asJSON && r.screen() {
				r.answer(r.afterStatus(cmd.Context(), s))
			}
			if check && !s.Leaderless() && s.Unserved() {
				return exitWith(control.ExitDown)
			}
			return statusExit(s)
		}),
	}
	jsonFlag(c, &asJSON)
	c.Flags().BoolVar(&all, "all", false, "a row for each group, however many stand alike")
	c.Flags().BoolVar(&check, "check", false, "exit with 5 where a service that should run is down, or does not answer")
	c.Flags().BoolVar(&watch, "watch", false, "show it again and again until interrupted")
	c.Flags().DurationVar(&every, "every", time.Second, "`TIME` between two looks with --watch, at least 100ms")
	return c
}

// slowStatus is how long a daemon may take for its status before the person who waits is told.
var slowStatus = 5 * time.Second

// askStatus goes on waiting after it has said that the daemon is slow: on a machine that swaps the answer still comes.
func (r *runner) askStatus(ctx context.Context) (s control.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		s, err = r.client().Status(ctx)
	}()
	select {
	case <-done:
	case <-time.After(slowStatus):
		r.say("picket: the daemon of this node has not answered for %v, and may hang; still waiting\n"+
			"  -> run picket status on another node; here: systemctl status picket", slowStatus)
		<-done
	}
	return s, err
}

// clipRows cuts text to a screen of so many rows (0: no limit) and says how much is missing. Two rows stay free for the
// cursor.
func clipRows(text string, rows int) string {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if rows < 4 || len(lines) <= rows-2 {
		return text
	}
	n := rows - 3
	return strings.Join(lines[:n], "\n") + "\n" + faint(fmt.Sprintf("%d more lines: picket status", len(lines)-n))
}

func statusExit(s control.Status) error {
	switch {
	case s.State == control.StateOK:
		return nil
	case s.Leaderless():
		return exitWith(control.ExitUnavailable)
	}
	return exitWith(control.ExitDegraded)
}

// What a terminal is told by watch (ctlseqs of xterm). Its second screen has no scrollback, and gives way to the first
// one again; a console without one is only cleared.
const secondScreen, firstScreen, clearScreen = "\x1b[?1049h", "\x1b[?1049l", "\x1b[H\x1b[2J"

// watch shows status until ctx ends, also while no daemon answers.
func (r *runner) watch(ctx context.Context, asJSON, all bool, every time.Duration) error {
	tick := time.NewTicker(max(every, 100*time.Millisecond))
	defer tick.Stop()
	onScreen := !asJSON && r.screen()
	if onScreen {
		io.WriteString(r.out, secondScreen)
		defer io.WriteString(r.out, firstScreen)
	}
	for {
		s, err := r.askStatus(ctx)
		if onScreen { // only now: the last look stays in sight while the daemon is asked
			io.WriteString(r.out, clearScreen)
		}
		if err == nil {
			_, rows := sizeOf(r.out)
			err = r.print(asJSON, s, clipRows(fit(renderStatus(s, r.now(), all), r.width()), rows))
		}
		if err != nil && ctx.Err() == nil {
			r.say("picket: %s", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if !asJSON && !onScreen {
			r.answer("\n")
		}
	}
}
