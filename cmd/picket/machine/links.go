package machine

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/netif"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/linkmon"
)

const (
	// examineEvery is how often the links are examined while something is wrong, and examineIdle while all is
	// well.
	examineEvery = 500 * time.Millisecond
	examineIdle  = time.Second
	// looksSure is how many looks in a row must agree before a finding is reported. What is only guessed, from what
	// passes and what does not, needs looksGuessed: when a cable or a node is back, its links recover one by one.
	looksSure    = 2
	looksGuessed = 20
	// viewFresh is how long a peer's view of its end of a link counts.
	viewFresh = 2 * time.Second
	// clashFresh is how long another machine's use of our address counts: two probes. It counts only if it was
	// seen again after clashAgain, because the last owner still announces an address that has just moved.
	clashFresh = 25 * time.Second
	clashAgain = 2 * time.Second
	// A link that changes more than flapMost times within flapWindow is flapping.
	flapMost   = 8
	flapWindow = 20 * time.Second
)

// LinkOptions is what NewLinks and NewClientNetwork need.
type LinkOptions struct {
	Self  ids.Node
	Links []config.Link // of node.yaml
	Port  int
	State func() state.State
	// Content is what the next heartbeats of this node carry.
	Content func() heartbeat.Beat
	// Announce tells a network again where the service addresses on a NIC are.
	Announce func(nic string)
	Tell     func(core.Journal)
	Clock    func() time.Duration // CLOCK_BOOTTIME
	// Mesh runs over the links, and Ranks says which of them it prefers. Walled receives the NICs on which TCP passes
	// and heartbeats do not, sorted.
	Mesh   LinkMesh
	Ranks  *LinkRanks
	Walled func(nics []string)
	Log    *slog.Logger
}

// LinkMesh is the mesh, which runs over the links.
type LinkMesh interface {
	Ways() []mesh.PathStatus
	DropLink(peer ids.Node, link string)
	Suspect(peer ids.Node, link string)
	CheckSoon(peer ids.Node, link string)
	CheckBad(peer ids.Node, link string)
}

// Links collects what the kernel, the peers and the mesh say of every link of this node, and reports what is
// wrong. It is for people: the core judges links by heartbeats alone.
type Links struct {
	o LinkOptions

	// neighbours returns the addresses of a MAC from the kernel's table. Heartbeats keep the other nodes in it.
	neighbours func(mac string) []string
	// unrouted asks the kernel whether the route to a subnet is gone.
	unrouted func(subnet netip.Prefix) bool

	mu     sync.Mutex
	nics   map[string]linkmon.Event
	views  map[ids.Node]peerView
	macs   map[clash]seenAt    // other machines that used an address of this one
	taken  map[string]bool     // NICs whose address another machine has
	found  map[string]*finding // by subject
	damper *heartbeat.Damper
	narrow map[heartbeat.Path]bool
	ups    map[ids.Node]ids.Incarnation // the daemons for which the damper has counted
}

// NewLinks makes a set that knows no link yet.
func NewLinks(o LinkOptions) *Links {
	return &Links{
		o:          o,
		neighbours: netif.AddrsForMAC,
		unrouted:   netif.LacksRoute,
		nics:       map[string]linkmon.Event{},
		views:      map[ids.Node]peerView{},
		macs:       map[clash]seenAt{},
		taken:      map[string]bool{},
		found:      map[string]*finding{},
		damper:     heartbeat.NewDamper(flapMost, flapWindow),
		ups:        map[ids.Node]ids.Incarnation{},
	}
}

type peerView struct {
	at    time.Duration
	links []heartbeat.LinkView
}

// finding is what is wrong with a NIC ("node1:eth0") or a link ("node2:eth0").
type finding struct {
	reason reason.Reason
	looks  int // looks in a row that agreed; at most looksSure once it was reported
	told   bool
}

// NIC handles an event of a NIC.
func (w *Links) NIC(e linkmon.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nics[e.Interface] = e
}

// Beat handles a heartbeat that proves life.
func (w *Links) Beat(now time.Duration, b heartbeat.Beat) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.views[b.From] = peerView{now, b.Links}
}

