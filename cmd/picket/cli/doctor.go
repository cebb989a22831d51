package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/doctor"
	"github.com/picket-ha/picket/internal/display"
)

func (r *runner) doctorCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:     "doctor [--json]",
		GroupID: "look",
		Short:   "Check this node's clock, network, disk, limits and fence devices",
		Long: `Checks for problems that "picket status" does not show until they cause a failure. The checks
cover the clock, certificates, UDP and TCP connectivity in both directions on each link, the
firewall, NIC settings, realtime limits, the systemd unit, fence devices and their password
files on every node, the disk, single points of failure, versions and quorum. The command also
measures the round-trip time and the path MTU to each node, and recommends a timing profile. To test
the firewall, it asks the other nodes to send packets to this node.

If the daemon is not running, the checks that need it are reported as skipped. The command
changes nothing, except that it creates and removes a temporary file in the state directory to
measure disk latency. Run it as root on every node.

Exit codes: 0 no check failed (there may be warnings), 1 at least one check failed.`,
		Args: exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			rep := r.runDoctor(cmd.Context(), doctor.Options{Paths: r.paths, Version: r.hooks.Version})
			if err := r.printResult(asJSON, rep, renderDoctor(rep)); err != nil {
				return err
			}
			if rep.Worst() == doctor.Bad {
				return exitCode(control.ExitDegraded)
			}
			return nil
		}),
	}
	addJSONFlag(c, &asJSON)
	return c
}

// renderDoctor renders all findings in the order failed, warning, skipped and ok, followed by the totals.
func renderDoctor(rep doctor.Report) string {
	var b strings.Builder
	count := map[doctor.Level]int{}
	for _, l := range []doctor.Level{doctor.Bad, doctor.Warn, doctor.Skipped, doctor.OK} {
		for _, f := range rep.Findings {
			if f.Level != l {
				continue
			}
			count[l]++
			b.WriteString(hangingLine(colorByLevel(l, fmt.Sprintf("%-9s", l)), display.Line(f.Text+" ["+f.Check+"]")))
			if f.Mend != "" {
				b.WriteString(hangingLine("         fix: ", display.Line(f.Mend)))
			}
		}
	}
	fmt.Fprintf(&b, "%d bad, %d with warnings, %d skipped, %d ok", count[doctor.Bad], count[doctor.Warn], count[doctor.Skipped], count[doctor.OK])
	if !rep.Daemon {
		b.WriteString("; the daemon did not respond")
	}
	return b.String() + "\n"
}

// colorByLevel marks s with the color for a finding of level l.
func colorByLevel(l doctor.Level, s string) string {
	switch l {
	case doctor.Bad:
		return markAsCritical(s)
	case doctor.Warn:
		return markAsWarning(s)
	case doctor.OK:
		return markAsHealthy(s)
	}
	return s
}

func (r *runner) supportCommand() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:     "support [--output FILE]",
		GroupID: "look",
		Short:   "Create a support bundle for this node, with known secrets removed",
		Long: `Writes a tar.gz file (mode 0600) that contains the status, events, fencing history, the
configuration and its history, metrics, the findings of "picket doctor", the daemon's journal,
addresses, routes, firewall rules, the state files stored next to the Raft log, and saved
decisions.

The command removes this node's keys, the contents of every secret file that a current or
earlier cluster configuration refers to, anything that looks like a secret, and all comments.
It reports what it removed and which secrets it cannot detect, so review the bundle before you
share it. If the daemon does not respond, the bundle lists what is missing. Run the command as
root on every node.`,
		Args: exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			o := doctor.Options{Paths: r.paths, Version: r.hooks.Version}
			if output == "-" {
				if r.stdout == io.Writer(os.Stdout) && isTerminal(os.Stdout) {
					return control.Usage("refusing to write a tar.gz file to a terminal: use --output FILE")
				}
				redaction, err := doctor.WriteSupportBundle(cmd.Context(), o, r.stdout)
				if err == nil {
					r.reportRedaction(redaction)
				}
				return err
			}
			if output == "" {
				output = "picket-support-" + r.now().UTC().Format("20060102T150405Z") + ".tar.gz"
			}
			f, err := os.OpenFile(output, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return control.Usage("cannot create the output file: %v; choose another with --output FILE", err)
			}
			redaction, err := doctor.WriteSupportBundle(cmd.Context(), o, f)
			if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
				return errors.Join(err, os.Remove(output))
			}
			r.printText(output)
			r.reportRedaction(redaction)
			return nil
		}),
	}
	c.Flags().StringVarP(&output, "output", "o", "",
		"write to `FILE`, which must not exist, or '-' for stdout (default: picket-support-TIME.tar.gz in the current directory)")
	return c
}

// reportRedaction prints the redaction summary that is also in the bundle's README. It then warns about secrets
// that were too short to remove, which only the creator of the bundle should learn about.
func (r *runner) reportRedaction(redaction doctor.Redaction) {
	for line := range strings.Lines(redaction.String()) {
		r.notef("%s", display.Printable(strings.TrimSuffix(line, "\n")))
	}
	for _, location := range redaction.Short {
		r.notef("warning: the secret in %s is too short to be removed automatically; check the bundle for it manually", display.Printable(location))
	}
}
