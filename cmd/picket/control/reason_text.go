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
	before, after, found := strings.Cut(r.Action, r.Risky)
	if r.Risky == "" || !found {
		return reason.ParseRemedy(r.Action)
	}
	return slices.Concat(reason.ParseRemedy(before), reason.Remedy{reason.Do(r.Risky).Risky()}, reason.ParseRemedy(after))
}
