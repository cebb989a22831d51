package cli

import (
	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
)

func (r *runner) daemonCommand() *cobra.Command {
	var level string
	var check bool
	var kinds int
	c := &cobra.Command{
		Use:     "daemon",
		GroupID: "setup",
		Short:   "Run the daemon in the foreground (normally started by systemd)",
		Long: `Runs this node's daemon in the foreground. On SIGTERM or SIGINT the daemon shuts down
gracefully: it stops its groups in dependency order and hands them over to other nodes, and
the node is not fenced. SIGHUP reloads the daemon in place, like "picket reload".

With --check, the command validates all files that the daemon reads at startup, reports any
errors, and exits.`,
		Args: exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			switch level {
			case "", "debug", "info", "warn", "error":
			default:
				return control.Usage("unknown log level '%s': use debug, info, warn or error", level)
			}
			if check {
				v, err := r.hooks.Check(r.paths, kinds)
				if err != nil {
					return control.Usage("%s", err)
				}
				r.printText(display.Printable(v))
				return nil
			}
			r.isDaemon.Store(true)
			return r.hooks.Daemon(cmd.Context(), config.DaemonOptions{Paths: r.paths, LogLevel: level})
		}),
	}
	c.Flags().BoolVar(&check, "check", false, "validate this node's files without starting the daemon")
	c.Flags().IntVar(&kinds, "log-kinds", 0, "with --check: the number of `KINDS` of Raft log entries that the running daemon supports")
	_ = c.Flags().MarkHidden("log-kinds") // Only a daemon that is about to be replaced passes this flag.
	c.Flags().StringVar(&level, "log-level", "", "log `LEVEL`: debug, info, warn or error (default: from the node configuration)")
	return c
}
