package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/internal/display"
)

// crossCheck checks the different parts of the file against each other. It runs only if there are no other
// errors, because its findings could be mere consequences of them.
func (r *clusterReader) crossCheck() {
	for _, u := range r.nodeRefs {
		if r.cfg.Node(u.node) != nil {
			continue
		}
		var unlisted []string
		for _, n := range r.cfg.Nodes {
			if !slices.Contains(r.cfg.Group(u.group).Nodes, n.Name) {
				unlisted = append(unlisted, string(n.Name))
			}
		}
		fix := "define it under 'nodes:', or take it out of the list"
		if len(unlisted) > 0 {
			fix = "define it under 'nodes:', or use " + display.Or(unlisted)
		}
		r.failMisspelled(u.at, string(u.node), unlisted, fix, "group %s lists node '%s', which is not defined under 'nodes:'", u.group, u.node)
	}
	r.checkSharedBMC()
	r.checkConstraints()
	r.checkReplicatedResources()
	r.checkWatchdogs()
	r.crossCheckResourceKinds()
	r.rejectSharedResources()
	r.checkPingTargetsAreNotVIPs()
	r.rejectDataThatStaysBehind()
	r.warnUnfencedNodes()
}

// checkSharedBMC rejects two fence devices with the same host, port and outlet, because fencing one node would
// power off the other. It also rejects a BMC whose address is a virtual IP.
func (r *clusterReader) checkSharedBMC() {
	type socket struct {
		host   string
		port   uint16
		outlet string
	}
	type user struct {
		node      ids.Node
		selectors map[string]string
	}
	seen := map[socket][]user{}
	groupByVIP := map[netip.Addr]ids.Group{}
	for _, g := range r.cfg.Groups {
		for _, res := range g.Resources {
			if res.IP != nil {
				groupByVIP[res.IP.Prefix.Addr()] = g.Name
			}
		}
	}
	for _, n := range r.cfg.Nodes {
		for _, d := range n.Fence {
			at := r.nodeAt["fence/"+string(n.Name)+"/"+d.ID]
			info := devices.InfoOf(d)
			key := socket{strings.ToLower(info.Host), info.Port, info.Outlet}
			same := slices.IndexFunc(seen[key], func(u user) bool { return !selectDifferentMachines(u.selectors, info.Selectors) })
			if same >= 0 {
				other := seen[key][same].node
				if info.Outlet != "" {
					r.fail(at, "give each node its own outlet or machine", "%s at %s, of %s, is already the fence device of %s",
						clip(info.Outlet), clip(info.Host), n.Name, other)
					continue
				}
				address := clip(info.Host)
				if info.Port != 0 {
					address += fmt.Sprintf(" port %d", info.Port)
				}
				r.fail(at, "give each node its own BMC", "the BMC %s of %s is already the fence device of %s", address, n.Name, other)
				continue
			}
			seen[key] = append(seen[key], user{n.Name, info.Selectors})
			if a, err := netip.ParseAddr(info.Host); err == nil {
				if g, clash := groupByVIP[a.Unmap()]; clash {
					r.fail(at, "check the BMC's address",
						"the BMC of %s has address %s, which is a virtual IP of group %s", n.Name, a, g)
				}
			}
		}
	}
}

// selectDifferentMachines reports whether two devices give different values to a selector that both have.
func selectDifferentMachines(a, b map[string]string) bool {
	for name, value := range a {
		if b[name] != "" && b[name] != value {
			return true
		}
	}
	return false
}

// maxGroupsInWarning is the number of groups to which a warning shortens a long list.
const maxGroupsInWarning = 4

// warnUnfencedNodes warns about each node that has neither a fence device nor a watchdog, but can run a group
// whose failover requires fencing.
func (r *clusterReader) warnUnfencedNodes() {
	groupsByNode, alternative := map[ids.Node][]string{}, map[ids.Node]string{}
	for _, g := range r.cfg.Groups {
		if !g.Proof().NeedsFencing() {
			continue // This group fails over without fencing.
		}
		for _, n := range g.Nodes {
			groupsByNode[n] = append(groupsByNode[n], string(g.Name))
			switch {
			case slices.ContainsFunc(g.Resources, isDRBD):
				alternative[n] = "; for DRBD, see " + replicationProofGuide(&g)
			case slices.ContainsFunc(g.Resources, standbysCanFence):
				alternative[n] = "; for PostgreSQL, see " + replicationProofGuide(&g)
			}
		}
	}
	for _, n := range r.cfg.Nodes {
		if groups := groupsByNode[n.Name]; len(groups) > 0 && len(n.Fence) == 0 && n.Watchdog == nil {
			if more := len(groups) - maxGroupsInWarning; more > 1 {
				groups = append(groups[:maxGroupsInWarning:maxGroupsInWarning], fmt.Sprintf("%d others", more))
			}
			fix := fmt.Sprintf("add one: 'fence: [{ipmitool: -I lanplus -H ITS-BMC -U admin -f /etc/picket/%s.bmc}]'; "+
				"or, for a group that stores no data, set 'proof: expiry'", n.Name)
			fix += alternative[n.Name]
			r.warn(r.nodeAt["node/"+string(n.Name)], fix,
				"node %s has no fence device, so if it fails, its groups (%s) cannot fail over until an operator confirms that it is off",
				n.Name, clip(strings.Join(groups, ", ")))
		}
	}
}

// rejectSharedResources rejects two groups that use the same address, systemd unit or device, because the groups may run
// on different nodes. A "with" constraint does not make this safe, since the groups still start and stop
// separately. Pairs of file systems are skipped here; the filesystem kind compares them by their disks.
func (r *clusterReader) rejectSharedResources() {
	byClaim := map[string]claimantSample{}
	for _, g := range r.cfg.Groups {
		for i := range g.Resources {
			res := &g.Resources[i]
			var other claimant
			conflict := ""
			for _, c := range res.Claims() {
				current := claimant{g.Name, res, c}
				for _, u := range byClaim[c.What] {
					if conflict == "" && u.group != g.Name && (u.res.Filesystem == nil || res.Filesystem == nil) &&
						c.ConflictsWith(u.claim) {
						other, conflict = u, state.ConflictingClaim(res, u.res)
					}
				}
				byClaim[c.What] = byClaim[c.What].add(current)
			}
			if conflict != "" {
				line, _ := positionOf(r.nodeAt["id/"+string(other.res.ID)])
				r.fail(r.nodeAt["id/"+string(res.ID)],
					"remove it from one of the two groups, or put both resources in the same group",
					"%s of group %s uses %s, as %s of group %s does (line %d)", res.ID, g.Name, conflict, other.res.ID,
					other.group, line)
			}
		}
	}
}

// claimant is a resource together with one of its claims.
type claimant struct {
	group ids.Group
	res   *state.ResourceConfig
	claim state.Claim
}

// claimantSample is a bounded subset of the claimants of one address, unit or device. It holds up to two
// claimants, from different groups, of each category (shared or exclusive, file system or not). A resource that
// conflicts with any claimant also conflicts with one in the sample, so only a few comparisons are needed even
// if there are thousands of claimants.
type claimantSample []claimant

// add returns l with m appended, unless m's category is already full or already has a claimant from m's group.
func (l claimantSample) add(m claimant) claimantSample {
	alike := 0
	for _, u := range l {
		if u.claim.Shared != m.claim.Shared || (u.res.Filesystem == nil) != (m.res.Filesystem == nil) {
			continue
		}
		if alike++; alike == 2 || u.group == m.group {
			return l
		}
	}
	return append(l, m)
}
