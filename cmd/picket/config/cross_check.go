package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/devices"
)

// crossCheck checks what stands in different places of the file against each other. It runs only on a file without other
// errors, since its findings could be consequences of those.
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
			fix = "define it under 'nodes:', or use " + joinWithOr(unlisted)
		}
		r.failMisspelled(u.at, "name", string(u.node), unlisted, fix, "group %s lists node '%s', which is not defined under 'nodes:'", u.group, u.node)
	}
	r.checkSharedBMC()
	r.checkConstraints()
	r.checkReplicatedResources()
	r.checkWatchdogs()
	r.crossCheckResourceKinds()
	r.checkClaims()
	r.checkPingTargetsAreNotVIPs()
	r.warnUnfencedNodes()
}

// checkSharedBMC refuses one BMC for two devices: fencing one node would cut the other.
func (r *clusterReader) checkSharedBMC() {
	type socket struct {
		host   string
		port   uint16
		outlet string
	}
	seen := map[socket]ids.Node{}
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
			at := r.astNodes["fence/"+string(n.Name)+"/"+d.ID]
			info := devices.InfoOf(d)
			key := socket{strings.ToLower(info.Host), info.Port, info.Outlet}
			if other, dup := seen[key]; dup {
				if info.Outlet != "" {
					r.fail(at, "give each node its own outlet or machine", "%s at %s, of %s, is already the fence device of %s",
						clip(info.Outlet), clip(info.Host), n.Name, other)
					continue
				}
				r.fail(at, "give each node its own BMC", "the BMC %s port %d of %s is already the fence device of %s",
					clip(info.Host), info.Port, n.Name, other)
				continue
			}
			seen[key] = n.Name
			if a, err := netip.ParseAddr(info.Host); err == nil {
				if g, clash := groupByVIP[a.Unmap()]; clash {
					r.fail(at, "check the BMC's address",
						"the BMC of %s has address %s, which is a virtual IP of group %s", n.Name, a, g)
				}
			}
		}
	}
}

// maxGroupsInWarning is how many groups a warning names.
const maxGroupsInWarning = 4

// warnUnfencedNodes warns of nodes that may own a group and cannot be proven dead.
func (r *clusterReader) warnUnfencedNodes() {
	groupsByNode := map[ids.Node][]string{}
	for _, g := range r.cfg.Groups {
		if _, expires := g.ExpiresAfter(); expires {
			continue // nobody waits for the death of its owner
		}
		for _, n := range g.Nodes {
			groupsByNode[n] = append(groupsByNode[n], string(g.Name))
		}
	}
	for _, n := range r.cfg.Nodes {
		if groups := groupsByNode[n.Name]; len(groups) > 0 && len(n.Fence) == 0 && n.Watchdog == nil {
			if more := len(groups) - maxGroupsInWarning; more > 1 {
				groups = append(groups[:maxGroupsInWarning:maxGroupsInWarning], fmt.Sprintf("%d others", more))
			}
			fix := fmt.Sprintf("add one: 'fence: [{ipmitool: -I lanplus -H ITS-BMC -U admin -f /etc/picket/%s.bmc}]'; "+
				"or, for a group that stores no data, set 'proof: expiry'", n.Name)
			r.warn(r.astNodes["node/"+string(n.Name)], fix,
				"node %s has no fence device, so if it fails, its groups (%s) cannot fail over until an operator confirms that it is off",
				n.Name, clip(strings.Join(groups, ", ")))
		}
	}
}

// checkClaims refuses two groups that use one thing (an address, a unit, a device): they may run on two nodes. 'with'
// does not make it safe, since the two groups still start and stop separately. Two file systems are compared elsewhere,
// by their disks.
func (r *clusterReader) checkClaims() {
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
				line, _ := positionOf(r.astNodes["id/"+string(other.res.ID)])
				r.fail(r.astNodes["id/"+string(res.ID)],
					"remove it from one of the two groups, or put both resources in the same group",
					"%s of group %s uses %s, as %s of group %s does (line %d)", res.ID, g.Name, conflict, other.res.ID,
					other.group, line)
			}
		}
	}
}

// claimant is a resource that uses one thing.
type claimant struct {
	group ids.Group
	res   *state.ResourceConfig
	claim state.Claim
}

// claimantSample of one thing: the first two of each sort, of different groups where possible. Whoever conflicts with any
// claimant conflicts with one of these, so that a thing that thousands use costs a few comparisons only.
type claimantSample []claimant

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
