package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// This file finds what Pacemaker did for a resource, or because of it, beyond starting and stopping it.

const healthCheckRemedy = "add a health check with 'precondition: true' to each group that relied on it (docs/how-to/health-checks.md)"

// lostEffectVerdict returns the verdict on an omitted agent that provides no service, but made the cluster act. ok is false if the
// agent had no such effect.
func (im *importer) lostEffectVerdict(p *resource) (v verdict, ok bool) {
	evictsNode := func(o op) bool { return o.isRecurringMonitor() && oneOf("fence", "standby")(o.pairs.get("on-fail")) }
	reportsHealth := p.usesAgent("HealthCPU", "HealthSMART", "HealthIOWait", "SystemHealth") ||
		p.usesAgent("SysInfo") && p.params.get("min_disk_free") != ""
	options := " " + p.params.get("extra_options")
	why, fix := "", healthCheckRemedy
	switch {
	case p.disposition != dispUnneeded || p.state == stateStopped:
	case p.usesAgent("diskd", "storage-mon", "SAPHanaFilesystem"):
		why, fix = p.exclusion, "add a health check for the disk before the resources of each group (docs/how-to/health-checks.md)"
	case reportsHealth && !oneOf("", "none")(im.cib.properties.get("node-health-strategy")):
		why = "it made Pacemaker move resources off an unhealthy node (node-health-strategy), where they now stay"
	case slices.ContainsFunc(p.ops, evictsNode):
		why = "a failure of its monitor made Pacemaker fence the node or put it in standby"
	case p.usesAgent("ClusterMon") && (strings.Contains(options, " -E") || strings.Contains(options, " --external-agent")):
		why, fix = "it ran a program for each cluster event, which no longer happens", "add an entry to 'alerts' (docs/reference/alerts.md)"
	}
	return verdict{convert.Lost, "not imported: " + why, fix}, why != ""
}

// reportLostNotifications reports the OCF agents of ordinary clones that Pacemaker notified.
func (im *importer) reportLostNotifications() {
	for _, p := range im.primitives {
		if p.unit == nil || p.converted.Conf.OCF == nil || !p.root().isClone() || p.inPromotableClone() {
			continue
		}
		meta := slices.Concat(p.root().meta, im.effectiveMeta(p))
		if !isTrue(meta.get("notify")) {
			continue
		}
		meta.take("notify")
		report := im.noteLost
		if p.state == stateStopped {
			report = im.noteTodo
		}
		report(p.root().line, "check that the agent works without its 'notify' action",
			"%s is no longer notified when its instances start and stop (notify=true), because picket notifies only promotable agents",
			printable(p.id))
	}
}

// needsAddressDuringDemotion reports whether r keeps a PostgreSQL agent, whose standbys replicate through the primary's virtual IP.
func (r *resource) needsAddressDuringDemotion() bool {
	return r.inPromotableClone() && r.usesAgent("pgsql", "pgsqlms") && r.converted.Conf.OCF != nil
}

// keepsAddressUp reports whether r stops only addresses after the demotion of an agent that needs them.
func (r *relation) keepsAddressUp() bool {
	return r.ordersStops && slices.ContainsFunc(r.a.primitives(), (*resource).needsAddressDuringDemotion) &&
		!slices.ContainsFunc(r.b.primitives(), func(p *resource) bool { return !p.isAddress() })
}
