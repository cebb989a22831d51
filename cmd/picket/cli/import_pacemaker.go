package cli

import (
	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/importer/pacemaker"
)

func (r *runner) importPacemakerCommand() *cobra.Command {
	var o pacemaker.Options
	c := &cobra.Command{
		Use:   "pacemaker FILE",
		Short: "Convert a Pacemaker configuration (CIB XML, pcs or crm output)",
		Long: `Converts the configuration of a Pacemaker cluster. FILE ('-' for stdin) can contain the CIB as XML
(from 'cibadmin -Q', 'pcs cluster cib' or /var/lib/pacemaker/cib/cib.xml), the output of
'pcs config' or 'crm configure show', or the cib.xml of Heartbeat 2.

The command prints a cluster configuration on stdout, in which stopped resources get
'start: false'. On stderr it reports what is missing, what was unsafe, how each constraint was
translated, every setting that it approximated or dropped, and the migration steps. It changes
nothing, needs no running daemon, and prints no password that it recognizes.

A virtual IP can rely on the routing table for its prefix length and its interface. Use --bits and
--interface to set them for all such addresses.

Exit codes:
  0  The cluster configuration can be applied.
  1  It lacks a resource or a constraint (listed first), or a value (listed last).
  2  The input cannot be read.
  6  It does not manage some replicated data, so Pacemaker must keep running.`,
		Example: "  cibadmin -Q | picket import pacemaker - > cluster.yaml",
		Args:    exactArgs("FILE"),
		RunE: wrapRunErrors(func(_ *cobra.Command, args []string) error {
			if err := checkImportFlags(o.Cluster, o.Interface, o.Bits); err != nil {
				return err
			}
			text, err := r.readFile(args[0], pacemaker.MaxFile+1)
			if err != nil {
				return control.Usage("%v; specify a readable file, or '-' for stdin", err)
			}
			res, err := pacemaker.Import(text, o)
			if err != nil {
				return r.printImportError(err)
			}
			return r.printImportResult(res)
		}),
	}
	c.Flags().SortFlags = false
	c.Flags().StringVar(&o.Cluster, "cluster", "", "cluster `NAME` (default: the cluster-name property, or picket)")
	c.Flags().StringVar(&o.Interface, "interface", "", "network interface (`NIC`) for virtual IPs that do not specify one")
	c.Flags().IntVar(&o.Bits, "bits", 0, "prefix `LENGTH`, such as 24, for IPv4 virtual IPs that do not specify one")
	c.Flags().StringSliceVar(&o.Nodes, "nodes", nil, "comma-separated list of `NODES`, used if the input does not list any")
	return c
}
