package operate

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/fencing/names"
)

// named lists the host names of fence devices. blind are those for which no old address is kept.
func named(c state.Config) (all, blind []string) {
	for _, x := range c.Nodes {
		for _, d := range x.Fence {
			is := devices.InfoOf(d)
			host := is.Host
			if _, err := netip.ParseAddr(host); err == nil || host == "" || strings.ContainsAny(host, " /") {
				continue
			}
			if all = append(all, host); names.AlwaysLookUp(d, is) {
				blind = append(blind, host)
			}
		}
	}
	slices.Sort(all)
	slices.Sort(blind)
	return slices.Compact(all), slices.Compact(blind)
}

// askNames asks the nodes for their name servers, if fence devices are given by name.
func askNames(asked map[ids.Node]question, c state.Config, nodes []state.Node) {
	all, _ := named(c)
	if len(all) == 0 {
		return
	}
	for _, x := range nodes {
		q := asked[x.Name]
		q.Names = all
		asked[x.Name] = q
	}
}

// judgeNames warns if a service of this cluster is the name server for fence devices: the node that runs it is
// the one that has to be fenced.
func (e nodeAnswers) judgeNames(c config.Cluster, v *verdict) {
	_, blind := named(c.Config)
	for _, g := range c.Config.Groups {
		for _, r := range g.Resources {
			if r.IP == nil {
				continue
			}
			var by []ids.Node
			lost := map[string]bool{}
			for _, n := range slices.Sorted(maps.Keys(e.answers)) {
				if a := e.answers[n]; len(a.Names) > 0 && slices.Contains(a.Servers, r.IP.Prefix.Addr()) {
					by = append(by, n)
					for _, name := range a.Names {
						lost[name] = true
					}
				}
			}
			if len(by) == 0 {
				continue
			}
			at := c.AtResource(r.ID)
			at.Text = fmt.Sprintf("%s: this virtual IP is the DNS server, and fence devices are specified by host name (%s); while group %s is down, picket uses their last known addresses", onNodes(by), list(slices.Sorted(maps.Keys(lost))), g.Name)
			if none := slices.DeleteFunc(slices.Clone(blind), func(s string) bool { return !lost[s] }); len(none) > 0 {
				at.Text += ", and these cannot be used at all: " + list(none)
			}
			at.Fix = "specify the fence devices by IP address"
			v.warnings = append(v.warnings, at.Head())
		}
	}
}

// list joins the first few strings.
func list(all []string) string {
	if len(all) > 3 {
		return strings.Join(all[:3], ", ") + ", ..."
	}
	return strings.Join(all, ", ")
}
