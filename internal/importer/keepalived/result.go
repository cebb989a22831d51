package keepalived

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// buildResult assembles the result of the import.
func (im *importer) buildResult() convert.Result {
	r := convert.Result{
		Manager:  "keepalived",
		Cluster:  convert.ClusterName(im.opts.Cluster),
		Timing:   im.timing,
		Fencing:  slices.ContainsFunc(im.groups, func(g *group) bool { return g.hasData }),
		Pings:    im.pings,
		Stop:     im.stopKeepalivedStep(),
		Disable:  im.startedUnits,
		Findings: im.uniqueFindings(),
	}
	var read []string
	for _, n := range im.nodes {
		r.Nodes = append(r.Nodes, convert.Node{Host: n.host, Name: n.name})
		if n.parsed != nil {
			read = append(read, n.name)
		}
	}
	r.Source = "the keepalived.conf of " + display.And(read)
	for _, i := range im.nodes[0].instances {
		if convert.IsPlainWord(i.nic) && !slices.Contains(r.Links, i.nic) {
			r.Links = append(r.Links, i.nic)
		}
	}
	for _, g := range im.groups {
		r.Groups = append(r.Groups, g.convertGroup())
	}
	if len(im.alerts.To) > 0 {
		r.Alerts = [][]convert.Pair{im.alerts.Keys()}
	}
	return r
}

// stopKeepalivedStep returns the migration step that stops keepalived or restricts it to LVS. It returns "" if there are
// no groups.
func (im *importer) stopKeepalivedStep() string {
	switch {
	case len(im.groups) == 0:
		return ""
	case len(im.lvsBlocks) == 0:
		return "on every node, starting with the backups, run 'systemctl disable --now keepalived'. The virtual IPs " +
			"are down until you apply the cluster configuration"
	}
	verb := "restart"
	if im.director != nil {
		verb = "disable --now"
	}
	return "on every node, starting with the backups, set keepalived's --check option as described above and run 'systemctl " +
		verb + " keepalived'. The virtual IPs are down until you apply the cluster configuration"
}

func (g *group) convertGroup() convert.Group {
	out := convert.Group{Name: g.name, Failback: g.failback, Resources: g.resources, Checks: g.checks}
	var was []string
	for _, s := range g.services {
		i := s.firstInstance(g.nodes)
		was = append(was, fmt.Sprintf("%s, virtual_router_id %d", printable(s.name), i.vrid))
	}
	out.Was = []string{convert.PrintableN(strings.Join(was, "; "), 110)}
	for _, n := range g.nodes {
		out.Nodes = append(out.Nodes, n.name)
	}
	if g.with != nil {
		out.With = []string{g.with.name}
	}
	if !g.hasData {
		out.Settings = append(out.Settings, convert.Pair{Key: "proof", Value: "expiry"})
	}
	return out
}
