package compose

import (
	"fmt"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// pacemakerVersion is the Pacemaker version whose environment alert agents receive, as defined in its
// lib/lrmd/lrmd_alerts.c and in the table in Pacemaker_Administration/alerts.rst. Agents refuse to run without
// a version.
const pacemakerVersion = "2.1.5"

// AgentEnvironments returns the environment variables for each run of a Pacemaker alert agent that the notification
// requires. An agent handles one node event, fence or resource operation per run. Any other item is presented
// as a failed monitor operation, because agents pass on its description.
func (l Notification) AgentEnvironments(recipient string, now time.Time) [][]string {
	var out [][]string
	for _, i := range l.Items {
		run := func(kind string, extra ...string) {
			n := len(out) + 1
			env := []string{
				"CRM_alert_kind=" + kind,
				"CRM_alert_version=" + pacemakerVersion,
				"CRM_alert_recipient=" + recipient,
				"CRM_alert_node_sequence=" + strconv.FormatUint(l.Number*100+uint64(n), 10),
				"CRM_alert_timestamp=" + now.Format("15:04:05.000000"), // %H:%M:%S.%06N
				fmt.Sprintf("CRM_alert_timestamp_epoch=%d", now.Unix()),
				fmt.Sprintf("CRM_alert_timestamp_usec=%06d", now.Nanosecond()/1000),
				"PICKET_alert_id=" + l.ID,
				"PICKET_alert_cluster=" + l.Cluster,
				"PICKET_alert_kind=" + i.Kind,
				"PICKET_alert_code=" + string(i.Code),
				"PICKET_alert_severity=" + SeverityName(i.Severity),
				"PICKET_alert_text=" + i.Text,
				"PICKET_alert_action=" + i.Action,
				"PICKET_alert_again=" + strconv.FormatBool(l.Again),
			}
			out = append(out, append(env, extra...))
		}
		l.forEachAgentRun(i, run)
	}
	return out
}

// forEachAgentRun calls run for each agent run that item i requires, with the Pacemaker alert kind and the
// variables specific to that kind.
func (l Notification) forEachAgentRun(i state.AlertItem, run func(kind string, extra ...string)) {
	node := func(n ids.Node, desc string) {
		run("node", "CRM_alert_node="+string(n), "CRM_alert_desc="+desc,
			"CRM_alert_nodeid="+strconv.FormatUint(l.NodeIDs[n], 10))
	}
	operation := func(rsc, task string, rc int, desc string) {
		status := 0 // PCMK_EXEC_DONE
		if rc != 0 {
			status = 4 // PCMK_EXEC_ERROR
		}
		run("resource", "CRM_alert_node="+string(i.Node), "CRM_alert_rsc="+rsc, "CRM_alert_task="+task,
			"CRM_alert_interval=0", "CRM_alert_target_rc=0", fmt.Sprintf("CRM_alert_status=%d", status),
			fmt.Sprintf("CRM_alert_rc=%d", rc), "CRM_alert_exec_time=0", "CRM_alert_desc="+desc)
	}
	_, known := l.NodeIDs[ids.Node(i.Subject)]
	lost := known && hasNodeLossCode(i)
	rsc := i.Subject
	if rsc == "" {
		rsc = string(i.Code)
	}
	switch {
	case i.Kind == state.AlertFence:
		node(i.Node, "lost")
		run("fencing", "CRM_alert_node="+string(i.Node), "CRM_alert_task=off", "CRM_alert_rc=0",
			fmt.Sprintf("CRM_alert_desc=Operation off of %s by %s for picket@%s: OK (%s)", i.Node, l.By, l.By, i.Text))
	case i.Kind == state.AlertService:
		for _, g := range i.Groups {
			operation(string(g), "start", 0, "ok")
		}
	case i.Kind == state.AlertResolved && lost:
		node(ids.Node(i.Subject), "member")
	case lost:
		node(ids.Node(i.Subject), "lost")
	case len(i.Groups) > 0:
		for _, g := range i.Groups {
			operation(string(g), "monitor", agentReturnCode(i), agentDescription(i))
		}
	default:
		operation(rsc, "monitor", agentReturnCode(i), agentDescription(i))
	}
}

func agentReturnCode(i state.AlertItem) int {
	if i.Kind == state.AlertResolved {
		return 0
	}
	return 1
}

func agentDescription(i state.AlertItem) string {
	if i.Kind == state.AlertResolved {
		return "ok"
	}
	return i.Text
}
