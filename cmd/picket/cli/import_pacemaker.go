package cli

import (
	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/convert/pacemaker"
)

func (r *runner) importPacemaker() *cobra.Command {
	var o pacemaker.Options
	c := &cobra.Command{
		Use:   "pacemaker FILE",
		Short: "Make a cluster file of the configuration of a Pacemaker cluster",
		Long: `Reads the configuration of a Pacemaker cluster from FILE ('-': stdin), in any of the forms in which
its tools print it: 'cibadmin -Q' or 'pcs cluster cib' (XML, also /var/lib/pacemaker/cib/cib.xml),
'pcs config', or 'crm configure show'; or the cib.xml of Heartbeat 2. It prints a cluster file on
stdout, and on stderr what that lacks, what was unsafe there, what is left to do, and what became of
each constraint. What was stopped gets 'start: false'. Nothing is changed, no daemon is needed, and
no password is shown.

An address may leave its network and its NIC to the routing table. Say them for all such addresses
with --bits and --interface.

Exit codes: 0 the cluster file can be applied, 1 it lacks something that ran or a relation that
always held (named first) or a value (named last), 2 the text cannot be read, 6 it leaves out
replicated data, so that Pacemaker has to go on.`,
		Example: "  cibadmin -Q | picket import pacemaker - > cluster.yaml",
		Args:    exactly("FILE"),
		RunE: runE(func(_ *cobra.Command, args []string) error {
			if err := checkImportFlags(o.Cluster, o.Interface, o.Bits); err != nil {
				return err
			}
			text, err := r.readFile(args[0], pacemaker.MaxFile+1)
			if err != nil {
				return control.Usage("%v: give a file that you may read, or '-' for stdin", err)
			}
			res, err := pacemaker.Import(text, o)
			if err != nil {
				return r.importError(err)
			}
			return r.showImport(res)
		}),
	}
	c.Flags().SortFlags = false
	c.Flags().StringVar(&o.Cluster, "cluster", "", "the cluster's `NAME` (default: cluster-name, or picket)")
	c.Flags().StringVar(&o.Interface, "interface", "", "the `NIC` of service addresses that name none")
	c.Flags().IntVar(&o.Bits, "bits", 0, "the prefix `LENGTH` of IPv4 service addresses that name none, such as 24")
	c.Flags().StringSliceVar(&o.Nodes, "nodes", nil, "the `NODES`, with commas, where the text names none")
	return c
}
