package operate

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// askAlerts asks every node about the targets of alerts: any of them may be the one that has to send.
func askAlerts(asked map[ids.Node]question, c state.Config, nodes []state.Node) {
	if len(c.Alerts) == 0 {
		return
	}
	for _, x := range nodes {
		q := asked[x.Name]
		q.Alerts = c.Alerts
		asked[x.Name] = q
	}
}

// judgeAlerts warns of what may keep alerts from arriving, once for an entry however many recipients it has. A
// secret that would be sent in the clear refuses the file.
func (e nodeAnswers) judgeAlerts(c config.Cluster, v *verdict) {
	for _, t := range c.Config.Alerts {
		by := map[string][]ids.Node{}
		for _, n := range slices.Sorted(maps.Keys(e.answers)) {
			if text := e.answers[n].Alerts[t.ID]; text != "" {
				by[text] = append(by[text], n)
			}
		}
		for _, text := range slices.Sorted(maps.Keys(by)) {
			at := c.AtAlert(t.ID)
			if at.Text = onNodes(by[text]) + ": " + text; !slices.Contains(v.warnings, at.Head()) {
				v.warnings = append(v.warnings, at.Head())
			}
			if text == state.PlaintextHeaderWarning {
				v.impossible = append(v.impossible, at.Head())
			}
		}
	}
}
