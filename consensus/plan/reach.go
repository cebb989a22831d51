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
	x, y := a.see(c, nil, false), b.see(c, nil, false)
	return x.pings && y.pings && x.count > y.count
}

// seen is what one node sees, as far as one group is concerned.
type seen struct {
	fact  *ReachFact
	nics  bool   // it is known of every NIC of the group's addresses whether it has a carrier
	bad   int    // how many of them have none
	nic   string // the first of those
	pings bool   // it is known of every ping node whether it is reached
	count int    // how many are
	// heard and unheard are the NICs on which heartbeats pass, and do not.
	heard, unheard []string
}

func (r ReachFact) see(c *state.Connectivity, nics []string, ignore bool) seen {
	out := seen{fact: &r, nics: true, pings: c != nil && !ignore && r.Err == ""}
	for _, n := range nics {
		switch {
		case slices.Contains(r.Down, n):
			if out.bad++; out.nic == "" {
				out.nic = n
			}
		case !slices.Contains(r.Up, n):
			out.nics = false
		}
	}
	if out.pings {
		for _, t := range c.Targets {
			switch {
			case slices.Contains(r.Reached, t.Name):
				out.count++
			case !slices.Contains(r.Missing, t.Name):
				out.pings = false
			}
		}
	}
	for _, n := range nics {
		switch {
		case ignore:
		case slices.Contains(r.Heard, n) || out.count > 0 && c.Interface == n: // what answers there is proof enough
			out.heard = append(out.heard, n)
		case slices.Contains(r.Unheard, n):
			out.unheard = append(out.unheard, n)
		}
	}
	return out
}

// How a node sees less than another.
type lack int

const (
	lacksNothing lack = iota
	lacksCarrier      // fewer of its NICs have one
	lacksPings        // it reaches fewer ping nodes
	lacksPeers        // no heartbeat passes on a NIC, and on that of the other they do
)

// below says how a node sees less than another. Ping nodes and heartbeats that speak for one of them each say nothing.
func (x seen) below(y seen) lack {
	switch {
	case x.fact == nil || y.fact == nil:
		return lacksNothing
	case x.nics && y.nics && x.bad != y.bad:
		if x.bad > y.bad {
			return lacksCarrier
		}
		return lacksNothing
	}
	known, mute, other := x.pings && y.pings, x.unheardBut(y), y.unheardBut(x)
	switch {
	case known && x.count < y.count && other == "":
		return lacksPings
	case mute != "" && other == "" && !(known && x.count > y.count):
		return lacksPeers
	}
	return lacksNothing
}

// unheardBut is a NIC on which no heartbeat of x passes, and those of y do; "" for none.
func (x seen) unheardBut(y seen) string {
	for _, n := range x.unheard {
		if slices.Contains(y.heard, n) {
			return n
		}
	}
	return ""
}

// sight is how the nodes of one group's list compare by what they see of its clients' network.
type sight struct {
	conf  *state.Connectivity
	nodes []ids.Node // those that may own it, in the order of preference
	see   map[ids.Node]seen
	ahead []PingLeadFact
	nics  []string
	// ignore says that neither ping nodes nor heartbeats decide where this group lives.
	ignore bool
	// rest is how long each node has been well, and has to be.
	rest func(ids.Node) (is, must time.Duration)
}

// look compares the nodes of a group. order is the order of preference without regard to the network, nics are the NICs
// that it needs, with those of the groups that have to run on its node: it goes where all of them can be reached.
func (p *placement) look(s state.State, f Facts, order []ids.Node, nics []string, may func(ids.Node) bool) *sight {
	out := &sight{
		conf:   s.Config.Connectivity,
		ahead:  f.Ahead,
		nics:   nics,
		ignore: p.conf.Connectivity == state.ConnectivityIgnore,
		rest:   func(n ids.Node) (time.Duration, time.Duration) { return f.rest(p.group, n) },
	}
	if len(f.Reach) == 0 {
		return out
	}
	out.see = make(map[ids.Node]seen, len(order))
	for _, n := range order {
		if i := slices.IndexFunc(f.Reach, func(r ReachFact) bool { return r.Node == n }); i >= 0 {
			out.see[n] = f.Reach[i].see(out.conf, out.nics, out.ignore)
		}
		if may(n) {
			out.nodes = append(out.nodes, n)
		}
	}
	return out
}

