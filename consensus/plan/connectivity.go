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

// ReachFact is the newest word of one node on its clients' network. A node without one, or whose word is old, is not
// known: that is not the same as seeing nothing, and neither draws a group nor drives one away.
type ReachFact struct {
	Node ids.Node `json:"node"`
	// Reached and Missing are ping nodes, sorted; one that is in neither is not known yet.
	Reached []string `json:"reached,omitempty"`
	Missing []string `json:"missing,omitempty"`
	// Up and Down are the NICs that carry service addresses, with and without carrier, sorted.
	Up   []string `json:"up,omitempty"`
	Down []string `json:"down,omitempty"`
	// Off are those of Down that are set down.
	Off []string `json:"off,omitempty"`
	// Heard and Unheard are those of Up on which heartbeats pass both ways between it and other nodes, and on which none
	// gets in, or none out, sorted; Passing is how long that has been so. One in neither has no link to a living node.
	Heard   []string      `json:"heard,omitempty"`
	Unheard []string      `json:"unheard,omitempty"`
	Passing time.Duration `json:"passing,omitempty"`
	// Err is why the node cannot ask ping nodes at all; then it knows nothing of them.
	Err string `json:"err,omitempty"`
	// Absent are NICs of service addresses that the node does not have, and NICs those that it has.
	Absent []string `json:"absent,omitempty"`
	NICs   []string `json:"nics,omitempty"`
	// Since is how long it has said just this.
	Since time.Duration `json:"since,omitempty"`
	// Pending marks a node that has said nothing yet and may still: all else is empty.
	Pending bool `json:"pending,omitempty"`
}

// PingLeadFact is how long Node has reached strictly more ping nodes than Than, without a break.
type PingLeadFact struct {
	Node ids.Node      `json:"node"`
	Than ids.Node      `json:"than"`
	For  time.Duration `json:"for"`
	// Regained says that Node has found a ping node again since, or just before: Than may be about to.
	Regained bool `json:"regained,omitempty"`
}

// PingRecoverySkew is how much later than one node another may find a ping node that is back, beside the interval of their
// questions. A kernel that has forgotten a MAC address asks for it once a second (retrans_time_ms in arp(7), RFC 4861
// section 10), each at its own moment; a second more is for a question that is lost.
const PingRecoverySkew = 2 * time.Second

// ReachesMorePingNodes reports whether a reaches strictly more ping nodes than b. Where either is not known, it does not.
func ReachesMorePingNodes(c *state.Connectivity, a, b ReachFact) bool {
	x, y := a.summarize(c, nil, false), b.summarize(c, nil, false)
	return x.pingsKnown && y.pingsKnown && x.reached > y.reached
}

// nodeConnectivity is what one node sees, as far as one group is concerned.
type nodeConnectivity struct {
	fact          *ReachFact
	carriersKnown bool   // it is known of every NIC of the group's addresses whether it has a carrier
	downNICs      int    // how many of them have none
	firstDownNIC  string // the first of those
	pingsKnown    bool   // it is known of every ping node whether it is reached
	reached       int    // how many are
	// heard and unheard are the NICs on which heartbeats pass, and do not.
	heard, unheard []string
}

func (r ReachFact) summarize(c *state.Connectivity, nics []string, ignore bool) nodeConnectivity {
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
		switch {
		case ignore:
		case slices.Contains(r.Heard, n) || out.reached > 0 && c.Interface == n: // what answers there is proof enough
			out.heard = append(out.heard, n)
		case slices.Contains(r.Unheard, n):
			out.unheard = append(out.unheard, n)
		}
	}
	return out
}

// How a node sees less than another.
type deficit int

const (
	noDeficit        deficit = iota
	carrierDeficit           // fewer of its NICs have one
	pingDeficit              // it reaches fewer ping nodes
	heartbeatDeficit         // no heartbeat passes on a NIC, and on that of the other they do
)

// deficitAgainst says how a node sees less than another. Ping nodes and heartbeats that speak for one of them each say nothing.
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

// unheardNIC is a NIC on which no heartbeat of x passes, and those of y do; "" for none.
func (x nodeConnectivity) unheardNIC(y nodeConnectivity) string {
	for _, n := range x.unheard {
		if slices.Contains(y.heard, n) {
			return n
		}
	}
	return ""
}

