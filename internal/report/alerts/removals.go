package alerts

import (
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// removalItems returns an item for each revision after log index told, and up to upTo, that has removed running groups.
func removalItems(events []*control.Event, told, upTo uint64) (items []state.AlertItem) {
	var revision uint64
	for _, e := range events {
		if e.Code != string(reason.RunningGroupRemoved) || e.Index <= told || e.Index > upTo {
			continue
		}
		if e.Index != revision {
			why := reason.New(reason.RunningGroupRemoved)
			for _, a := range e.Args {
				why = why.With(a.Key, a.Value)
			}
			revision, items = e.Index, append(items, eventItem(state.AlertConfig, reason.Warning, why))
		}
		last := &items[len(items)-1]
		last.Groups = append(last.Groups, ids.Group(e.Group))
	}
	return items
}
