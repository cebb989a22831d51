package plan

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// ReachFact is a node's latest report on its connectivity to the client network. If a node has no report, or
// only an outdated one, its connectivity is unknown. That is not the same as having no connectivity, and it
// neither attracts nor repels groups.
type ReachFact struct {
	Node ids.Node `json:"node"`
	// Reached and Missing list the ping nodes that do and do not respond, sorted. The state of a ping node in
	// neither list is not known yet.
	Reached []string `json:"reached,omitempty"`
	Missing []string `json:"missing,omitempty"`
	// Up and Down list the NICs for virtual IPs that do and do not have a carrier, sorted.
	Up   []string `json:"up,omitempty"`
	Down []string `json:"down,omitempty"`
	// Off lists the NICs in Down that are administratively down.
	Off []string `json:"off,omitempty"`
	// Heard lists the NICs in Up on which heartbeats pass in both directions between this node and others.
	// Unheard lists those on which none arrive or none get out. Both are sorted, and Passing is how long they
	// have been unchanged. A NIC in neither list has no link to a live node.
	Heard   []string      `json:"heard,omitempty"`
	Unheard []string      `json:"unheard,omitempty"`
	Passing time.Duration `json:"passing,omitempty"`
	// Unconfirmed lists the NICs in Up that have a heartbeat link whose current state is unknown, for example
	// because the NIC has lost its address. Heard and Unheard then hold the last known state, if there is one.
	Unconfirmed []string `json:"unconfirmed,omitempty"`
	// Err, if set, is why the node cannot send pings at all. The state of the ping nodes is then unknown.
	Err string `json:"err,omitempty"`
	// Absent lists the NICs for virtual IPs that do not exist on the node, and NICs lists the interfaces that
	// it does have.
	Absent []string `json:"absent,omitempty"`
	NICs   []string `json:"nics,omitempty"`
	// Since is how long the report has been unchanged.
	Since time.Duration `json:"since,omitempty"`
	// Pending is true if the node has not reported yet but is still expected to. All other fields except Node
	// are then empty.
	Pending bool `json:"pending,omitempty"`
}

// PingLeadFact records how long Node has continuously reached more ping nodes than Than.
type PingLeadFact struct {
	Node ids.Node      `json:"node"`
	Than ids.Node      `json:"than"`
	For  time.Duration `json:"for"`
	// Regained is true if Node regained contact with a ping node during that time or just before it, so that
	// Than may be about to do the same.
	Regained bool `json:"regained,omitempty"`
}

// PingRecoverySkew is how much later than one node another may notice that a ping node is back, in addition to
// the ping interval. A kernel that has forgotten a MAC address requests it once a second (retrans_time_ms in
// arp(7); RFC 4861, section 10), and the nodes are not synchronized. The other second allows for a lost
// request.
const PingRecoverySkew = 2 * time.Second

// ReachesMorePingNodes reports whether a reaches strictly more ping nodes than b. It returns false if either
// count is unknown.
func ReachesMorePingNodes(c *state.Connectivity, a, b ReachFact) bool {
	x, y := a.connectivityForNICs(c, nil, false), b.connectivityForNICs(c, nil, false)
	return x.pingsKnown && y.pingsKnown && x.reached > y.reached
}

// nodeConnectivity is the part of one node's connectivity that matters to one group. Its fact is nil if the
// node has no report.
type nodeConnectivity struct {
	fact          *ReachFact
	carriersKnown bool   // the carrier state of all the group's NICs is known
	downNICs      int    // number of those NICs without a carrier
	firstDownNIC  string // the first NIC without a carrier
	pingsKnown    bool   // the state of every ping node is known
	reached       int    // number of ping nodes that respond
	// heard and unheard list the NICs on which heartbeats do and do not pass.
	heard, unheard []string
	unconfirmed    []string // the NICs that should carry heartbeats, and are not currently known to carry anything
}