// connectivityRanking is how the nodes of one group's list compare by what they see of its clients' network.
type connectivityRanking struct {
	conf      *state.Connectivity
	nodes     []ids.Node // those that may own it, in the order of preference
	byNode    map[ids.Node]nodeConnectivity
	pingLeads []PingLeadFact
	nics      []string
	// carrierOnly says that neither ping nodes nor heartbeats decide where this group lives.
	carrierOnly bool
	// recovery is how long each node has been well, and has to be.
	recovery func(ids.Node) (is, must time.Duration)
}

// rankByConnectivity compares the nodes of a group. order is the order of preference without regard to the network, nics are the NICs
// that it needs, with those of the groups that have to run on its node: it goes where all of them can be reached.
func (p *placement) rankByConnectivity(s state.State, f Facts, order []ids.Node, nics []string, isEligible func(ids.Node) bool) *connectivityRanking {
	out := &connectivityRanking{
		conf:        s.Config.Connectivity,
		pingLeads:   f.Ahead,
		nics:        nics,
		carrierOnly: p.conf.Connectivity == state.ConnectivityIgnore,
		recovery:    func(n ids.Node) (time.Duration, time.Duration) { return f.recoveryTime(p.group, n) },
	}
	if len(f.Reach) == 0 {
		return out
	}
	out.byNode = make(map[ids.Node]nodeConnectivity, len(order))
	for _, n := range order {
		if i := slices.IndexFunc(f.Reach, func(r ReachFact) bool { return r.Node == n }); i >= 0 {
			out.byNode[n] = f.Reach[i].summarize(out.conf, out.nics, out.carrierOnly)
		}
		if isEligible(n) {
			out.nodes = append(out.nodes, n)
		}
	}
	return out
}

// addressProbeExclusion keeps a group from a node on which its address would start only because nobody hears the question whether
// it is free: the address has just failed on a node that is heard. It may be the gateway's.
func (p *placement) addressProbeExclusion(s *state.State, f Facts, n ids.Node) reason.Reason {
	for _, fl := range p.group.Failures {
		i := slices.IndexFunc(p.conf.Resources, func(r state.ResourceConfig) bool { return r.ID == fl.Resource && r.IP != nil })
		if i < 0 || !fl.Start || p.group.Epoch != 0 || f.retryDelayOnNode(fl) == 0 {
			continue
		}
		connectivityOf := func(n ids.Node) (x nodeConnectivity) {
			if at := slices.IndexFunc(f.Reach, func(r ReachFact) bool { return r.Node == n }); at >= 0 {
				x = f.Reach[at].summarize(s.Config.Connectivity, []string{p.conf.Resources[i].IP.Interface}, p.conf.Connectivity == state.ConnectivityIgnore)
			}
			return x
		}
		if nic := connectivityOf(n).unheardNIC(connectivityOf(fl.Node)); nic != "" {
			return reason.New(reason.NicUnheard, "node", string(n), "interface", nic, "to", string(fl.Node))
		}
	}
	return reason.Reason{}
}

// addressInterfaces lists the NICs of a group's addresses.
func addressInterfaces(gc *state.GroupConfig) []string {
	var out []string
	for i := range gc.Resources {
		if ip := gc.Resources[i].IP; ip != nil && !slices.Contains(out, ip.Interface) {
			out = append(out, ip.Interface)
		}
	}
	return out
}

// betterNodes lists the nodes that see strictly more than n and than which none sees more, in the order of preference.
func (s *connectivityRanking) betterNodes(n ids.Node) []ids.Node {
	var out []ids.Node
	for _, m := range s.nodes {
		if s.byNode[n].deficitAgainst(s.byNode[m]) != noDeficit && !s.hasBetterNode(m) {
			out = append(out, m)
		}
	}
	return out
}

// hasBetterNode reports whether any node that may own the group sees more than n.
func (s *connectivityRanking) hasBetterNode(n ids.Node) bool {
	return slices.ContainsFunc(s.nodes, func(m ids.Node) bool { return s.byNode[n].deficitAgainst(s.byNode[m]) != noDeficit })
}

// bestNode is who should have the group by what is seen: the most preferred node, unless that sees less than another. An
// owner is compared with those that see more than it does; where it is gone, what it was left for is remembered.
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

func isConnectivityReason(r reason.Reason) bool {
	return slices.Contains([]reason.Code{reason.ReachesLess, reason.NoCarrier, reason.NicGone, reason.NicUnheard}, r.Code)
}

// deficitReason says how n sees less than another node, or nothing.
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

