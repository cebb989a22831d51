package compose

import (
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/lazyregexp"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Before log format 10, an item has only sentences. This file recovers its parts from their wording.

// legacyParts returns the parts of an item that has none.
func legacyParts(i state.AlertItem) state.AlertParts {
	p := state.AlertParts{Act: control.ActNone, Remedy: reason.ParseRemedy(i.Action), MergeKey: headline.MaskNumbersAndNames(i.Text, i.Subject)}
	p.Heading, p.Why = splitForLayout(i.Text)
	switch i.Kind {
	case state.AlertDown:
		p.Act = headline.TroubleUrgency(control.Trouble{State: control.TroubleDown, Code: string(i.Code), Text: i.Text, Action: i.Action})
		p.MergeKey = i.Text
	case state.AlertProblem:
		p.Act, p.QuorumAtRisk = headline.ConditionUrgency(i.Code), strings.Contains(i.Text, headline.QuorumWarning)
	case state.AlertFence:
		p.Cause, _ = headline.CutFirstClause(strings.Join(p.Why, ""))
	case state.AlertService:
		_, downtime, _ := strings.Cut(strings.Replace(i.Text, "; longest outage ", "; down for ", 1), "; down for ")
		p.DownMS, p.MostMS = parseDowntime(downtime)
	case state.AlertResolved:
		heading, rest := headline.CutFirstClause(i.Text)
		if rest != "" {
			p.Heading, p.Why = heading, []string{rest}
		}
	}
	return p
}

// parseDowntime is the inverse of headline.FormatOutage. A bound that is missing is 0.
func parseDowntime(text string) (downMS, mostMS int64) {
	first, rest, _ := strings.Cut(text, " ")
	least, _ := time.ParseDuration(first)
	if rest == "or more" {
		return least.Milliseconds(), -1
	}
	most, _ := time.ParseDuration(strings.TrimPrefix(rest, "to "))
	return least.Milliseconds(), most.Milliseconds()
}

// legacyDuration returns the duration of an outage whose item has no parts.
func (snap Snapshot) legacyDuration(i state.AlertItem) time.Duration { return snap.For[i.Text] }

// legacyResolutionText returns the text that reports the end of a problem that lasted for the given time. now describes the
// current state, and may be empty.
func legacyResolutionText(i state.AlertItem, now string, lasted time.Duration) string {
	if now == "" {
		return reason.WithDuration(ToPastTense(i.Text), lasted)
	}
	return now + "; earlier, " + ToPastTense(i.Text)
}

// elapsedSuffixPattern matches the time for which a problem had lasted when it was reported, which is not its
// final duration.
var elapsedSuffixPattern = lazyregexp.New(` for (\d+[hms])+$`)

var pastTense = strings.NewReplacer(" is ", " was ", " are ", " were ", " has ", " had ", " have ", " had ",
	" does not ", " did not ", " do not ", " did not ", " cannot ", " could not ", " keeps ", " kept ",
	" comes and goes", " came and went", " waits for ", " waited for ")

// ToPastTense rewrites the part of a problem's text before the first colon in the past tense, and removes the
// elapsed time from it.
func ToPastTense(text string) string {
	claim, cause, more := strings.Cut(text, ": ")
	if text = pastTense.Replace(elapsedSuffixPattern.ReplaceAllString(claim, "")); more {
		text += ": " + cause
	}
	return text
}
