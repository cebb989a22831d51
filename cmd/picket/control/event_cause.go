package control

import (
	"hash/fnv"
	"regexp"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// numberPattern matches the counts, durations and addresses in which two occurrences of one problem may differ.
var numberPattern = regexp.MustCompile(`\b[0-9][0-9a-zµ.:]*`)

// causeHash computes Event.Cause. The value is meaningful only when it is compared with another.
func causeHash(e Event) string {
	var text string
	switch {
	case e.Step == string(state.StepPowerOff):
		text = e.Node
	case e.Step == string(state.StepPowerFailed):
		text = e.Node + " " + e.arg("outcome") + " " + e.arg("why")
	case e.Group == "":
		return ""
	case e.Code == string(reason.StartFailedHere): // The node on which the start failed does not matter.
		text = strings.ReplaceAll(e.arg("why"), e.Group, "")
	default:
		text = strings.ReplaceAll(e.Text, e.Group, "")
	}
	h := fnv.New64a()
	h.Write([]byte(e.Kind + " " + e.Code + " " + numberPattern.ReplaceAllString(text, "")))
	return strconv.FormatUint(h.Sum64(), 36)
}

// arg returns the value of an argument of the event's reason, or an empty string.
func (e Event) arg(key string) string {
	for _, a := range e.Args {
		if a.Key == key {
			return a.Value
		}
	}
	return ""
}

// EndsFailedAttempt reports whether e ends a failed attempt to start a group or to power off a node.
func (e Event) EndsFailedAttempt() bool {
	return e.Step == string(state.StepPowerFailed) || e.Group != "" && e.Code == string(reason.StartFailedHere)
}

// StartsAttempt reports whether e begins an attempt to start a group or to power off a node.
func (e Event) StartsAttempt() bool {
	return e.Step == string(state.StepPowerOff) || e.Step == string(state.StepGrant)
}
