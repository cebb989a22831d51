package control

import (
	"hash/fnv"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// causeHash computes Event.Cause. The value is meaningful only when it is compared with another.
func causeHash(e Event) string {
	var text string
	switch {
	case e.Step == string(state.StepPowerOff):
		text = e.Node
	case e.Step == string(state.StepPowerFailed):
		text = e.Node + " " + e.Arg("outcome") + " " + e.Arg("why")
	case e.Group == "":
		return ""
	case e.Code == string(reason.StartFailedHere): // The node on which the start failed does not matter.
		text = strings.ReplaceAll(e.Arg("why"), e.Group, "")
	default:
		text = strings.ReplaceAll(e.Text, e.Group, "")
	}
	h := fnv.New64a()
	h.Write(appendWithoutNumbers(append(make([]byte, 0, 256), e.Kind+" "+e.Code+" "...), text))
	return strconv.FormatUint(h.Sum64(), 36)
}

// Arg returns the value of an argument of the event's reason, or an empty string.
func (e Event) Arg(key string) string {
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

// appendWithoutNumbers appends text without the counts, durations and addresses in which two occurrences of one problem
// may differ. A regular expression would take longer than all the rest of recording an event.
func appendWithoutNumbers(b []byte, text string) []byte {
	inWord, inNumber := false, false
	for _, c := range text {
		digit, lower := '0' <= c && c <= '9', 'a' <= c && c <= 'z'
		inNumber = digit && !inWord || inNumber && (digit || lower || c == 'µ' || c == '.' || c == ':')
		inWord = digit || lower || 'A' <= c && c <= 'Z' || c == '_'
		if !inNumber {
			b = utf8.AppendRune(b, c)
		}
	}
	return b
}
