package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
)

func (r *runner) whyCommand() *cobra.Command {
	return configureQueryCommand(r, &cobra.Command{
		Use:     "why GROUP|NODE",
		GroupID: "look",
		Short:   "Explain the placement of a resource group or the state of a node",
		Long: `For a resource group, shows its state and the reason for it, and then whether each node is
chosen, eligible or excluded, and why. For a node, shows its state, whether it can run each
group, its warnings and its links. Each line gives the source and the age of its information.`,
		Example: "  picket why web\n  picket why node2",
		Args:    exactArgs("GROUP or NODE"),
	}, func(ctx context.Context, args []string) (control.Explanation, error) {
		return r.client().Why(ctx, args[0])
	}, func(e control.Explanation) string {
		return renderWhy(e, r.now())
	})
}

func renderWhy(e control.Explanation, now time.Time) string {
	var b strings.Builder
	renderShadowBanner(&b, e.Shadow)
	if e.Trouble != nil {
		renderHeadlines(&b, []control.Headline{headline.ForTrouble(&control.Status{}, *e.Trouble)}, now, true)
	}
	writeLabeled(&b, sanitizeLine(e.Kind), sanitizeLine(e.Subject))
	writeLabeled(&b, "verdict", sanitizeLine(e.Verdict)+" "+bracketReasonCode(e.Code))
	if e.Action != "" {
		writeLabeled(&b, "action", sanitizeLine(e.Action))
	}
	writeLabeled(&b, "source", dataFreshnessLine("", e.Source, e.AgeMS, e.AsOf, now))
	if len(e.Lines) > 0 {
		head := "node"
		if e.Kind == "node" {
			head = "subject"
		}
		var rows [][]string
		for _, l := range e.Lines {
			from := orDash(l.Source)
			if l.AgeMS >= 0 && l.Source != "" {
				from += " " + formatAgeMS(l.AgeMS)
			}
			verdict := orDash(l.Verdict)
			if l.Verdict == "chosen" {
				verdict = markAsHealthy(verdict)
			}
			rows = append(rows, []string{orDash(l.Name), verdict, faint(from), strings.TrimSpace(sanitizeLine(l.Text) + " " + bracketReasonCode(l.Code))})
		}
		b.WriteString("\n")
		writeTable(&b, []string{head, "verdict", "source", "reason"}, rows)
	}
	renderReplicas(&b, e.Copies)
	if len(e.Parts) > 0 {
		var rows [][]string
		for _, l := range e.Parts {
			rows = append(rows, []string{orDash(l.Name), orDash(l.Verdict), sanitizeLine(l.Text)})
		}
		b.WriteString("\n")
		writeTable(&b, []string{"resource on the previous node", "verdict", "reason"}, rows)
	}
	return b.String()
}
