package headline

import (
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// addRemovals adds a headline for each recent removal of a running group, because its clients see an outage that nothing
// else in the status shows. Only the first outageCount headlines and urgent problems precede it.
func addRemovals(s *control.Status, outageCount int) {
	var added []control.Headline
	for _, x := range s.Lately {
		if x.Code != string(reason.RunningGroupRemoved) || s.AsOf.Sub(x.Time) >= recentOutageWindow {
			continue
		}
		added = append(added, control.Headline{Act: control.ActNone, Text: x.Cause, Cause: x.Cause, Codes: []string{x.Code}, Since: x.Time,
			Why: []string{"this change removed a service that was running"}, Remedy: reason.Remedy{x.Undo}})
		for i := range s.Brief.Lately {
			b := &s.Brief.Lately[i]
			b.Told = b.Told || b.Undo == x.Undo
		}
	}
	if len(added) == 0 {
		return
	}
	// A headline that says no more than that the cluster is healthy would only distract.
	s.Headlines = slices.DeleteFunc(s.Headlines, func(h control.Headline) bool { return len(h.Codes)+len(h.Why) == 0 })
	at := outageCount
	for at < len(s.Headlines) && s.Headlines[at].Act == control.ActNow {
		at++
	}
	s.Headlines = slices.Insert(s.Headlines, at, added...)
}