// connectivityForNICs evaluates the report for a group that uses the given NICs. If ignore is true, it considers only
// carriers, and not ping nodes or heartbeats.
func (r ReachFact) connectivityForNICs(c *state.Connectivity, nics []string, ignore bool) nodeConnectivity {
	out := nodeConnectivity{fact: &r, carriersKnown: true, pingsKnown: c != nil && !ignore && r.Err == ""}
	for _, n := range nics {
		switch {
		case slices.Contains(r.Down, n):
			if out.downNICs++; out.firstDownNIC == "" {
				out.firstDownNIC = n
			}
		case !slices.Contains(r.Up, n):
			out.carriersKnown = false
		}
	}
	if out.pingsKnown {
		for _, t := range c.Targets {
			switch {
			case slices.Contains(r.Reached, t.Name):
				out.reached++
			case !slices.Contains(r.Missing, t.Name):
				out.pingsKnown = false
			}
		}
	}
	for _, n := range nics {
		isPinged := out.reached > 0 && c.Interface == n // A ping reply on the NIC also shows that it works.
		if !ignore && !isPinged && slices.Contains(r.Unconfirmed, n) {
			out.unconfirmed = append(out.unconfirmed, n)
		}
		switch {
		case ignore:
		case slices.Contains(r.Heard, n) || isPinged:
			out.heard = append(out.heard, n)
		case slices.Contains(r.Unheard, n):
			out.unheard = append(out.unheard, n)
		}
	}
	return out
}

// deficit is the way in which one node's connectivity is worse than another's.
type deficit int

const (
	noDeficit        deficit = iota
	carrierDeficit           // fewer of its NICs have a carrier
	pingDeficit              // it reaches fewer ping nodes
	heartbeatDeficit         // heartbeats pass on the other node's NIC but not on its own
)

// deficitAgainst returns the way in which x's connectivity is worse than y's, or noDeficit. Carriers take
// precedence. If ping nodes favor one node and heartbeats favor the other, neither is worse.
func (x nodeConnectivity) deficitAgainst(y nodeConnectivity) deficit {
	switch {
	case x.fact == nil || y.fact == nil:
		return noDeficit
	case x.carriersKnown && y.carriersKnown && x.downNICs != y.downNICs:
		if x.downNICs > y.downNICs {
			return carrierDeficit
		}
		return noDeficit
	}
	known, unheardHere, unheardThere := x.pingsKnown && y.pingsKnown, x.unheardNIC(y), y.unheardNIC(x)
	switch {
	case known && x.reached < y.reached && unheardThere == "":
		return pingDeficit
	case unheardHere != "" && unheardThere == "" && !(known && x.reached > y.reached):
		return heartbeatDeficit
	}
	return noDeficit
}

// unheardNIC returns a NIC on which y's heartbeats pass and x's do not, or "" if there is none.
func (x nodeConnectivity) unheardNIC(y nodeConnectivity) string {
	for _, n := range x.unheard {
		if slices.Contains(y.heard, n) {
			return n
		}
	}
	return ""
}

// unconfirmedNIC returns a NIC on which y's heartbeats have passed and x's are not known to pass, or "" if there is none.
func (x nodeConnectivity) unconfirmedNIC(y nodeConnectivity) string {
	for _, n := range x.unconfirmed {
		if slices.Contains(y.heard, n) {
			return n
		}
	}
	return ""
}

// UnconfirmedNIC returns a NIC of the running group g that carries heartbeats on its owner, but is not known to carry them on
// node to. It returns "" if there is none.
func (f Facts) UnconfirmedNIC(s *state.State, g *state.Group, to ids.Node) string {
	conf := s.Config.Group(g.Name)
	if conf == nil || g.Phase != state.PhaseStarted {
		return ""
	}
	nics := addressInterfaces(conf)
	return f.connectivityOf(s, conf, to, nics).unconfirmedNIC(f.connectivityOf(s, conf, g.Owner.Node, nics))
}

// connectivityOf evaluates the report of node n for the given NICs of a group.
func (f Facts) connectivityOf(s *state.State, conf *state.GroupConfig, n ids.Node, nics []string) (x nodeConnectivity) {
	if at := slices.IndexFunc(f.Reach, func(r ReachFact) bool { return r.Node == n }); at >= 0 {
		x = f.Reach[at].connectivityForNICs(s.Config.Connectivity, nics, conf.Connectivity == state.ConnectivityIgnore)
	}
	return x
}

