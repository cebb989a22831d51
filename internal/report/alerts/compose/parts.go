package compose

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/headline"
)

// partsOf returns the structured form of an item. An item that was stored without one is shown as its sentences.
func partsOf(i state.AlertItem) state.AlertParts {
	if i.Parts != nil {
		return *i.Parts
	}
	p := state.AlertParts{Remedy: control.ReasonText{Action: i.Action}.Remedy(), MergeKey: i.Text}
	p.Heading, p.Why = splitForLayout(i.Text)
	switch i.Kind {
	case state.AlertDown:
		p.Act = headline.TroubleUrgency(control.Trouble{State: control.TroubleDown, Code: string(i.Code), Action: i.Action})
	case state.AlertProblem:
		p.Act = headline.ConditionUrgency(i.Code)
	}
	return p
}

// Remedy returns the steps of the item's action.
func (i ItemStatus) Remedy() reason.Remedy { return partsOf(i.AlertItem).Remedy }

// urgency returns whether and how soon an operator must act on an item, as a value of control.Headline.Act.
func urgency(i state.AlertItem) string { return cmp.Or(partsOf(i).Act, control.ActNone) }

// downtimeOf returns the downtime that an item reports.
func downtimeOf(i state.AlertItem) control.Happening {
	p := partsOf(i)
	return control.Happening{DownMS: p.DownMS, MostMS: p.MostMS}
}

// IsPage reports whether an item is the critical report of an outage.
func IsPage(i state.AlertItem) bool {
	return i.Kind == state.AlertDown && i.Severity == reason.Critical
}

// withNote returns the item with a remark after its causes.
func withNote(i state.AlertItem, note string) state.AlertItem {
	i.Text += " (" + note + ")"
	if i.Parts != nil {
		p := *i.Parts
		p.Why = append(slices.Clip(p.Why), note)
		i.Parts = &p
	}
	return i
}

// splitForLayout breaks a sentence into lines at its first colon. No decision depends on where it was broken.
func splitForLayout(sentence string) (heading string, why []string) {
	heading, rest, found := reason.CutHeading(sentence)
	if found {
		why = []string{rest}
	}
	return heading, why
}

// cleanParts returns a copy of the parts in which every text has passed through clean.
func cleanParts(parts *state.AlertParts, clean func(string) string) *state.AlertParts {
	if parts == nil {
		return nil
	}
	p := *parts
	p.Heading, p.Cause, p.Why, p.Remedy = clean(p.Heading), clean(p.Cause), nil, nil
	for _, statement := range parts.Why {
		p.Why = append(p.Why, clean(statement))
	}
	for _, step := range parts.Remedy {
		step.Text, step.Command = clean(step.Text), clean(step.Command)
		p.Remedy = append(p.Remedy, step)
	}
	return &p
}

// fitToLimits shortens what the Raft log cannot hold of cmd.
func fitToLimits(cmd *state.Alert) {
	for n, i := range cmd.Items {
		cmd.Items[n].Parts = i.Parts.Clipped()
		// The state machine would cut longer text in the middle of a word, and without a mark.
		cmd.Items[n].Text, cmd.Items[n].Action = truncateAtWord(i.Text, state.MaxReason), truncateAtWord(i.Action, state.MaxReason)
	}
	for n, b := range cmd.Begun {
		cmd.Begun[n].Item.Parts = b.Item.Parts.Clipped()
	}
}
