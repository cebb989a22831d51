package control

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
)

// WithRemedy returns r with the given advice. A ReasonText must stay comparable, so it cannot hold the steps themselves.
func (r ReasonText) WithRemedy(remedy reason.Remedy) ReasonText {
	r.Action, r.Risky = remedy.String(), ""
	first := slices.IndexFunc(remedy, func(s reason.Step) bool { return s.DestroysData })
	for last, step := range remedy {
		if step.DestroysData {
			r.Risky = remedy[first : last+1].String()
		}
	}
	return r
}

// Remedy returns Action as steps, of which those that can destroy data are marked.
func (r ReasonText) Remedy() reason.Remedy {
	steps := reason.Remedy{reason.Do(r.Action)}
	if before, after, found := strings.Cut(r.Action, r.Risky); found && r.Risky != "" {
		steps = reason.Remedy{reason.Do(strings.TrimSuffix(before, "; ")), reason.Do(r.Risky).Risky(), reason.Do(strings.TrimPrefix(after, "; "))}
	}
	return slices.DeleteFunc(steps, func(s reason.Step) bool { return s.Text == "" })
}