// connectivityRanking compares the nodes of one group by their connectivity to the group's client network.
type connectivityRanking struct {
	conf      *state.Connectivity
	nodes     []ids.Node // the eligible nodes, in order of preference
	byNode    map[ids.Node]nodeConnectivity
	pingLeads []PingLeadFact
	nics      []string
	// carrierOnly is true if the group is configured to ignore ping nodes and heartbeats for its placement.
	carrierOnly bool
	// recovery returns how long a node has been healthy, and how long it must be before the group returns to
	// it.
	recovery func(ids.Node) (is, must time.Duration)
}

// rankByConnectivity builds the group's connectivity ranking. order lists its nodes by preference, ignoring
// connectivity. nics lists the NICs of this group and of the groups that must run with it, so that it is placed
// where clients can reach all of them.
func (p *placement) rankByConnectivity(s *state.State, f *Facts, order []ids.Node, nics []string, isEligible func(ids.Node) bool) *connectivityRanking {
	out := &connectivityRanking{
		conf:        s.Config.Connectivity,
		pingLeads:   f.Ahead,
		nics:        nics,
		carrierOnly: p.conf.Connectivity == state.ConnectivityIgnore,
		recovery:    func(n ids.Node) (time.Duration, time.Duration) { return f.healthyTimeSinceEviction(p.group, n) },
	}
	if len(f.Reach) == 0 {
		return out
	}
	out.byNode = p.connectivityCache.evaluate(f.Reach, out, p.conf.Nodes)
	for _, n := range order {
		if isEligible(n) {
			out.nodes = append(out.nodes, n)
		}
	}
	return out
}

// connectivityCache holds the connectivity that one decision has evaluated so far. Most groups have the same nodes and
// NICs as some other group, and share its result.
type connectivityCache []cachedConnectivity

type cachedConnectivity struct {
	nodes   []ids.Node
	ranking *connectivityRanking
}

// maxCachedConnectivity keeps the search of a connectivityCache short.
const maxCachedConnectivity = 16

// evaluate returns the value of r.byNode for a group with the given nodes.
func (c *connectivityCache) evaluate(reports []ReachFact, r *connectivityRanking, nodes []ids.Node) map[ids.Node]nodeConnectivity {
	for _, x := range *c {
		if x.ranking.carrierOnly == r.carrierOnly && slices.Equal(x.ranking.nics, r.nics) && slices.Equal(x.nodes, nodes) {
			return x.ranking.byNode
		}
	}
	byNode := make(map[ids.Node]nodeConnectivity, len(nodes))
	for _, n := range nodes {
		if i := slices.IndexFunc(reports, func(r ReachFact) bool { return r.Node == n }); i >= 0 {
			byNode[n] = reports[i].connectivityForNICs(r.conf, r.nics, r.carrierOnly)
		}
	}
	if len(*c) < maxCachedConnectivity {
		*c = append(*c, cachedConnectivity{nodes, r})
	}
	return byNode
}

// addressProbeExclusion excludes node n if one of the group's virtual IPs has just failed to start on a node
// whose NIC carries heartbeats, and n's NIC carries none. The address may be in use, for example by the
// gateway, and the start would succeed on n only because nobody receives its duplicate address probe. It
// returns the zero Reason if n is not excluded.
func (p *placement) addressProbeExclusion(s *state.State, f Facts, n ids.Node) reason.Reason {
	for _, fl := range p.group.Failures {
		i := slices.IndexFunc(p.conf.Resources, func(r state.ResourceConfig) bool { return r.ID == fl.Resource && r.AnnouncedWithARP() })
		if i < 0 || !fl.Start || p.group.Epoch != 0 || f.retryDelayOnNode(fl) == 0 {
			continue
		}
		nics := []string{p.conf.Resources[i].IP.Interface}
		if nic := f.connectivityOf(s, p.conf, n, nics).unheardNIC(f.connectivityOf(s, p.conf, fl.Node, nics)); nic != "" {
			return reason.New(reason.NicUnheard, "node", string(n), "interface", nic, "to", string(fl.Node))
		}
	}
	return reason.Reason{}
}

