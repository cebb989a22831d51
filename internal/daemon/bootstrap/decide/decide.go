// Package decide contains the rules by which a machine that belongs to no cluster founds one or joins one. It is
// pure, so the simulation in its tests runs the same code as picket bootstrap. ../DESIGN.md explains the rules.
package decide

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Terms are the settings on which all seeds must agree before they found a cluster.
type Terms struct {
	Cluster string       `json:"cluster"`
	Seeds   []netip.Addr `json:"seeds"` // in ascending order
	// Witness is a digest of the address of the witness store, or "" if there is none.
	Witness string `json:"witness,omitempty"`
}

// difference describes how the terms of another seed differ from t, or returns "" if they are equal.
func (t Terms) difference(other Terms) string {
	switch {
	case other.Cluster != t.Cluster:
		return fmt.Sprintf("has 'cluster: %s', but this machine has 'cluster: %s'", other.Cluster, t.Cluster)
	case !slices.Equal(other.Seeds, t.Seeds):
		return fmt.Sprintf("has the seeds %s, but this machine has %s", joinAddrs(other.Seeds), joinAddrs(t.Seeds))
	case other.Witness != t.Witness:
		return "has a different 'witness' than this machine"
	}
	return ""
}

func joinAddrs(addrs []netip.Addr) string {
	var out []string
	for _, a := range addrs {
		out = append(out, a.String())
	}
	return strings.Join(out, ", ")
}

// Promise binds a seed to one founding: the seed joins no other cluster until the founder has given that founding
// up. The founder's own promise is its proposal. The zero value is no promise.
type Promise struct {
	ID      string     `json:"id"` // random, chosen by the founder
	Founder netip.Addr `json:"founder"`
	Terms   Terms      `json:"terms"`
}

// Machine describes a machine that belongs to no cluster. A seed sends it in answer to a query.
type Machine struct {
	Terms Terms `json:"terms"`
	// Seed is the machine's address among the seeds. It is invalid if the machine is not a seed.
	Seed      netip.Addr `json:"seed"`
	Name      string     `json:"name"`
	IsWitness bool       `json:"is_witness,omitempty"`
	// Promise is the promise that the machine has stored on its disk.
	Promise Promise `json:"promise,omitzero"`
	// Watched is true once the machine has listened long enough to notice heartbeats. Heard is the address from
	// which it has recently received one, if any.
	Watched bool       `json:"watched,omitempty"`
	Heard   netip.Addr `json:"heard,omitzero"`
}

// Member describes a node of an existing cluster. The node sends it in answer to a query.
type Member struct {
	Cluster   string `json:"cluster"`
	ClusterID string `json:"cluster_id"`
	// Founding is the ID of the promise from which the cluster was founded, or "" if there was none.
	Founding  string `json:"founding,omitempty"`
	HasLeader bool   `json:"has_leader"`
	// Configured is true if the cluster has ever had a configuration, as far as the node knows.
	Configured bool `json:"configured"`
}

// Answer is the result of a query to one seed. Blank or Member is set if the seed has proved that the answer comes
// from a holder of the secret. Otherwise, Problem completes a sentence that begins with the seed's address.
type Answer struct {
	From    netip.Addr
	Blank   *Machine
	Member  *Member
	Problem string
	// IsNode is true if the seed claims to be a cluster node that does not accept the secret.
	IsNode bool
}

// Step is the kind of an Action.
type Step int

// The steps that a machine can take.
const (
	Wait  Step = iota // query the seeds again later
	Store             // write Action.Promise to disk, and then query the seeds again
	Found             // create the cluster
	Join              // join the cluster of Action.Members
)

// Action is what a machine does next.
type Action struct {
	Step    Step
	Promise Promise
	// Members lists the seeds through which to join.
	Members []netip.Addr
	// Reasons describes what the machine is waiting for.
	Reasons []string
}

func wait(reasons ...string) Action { return Action{Step: Wait, Reasons: reasons} }

// ShouldListen reports whether m should answer queries. A machine does not while a cluster exists, because the
// cluster would take the open port for a sign that the node which the machine replaces is still running.
func ShouldListen(m Machine, answers []Answer) bool {
	return m.Seed.IsValid() && !slices.ContainsFunc(answers, func(a Answer) bool { return a.Member != nil || a.IsNode })
}

// Next returns the next action of m. answers holds one answer for each seed other than m, all of which were
// requested after m.Promise was stored. newID is a random ID for the case that m proposes a founding.
func Next(m Machine, answers []Answer, newID string) Action {
	if m.Promise.ID != "" && (m.Terms.difference(m.Promise.Terms) != "" || isWithdrawn(m.Promise, answers)) {
		return Action{Step: Store}
	}
	if members := slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return a.Member == nil }); len(members) > 0 {
		return nextWithCluster(m, members)
	}
	// The other blank seeds close their ports when they find a cluster node, so their silence is not worth reporting.
	if nodes := slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return !a.IsNode }); len(nodes) > 0 {
		return wait(findObstacles(m, nodes)...)
	}
	obstacles := findObstacles(m, answers)
	if !m.Seed.IsValid() {
		return wait(append(obstacles, "this machine has none of the seed addresses, so it joins only after the seeds have founded the cluster")...)
	}
	if len(obstacles) > 0 {
		return wait(obstacles...)
	}
	return nextWithBlankSeeds(m, answers, newID)
}

