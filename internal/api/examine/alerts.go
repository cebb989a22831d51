package examine

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// addAlertChecks adds the alert targets to the request of every node, because any node may have to send an
// alert.
func addAlertChecks(requests map[ids.Node]examineRequest, c state.Config, nodes []state.Node) {
	if len(c.Alerts) == 0 {
		return
	}
	for _, x := range nodes {
		q := requests[x.Name]
		q.Alerts = c.Alerts
		requests[x.Name] = q
	}
}

// reportAlertProblems adds a warning to v for each problem that may keep alerts from arriving, once per configuration
// entry regardless of its number of recipients. A secret that would be sent unencrypted is a reason to refuse
// the configuration.
func (e examineResults) reportAlertProblems(c config.Cluster, v *examineReport) {
	for _, t := range c.Config.Alerts {
		nodesByText := map[string][]ids.Node{}
		for _, n := range slices.Sorted(maps.Keys(e.responses)) {
			if text := e.responses[n].Alerts[t.ID]; text != "" {
				nodesByText[text] = append(nodesByText[text], n)
			}
		}
		for _, text := range slices.Sorted(maps.Keys(nodesByText)) {
			at := c.DiagAtAlert(t.ID)
			if at.Text = formatOnNodes(nodesByText[text]) + ": " + text; !slices.Contains(v.warnings, at.OneLine()) {
				v.warnings = append(v.warnings, at.OneLine())
			}
			if text == state.PlaintextHeaderWarning {
				v.dangers = append(v.dangers, at.OneLine())
			}
		}
	}
}