// addressInterfaces returns the NICs of a group's virtual IPs, without duplicates.
func addressInterfaces(gc *state.GroupConfig) []string {
	var out []string
	for i := range gc.Resources {
		if ip := gc.Resources[i].IP; ip != nil && !slices.Contains(out, ip.Interface) {
			out = append(out, ip.Interface)
		}
	}
	return out
}

// betterNodes returns, in order of preference, the eligible nodes whose connectivity is better than n's and is
// not worse than that of any eligible node.
func (s *connectivityRanking) betterNodes(n ids.Node) []ids.Node {
	var out []ids.Node
	own := s.byNode[n]
	for _, m := range s.nodes {
		if m != n && own.deficitAgainst(s.byNode[m]) != noDeficit && !s.hasBetterNode(m) {
			out = append(out, m)
		}
	}
	return out
}

// hasBetterNode reports whether any eligible node has better connectivity than n.
func (s *connectivityRanking) hasBetterNode(n ids.Node) bool {
	return slices.ContainsFunc(s.nodes, func(m ids.Node) bool { return s.byNode[n].deficitAgainst(s.byNode[m]) != noDeficit })
}

// bestNode returns the node that should own the group, considering connectivity, or "" if there are no reports
// or no eligible nodes. That is the most preferred node unless another has better connectivity. If the group
// has an owner, nodes that are better than the owner come first. If the group was just released for
// connectivity, the node that it was released for comes first.
func (s *connectivityRanking) bestNode(g *state.Group) ids.Node {
	if len(s.byNode) == 0 || len(s.nodes) == 0 {
		return ""
	}
	top := s.nodes[0]
	if g.MoveTo == top && !s.hasBetterNode(top) {
		return top
	}
	if to := ids.Node(g.Why.Get("to")); g.Epoch == 0 && isConnectivityReason(g.Why) && slices.Contains(s.nodes, to) && !s.hasBetterNode(to) {
		return to
	}
	if g.Epoch != 0 {
		if b := s.betterNodes(g.Owner.Node); len(b) > 0 {
			return b[0]
		}
	}
	if b := s.betterNodes(top); len(b) > 0 {
		return b[0]
	}
	return top
}

// isConnectivityReason reports whether r is a reason that deficitReason returns.
func isConnectivityReason(r reason.Reason) bool {
	return slices.Contains([]reason.Code{reason.ReachesLess, reason.NoCarrier, reason.NicGone, reason.NicUnheard}, r.Code)
}

// deficitReason describes how n's connectivity is worse than that of node than, or returns the zero Reason if
// it is not.
func (s *connectivityRanking) deficitReason(n, than ids.Node) reason.Reason {
	x, y := s.byNode[n], s.byNode[than]
	switch x.deficitAgainst(y) {
	case carrierDeficit:
		code := reason.NoCarrier
		if slices.Contains(x.fact.Absent, x.firstDownNIC) {
			code = reason.NicGone
		}
		return reason.New(code, "node", string(n), "interface", x.firstDownNIC, "to", string(than))
	case heartbeatDeficit:
		return reason.New(reason.NicUnheard, "node", string(n), "interface", x.unheardNIC(y), "to", string(than))
	case pingDeficit:
		return reason.New(reason.ReachesLess, "node", string(n), "count", strconv.Itoa(x.reached), "total", strconv.Itoa(len(s.conf.Targets)),
			"to", string(than), "more", strconv.Itoa(y.reached))
	}
	return reason.Reason{}
}

// deficitReasonAgainstBest describes how n's connectivity is worse than that of the best eligible node, or returns the zero
// Reason if it is not.
func (s *connectivityRanking) deficitReasonAgainstBest(n ids.Node) reason.Reason {
	if b := s.betterNodes(n); len(b) > 0 {
		return s.deficitReason(n, b[0])
	}
	return reason.Reason{}
}

// minUnheardTime is how long the owner's NIC must have carried no heartbeats, while another node's NIC did,
// before the group moves. The two ends of a link do not notice a fault at the same moment, a busy network can
// drop heartbeats for a while, and picket first checks over TCP whether a firewall is the cause.
const minUnheardTime = 5 * time.Second

