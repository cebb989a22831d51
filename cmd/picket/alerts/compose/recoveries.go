package compose

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Recovery describes a group that failed and is running again.
type Recovery struct {
	Group ids.Group
	Node  ids.Node // where the group is running now
	How   string   // what happened, such as "failed over to node2: ..."
	// Down and Most are the lower and upper bounds of the downtime, like DownMS and MostMS in
	// control.Happening.
	Down, Most time.Duration
}

// downtimeSeparator precedes the length of an outage at the end of a text.
const downtimeSeparator = "; down for "

// RecoveryItems converts recoveries to alert items. Groups that recovered in the same way share one item.
func RecoveryItems(list []Recovery) []state.AlertItem {
	var out []state.AlertItem
	var mergeKeys []string
	var outages []control.Happening
	for _, x := range list {
		h, mergeKey := control.Happening{DownMS: x.Down.Milliseconds(), MostMS: x.Most.Milliseconds()}, headline.MaskNumbersAndNames(x.How, string(x.Group))
		if i := slices.Index(mergeKeys, mergeKey); i >= 0 {
			if !slices.Contains(out[i].Groups, x.Group) {
				out[i].Groups = append(out[i].Groups, x.Group)
			}
			outages[i].KeepLongerOutage(h)
			continue
		}
		mergeKeys, outages = append(mergeKeys, mergeKey), append(outages, h)
		out = append(out, state.AlertItem{
			Kind:     state.AlertService,
			Code:     reason.GroupRuns,
			Severity: reason.Warning,
			Text:     x.How,
			Node:     x.Node,
			Groups:   []ids.Group{x.Group},
		})
	}
	for n := range out {
		i := &out[n]
		if slices.Sort(i.Groups); len(i.Groups) == 1 {
			i.Action = "to see what happened, run: picket events; for the choice of node, run: picket why " + string(i.Groups[0])
		}
		i.Text = headline.Names(i.Groups) + " " + i.Text
		if down := headline.FormatDowntime(outages[n]); down != "" {
			i.Text += downtimeSeparator + down
		}
	}
	return out
}