// cannotAsk keeps a group from a node on which its address would start only because nobody hears the question whether
// it is free: the address has just failed on a node that is heard. It may be the gateway's.
func (p *placement) cannotAsk(s *state.State, f Facts, n ids.Node) reason.Reason {
	for _, fl := range p.group.Failures {
		i := slices.IndexFunc(p.conf.Resources, func(r state.ResourceConfig) bool { return r.ID == fl.Resource && r.IP != nil })
		if i < 0 || !fl.Start || p.group.Epoch != 0 || f.again(fl) == 0 {
			continue
		}
		sees := func(n ids.Node) (x seen) {
			if at := slices.IndexFunc(f.Reach, func(r ReachFact) bool { return r.Node == n }); at >= 0 {
				x = f.Reach[at].see(s.Config.Connectivity, []string{p.conf.Resources[i].IP.Interface}, p.conf.Connectivity == state.ConnectivityIgnore)
			}
			return x
		}
		if nic := sees(n).unheardBut(sees(fl.Node)); nic != "" {
			return reason.New(reason.NicUnheard, "node", string(n), "interface", nic, "to", string(fl.Node))
		}
	}
	return reason.Reason{}
}

// interfaces lists the NICs of a group's addresses.
func interfaces(gc *state.GroupConfig) []string {
	var out []string
	for i := range gc.Resources {
		if ip := gc.Resources[i].IP; ip != nil && !slices.Contains(out, ip.Interface) {
			out = append(out, ip.Interface)
		}
	}
	return out
}

// beyond lists the nodes that see strictly more than n and than which none sees more, in the order of preference.
func (s *sight) beyond(n ids.Node) []ids.Node {
	var out []ids.Node
	for _, m := range s.nodes {
		if s.see[n].below(s.see[m]) != lacksNothing && !s.below(m) {
			out = append(out, m)
		}
	}
	return out
}

// below reports whether any node that may own the group sees more than n.
func (s *sight) below(n ids.Node) bool {
	return slices.ContainsFunc(s.nodes, func(m ids.Node) bool { return s.see[n].below(s.see[m]) != lacksNothing })
}

// first is who should have the group by what is seen: the most preferred node, unless that sees less than another. An
// owner is compared with those that see more than it does; where it is gone, what it was left for is remembered.
func (s *sight) first(g *state.Group) ids.Node {
	if len(s.see) == 0 || len(s.nodes) == 0 {
		return ""
	}
	top := s.nodes[0]
	if g.MoveTo == top && !s.below(top) {
		return top
	}
	if to := ids.Node(g.Why.Get("to")); g.Epoch == 0 && byReach(g.Why) && slices.Contains(s.nodes, to) && !s.below(to) {
		return to
	}
	if g.Epoch != 0 {
		if b := s.beyond(g.Owner.Node); len(b) > 0 {
			return b[0]
		}
	}
	if b := s.beyond(top); len(b) > 0 {
		return b[0]
	}
	return top
}

func byReach(r reason.Reason) bool {
	return slices.Contains([]reason.Code{reason.ReachesLess, reason.NoCarrier, reason.NicGone, reason.NicUnheard}, r.Code)
}

// less says how n sees less than another node, or nothing.
func (s *sight) less(n, than ids.Node) reason.Reason {
	x, y := s.see[n], s.see[than]
	switch x.below(y) {
	case lacksCarrier:
		code := reason.NoCarrier
		if slices.Contains(x.fact.Absent, x.nic) {
			code = reason.NicGone
		}
		return reason.New(code, "node", string(n), "interface", x.nic, "to", string(than))
	case lacksPeers:
		return reason.New(reason.NicUnheard, "node", string(n), "interface", x.unheardBut(y), "to", string(than))
	case lacksPings:
		return reason.New(reason.ReachesLess, "node", string(n), "count", strconv.Itoa(x.count), "total", strconv.Itoa(len(s.conf.Targets)),
			"to", string(than), "more", strconv.Itoa(y.count))
	}
	return reason.Reason{}
}

// verdict is what is to be said of a node that sees less than another which may own the group.
func (s *sight) verdict(n ids.Node) reason.Reason {
	if b := s.beyond(n); len(b) > 0 {
		return s.less(n, b[0])
	}
	return reason.Reason{}
}

// unheardFor is how long a NIC must have been without heartbeats, and that of another node not, before an owner is left:
// both ends of a link do not notice at one moment, a busy network loses some for a while, and whether a firewall is to
// blame is asked over TCP first.
const unheardFor = 5 * time.Second

