package examine

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/fencing/names"
	"github.com/picket-ha/picket/internal/config"
)

// fenceDeviceHostNames returns the host names of all fence devices that are not specified by IP address. uncached is
// the subset for which picket never falls back to the last known address.
func fenceDeviceHostNames(c state.Config) (all, uncached []string) {
	for _, x := range c.Nodes {
		for _, d := range x.Fence {
			info := devices.InfoOf(d)
			host := info.Host
			if _, err := netip.ParseAddr(host); err == nil || host == "" || strings.ContainsAny(host, " /") {
				continue
			}
			if all = append(all, host); names.MustBypassCache(d, info) {
				uncached = append(uncached, host)
			}
		}
	}
	slices.Sort(all)
	slices.Sort(uncached)
	return slices.Compact(all), slices.Compact(uncached)
}

// addDNSChecks makes every node report its name servers if any fence device is specified by host name.
func addDNSChecks(requests map[ids.Node]examineRequest, c state.Config, nodes []state.Node) {
	all, _ := fenceDeviceHostNames(c)
	if len(all) == 0 {
		return
	}
	for _, x := range nodes {
		q := requests[x.Name]
		q.Names = all
		requests[x.Name] = q
	}
}

// reportDNSDependency adds a warning to v if a virtual IP of this cluster is the name server that resolves
// fence devices. Name resolution would then fail just when the node that runs that service has to be fenced.
func (e examineResults) reportDNSDependency(c config.Cluster, v *examineReport) {
	_, uncached := fenceDeviceHostNames(c.Config)
	for _, g := range c.Config.Groups {
		for _, r := range g.Resources {
			if r.IP == nil {
				continue
			}
			var clients []ids.Node
			affected := map[string]bool{}
			for _, n := range slices.Sorted(maps.Keys(e.responses)) {
				if a := e.responses[n]; len(a.Names) > 0 && slices.Contains(a.Servers, r.IP.Prefix.Addr()) {
					clients = append(clients, n)
					for _, name := range a.Names {
						affected[name] = true
					}
				}
			}
			if len(clients) == 0 {
				continue
			}
			at := c.DiagAtResource(r.ID)
			at.Text = fmt.Sprintf("%s: this virtual IP is the DNS server, and fence devices are specified by host name (%s); while group %s is down, picket uses their last known addresses", formatOnNodes(clients), joinTruncated(slices.Sorted(maps.Keys(affected))), g.Name)
			if unusable := slices.DeleteFunc(slices.Clone(uncached), func(s string) bool { return !affected[s] }); len(unusable) > 0 {
				at.Text += ", and these cannot be used at all: " + joinTruncated(unusable)
			}
			at.Fix = "specify the fence devices by IP address"
			v.warnings = append(v.warnings, at.OneLine())
		}
	}
}

// joinTruncated joins the first three strings with commas, and appends an ellipsis if there are more.
func joinTruncated(all []string) string {
	if len(all) > 3 {
		return strings.Join(all[:3], ", ") + ", ..."
	}
	return strings.Join(all, ", ")
}
