package cli

import (
	"github.com/spf13/cobra"
)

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