// moveReason returns the reason to move the group from owner to node to because of connectivity, and the time
// left before the move. A missing carrier takes effect immediately. Any other difference must outlast the
// damping period, and if the group had to leave the target before, the target must also have been healthy for a
// while.
func (s *connectivityRanking) moveReason(owner, to ids.Node) (why reason.Reason, left time.Duration) {
	switch why = s.deficitReason(owner, to); why.Code {
	case reason.ReachesLess:
		// The nodes ping at different moments, so they do not all notice a failed ping node at once.
		left = max(s.damping(), 2*s.conf.Interval)
		for _, a := range s.pingLeads {
			if a.Node == to && a.Than == owner {
				left -= a.For
				if a.Regained {
					left += PingRecoverySkew
				}
			}
		}
	case reason.NicUnheard:
		left = max(s.damping(), minUnheardTime) - min(s.byNode[owner].fact.Passing, s.byNode[to].fact.Passing)
	default:
		return why, 0
	}
	healthyFor, required := s.recovery(to)
	return why, max(0, left, min(required, baseRecoveryTime)-healthyFor)
}

// unmetFailbackCondition returns the connectivity or health condition that must be met before the group fails back
// from owner to preferred node to, or "" if there is none.
//
// The target's connectivity must have been stable, or the group would follow a flapping cable. The target must
// reach at least one ping node, or a group that left it for that reason would return as soon as no node reaches
// any. The owner must have reported too, because a new leader's lack of information is no reason to move the
// group.
func (s *connectivityRanking) unmetFailbackCondition(to, owner ids.Node) string {
	x, known := s.byNode[to]
	healthyFor, required := s.recovery(to)
	switch y, ok := s.byNode[owner]; {
	case ok && y.fact.Pending:
		return string(owner) + " has also reported its connectivity to the client network"
	case x.downNICs > 0:
		return x.firstDownNIC + " has a carrier there"
	case len(x.unheard) > 0:
		return "heartbeats arrive on " + x.unheard[0] + " there"
	case x.unconfirmedNIC(y) != "":
		return "heartbeats arrive on " + x.unconfirmedNIC(y) + " there"
	case healthyFor < required:
		return "that node has been healthy for " + formatDuration(required)
	case !known || (len(s.nics) == 0 && s.conf == nil):
		return ""
	case x.fact.Pending || (s.conf != nil && !x.pingsKnown && x.fact.Err == "" && !s.carrierOnly):
		return "that node has reported its connectivity to the client network"
	case x.pingsKnown && x.reached == 0:
		return "that node reaches a ping node"
	case x.fact.Since < s.damping():
		return "that node's connectivity has been stable for another " + formatDuration(s.damping()-x.fact.Since)
	}
	return ""
}

func (s *connectivityRanking) damping() time.Duration {
	if s.conf == nil {
		return state.DefaultDamping
	}
	return s.conf.Damping
}

// nicDownEverywhere returns the name of a NIC without a carrier if every eligible node lacks a carrier on one
// of the group's NICs, and otherwise "".
func (s *connectivityRanking) nicDownEverywhere() string {
	nic := ""
	for _, n := range s.nodes {
		x := s.byNode[n]
		if x.fact == nil || x.downNICs == 0 {
			return ""
		}
		nic = x.firstDownNIC
	}
	return nic
}

// pendingMoveReason returns the reason for a running group that will move or fail back once a waiting period or
// condition is over. It returns the zero Reason if no such move is pending.
func (p *placement) pendingMoveReason(owner ids.Node) reason.Reason {
	if p.conf == nil || p.best.IsZero() || p.best.Node == owner || !p.waitReason.IsZero() {
		return reason.Reason{}
	}
	if why, left := p.connectivity.moveReason(owner, p.best.Node); left > 0 {
		return reason.New(reason.ReachDamped, "why", why.Text(), "left", formatDuration(left))
	} else if !why.IsZero() {
		return reason.Reason{}
	}
	if until := p.unmetFailbackCondition(owner); until != "" && p.conf.Failback && p.isPreferred(p.best.Node, owner) {
		return reason.New(reason.FailbackWaits, "node", string(p.best.Node), "until", until)
	}
	return reason.Reason{}
}

