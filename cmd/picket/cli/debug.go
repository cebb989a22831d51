package cli

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/atomicfile"
)

func (r *runner) debugCommand() *cobra.Command {
	return parentCommand("debug", "look", "Debug the daemon (for picket developers)", r.debugProfileCommand())
}

func (r *runner) debugProfileCommand() *cobra.Command {
	var length time.Duration
	var output string
	c := &cobra.Command{
		Use:   "profile cpu|heap",
		Short: "Write a profile of the running daemon to a file",
		Long: `Collects a CPU profile (cpu) or a memory profile (heap) from this node's daemon and writes it
to a file for "go tool pprof". The daemon keeps running normally. This command requires root.`,
		Example: "  picket debug profile cpu --for 30s\n  go tool pprof -top picket-cpu.pprof",
		Args:    exactArgs("cpu|heap"),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			kind := args[0]
			seconds := int(length / time.Second)
			switch {
			case kind != "cpu" && kind != "heap":
				return control.Usage("unknown profile '%s': use cpu or heap", kind)
			case kind == "cpu" && (length%time.Second != 0 || seconds < 1 || seconds > control.MaxProfile):
				return control.Usage("invalid --for %v: use a whole number of seconds from 1s to %ds", length, control.MaxProfile)
			case kind == "heap" && cmd.Flags().Changed("for"):
				return control.Usage("--for applies only to a cpu profile; a heap profile is a snapshot")
			case output == "":
				output = "picket-" + kind + ".pprof"
			}
			ctx, cancel := requestContext(cmd)
			defer cancel()
			b, err := r.client().Profile(ctx, kind, seconds)
			if err != nil {
				return err
			}
			write := atomicfile.Write // Replace an existing file, because other users may be able to read it.
			if info, err := os.Lstat(output); err == nil && !info.Mode().IsRegular() {
				write = os.WriteFile // for example, /dev/stdout
			}
			if err := write(output, b, 0o600); err != nil {
				return fmt.Errorf("write the profile: %w", err)
			}
			r.printText(output)
			return nil
		}),
	}
	c.Flags().DurationVar(&length, "for", 10*time.Second, "duration of a cpu profile, from 1s to 50s")
	c.Flags().StringVarP(&output, "output", "o", "", "write to `FILE`, overwriting it (default: picket-KIND.pprof in the current directory)")
	return c
}

func (r *runner) metricsCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "metrics",
		GroupID: "look",
		Short:   "Print this node's metrics in the Prometheus text format",
		Long: `Prints all metrics of this node's daemon, including heartbeat latency for each peer and link,
the lease, commit latency, fencing attempts, states, scheduling delays and the Raft log. Each
metric has a HELP line that gives its unit. To collect the metrics with Prometheus, set
"metrics: 127.0.0.1:6941" in node.yaml and run "picket reload", or write them to a file for
node_exporter's textfile collector.`,
		Example: "  picket metrics > /var/lib/prometheus/node-exporter/picket.prom",
		Args:    exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := requestContext(cmd)
			defer cancel()
			b, err := r.client().Metrics(ctx)
			if err != nil {
				return err
			}
			_, err = r.stdout.Write(b)
			return err
		}),
	}
}
