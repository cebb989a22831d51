package compose

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/headline"
)

// Recovery describes a group that failed and is running again.
type Recovery struct {
	Group ids.Group
	Node  ids.Node // where the group is running now
	How   string   // what happened, such as "failed over to node2"
	// Down and Most are the lower and upper bounds of the downtime, like DownMS and MostMS in
	// control.Happening.
	Down, Most time.Duration
	// Cause is the failure as the events record it. Text is the status's complete sentence about this group. Either may be empty.
	Cause, Text string
	// CauseKey is equal for recoveries from the same failure on the same node.
	CauseKey string
	// Repair is the advice for the cause, if there is any.
	Repair reason.Step
}

// mergeKey is equal for groups that recovered in the same way from the same error.
func (x Recovery) mergeKey() string {
	return reason.MaskNumbers(reason.MaskNames(x.How+"\x00"+cmp.Or(x.Cause, x.Text), string(x.Group)))
}

// RecoveryItems converts recoveries to alert items. Groups that recovered in the same way share one item.
func RecoveryItems(list []Recovery) []state.AlertItem {
	var out []state.AlertItem
	var mergeKeys []string
	var firsts []Recovery
	var outages []control.Happening
	for _, x := range list {
		h, mergeKey := control.Happening{DownMS: x.Down.Milliseconds(), MostMS: x.Most.Milliseconds()}, x.mergeKey()
		if i := slices.Index(mergeKeys, mergeKey); i >= 0 {
			if !slices.Contains(out[i].Groups, x.Group) {
				out[i].Groups = append(out[i].Groups, x.Group)
			}
			outages[i].KeepLongerOutage(h)
			continue
		}
		mergeKeys, outages, firsts = append(mergeKeys, mergeKey), append(outages, h), append(firsts, x)
		out = append(out, state.AlertItem{
			Kind:     state.AlertService,
			Code:     reason.GroupRuns,
			Severity: reason.Warning,
			Node:     x.Node,
			Groups:   []ids.Group{x.Group},
		})
	}
	for n := range out {
		describeRecovery(&out[n], firsts[n], outages[n])
	}
	return out
}

// describeRecovery fills in the texts of an item whose groups have all recovered like x.
func describeRecovery(i *state.AlertItem, x Recovery, downtime control.Happening) {
	slices.Sort(i.Groups)
	p := &state.AlertParts{DownMS: downtime.DownMS, MostMS: downtime.MostMS, MergeKey: x.CauseKey}
	i.Text = headline.Names(i.Groups) + " " + x.How
	rest, namesGroup := strings.CutPrefix(x.Text, string(x.Group)+" ")
	if x.Cause == "" && namesGroup {
		i.Text = headline.Names(i.Groups) + " " + rest
	} else if cause := cmp.Or(x.Cause, x.Text); cause != "" {
		i.Text += ": " + cause
	}
	if x.Repair.Text != "" {
		p.Remedy = reason.Remedy{x.Repair}
	}
	if len(i.Groups) > 1 && reason.Mentions(x.Repair.Command, string(x.Group)) {
		p.Remedy = append(p.Remedy, reason.Do("do the same for the other groups"))
	}
	if len(i.Groups) == 1 {
		i.Text = cmp.Or(x.Text, i.Text)
		p.Remedy = append(p.Remedy,
			reason.Run("to see what happened, run", "picket events"),
			reason.Run("for the choice of node, run", "picket why "+string(x.Group)),
		)
	}
	p.Heading, p.Why = splitForLayout(i.Text)
	if down := headline.FormatDowntime(downtime); down != "" {
		label := "down for "
		if len(i.Groups) > 1 {
			label = "longest outage "
		}
		i.Text += "; " + label + down
		p.Why = append(p.Why, label+down)
	}
	i.Action, i.Parts = p.Remedy.String(), p
}
