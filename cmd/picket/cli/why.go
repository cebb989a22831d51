package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/display"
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
	if e.Headline != nil {
		h := *e.Headline
		h.Remedy = withoutWhy(h.Remedy, e.Subject)
		renderHeadlines(&b, []control.Headline{h}, now, true)
	}
	writeLabeled(&b, display.Line(e.Kind), display.Line(e.Subject))
	isOutage := e.Trouble != nil && e.Trouble.IsOutage() // The headline then has the evidence and the advice.
	if e.Service.State != "" && isOutage {
		writeLabeled(&b, "clients", formatService(e.Service))
	} else if e.Service.State != "" {
		writeLabeled(&b, "clients", formatService(e.Service)+": "+display.Line(e.Service.Evidence))
	}
	var seen reason.Seen
	if e.Trouble != nil && e.Trouble.Problem != nil {
		seen = e.Trouble.Problem.Causes
	}
	writeLabeled(&b, "verdict", display.Line(seen.OmitDetails(e.Verdict))+" "+bracketReasonCode(e.Code))
	if !isOutage {
		renderRemedy(&b, "action", "", withoutWhy(e.Remedy, e.Subject))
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
			rows = append(rows, []string{orDash(l.Name), verdict, faint(from), strings.TrimSpace(display.Line(seen.OmitDetails(l.Text)) + " " + bracketReasonCode(l.Code))})
		}
		b.WriteString("\n")
		writeTable(&b, []string{head, "verdict", "source", "reason"}, rows)
	}
	renderReplicas(&b, e.Copies)
	if len(e.Parts) > 0 {
		var rows [][]string
		for _, l := range e.Parts {
			rows = append(rows, []string{orDash(l.Name), orDash(l.Verdict), display.Line(l.Text)})
		}
		b.WriteString("\n")
		writeTable(&b, []string{"resource on the previous node", "verdict", "reason"}, rows)
	}
	for _, a := range e.FailedActions {
		renderFailedAction(&b, a, now)
	}
	return b.String()
}

func renderFailedAction(b *strings.Builder, a control.FailedAction, now time.Time) {
	heading := fmt.Sprintf("%s of %s failed on %s %s ago", a.Action, a.Resource, strings.Join(a.Nodes, ", "), formatSince(a.Time, now))
	if a.Recovered {
		heading += ", and has worked since"
	}
	b.WriteString("\n" + hangingLine("", bold(display.Line(heading))))
	if len(a.Output) == 0 {
		b.WriteString("  only root and operators can see its output\n")
	}
	for _, line := range a.Output {
		b.WriteString("  | " + display.Printable(line) + "\n")
	}
}

// withoutWhy returns the remedy without the advice to run the command whose output this is.
func withoutWhy(remedy reason.Remedy, subject string) reason.Remedy {
	return slices.DeleteFunc(slices.Clone(remedy), func(s reason.Step) bool { return s.Command == "picket why "+subject })
}