// facts collects what is known of a link.
func (w *Links) facts(now time.Duration, l heartbeat.LinkView, silent []ids.Node, ways map[heartbeat.Path]mesh.PathStatus) heartbeat.LinkFacts {
	f := heartbeat.LinkFacts{
		Self:       w.o.Self,
		Peer:       l.Peer,
		Interface:  l.Interface,
		Port:       w.o.Port,
		Interval:   w.o.State().Config.Timing.Interval,
		Hear:       l.State,
		HearAge:    l.Age,
		TCPAge:     -1,
		PeerSilent: slices.Contains(silent, l.Peer),
	}
	f.NIC, f.Addr = w.nicFacts(now, l.Interface)
	if x, ok := ways[heartbeat.Path{Peer: l.Peer, Interface: l.Interface}]; ok {
		switch x.TCP {
		case mesh.TCPOK:
			f.TCP, f.TCPAge = heartbeat.TCPPasses, time.Since(x.OK)
		case mesh.TCPBlocked:
			f.TCP = heartbeat.TCPBlocked
		case mesh.TCPStuck:
			f.TCP = heartbeat.TCPStuck
		}
		f.Narrow = w.narrow[heartbeat.Path{Peer: l.Peer, Interface: l.Interface}]
	}
	if v := w.views[l.Peer]; v.links != nil && now-v.at < viewFresh {
		far := w.farEnd(l)
		for _, x := range v.links {
			if x.Peer == w.o.Self && x.Interface == far {
				f.There = x.State
			}
		}
	}
	return f
}

// nicFacts returns what the kernel says of a NIC, and the address that picket uses on it.
func (w *Links) nicFacts(now time.Duration, nic string) (heartbeat.NICFacts, string) {
	e, known := w.nics[nic]
	f := heartbeat.NICFacts{Known: known, Present: e.Present, Up: e.Up, Carrier: e.Carrier}
	addr := w.addrOn(nic)
	for _, p := range e.Addrs {
		// All of 127.0.0.0/8 is on lo, even if only one address is listed.
		f.HasAddr = f.HasAddr || p.Addr() == addr || addr.IsLoopback() && p.Addr().IsLoopback()
	}
	for c, at := range w.macs {
		if c.nic == nic && c.addr == addr && !c.same && at.counts(now) {
			f.Conflict = c.mac
		}
	}
	return f, addr.String()
}

// farEnd is the peer's name for the NIC at the other end of a link: the one whose address is in our subnet; ""
// if that is unknown.
func (w *Links) farEnd(l heartbeat.LinkView) string {
	s := w.o.State()
	x := s.Node(l.Peer)
	if x == nil {
		return ""
	}
	ours := w.addrOn(l.Interface)
	for _, p := range w.nics[l.Interface].Addrs {
		if !p.Contains(ours) {
			continue
		}
		for _, a := range x.Links {
			if to, err := netip.ParseAddr(a.Addr); err == nil && p.Contains(to) {
				return a.Interface
			}
		}
	}
	return ""
}

// addrOn is the address that picket uses on a NIC.
func (w *Links) addrOn(nic string) netip.Addr {
	for _, l := range w.o.Links {
		if l.Interface == nic {
			return l.Addr.Unmap()
		}
	}
	return netip.Addr{}
}

// NICs lists the NICs of this node's links.
func (w *Links) NICs() []string {
	var out []string
	for _, l := range w.o.Links {
		if !slices.Contains(out, l.Interface) {
			out = append(out, l.Interface)
		}
	}
	return out
}

// look examines every NIC and link once. A fault of a NIC is named once, not for each peer.
func (w *Links) look(now time.Duration) map[string]reason.Reason {
	b, ways := w.o.Content(), map[heartbeat.Path]mesh.PathStatus{}
	for _, x := range w.o.Mesh.Ways() {
		ways[heartbeat.Path{Peer: x.Peer, Interface: x.Link}] = x
	}
	out := map[string]reason.Reason{}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, nic := range w.NICs() {
		f := heartbeat.LinkFacts{Self: w.o.Self, Interface: nic}
		f.NIC, f.Addr = w.nicFacts(now, nic)
		if r, bad := heartbeat.DiagnoseNIC(f); bad {
			switch r.Code {
			case reason.LinkConflict:
				r = w.conflictReason(clash{nic: nic, addr: w.addrOn(nic), mac: f.NIC.Conflict})
			case reason.LinkNoNIC:
				r = plan.MissingNICReason(w.o.Self, nic, netif.Names())
			}
			out[string(w.o.Self)+":"+nic] = r
		} else if subnet, gone := w.lostRoute(now, b, ways, nic); gone {
			out[string(w.o.Self)+":"+nic] = reason.New(reason.LinkNoRoute,
				"node", string(w.o.Self), "interface", nic, "subnet", subnet.String(), "address", f.Addr)
		}
	}
	for _, l := range b.Links {
		p := heartbeat.Path{Peer: l.Peer, Interface: l.Interface}
		_, own := out[string(w.o.Self)+":"+l.Interface]
		if r, ok := heartbeat.Diagnose(w.facts(now, l, b.Silent, ways)); !ok && !own && !w.damper.IsFlapping(p) {
			out[string(l.Peer)+":"+l.Interface] = r
		}
		if w.damper.IsFlapping(p) {
			if w.allFlap(b.Links, l.Interface) {
				p.Peer = w.o.Self
			}
			out[string(p.Peer)+":"+l.Interface] = flapReason(p)
		}
	}
	w.addClashes(now, out)
	return out
}

