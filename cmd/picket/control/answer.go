package control

import (
	"encoding/json"
	"slices"
	"strings"
)

// DecodeAnswer decodes the response to op. Older versions of picket do not send [Answer.Changed], and drop it
// when they relay the response of a newer leader. DecodeAnswer then infers it from the other fields.
func DecodeAnswer(data []byte, op Operation) (Answer, error) {
	var wire struct {
		Answer
		Changed *bool `json:"changed"`
	}
	if err := json.Unmarshal(data, &wire); err != nil {
		return Answer{}, err
	}
	a := wire.Answer
	if wire.Changed != nil {
		a.Changed = *wire.Changed
	} else {
		a.Changed = inferChanged(a, op)
	}
	return a, nil
}

// unloggedChanges lists the kinds of operation that have an effect without necessarily reporting a Raft log index.
var unloggedChanges = []string{"reload", "web-token", "web-revoke", "witness-overrule", "watchdog-drill", "alerts-test", "key-rotate"}

// inferChanged reports whether an answer without the field "changed" describes a change. An older leader writes
// a Raft log entry even for a repeated command, which therefore counts as a change.
func inferChanged(a Answer, op Operation) bool {
	// In every version, the text begins with these words if the request is already in effect.
	if strings.HasPrefix(a.Text, "nothing to change") || strings.HasPrefix(a.Text, "nothing to do") {
		return false
	}
	isDryRun := op.Kind == "apply-check" || op.DryRun
	return isDryRun || a.Index != 0 || slices.Contains(unloggedChanges, op.Kind)
}
