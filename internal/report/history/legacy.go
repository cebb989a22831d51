package history

import (
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// legacyRelease recognizes a release that a version without [control.Event.Step] saved, and returns the text of its reason.
// order is the code with which the stop was ordered, which a release repeats.
func legacyRelease(e *control.Event, order reason.Code) (why string, ok bool) {
	repeatsOrder := order != "" && reason.Code(e.Code) == order && e.Index != 0 && e.Arg("stop_within") == ""
	_, why, _ = strings.Cut(e.Text, ": ")
	return why, e.Step == "" && (repeatsOrder || strings.Contains(e.Text, " released by "))
}