// nodeReason is what is to be said of a node that sees less than another which may own the group.
func (s *connectivityRanking) nodeReason(n ids.Node) reason.Reason {
	if b := s.betterNodes(n); len(b) > 0 {
		return s.deficitReason(n, b[0])
	}
	return reason.Reason{}
}

// minUnheardTime is how long a NIC must have been without heartbeats, and that of another node not, before an owner is left:
// both ends of a link do not notice at one moment, a busy network loses some for a while, and whether a firewall is to
// blame is asked over TCP first.
const minUnheardTime = 5 * time.Second

// moveReason says why an owner has to leave the group to another node: a NIC without carrier counts at once, all else once
// the difference has lasted, and once a node that the group had to leave before is well for a while. left is how much
// of that time is left.
func (s *connectivityRanking) moveReason(owner, to ids.Node) (why reason.Reason, left time.Duration) {
	switch why = s.deficitReason(owner, to); why.Code {
	case reason.ReachesLess:
		// Each node asks at its own moment, so a ping node that dies is not missed by all at once.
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

// failbackCondition says what a group waits for before it goes back to a preferred node, or "". What that node sees must have
// lasted, or a cable that comes and goes would take the group with it. And it must reach some ping node, or a group
// that had left it for that would be sent back as soon as nobody reaches any. A leader that has just begun may know of
// the owner nothing yet: that is no reason to leave it.
func (s *connectivityRanking) failbackCondition(to, owner ids.Node) string {
	x, known := s.byNode[to]
	healthyFor, required := s.recovery(to)
	switch y, ok := s.byNode[owner]; {
	case ok && y.fact.Pending:
		return string(owner) + " has also reported its connectivity to the client network"
	case x.downNICs > 0:
		return x.firstDownNIC + " has a carrier there"
	case len(x.unheard) > 0:
		return "heartbeats arrive on " + x.unheard[0] + " there"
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

// nicDownEverywhere names the NIC without which every node that may own the group is, or "".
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

// pendingMoveReason says that a running group will move, or go back, once what the nodes see has lasted; else nothing.
func (p *placement) pendingMoveReason(owner ids.Node) reason.Reason {
	if p.conf == nil || p.best.IsZero() || p.best.Node == owner || !p.waitReason.IsZero() {
		return reason.Reason{}
	}
	if why, left := p.connectivity.moveReason(owner, p.best.Node); left > 0 {
		return reason.New(reason.ReachDamped, "why", why.Text(), "left", formatDuration(left))
	} else if !why.IsZero() {
		return reason.Reason{}
	}
	if until := p.failbackCondition(owner); until != "" && p.conf.Failback && p.isPreferred(p.best.Node, owner) {
		return reason.New(reason.FailbackWaits, "node", string(p.best.Node), "until", until)
	}
	return reason.Reason{}
}

// needsNIC reports whether a node may own a group with an address on a NIC.
func needsNIC(s state.State, n ids.Node, nic string) bool {
	return slices.ContainsFunc(s.Config.Groups, func(gc state.GroupConfig) bool {
		return slices.Contains(gc.Nodes, n) && slices.Contains(addressInterfaces(&gc), nic)
	})
}

// MissingNICReason says that a node lacks a NIC, and which ones it has: the name in a file is mostly what is wrong.
func MissingNICReason(n ids.Node, nic string, has []string) reason.Reason {
	have := ""
	if len(has) > 0 {
		have = "; its interfaces are " + strings.Join(has, ", ")
	}
	return reason.New(reason.LinkNoNIC, "node", string(n), "interface", nic, "have", have)
}

// NICDownReason says why a NIC has no carrier. off are the NICs that are set down: no cable helps those.
func NICDownReason(node ids.Node, nic string, off []string) reason.Reason {
	code := reason.LinkNoCarrier
	if slices.Contains(off, nic) {
		code = reason.LinkDown
	}
	return reason.New(code, "node", string(node), "interface", nic)
}

// reachConditions says what the nodes miss of their clients' network.
func reachConditions(s state.State, f Facts, v nodeViews) []Condition {
	var out []Condition
	for i := range v {
		x := &v[i]
		if x.node.Role != state.Member || x.state() != "online" {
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
		// Of the NIC of a link its node tells itself.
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
			add(name, reason.New(reason.PingLost, "node", name, "count", strconv.Itoa(r.summarize(c, nil, false).reached),
				"total", strconv.Itoa(len(c.Targets)), "missing", strings.Join(r.Missing, ", ")))
		}
	}
	return out
}
