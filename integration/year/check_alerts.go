package main

import (
	"slices"
	"time"
)

// pageBound is how long a group may be down without a page. It is the manual's limit for a cluster without a leader.
const pageBound = 100 * time.Second

// pagerScript is the cluster's alert program. It records each critical report of an outage in the service log.
const pagerScript = `#!/bin/sh
[ "$PICKET_alert_kind $PICKET_alert_severity" = "down critical" ] || exit 0
exec ` + nodeBin + `/note "$CRM_alert_rsc" ` + entryPaged + "\n"

// checkPages checks that each lasting outage has caused a page of its own, provided that some daemon was running.
func (f *weekFacts) checkPages(report reportFunc) {
	if !f.hasPager {
		return
	}
	for _, g := range scriptGroups {
		outages := f.outages(g.name)
		if all := f.responses[g.name]; len(all) > 0 {
			outages = append(outages, span{f.sinceStart(all[len(all)-1].T), f.end})
		}
		for _, outage := range outages {
			due := f.pageDeadline(g.name, outage)
			isPage := func(e logEntry) bool {
				return e.Word == entryPaged && e.Group == g.name && instant(f.sinceStart(e.T)).overlaps(outage.from, due)
			}
			if due != never && !slices.ContainsFunc(f.serviceLog, isPage) {
				report(due, "%s had not answered for %s, and no critical alert had named it", g.name, (due - outage.from).Round(timeResolution))
			}
		}
	}
}

// pageDeadline returns when a daemon had first been running for pageBound during an outage, or never.
func (f *weekFacts) pageDeadline(group string, outage span) time.Duration {
	for t := outage.from + timeStep; t+pageBound < outage.to; t += timeStep {
		s, owner := span{t, t + pageBound}, f.lastServingNode(group, t)
		wasRunning := func(node string) bool { return f.couldVote(node, s) && !f.hadImpact(nodeDaemonRestarts, node, "", s) }
		// The administrator may have stopped the service, for which the manual allows more time than a week has.
		wasInMaintenance := f.hadImpact(groupUnmanaged|nodeInMaintenance, "", "", s) && !f.wasOffThroughout(owner, s)
		if !wasInMaintenance && f.wasClearlyDown(group, s) && slices.ContainsFunc(f.nodes, wasRunning) {
			return s.to
		}
	}
	return never
}
