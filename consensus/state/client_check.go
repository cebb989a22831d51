package state

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Limits on client checks.
const (
	MaxClientChecks        = 256 // groups with a client check, which keeps the nodes' reports small
	MinClientCheckInterval = 100 * time.Millisecond
)

// ClientFailureRetention is how long clients must be able to reach a group without interruption before its
// [ClientFailures] expire.
const ClientFailureRetention = time.Hour

// ClientCheck configures how the nodes other than the owner probe a group's service address.
type ClientCheck struct {
	// Probe holds the kind and the options of the built-in health check that makes the probes. Target is the host that
	// it contacts, followed by an optional port and path. Unlike the options, Target contains no secret.
	Probe  Other  `json:"probe"`
	Target string `json:"target"`
	// Interval is the time from the start of one probe to the start of the next, and Timeout limits each.
	Interval time.Duration `json:"interval"`
	Timeout  time.Duration `json:"timeout"`
	// Fall is the number of consecutive failed probes after which a node considers the service unreachable.
	// Rise is the number of consecutive successful probes after which it considers it reachable again.
	Fall int `json:"fall"`
	Rise int `json:"rise"`
	// Grace is how long after a start a node ignores failed probes, so that routers and load balancers can
	// converge. It ends with the node's first successful probe.
	Grace time.Duration `json:"grace"`
}

// Host returns the host name or IP address in c.Target.
func (c *ClientCheck) Host() string { return TargetHost(c.Target) }

// TargetHost returns the host in the target of an HTTP or TCP check, which may also have a port and a path.
func TargetHost(target string) string {
	host, _, _ := strings.Cut(target, "/")
	if rest, isIPv6 := strings.CutPrefix(host, "["); isIPv6 {
		host, _, _ = strings.Cut(rest, "]")
		return host
	}
	host, _, _ = strings.Cut(host, ":")
	return host
}

// SameProbe reports whether c and o make the same probes, regardless of their schedules. Either may be nil, which
// matches nothing.
func (c *ClientCheck) SameProbe(o *ClientCheck) bool {
	return c != nil && o != nil && reflect.DeepEqual(c.Probe, o.Probe)
}

// ClientFailures records the moves that a group's client check has caused. It is part of the state so that neither a
// change of leader nor a restart resets the limit on these moves.
type ClientFailures struct {
	// Moves counts the moves since the record last expired, including those after which the group returned to
	// the same node. Entry is the log index of the latest one.
	Moves int    `json:"moves,omitempty"`
	Entry uint64 `json:"entry,omitempty"`
	// Nodes lists the nodes that the group had to leave, sorted by name.
	Nodes []ClientFailure `json:"nodes,omitempty"`
}

// ClientFailure records that a group left a node because the other nodes could not reach it there.
type ClientFailure struct {
	Node ids.Node `json:"node"`
	Why  string   `json:"why,omitempty"`
	// Expired is set if the record only prevents a failback. Nothing but running the group on the node can show
	// that the fault is gone, and a working service is not stopped to find out.
	Expired bool `json:"expired,omitempty"`
}

// On returns the record for node n, or nil.
func (f *ClientFailures) On(n ids.Node) *ClientFailure {
	if i := slices.IndexFunc(f.Nodes, func(x ClientFailure) bool { return x.Node == n }); i >= 0 {
		return &f.Nodes[i]
	}
	return nil
}

// retain removes the nodes for which keep returns false.
func (f *ClientFailures) retain(keep func(ids.Node) bool) {
	f.Nodes = nilIfEmpty(slices.DeleteFunc(slices.Clone(f.Nodes), func(x ClientFailure) bool { return !keep(x.Node) }))
}

// ClientCheckRun identifies the current start of a group under the current configuration. The result of a probe
// applies only to the run that it observed. ClientCheckRun returns 0 if the group has no client check, or if it or
// the group with the probed address is not running undisturbed according to the Raft log.
func (s *State) ClientCheckRun(name ids.Group) uint64 {
	g, gc := s.Group(name), s.Config.Group(name)
	if g == nil || gc == nil || gc.ClientCheck == nil || !s.runsUndisturbed(g) || s.isProbedAddressDown(gc) {
		return 0
	}
	return max(g.StartedAt, s.Revision)
}

func (s *State) runsUndisturbed(g *Group) bool {
	return s.IsRunning(g) && g.RestartAt == 0 && g.LapseAt == 0 && len(g.Dropped) == 0
}

