package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// maxAlerts is how many messages are listed, the newest.
const maxAlerts = 10

func (r *runner) alerts() *cobra.Command {
	c := query(r, &cobra.Command{
		Use:     "alerts",
		GroupID: "look",
		Short:   "Show who is told what is wrong, and what was told last",
		Long: `Lists the targets of 'alerts:' in the cluster file with what became of their newest alert,
then the newest alerts. To try them out: picket alerts test.`,
		Args:                       onlySubcommands,
		SuggestionsMinimumDistance: 2,
	}, func(ctx context.Context, _ []string) (control.Alerts, error) {
		return r.client().Alerts(ctx)
	}, renderAlerts)
	c.AddCommand(r.verbs("alerts")...)
	return c
}

func renderAlerts(a control.Alerts) string {
	if len(a.Targets) == 0 {
		return "nobody is told what is wrong: add 'alerts: [{mail: admin@example.org}]' to the cluster file (docs/how-to/monitoring.md)\n"
	}
	var b strings.Builder
	for _, t := range a.Targets {
		about := t.Severity + " and worse"
		if t.Severity == "critical" {
			about = "critical only"
		}
		if len(t.Groups) > 0 {
			about += ", of " + strings.Join(t.Groups, ", ")
		}
		last := map[string]string{"": "nothing was sent yet", "waits": "WAITS to be sent", "given-up": "GIVEN UP"}[t.State]
		if t.State == "sent" {
			last = "sent " + t.At.UTC().Format(utcSeconds)
		}
		if t.Text != "" {
			last += ": " + t.Text
		}
		if strings.HasPrefix(t.Target, "rcd:") {
			about, last = "each node, when another one's status changes", ""
		}
		b.WriteString(plain(fmt.Sprintf("%s (%s) %s", t.Target, about, last)) + "\n")
	}
	list := slices.Clone(a.Messages)
	slices.Reverse(list)
	for _, m := range list[:min(len(list), maxAlerts)] {
		fmt.Fprintf(&b, "\n%s  alert %d", m.Time.UTC().Format(utcSeconds), m.Number)
		if m.Thread != m.Number {
			fmt.Fprintf(&b, ", goes on with %d", m.Thread)
		}
		b.WriteString("\n")
		for _, i := range m.Items {
			over := map[bool]string{true: "over: "}[i.Kind == "over"]
			b.WriteString("  " + plain(fmt.Sprintf("%s%s [%s]", over, i.Text, i.Code)) + "\n")
		}
		if m.More > 0 {
			fmt.Fprintf(&b, "  and %d more\n", m.More)
		}
		if m.Well {
			b.WriteString("  all is well again\n")
		}
		for _, d := range m.Deliveries {
			line := d.State + " " + d.Target
			if d.Text != "" {
				line += ": " + d.Text
			}
			b.WriteString("  " + plain(line) + "\n")
		}
	}
	return b.String()
}
