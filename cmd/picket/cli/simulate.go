package cli

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/aymanbagabas/go-udiff"
	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/report/headline"
)

func (r *runner) simulateCommand() *cobra.Command {
	var asJSON, assumeProof, assumeNoProof, list bool
	var lose []string
	var replay string
	c := &cobra.Command{
		Use:     "simulate --lose NODE[,NODE...] | --list | --replay FILE",
		GroupID: "look",
		Short:   "Simulate node failures, or replay a saved decision",
		Long: `Shows step by step what the leader would do if the given nodes failed now, including the effect
on quorum. The simulation changes nothing and uses no fence device. It assumes that each fence
device behaves as in its latest check, and that resources start and stop successfully on the
surviving nodes.

The leader saves the input of each new decision, and keeps the last 64 in its state directory.
--list shows the decisions saved on this machine. --replay recomputes one and reports whether
this version of picket reaches the same result. It needs no daemon and works on any machine.

Exit codes: 0 every running group would be running again afterward, or the replay gives the
same result; 1 otherwise.`,
		Example: "  picket simulate --lose node1\n  picket simulate --lose node1,node2 --no-proof\n  picket simulate --list\n  picket simulate --replay 000000000017.json",
		Args:    exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			switch {
			case list && replay == "" && len(lose) == 0:
				return r.listDecisions(asJSON)
			case replay != "" && !list && len(lose) == 0:
				return r.replayDecision(replay, asJSON)
			case list || replay != "":
				return control.Usage("use exactly one of --lose, --list and --replay")
			}
			q := control.SimulateQuery{Lose: lose, Proof: control.ProofChecked}
			switch {
			case assumeProof && assumeNoProof:
				return control.Usage("--proof and --no-proof cannot be used together")
			case assumeProof:
				q.Proof = control.ProofGiven
			case assumeNoProof:
				q.Proof = control.ProofNone
			}
			ctx, cancel := requestContext(cmd)
			defer cancel()
			f, err := r.client().Simulate(ctx, q)
			if err != nil {
				return err
			}
			if err := r.printResult(asJSON, f, renderForecast(f)); err != nil {
				return err
			}
			r.warnOfForecastSlotLoss(cmd.Context(), f)
			if len(f.Down) > 0 {
				return exitCode(control.ExitDegraded)
			}
			return nil
		}),
	}
	c.Flags().StringSliceVar(&lose, "lose", nil, "comma-separated list of `NODES` that fail")
	c.Flags().BoolVar(&assumeProof, "proof", false, "assume that their fence devices respond and confirm that the nodes are off")
	c.Flags().BoolVar(&assumeNoProof, "no-proof", false, "assume that none of their fence devices respond, as when a node and its BMC lose power together")
	c.Flags().BoolVar(&list, "list", false, "list the decisions saved on this machine")
	c.Flags().StringVar(&replay, "replay", "", "replay the decision saved in `FILE`")
	addJSONFlag(c, &asJSON)
	return c
}

func (r *runner) listDecisions(asJSON bool) error {
	list, err := r.hooks.Decisions(r.paths)
	if err != nil {
		return err
	}
	return r.printResult(asJSON, list, renderDecisions(list))
}

func renderDecisions(list []control.SavedDecision) string {
	if len(list) == 0 {
		return "no decisions are saved on this node; only the leader saves decisions"
	}
	var rows [][]string
	for _, d := range list {
		what := display.Line(strings.Join(d.Do, "; "))
		switch {
		case d.Broken != "":
			what = "UNREADABLE: " + display.Line(d.Broken)
		case what == "":
			what = "nothing to do"
		}
		if d.Missed > 0 {
			what += fmt.Sprintf(" (%d earlier decisions were not saved)", d.Missed)
		}
		when := "-"
		if !d.Time.IsZero() {
			when = d.Time.UTC().Format(utcMillis)
		}
		rows = append(rows, []string{display.Line(filepath.Base(d.File)), when, fmt.Sprint(d.Index), what})
	}
	var b strings.Builder
	writeTable(&b, []string{"file", "when", "index", "decided"}, rows)
	return b.String()
}

func (r *runner) replayDecision(file string, asJSON bool) error {
	p, err := r.hooks.Replay(r.paths, file)
	if err != nil {
		return err
	}
	if err := r.printResult(asJSON, p, renderReplay(p)); err != nil {
		return err
	}
	if !p.Same {
		return exitCode(control.ExitDegraded)
	}
	return nil
}