// isProbedAddressDown reports whether the client check of gc probes the virtual IP of a group that is not running
// undisturbed. That is usually a group that is colocated with gc, and moving gc would not bring the address back.
func (s *State) isProbedAddressDown(gc *GroupConfig) bool {
	addr, err := netip.ParseAddr(gc.ClientCheck.Host())
	if err != nil || gc.HasAddress(addr) {
		return false
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; !s.runsUndisturbed(g) {
			if conf := s.Config.Group(g.Name); conf != nil && conf.HasAddress(addr) {
				return true
			}
		}
	}
	return false
}

// HasAddress reports whether addr is one of the group's virtual IPs.
func (g *GroupConfig) HasAddress(addr netip.Addr) bool {
	return slices.ContainsFunc(g.Resources, func(r ResourceConfig) bool { return r.IP != nil && r.IP.Prefix.Addr() == addr.WithZone("") })
}

// recordStart begins a new run of a group that has a client check.
func (c applyContext) recordStart(g *Group) {
	if gc := c.s.Config.Group(g.Name); gc != nil && gc.ClientCheck != nil {
		g.StartedAt = c.index
	}
}

// recordClientFailure counts a revocation that the client check has caused. It also cancels an operator's move to
// the owner, which would bring the group straight back.
func (c applyContext) recordClientFailure(g *Group) {
	if g.Why.Code != reason.ClientCheckFailed || !c.has(ruleClientCheck) {
		return
	}
	f, owner := &g.ClientFailures, g.Owner.Node
	f.retain(func(n ids.Node) bool { return n != owner })
	f.Moves, f.Entry = f.Moves+1, c.index
	f.Nodes = append(f.Nodes, ClientFailure{Node: owner, Why: g.Why.Get("why")})
	slices.SortFunc(f.Nodes, func(a, b ClientFailure) int { return strings.Compare(string(a.Node), string(b.Node)) })
	if g.MoveTo == owner {
		g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
	}
}

// expireClientFailures resets the record whose latest move has the given log index, and reports whether there is one.
// A group with failback keeps the nodes other than its owner as expired.
func (c applyContext) expireClientFailures(entry uint64) bool {
	i := slices.IndexFunc(c.s.Groups, func(g Group) bool { return g.ClientFailures.Entry == entry })
	if entry == 0 || i < 0 {
		return false
	}
	g := c.mutableGroup(c.s.Groups[i].Name)
	f, gc := &g.ClientFailures, c.s.Config.Group(g.Name)
	f.retain(func(n ids.Node) bool { return gc != nil && gc.MovesBack() && n != g.Owner.Node })
	for j := range f.Nodes {
		f.Nodes[j].Expired = true
	}
	if f.Moves = 0; f.Nodes == nil {
		f.Entry = 0
	}
	return true
}

// reconcileClientFailures drops the records that a new configuration of the group makes meaningless: all of them if
// it probes something else, and otherwise those of nodes that it no longer lists.
func (g *Group) reconcileClientFailures(old, now *GroupConfig) {
	if old == nil || now == nil || !old.ClientCheck.SameProbe(now.ClientCheck) {
		g.ClientFailures = ClientFailures{}
		return
	}
	g.ClientFailures.retain(func(n ids.Node) bool { return slices.Contains(now.Nodes, n) })
}

// checkClientChecks validates the number of client checks and their timing.
func checkClientChecks(c *Config) error {
	count := 0
	for i := range c.Groups {
		g, x := &c.Groups[i], c.Groups[i].ClientCheck
		if x == nil {
			continue
		}
		switch count++; {
		case count > MaxClientChecks:
			return fmt.Errorf("group %s: at most %d groups may have a client_check", g.Name, MaxClientChecks)
		case x.Probe.Kind == "" || x.Target == "":
			return fmt.Errorf("group %s: client_check has nothing to probe", g.Name)
		case x.Interval < MinClientCheckInterval || x.Interval > MaxTimeout || x.Timeout <= 0 || x.Timeout > MaxTimeout || x.Grace < 0 || x.Grace > MaxTimeout:
			return fmt.Errorf("group %s: client_check needs an interval of at least %v and a timeout, and none of its times may exceed %v",
				g.Name, MinClientCheckInterval, MaxTimeout)
		case min(x.Fall, x.Rise) < 1 || max(x.Fall, x.Rise) > MaxCheckStreak:
			return fmt.Errorf("group %s: fall and rise of client_check must be 1 to %d", g.Name, MaxCheckStreak)
		}
	}
	return nil
}
