package examine

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/resources"
)

// examineReport summarizes an examination for the operator.
type examineReport struct {
	warnings, notes []string
	findings        []control.Finding
	// refusals lists the reasons to refuse the configuration, such as a group that none of its nodes can run.
	refusals []string
	// dangers lists the reasons for a refusal that --force does not override.
	dangers []string
	// blockers lists the resources that each node certainly cannot start, for the forecast.
	blockers []plan.StartBlocker
}

// buildReport summarizes the responses, reporting each problem once with its position in the configuration
// file. A resource that a node already had, unchanged, in the active configuration old is never a reason for
// refusal.
func (e examineResults) buildReport(c config.Cluster, old state.Config) examineReport {
	v := examineReport{blockers: e.startBlockers(c.Config)}
	noWatchdog := e.reportMissingWatchdogs(c, &v)
	for _, g := range c.Config.Groups {
		oldGroup, blocked, causes := enabledGroup(old, g.Name), map[ids.Node]bool{}, []string{}
		for i, r := range g.Resources {
			for _, f := range e.resourceFindings(&c.Config, g, i) {
				line := f.summary(c.DiagAtResource(r.ID), g.Name)
				isNew := func(n ids.Node) bool { return !hadResource(oldGroup, n, r) }
				if f.obstacle.Unsafe && enabledGroup(c.Config, g.Name) != nil && slices.ContainsFunc(f.nodes, isNew) {
					v.dangers = append(v.dangers, fmt.Sprintf("group %s is not safe: %s", g.Name, f.diagnostic(c.DiagAtResource(r.ID)).OneLine()))
					continue
				}
				if f.obstacle.Escapes && enabledGroup(c.Config, g.Name) != nil && beginsToNeedCoverage(oldGroup, g, r) {
					v.dangers = append(v.dangers, fmt.Sprintf("group %[1]s would stop failing over without fencing, because the service deadline "+
						"cannot cover %[2]s on %[3]s until it restarts; first run: picket group restart %[1]s", g.Name, r.ID, f.nodes[0]))
					continue
				}
				if f.obstacle.Invalid && slices.ContainsFunc(f.nodes, func(n ids.Node) bool { return !hadResource(old.Group(g.Name), n, r) }) {
					v.refusals = append(v.refusals, line)
				}
				if f.providedBy != "" || f.obstacle.Announces || enabledGroup(c.Config, g.Name) == nil {
					v.notes = append(v.notes, line)
					continue
				}
				v.addFinding(line, f, control.Finding{Group: string(g.Name), Resource: string(r.ID), Line: c.DiagAtResource(r.ID).Line})
				if f.sameIdentity && slices.ContainsFunc(f.nodes, isNew) {
					v.refusals = append(v.refusals, fmt.Sprintf("group %s is not safe: %s", g.Name, f.diagnostic(c.DiagAtResource(r.ID)).OneLine()))
				}
				if !f.obstacle.Sure {
					continue
				}
				causes = append(causes, f.diagnostic(c.DiagAtResource(r.ID)).OneLine())
				for _, n := range f.nodes {
					blocked[n] = blocked[n] || !hadResource(oldGroup, n, r)
				}
			}
		}
		for _, n := range g.Nodes {
			if why, missing := noWatchdog[n]; missing && enabledGroup(c.Config, g.Name) != nil {
				accepted := oldGroup != nil && slices.Contains(oldGroup.Nodes, n) && old.WatchdogTimeout(n) == c.Config.WatchdogTimeout(n)
				if blocked[n] = blocked[n] || !accepted; !slices.Contains(causes, why) {
					causes = append(causes, why)
				}
			}
		}
		capable := slices.DeleteFunc(slices.Clone(g.Nodes), func(n ids.Node) bool { return blocked[n] })
		responded := func(n ids.Node) bool { return e.unanswered[n] == "" }
		switch {
		case len(capable) == len(g.Nodes):
		case len(capable) == 0:
			v.refusals = append(v.refusals, fmt.Sprintf("no node can run group %s: %s", g.Name, strings.Join(causes, "; ")))
		case oldGroup != nil && !slices.ContainsFunc(capable, responded):
			// Do not take an active group down on the guess that an unreachable node can run it.
			v.refusals = append(v.refusals,
				fmt.Sprintf("no reachable node can run group %s: %s", g.Name, strings.Join(causes, "; ")))
		}
	}
	e.reportUnusableFenceDevices(c, &v)
	e.reportDNSDependency(c, &v)
	e.reportAlertProblems(c, &v)
	for _, n := range slices.Sorted(maps.Keys(e.unanswered)) {
		v.notes = append(v.notes, fmt.Sprintf("%s was not checked for missing requirements or already running resources: %s", n, e.unanswered[n]))
		v.findings = append(v.findings, control.Finding{Node: string(n), Kind: control.FindingUnchecked, Text: e.unanswered[n]})
	}
	return v
}

// finding is an obstacle to starting a resource, together with the nodes that reported it.
type finding struct {
	obstacle         resources.Obstacle
	nodes            []ids.Node
	presentElsewhere bool // another node has the shared item that these nodes lack
	sameIdentity     bool // the resource cannot tell these nodes apart
	// providedBy is a resource that starts earlier and may provide what is currently missing, or "".
	providedBy ids.Resource
}

