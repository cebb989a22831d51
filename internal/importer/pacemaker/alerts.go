package pacemaker

import (
	"path"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// alert is an alert agent: a program that Pacemaker calls on cluster events.
type alert struct {
	id, path     string
	recipients   []string
	params, meta pairs
	line         int
	e            *elem
}

func (im *importer) readAlert(e *elem) {
	a := alert{id: e.get("id"), path: e.take("path"), line: e.line, e: e}
	for _, k := range e.takeChildren("recipient", "instance_attributes", "meta_attributes", "select") {
		switch k.name {
		case "recipient":
			a.recipients = append(a.recipients, k.take("value"))
			for _, block := range k.takeChildren("instance_attributes", "meta_attributes") {
				im.noteSettings(convert.Todo, im.readNVPairs(block),
					"picket has no options for individual recipients; define a separate alert for "+printable(convert.MaskArguments([]string{k.get("value")})[0]))
			}
		case "instance_attributes":
			a.params = append(a.params, im.readNVPairs(k)...)
		case "meta_attributes":
			a.meta = append(a.meta, im.readNVPairs(k)...)
		case "select":
			k.markReported()
			im.noteDropped(k.line, "",
				"the event filter of the alert %s is not imported: picket calls the agent when a problem begins and "+
					"when it is resolved", printable(a.id))
		}
	}
	im.cib.alerts = append(im.cib.alerts, a)
}

// maxAlerts is the maximum number of entries in 'alerts' (see docs/reference/alerts.md).
const maxAlerts = 16

// sampleAlertAgents lists the agents that come with Pacemaker, which only pass events on.
var sampleAlertAgents = []string{"alert_file.sh", "alert_smtp.sh", "alert_snmp.sh"}

// convertAlerts returns the entries of 'alerts'. picket runs Pacemaker's alert agents unchanged.
func (im *importer) convertAlerts() (out [][]convert.Pair) {
	recipients, seen := 0, map[string]bool{}
	for _, a := range im.cib.alerts {
		var to []string
		for _, r := range a.recipients {
			if key := a.path + " " + r; r != "" && !seen[key] {
				seen[key], to = true, append(to, r)
			}
		}
		recipients += max(len(to), 1)
		if !path.IsAbs(a.path) || path.Clean(a.path) != a.path || len(out) == maxAlerts || recipients > convert.MaxRecipients ||
			len(to) == 0 && seen[a.path] {
			im.noteTodo(a.line, "add it to 'alerts' manually (docs/how-to/monitoring.md)",
				"the alert %s (%s) was not imported, because its path is not absolute, it is a duplicate, or there are "+
					"too many alerts", printable(a.id), printable(a.path))
			a.e.markReported()
			continue
		}
		seen[a.path] = true
		keys := []convert.Pair{{Key: "program", Value: a.path}}
		if len(to) > 0 {
			key, _ := im.ConvertArguments("", a.line, "to", a.id, "recipient", to)
			keys = append(keys, key)
		}
		if d, ok := im.takeDuration(a.meta, "timeout", time.Second, 5*time.Minute); ok {
			keys = append(keys, convert.Pair{Key: "timeout", Value: display.Duration(d)})
		}
		if params := im.convertParams(a.params, a.id, "every node"); len(params.Below) > 0 {
			keys = append(keys, params)
		}
		out = append(out, keys)
		im.noteMapped(a.line,
			"keep the agent installed on every node when you remove Pacemaker, and test it with 'picket alerts test'",
			"the alert %s becomes an entry in 'alerts' that calls %s", printable(a.id), printable(a.path))
		if !slices.Contains(sampleAlertAgents, strings.TrimSuffix(path.Base(a.path), ".sample")) {
			im.noteTodo(a.line, "if the program acts on events, for example by moving a cloud address, make it a resource of the group "+
				"instead (docs/how-to/floating-ip.md)",
				"%s now runs on the leader instead of the affected node, for problems and recoveries instead of after each resource "+
					"action, and with the group's name instead of the resource's in CRM_alert_rsc", printable(a.path))
		}
	}
	return out
}
