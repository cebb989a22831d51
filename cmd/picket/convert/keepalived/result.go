package keepalived

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// result makes the result of what was read.
func (im *importer) result() convert.Result {
	r := convert.Result{
		Manager:  "keepalived",
		Cluster:  convert.ClusterName(im.opts.Cluster),
		Timing:   im.timing,
		Fencing:  slices.ContainsFunc(im.groups, func(g *group) bool { return g.hasData }),
		Pings:    im.pings,
		Stop:     im.stop(),
		Disable:  im.started,
		Findings: im.findings(),
	}
	var read []string
	for _, n := range im.nodes {
		r.Nodes = append(r.Nodes, convert.Node{Host: n.host, Name: n.name})
		if n.reader != nil {
			read = append(read, n.name)
		}
	}
	r.Source = "the keepalived.conf of " + convert.JoinAnd(read)
	for _, i := range im.nodes[0].instances {
		if convert.IsPlainWord(i.nic) && !slices.Contains(r.Links, i.nic) {
			r.Links = append(r.Links, i.nic)
		}
	}
	for _, g := range im.groups {
		r.Groups = append(r.Groups, g.result())
	}
	if len(im.alerts.To) > 0 {
		r.Alerts = [][]convert.Pair{im.alerts.Keys()}
	}
	return r
}

// stop says how to end keepalived, or to leave only LVS to it.
func (im *importer) stop() string {
	switch {
	case len(im.groups) == 0:
		return ""
	case len(im.balanced) == 0:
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

func (g *group) result() convert.Group {
	out := convert.Group{Name: g.name, Failback: g.failback, Resources: g.resources}
	var was []string
	for _, s := range g.services {
		i := s.first(g.nodes)
		was = append(was, fmt.Sprintf("%s, virtual_router_id %d", show(s.name), i.vrid))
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
	if 2*g.slowest > usualStop {
		out.Settings = append(out.Settings,
			convert.Pair{Key: "stop_timeout", Value: convert.FormatDuration(2 * g.slowest), Note: "twice the " +
				"longest health check timeout"})
	}
	return out
}
