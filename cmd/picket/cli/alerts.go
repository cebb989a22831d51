package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/display"
)

// maxAlerts is the number of most recent alerts that "picket alerts" lists.
const maxAlerts = 10

func (r *runner) alertsCommand() *cobra.Command {
	c := configureQueryCommand(r, &cobra.Command{
		Use:     "alerts",
		GroupID: "look",
		Short:   "List alert targets and recent alerts",
		Long: `Lists the targets under 'alerts:' in the cluster configuration, each with the delivery status
of its latest alert, followed by the most recent alerts. To test the targets, run
"picket alerts test".`,
		Args:                       rejectUnknownSubcommand,
		SuggestionsMinimumDistance: 2,
	}, func(ctx context.Context, _ []string) (control.Alerts, error) {
		return r.client().Alerts(ctx)
	}, renderAlerts)
	c.AddCommand(r.verbCommands("alerts")...)
	return c
}

func renderAlerts(a control.Alerts) string {
	if len(a.Targets) == 0 {
		return "No alert targets are configured. Add 'alerts: [{mail: admin@example.org}]' to the cluster configuration (see docs/how-to/monitoring.md).\n"
	}
	var b strings.Builder
	for _, t := range a.Targets {
		description := t.Severity + " and above"
		if t.Severity == "critical" {
			description = "critical only"
		}
		if len(t.Groups) > 0 {
			description += ", for " + strings.Join(t.Groups, ", ")
		}
		last := map[string]string{"": "no alert sent yet", "waits": "PENDING", "given-up": "DELIVERY FAILED"}[t.State]
		if t.State == "sent" {
			last = "sent " + t.At.UTC().Format(utcSeconds)
		}
		if t.KeepaliveMS > 0 {
			description = "every " + (time.Duration(t.KeepaliveMS) * time.Millisecond).String()
			if t.State != "sent" {
				last = "NOT SENT"
			}
		}
		if t.Text != "" {
			last += ": " + t.Text
		}
		if strings.HasPrefix(t.Target, "rcd:") {
			description, last = "runs on each node when another node's status changes", ""
		}
		b.WriteString(display.Line(fmt.Sprintf("%s (%s) %s", t.Target, description, last)) + "\n")
	}
	list := slices.Clone(a.Messages)
	slices.Reverse(list)
	for _, m := range list[:min(len(list), maxAlerts)] {
		fmt.Fprintf(&b, "\n%s  alert %d", m.Time.UTC().Format(utcSeconds), m.Number)
		if m.Thread != m.Number {
			fmt.Fprintf(&b, ", follows up on alert %d", m.Thread)
		}
		b.WriteString("\n")
		for _, i := range m.Items {
			over := map[bool]string{true: "resolved: "}[i.Kind == "over"]
			b.WriteString("  " + display.Line(fmt.Sprintf("%s%s [%s]", over, i.Text, i.Code)) + "\n")
		}
		if m.More > 0 {
			fmt.Fprintf(&b, "  and %d more\n", m.More)
		}
		if m.Well {
			b.WriteString("  all problems are resolved\n")
		}
		for _, d := range m.Deliveries {
			line := d.State + " " + d.Target
			if d.Text != "" {
				line += ": " + d.Text
			}
			b.WriteString("  " + display.Line(line) + "\n")
		}
	}
	return b.String()
}
