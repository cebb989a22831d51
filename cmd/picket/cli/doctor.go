package cli

import (
	"fmt"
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