// lostRoute reports whether a link on a NIC is faulty while the route to the NIC's own subnet is gone: somebody has removed it,
// and no cable is at fault.
func (w *Links) lostRoute(now time.Duration, b heartbeat.Beat, ways map[heartbeat.Path]mesh.PathStatus, nic string) (netip.Prefix, bool) {
	faulty := func(l heartbeat.LinkView) bool {
		_, ok := heartbeat.Diagnose(w.facts(now, l, nil, ways))
		return l.Interface == nic && !ok
	}
	for _, p := range w.nics[nic].Addrs {
		if p.Addr() == w.addrOn(nic) && !p.IsSingleIP() && !p.Addr().IsLoopback() {
			return p.Masked(), slices.ContainsFunc(b.Links, faulty) && w.unrouted(p.Masked())
		}
	}
	return netip.Prefix{}, false
}

// allFlap reports whether several links use a NIC, and all come and go: then the fault is at this end.
func (w *Links) allFlap(links []heartbeat.LinkView, nic string) bool {
	n := 0
	for _, l := range links {
		if l.Interface != nic {
			continue
		}
		if n++; !w.damper.IsFlapping(heartbeat.Path{Peer: l.Peer, Interface: nic}) {
			return false
		}
	}
	return n > 1
}

func flapReason(p heartbeat.Path) reason.Reason {
	return reason.New(reason.LinkFlaps,
		"node", string(p.Peer),
		"interface", p.Interface,
		"changes", "more than "+strconv.Itoa(flapMost),
		"window", flapWindow.String(),
	)
}

// looksNeeded is how many looks in a row must agree before a finding is reported.
func looksNeeded(c reason.Code) int {
	switch c {
	case reason.LinkUDPBlocked, reason.LinkTCPBlocked, reason.LinkMTU, reason.LinkDeaf, reason.LinkMute:
		return looksGuessed
	}
	return looksSure
}

// update stores the findings of a look, and returns what is to be reported: findings that have lasted, and the
// end of reported ones.
func (w *Links) update(is map[string]reason.Reason) []plan.Condition {
	w.mu.Lock()
	defer w.mu.Unlock()
	var news []plan.Condition
	for _, subject := range slices.Sorted(maps.Keys(is)) {
		r, f := is[subject], w.found[subject]
		if f == nil || f.reason.String() != r.String() {
			w.found[subject] = &finding{reason: r, looks: 1, told: f != nil && f.told && f.reason.Code == r.Code}
			continue
		}
		if f.looks++; f.looks >= looksNeeded(r.Code) && !f.told {
			f.told = true
			news = append(news, plan.Condition{Subject: subject, Reason: r})
		}
		if f.told {
			f.looks = min(f.looks, looksSure)
		}
	}
	for _, subject := range slices.Sorted(maps.Keys(w.found)) {
		if _, still := is[subject]; still {
			continue
		}
		f := w.found[subject]
		if f.looks--; f.told && f.looks > 0 {
			continue
		}
		delete(w.found, subject)
		// The recovery of a dead link, and of a flapping one, is reported elsewhere.
		if f.told && f.reason.Code != reason.LinkDead && f.reason.Code != reason.LinkFlaps {
			what, nic, _ := strings.Cut(subject, ":")
			news = append(news, plan.Condition{Subject: subject, Reason: reason.New(reason.LinkMended, "what", what, "interface", nic)})
		}
	}
	return news
}

// Findings lists the reported findings that still hold.
func (w *Links) Findings() []plan.Condition {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []plan.Condition
	for _, subject := range slices.Sorted(maps.Keys(w.found)) {
		if f := w.found[subject]; f.told && f.reason.Code != reason.LinkDead {
			out = append(out, plan.Condition{Subject: subject, Reason: f.reason})
		}
	}
	return out
}