// resourceFindings returns the findings that would keep resource i of group g from starting.
func (e examineResults) resourceFindings(c *state.Config, g state.GroupConfig, i int) []finding {
	var out []finding
	r, numOK := g.Resources[i], 0
	for _, n := range g.NodesFor(&r) {
		a, ok := e.responses[n]
		if _, bad := a.Resources[r.ID]; ok && !bad {
			numOK++
		}
		o := a.obstacleInGroup(c, g, i)
		if o == nil {
			continue
		}
		at := slices.IndexFunc(out, func(f finding) bool { return f.obstacle == *o })
		if at < 0 {
			at, out = len(out), append(out, finding{obstacle: *o, providedBy: findProvider(c, g, i, *o)})
		}
		out[at].nodes = append(out[at].nodes, n)
	}
	for j := range out {
		out[j].presentElsewhere = out[j].obstacle.Shared && numOK > 0
	}
	return slices.Concat(out, e.identityConflicts(g, r.ID), e.nfsDisagreements(g, r))
}

// findProvider returns a resource that starts before resource i of group g and may provide what o reports as
// missing, or "" if there is none. It searches g and the groups that g depends on.
func findProvider(c *state.Config, g state.GroupConfig, i int, o resources.Obstacle) ids.Resource {
	if !o.Absent && !o.Failing {
		return ""
	}
	for gc := range c.GroupAndDependencies(g.Name) {
		before := gc.Resources
		if gc.Name == g.Name {
			if g.Parallel {
				continue
			}
			before = before[:i]
		}
		for _, r := range slices.Backward(before) {
			if mayProvide(r, g.Resources[i], o) || gc.Name != g.Name && !o.Sure && !o.Works {
				return r.ID
			}
		}
	}
	return ""
}

// mayProvide reports whether provider may supply what dependent lacks according to o. A service may create a
// NIC or a device, and a file system holds files. Neither installs a systemd unit, which can come only from a
// custom script or from a file system that holds units.
func mayProvide(provider, dependent state.ResourceConfig, o resources.Obstacle) bool {
	switch {
	case provider.IP != nil, provider.IsCheck(), provider.IsDisk():
		return false
	case o.Works: // The device exists, and all that is missing is a resource that activates its volume group.
		return provider.Kind() == state.VolumeGroupKind || provider.OCF != nil && strings.HasPrefix(provider.OCF.Agent, "LVM")
	case o.Uninstalled:
		return provider.Script != nil || provider.Filesystem != nil && strings.Contains(provider.Filesystem.Mount, "/systemd")
	case provider.Filesystem != nil:
		return dependent.IP == nil && dependent.Filesystem == nil
	}
	return true
}

// diagnostic returns diag, a position in the configuration file, with the text of the finding.
func (f finding) diagnostic(diag config.Diag) config.Diag {
	diag.Text = fmt.Sprintf("%s: %s", formatOnNodes(f.nodes), reason.NameNode(f.obstacle.Text, ""))
	return diag
}

// summary formats the finding and its consequence for group g as one line.
func (f finding) summary(diag config.Diag, g ids.Group) string {
	diag = f.diagnostic(diag)
	switch {
	case f.obstacle.Works, f.obstacle.Unsafe:
	case f.providedBy != "":
		diag.Fix = fmt.Sprintf("group %s can start there only if %s provides it", g, f.providedBy)
	case f.presentElsewhere:
		diag.Fix = fmt.Sprintf("group %s cannot start there until this is resolved", g)
	case f.obstacle.Failing:
		diag.Fix = fmt.Sprintf("group %s cannot start there until the check passes", g)
	case f.obstacle.Sure:
		diag.Fix = fmt.Sprintf("group %s cannot start there", g)
	default:
		diag.Fix = fmt.Sprintf("group %s might fail to start there", g)
	}
	return diag.OneLine()
}

// addFinding adds line as a warning or a note, and records a copy of about for each node of f.
func (v *examineReport) addFinding(line string, f finding, about control.Finding) {
	if f.obstacle.Works || f.obstacle.Unsafe {
		v.warnings = append(v.warnings, line) // only a warning, because nothing is missing
		return
	}
	about.Kind, about.Text = control.FindingMissing, f.obstacle.Text
	if f.presentElsewhere {
		v.notes = append(v.notes, line)
	} else {
		v.warnings = append(v.warnings, line)
	}
	for _, n := range f.nodes {
		about.Node = string(n)
		v.findings = append(v.findings, about)
	}
}

// reportUnusableFenceDevices adds a warning to v for each fence device that other nodes cannot use.
func (e examineResults) reportUnusableFenceDevices(c config.Cluster, v *examineReport) {
	for _, x := range c.Config.Nodes {
		for _, d := range x.Fence {
			key, at := (nodeFenceDevice{x.Name, d}).key(), c.DiagAtFenceDevice(x.Name, d.ID)
			nodesByText := map[string][]ids.Node{}
			for _, n := range slices.Sorted(maps.Keys(e.responses)) {
				if text := e.responses[n].Fence[key]; text != "" {
					nodesByText[text] = append(nodesByText[text], n)
					v.findings = append(v.findings,
						control.Finding{Node: string(n), Kind: control.FindingFence, Device: d.ID, Line: at.Line, Text: text})
				}
			}
			for _, text := range slices.Sorted(maps.Keys(nodesByText)) {
				at.Text = fmt.Sprintf("%s: %s", formatOnNodes(nodesByText[text]), reason.NameNode(text, ""))
				at.Fix = fmt.Sprintf("%s cannot be fenced from there", x.Name)
				v.warnings = append(v.warnings, at.OneLine())
			}
		}
	}
}

func formatOnNodes(list []ids.Node) string { return "on " + strings.Join(ids.Strings(list), ", ") }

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