// needsNIC reports whether node n is listed in a group that has a virtual IP on the given NIC.
func needsNIC(s state.State, n ids.Node, nic string) bool {
	return slices.ContainsFunc(s.Config.Groups, func(gc state.GroupConfig) bool {
		return slices.Contains(gc.Nodes, n) && slices.Contains(addressInterfaces(&gc), nic)
	})
}

// MissingNICReason returns the reason for a NIC that does not exist on node n. It lists the interfaces that the
// node has, because the usual cause is a wrong name in the configuration.
func MissingNICReason(n ids.Node, nic string, has []string) reason.Reason {
	have := ""
	if len(has) > 0 {
		have = "; its interfaces are " + strings.Join(has, ", ")
	}
	return reason.New(reason.LinkNoNIC, "node", string(n), "interface", nic, "have", have)
}

// NICDownReason returns the reason for a NIC without a carrier. off lists the NICs that are administratively
// down, which get a different code because checking the cable would not help.
func NICDownReason(node ids.Node, nic string, off []string) reason.Reason {
	code := reason.LinkNoCarrier
	if slices.Contains(off, nic) {
		code = reason.LinkDown
	}
	return reason.New(code, "node", string(node), "interface", nic)
}

// reachConditions reports the online members' problems with their connectivity to the client network.
func reachConditions(s state.State, f Facts, v nodeViews) []Condition {
	var out []Condition
	for i := range v {
		x := &v[i]
		if x.node.Role != state.Member || x.state() != state.NodeOnline {
			continue
		}
		name := string(x.node.Name)
		add := func(subject string, r reason.Reason) { out = append(out, Condition{subject, r}) }
		at := slices.IndexFunc(f.Reach, func(r ReachFact) bool { return r.Node == x.node.Name })
		if at < 0 {
			if s.Config.Connectivity != nil {
				add(name, reason.New(reason.ReachUnknown, "node", name))
			}
			continue
		}
		r := f.Reach[at]
		// Each node reports problems with the NICs of its own links separately.
		isLinkNIC := func(nic string) bool {
			return slices.ContainsFunc(x.node.Links, func(l state.LinkAddr) bool { return l.Interface == nic })
		}
		for _, nic := range r.Down {
			if !isLinkNIC(nic) && !slices.Contains(r.Absent, nic) {
				add(name+":"+nic, NICDownReason(x.node.Name, nic, r.Off))
			}
		}
		for _, nic := range r.Absent {
			if !isLinkNIC(nic) && needsNIC(s, x.node.Name, nic) {
				add(name+":"+nic, MissingNICReason(x.node.Name, nic, r.NICs))
			}
		}
		switch c := s.Config.Connectivity; {
		case c == nil:
		case r.Err != "":
			add(name, reason.New(reason.PingRefused, "node", name, "why", r.Err))
		case len(r.Missing) > 0:
			add(name, reason.New(reason.PingLost, "node", name, "count", strconv.Itoa(r.connectivityForNICs(c, nil, false).reached),
				"total", strconv.Itoa(len(c.Targets)), "missing", strings.Join(r.Missing, ", ")))
		}
	}
	return out
}

// baseRecoveryTime is how long a node must be healthy before a group that had to leave it, for any reason,
// returns automatically. This keeps a flapping NIC or machine from moving a group repeatedly. The time doubles
// with each further eviction, and resets once the node has been healthy for state.EvictionRetention.
const baseRecoveryTime = 10 * time.Second

// healthyTimeSinceEviction returns how long node n has been healthy since group g had to leave it, and how long it must be
// before the group returns. Both are 0 if no eviction is recorded.
func (f Facts) healthyTimeSinceEviction(g *state.Group, n ids.Node) (healthyFor, required time.Duration) {
	l := g.EvictionFrom(n)
	if l == nil || l.Count == 0 {
		return 0, 0
	}
	x, _ := f.node(n)
	required = baseRecoveryTime
	for i := 1; i < l.Count && required < state.EvictionRetention; i++ {
		required *= 2
	}
	return min(x.Well, f.pendingExpiryAge(l.Entry)), min(required, state.EvictionRetention)
}