func renderReplay(p control.Replay) string {
	var b strings.Builder
	writeLabeled(&b, "decision", fmt.Sprintf("made by %s, leader in term %d, at index %d", orDash(p.Node), p.Term, p.Index))
	writeLabeled(&b, "when", p.Time.UTC().Format(utcMillis))
	if p.Same {
		writeLabeled(&b, "outcome", fmt.Sprintf("same result: version %s makes the same decision as version %s did", orDash(p.Here), orDash(p.Version)))
	} else {
		writeLabeled(&b, "outcome", fmt.Sprintf("DIFFERENT RESULT: version %s does not make the same decision as version %s did", orDash(p.Here), orDash(p.Version)))
		b.WriteString("\n" + sanitizeLines(udiff.Unified("then", "now", strings.Join(p.Then, "\n")+"\n", strings.Join(p.Now, "\n")+"\n")))
	}
	b.WriteString("\n")
	if len(p.Do) == 0 {
		writeLabeled(&b, "do", "nothing")
	}
	for _, d := range p.Do {
		writeLabeled(&b, "do", display.Line(d))
	}
	rows := func(list []control.ReplayLine, head string) {
		var rows [][]string
		for _, l := range list {
			name := orDash(l.Name)
			if l.Node != "" {
				name = "  " + display.Line(l.Node)
			}
			rows = append(rows, []string{name, orDash(l.State), strings.TrimSpace(display.Line(l.Reason.Text) + " " + bracketReasonCode(l.Reason.Code))})
		}
		if len(rows) > 0 {
			b.WriteString("\n")
			writeTable(&b, []string{head, "state", "why"}, rows)
		}
	}
	rows(p.Nodes, "node")
	rows(p.Groups, "group")
	return b.String()
}

// renderSteps renders planned steps as a numbered list.
func renderSteps(steps []control.Step) string {
	var b strings.Builder
	for i, s := range steps {
		b.WriteString(hangingLine(fmt.Sprintf("%3d. ", i+1), display.Line(s.Text)+" "+bracketReasonCode(s.Code)))
	}
	return b.String()
}

func renderForecast(f control.Forecast) string {
	var b strings.Builder
	quorumVerdict := "enough"
	if !f.Quorum.OK {
		quorumVerdict = "NO QUORUM"
	}
	proof := "fence devices behave as in their latest check"
	switch f.Proof {
	case control.ProofGiven:
		proof = "all fence devices respond"
	case control.ProofNone:
		proof = "none of their fence devices respond"
	}
	writeLabeled(&b, "if", display.Line(strings.Join(f.Lose, ", "))+" failed now; "+proof)
	writeLabeled(&b, "quorum",
		fmt.Sprintf("%d voters, %d reachable now, %d left, %d needed: %s", f.Quorum.Voters, f.Quorum.Reachable,
			f.Quorum.Left, f.Quorum.Needed, quorumVerdict))
	switch {
	case !f.Settled:
		writeLabeled(&b, "outcome", "the cluster does not reach a stable state within the simulated number of steps")
	case len(f.Down) == 0:
		writeLabeled(&b, "outcome", markAsHealthy("every running group would be running again"))
	default:
		writeLabeled(&b, "outcome", markAsCritical("WOULD BE DOWN: "+display.Line(strings.Join(f.Down, ", "))))
	}
	writeLabeled(&b, "seen", fmt.Sprintf("by the leader %s, at index %d", orDash(f.Node), f.Index))
	b.WriteString("\n" + renderSteps(f.Steps))
	if len(f.Groups) == 0 {
		return b.String()
	}
	var rows [][]string
	for _, g := range f.Groups {
		why := display.Line(g.Reason.Text) + " " + bracketReasonCode(g.Reason.Code)
		if g.Reason.Action != "" && !g.Is(state.GroupRunning) {
			why += " -> " + display.Line(headline.Advice(g.Reason.Remedy()))
		}
		rows = append(rows, []string{orDash(g.Name), orDash(g.Before), orDash(g.Owner), formatGroupState(state.GroupState(g.State)), why})
	}
	b.WriteString("\n")
	writeTable(&b, []string{"group", "now", "then", "state", "why"}, rows)
	return b.String()
}
