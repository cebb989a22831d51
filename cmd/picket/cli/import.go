package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/pacemaker"
)

func (r *runner) importCommand() *cobra.Command {
	const short = "Convert another cluster manager's configuration to a picket configuration"
	return parentCommand("import", "setup", short, r.importHeartbeatCommand(), r.importKeepalivedCommand(), r.importPacemakerCommand())
}

// printImportResult prints the converted cluster configuration to stdout, and the findings and migration steps
// to stderr. The exit code in the returned error says whether the result can replace the original configuration
// unchanged.
func (r *runner) printImportResult(res convert.Result) error {
	fmt.Fprint(r.stderr, display.Printable(renderFindings(res.Findings)))
	file := res.ClusterFile()
	r.printText(file)
	parsed, invalid := config.ParseCluster("cluster configuration", []byte(file))
	if len(parsed.Warnings) > 0 {
		fmt.Fprintf(r.stderr, "\nThe cluster configuration on stdout has these warnings:\n%s\n", display.Printable(strings.Join(parsed.Warnings, "\n")))
	}
	fmt.Fprint(r.stderr, display.Printable(renderMigrationSteps(res.MigrationSteps())))
	err := r.printImportVerdict(res, invalid)
	if len(res.Unserved) > 0 {
		r.notef("%s must keep running, because the cluster configuration does not manage this replicated data: %s.",
			res.Manager, display.And(res.Unserved))
		return exitCode(control.ExitUnserved)
	}
	if s := res.FencingWarning(); s != "" {
		r.notef("warning: %s", s)
	}
	return err
}

// printImportVerdict prints whether the converted configuration can replace the original. If it cannot, the
// returned error carries the exit code. invalid is the result of validating the configuration.
func (r *runner) printImportVerdict(res convert.Result, invalid error) error {
	if invalid != nil {
		fmt.Fprintf(r.stderr, "\nThe cluster configuration on stdout is incomplete. Fix these errors before you apply it:\n%s\n",
			display.Printable(invalid.Error()))
		return exitCode(control.ExitDegraded)
	}
	if res.HasLosses() {
		fmt.Fprintf(r.stderr, "\nThe cluster configuration on stdout is valid, but it does not do everything that %s "+
			"did.\nSee \"Missing from the cluster configuration\" above.\n",
			res.Manager)
		return exitCode(control.ExitDegraded)
	}
	r.notef("\nThe cluster configuration on stdout can be applied. Review it first.")
	return nil
}

// printImportError prints an importer's error, which lists the locations that it could not parse, and returns
// the exit code for invalid usage. Input that is only too costly to convert counts as an incomplete import.
func (r *runner) printImportError(err error) error {
	fmt.Fprintln(r.stderr, display.Printable(err.Error()))
	var errs convert.Errors
	if errors.As(err, &errs) && errs.IsTooCostly() {
		return exitCode(control.ExitDegraded)
	}
	return exitCode(control.ExitUsage)
}

// renderMigrationSteps renders the steps as a numbered list.
func renderMigrationSteps(steps []string) string {
	var b strings.Builder
	b.WriteString("\nMigration steps:\n")
	indent := 3
	if len(steps) > 9 {
		indent = 4
	}
	for i, s := range steps {
		for k, l := range wrap(s, defaultWidth-2-indent) {
			number := ""
			if k == 0 {
				number = fmt.Sprintf("%d.", i+1)
			}
			fmt.Fprintf(&b, "  %-*s%s\n", indent, number, l)
		}
	}
	return b.String()
}

// renderFindings lists the findings under a heading for each grade. list must be sorted by grade.
func renderFindings(list []convert.Finding) string {
	title := map[convert.Grade]string{
		convert.Lost:   "Missing from the cluster configuration:",
		convert.Unsafe: "Unsafe in the original configuration:", convert.Todo: "Action required:",
		convert.Mapped: "Translated or approximated:", convert.Dropped: "Dropped (no equivalent in picket):",
	}
	var b strings.Builder
	for i, f := range list {
		if i == 0 || f.Grade != list[i-1].Grade {
			if i > 0 {
				b.WriteByte('\n')
			}
			b.WriteString(title[f.Grade] + "\n")
		}
		for k, l := range wrap(f.Sentence(), defaultWidth-19) {
			location := ""
			if k == 0 {
				location = f.Location()
			}
			fmt.Fprintf(&b, "  %-16s %s\n", location, l)
		}
	}
	return b.String()
}

// checkImportFlags validates the flags that supply values which the original configuration may not specify.
func checkImportFlags(cluster, nic string, bits int) error {
	if cluster != "" {
		if err := ids.CheckName("cluster name", cluster); err != nil {
			return control.Usage("%s (--cluster)", err)
		}
	}
	if nic != "" {
		if err := config.CheckInterfaceName(nic); err != nil {
			return control.Usage("%s (--interface)", err)
		}
	}
	if bits < 0 || bits > 32 {
		return control.Usage("--bits is %d, but the prefix length of an IPv4 network must be between 1 and 32", bits)
	}
	return nil
}

// readRegularFile returns at most limit bytes of a regular file, and the file's mode. It rejects a named pipe
// without waiting for a writer. fix is the advice to include in the error if the file cannot be opened.
func readRegularFile(path string, limit int64, fix string) ([]byte, fs.FileMode, error) {
	h, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, 0, control.Usage("%v: %s", err, fix)
	}
	defer h.Close()
	fi, err := h.Stat()
	if err != nil || !fi.Mode().IsRegular() {
		return nil, 0, control.Usage("%s is not a regular file", path)
	}
	text, err := io.ReadAll(io.LimitReader(h, limit))
	if err != nil {
		return nil, 0, control.Usage("%v", err)
	}
	return text, fi.Mode(), nil
}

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