// leave says why an owner has to leave the group to another node: a NIC without carrier counts at once, all else once
// the difference has lasted, and once a node that the group had to leave before is well for a while. left is how much
// of that time is left.
func (s *sight) leave(owner, to ids.Node) (why reason.Reason, left time.Duration) {
	switch why = s.less(owner, to); why.Code {
	case reason.ReachesLess:
		// Each node asks at its own moment, so a ping node that dies is not missed by all at once.
		left = max(s.damping(), 2*s.conf.Interval)
		for _, a := range s.ahead {
			if a.Node == to && a.Than == owner {
				left -= a.For
				if a.Regained {
					left += PingRecoverySkew
				}
			}
		}
	case reason.NicUnheard:
		left = max(s.damping(), unheardFor) - min(s.see[owner].fact.Passing, s.see[to].fact.Passing)
	default:
		return why, 0
	}
	is, must := s.rest(to)
	return why, max(0, left, min(must, restAfter)-is)
}

// back says what a group waits for before it goes back to a preferred node, or "". What that node sees must have
// lasted, or a cable that comes and goes would take the group with it. And it must reach some ping node, or a group
// that had left it for that would be sent back as soon as nobody reaches any. A leader that has just begun may know of
// the owner nothing yet: that is no reason to leave it.
func (s *sight) back(to, owner ids.Node) string {
	x, known := s.see[to]
	is, must := s.rest(to)
	switch y, ok := s.see[owner]; {
	case ok && y.fact.Pending:
		return string(owner) + " has also reported its connectivity to the client network"
	case x.bad > 0:
		return x.nic + " has a carrier there"
	case len(x.unheard) > 0:
		return "heartbeats arrive on " + x.unheard[0] + " there"
	case is < must:
		return "that node has been healthy for " + dur(must)
	case !known || (len(s.nics) == 0 && s.conf == nil):
		return ""
	case x.fact.Pending || (s.conf != nil && !x.pings && x.fact.Err == "" && !s.ignore):
		return "that node has reported its connectivity to the client network"
	case x.pings && x.count == 0:
		return "that node reaches a ping node"
	case x.fact.Since < s.damping():
		return "that node's connectivity has been stable for another " + dur(s.damping()-x.fact.Since)
	}
	return ""
}

func (s *sight) damping() time.Duration {
	if s.conf == nil {
		return state.DefaultDamping
	}
	return s.conf.Damping
}

// dark names the NIC without which every node that may own the group is, or "".
func (s *sight) dark() string {
	nic := ""
	for _, n := range s.nodes {
		x := s.see[n]
		if x.fact == nil || x.bad == 0 {
			return ""
		}
		nic = x.nic
	}
	return nic
}

// settles says that a running group will move, or go back, once what the nodes see has lasted; else nothing.
func (p *placement) settles(owner ids.Node) reason.Reason {
	if p.conf == nil || p.best.IsZero() || p.best.Node == owner || !p.wait.IsZero() {
		return reason.Reason{}
	}
	if why, left := p.sight.leave(owner, p.best.Node); left > 0 {
		return reason.New(reason.ReachDamped, "why", why.Text(), "left", dur(left))
	} else if !why.IsZero() {
		return reason.Reason{}
	}
	if until := p.failbackCondition(owner); until != "" && p.conf.Failback && p.preferred(p.best.Node, owner) {
		return reason.New(reason.FailbackWaits, "node", string(p.best.Node), "until", until)
	}
	return reason.Reason{}
}

// needs reports whether a node may own a group with an address on a NIC.
func needs(s state.State, n ids.Node, nic string) bool {
	return slices.ContainsFunc(s.Config.Groups, func(gc state.GroupConfig) bool {
		return slices.Contains(gc.Nodes, n) && slices.Contains(interfaces(&gc), nic)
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
		itself := func(nic string) bool {
			return slices.ContainsFunc(x.node.Links, func(l state.LinkAddr) bool { return l.Interface == nic })
		}
		for _, nic := range r.Down {
			if !itself(nic) && !slices.Contains(r.Absent, nic) {
				add(name+":"+nic, NICDownReason(x.node.Name, nic, r.Off))
			}
		}
		for _, nic := range r.Absent {
			if !itself(nic) && needs(s, x.node.Name, nic) {
				add(name+":"+nic, MissingNICReason(x.node.Name, nic, r.NICs))
			}
		}
		switch c := s.Config.Connectivity; {
		case c == nil:
		case r.Err != "":
			add(name, reason.New(reason.PingRefused, "node", name, "why", r.Err))
		case len(r.Missing) > 0:
			add(name, reason.New(reason.PingLost, "node", name, "count", strconv.Itoa(r.see(c, nil, false).count),
				"total", strconv.Itoa(len(c.Targets)), "missing", strings.Join(r.Missing, ", ")))
		}
	}
	return out
}