// isWithdrawn reports whether the founder has said that it does not pursue p. A founder that is silent may have
// founded the cluster already, so silence releases nobody.
func isWithdrawn(p Promise, answers []Answer) bool {
	return slices.ContainsFunc(answers, func(a Answer) bool {
		return a.From == p.Founder && (a.Blank != nil && a.Blank.Promise.ID != p.ID || a.Member != nil && a.Member.Founding != p.ID)
	})
}

// nextWithCluster returns the next action if some seeds are members of a cluster. It never founds one.
func nextWithCluster(m Machine, members []Answer) Action {
	first := members[0]
	join := Action{Step: Join}
	for _, a := range members {
		if a.Member.ClusterID != first.Member.ClusterID {
			return wait(fmt.Sprintf("seeds %s and %s are nodes of different clusters (IDs %s and %s): list the nodes of only one cluster in 'seeds'",
				first.From, a.From, first.Member.ClusterID, a.Member.ClusterID))
		}
		if a.Member.HasLeader {
			join.Members = append(join.Members, a.From)
		}
	}
	switch c := first.Member; {
	case c.Cluster != m.Terms.Cluster:
		return wait(fmt.Sprintf("seed %s is a node of cluster %s, but this machine has 'cluster: %s'", first.From, c.Cluster, m.Terms.Cluster))
	case m.Promise.ID != "" && m.Promise.ID != c.Founding && m.Promise.Founder == m.Seed:
		return Action{Step: Store}
	case m.Promise.ID != "" && m.Promise.ID != c.Founding:
		return wait(fmt.Sprintf("seed %s is a node of cluster %s, but this machine has promised to join the cluster that %s founds, which does not answer",
			first.From, c.Cluster, m.Promise.Founder))
	case len(join.Members) == 0 && !c.Configured:
		return wait(fmt.Sprintf("seed %s is a node of cluster %s, which has no leader; if its founder was reinstalled before the cluster was complete, "+
			"see \"Start over\" in docs/how-to/bootstrap.md", first.From, c.Cluster))
	case len(join.Members) == 0:
		return wait(fmt.Sprintf("seed %s is a node of cluster %s, which has no leader and cannot admit this machine: run picket status on that node; "+
			"if half of the nodes or more were reinstalled, see \"Quorum is permanently lost\" in docs/how-to/disaster-recovery.md", first.From, c.Cluster))
	}
	return join
}

// findObstacles returns the reasons why the seeds cannot found a cluster, if none of them has answered as a
// member. The result is empty only if every seed is a distinct blank machine with the terms of m.
func findObstacles(m Machine, answers []Answer) []string {
	var out []string
	heard := func(who string, from netip.Addr) {
		out = append(out, fmt.Sprintf("%s receives heartbeats from %s, so a node of an earlier cluster still exists: "+
			"add that address to 'seeds' to join its cluster, or stop picket there to found a new one", who, from))
	}
	if m.Heard.IsValid() {
		heard("this machine", m.Heard)
	}
	names := map[string]netip.Addr{}
	if m.Seed.IsValid() {
		names[m.Name] = m.Seed
	}
	for _, a := range answers {
		switch b := a.Blank; {
		case b == nil:
			out = append(out, fmt.Sprintf("seed %s %s", a.From, a.Problem))
		case m.Terms.difference(b.Terms) != "":
			out = append(out, fmt.Sprintf("seed %s %s: use the same values on every machine", a.From, m.Terms.difference(b.Terms)))
		case b.Seed != a.From:
			out = append(out, fmt.Sprintf("seed %s leads to the same machine as seed %s: list one address of each machine in 'seeds'", a.From, b.Seed))
		case names[b.Name].IsValid():
			out = append(out, fmt.Sprintf("seeds %s and %s are both named %s: give them different host names, or set 'name' on each", names[b.Name], a.From, b.Name))
		case b.Heard.IsValid():
			heard("seed "+a.From.String(), b.Heard)
		default:
			names[b.Name] = a.From
		}
	}
	return out
}

// nextWithBlankSeeds returns the next action of a seed if all seeds are blank and agree on the terms.
func nextWithBlankSeeds(m Machine, answers []Answer, newID string) Action {
	seeds := []Machine{m}
	for _, a := range answers {
		seeds = append(seeds, *a.Blank)
	}
	slices.SortFunc(seeds, func(a, b Machine) int { return a.Seed.Compare(b.Seed) })
	i := slices.IndexFunc(seeds, func(s Machine) bool { return !s.IsWitness })
	if i < 0 {
		return wait("every seed has 'role: witness', but a witness node cannot found a cluster: give at least one seed the role member")
	}
	founder := seeds[i]
	switch {
	case m.Promise.Founder == m.Seed && founder.Seed != m.Seed: // A role has changed since this machine's proposal.
		return Action{Step: Store}
	case m.Promise.ID == "" && founder.Seed == m.Seed:
		return Action{Step: Store, Promise: Promise{ID: newID, Founder: m.Seed, Terms: m.Terms}}
	case m.Promise.ID == "" && founder.Promise.Founder == founder.Seed:
		return Action{Step: Store, Promise: founder.Promise}
	case m.Promise.Founder != m.Seed:
		return wait(fmt.Sprintf("all seeds answer, and seed %s has yet to found the cluster", founder.Seed))
	}
	var missing []string
	for _, s := range seeds {
		if s.Promise.ID != m.Promise.ID || !s.Watched {
			missing = append(missing, fmt.Sprintf("seed %s has not agreed to found the cluster yet; it must be able to reach all other seeds", s.Seed))
		}
	}
	if len(missing) > 0 {
		return wait(missing...)
	}
	return Action{Step: Found}
}
