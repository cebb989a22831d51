// Package links sends and receives this node's heartbeats, and monitors its network interfaces.
package links

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/netif"
)

const (
	// faultyDiagnosisInterval is the time between rounds of link diagnosis while there is a finding, and
	// healthyDiagnosisInterval is that time while there is none.
	faultyDiagnosisInterval  = 500 * time.Millisecond
	healthyDiagnosisInterval = time.Second
	// roundsToReport is the number of consecutive rounds that must agree before a finding is reported. A
	// finding that is only inferred from which traffic passes needs roundsToReportInferred, because the links
	// recover one at a time after a cable or a node comes back.
	roundsToReport         = 2
	roundsToReportInferred = 20
	// peerViewTTL is how long a peer's view of its end of a link remains valid.
	peerViewTTL = 2 * time.Second
	// conflictTTL is how long a sighting of another machine with one of this node's addresses remains valid. It
	// covers two probes. The conflict counts only if its sightings span minConflictSpan, because the previous
	// owner still announces an address that has just moved.
	conflictTTL     = 25 * time.Second
	minConflictSpan = 2 * time.Second
	// probedConflictTTL replaces conflictTTL for a machine that answers probes, which are then sent every second.
	probedConflictTTL = 4 * time.Second
	// A link is flapping if it changes more than maxLinkChanges times within flapWindow.
	maxLinkChanges = 8
	flapWindow     = 20 * time.Second
)

// LinkOptions holds the parameters of NewLinks and NewClientNetwork.
type LinkOptions struct {
	Self  ids.Node
	Links []config.Link // from node.yaml
	Port  int
	State func() state.State
	// Content returns the content of this node's next heartbeats.
	Content func() heartbeat.Beat
	// Announce announces the virtual IPs on a NIC to the network again.
	Announce func(nic string)
	// Tell logs an event.
	Tell  func(core.Journal)
	Clock func() time.Duration // reads CLOCK_BOOTTIME
	// Mesh carries TCP traffic over the links, and Ranks tells it which links to prefer. Walled receives the
	// sorted list of NICs on which TCP passes but heartbeats do not.
	Mesh   LinkMesh
	Ranks  *LinkRanks
	Walled func(nics []string)
	Log    *slog.Logger
}

// LinkMesh is the part of the TCP mesh that Links uses to read the state of each link and to move traffic away
// from faulty links.
type LinkMesh interface {
	Ways() []mesh.PathStatus
	DropLink(peer ids.Node, link string)
	Suspect(peer ids.Node, link string)
	CheckSoon(peer ids.Node, link string)
	CheckBad(peer ids.Node, link string)
}

// Links combines what the kernel, the peers and the mesh report about each link of this node, and reports
// faults. The diagnosis is meant for operators. The core judges links by their heartbeats alone.
type Links struct {
	opts LinkOptions

	// addrsForMAC returns the IP addresses that the kernel's neighbour table has for a MAC address. Heartbeats
	// keep the other nodes in that table.
	addrsForMAC func(mac string) []string
	// lacksRoute reports whether the kernel has no route to a subnet.
	lacksRoute func(subnet netip.Prefix) bool
	// lacksRouteTo reports whether the kernel has no route from a link to an address.
	lacksRouteTo func(nic string, src, dst netip.Addr) bool
	// nextAnnouncement is the earliest time at which announceContested, its only user, announces again.
	nextAnnouncement time.Duration

	mu               sync.Mutex
	nics             map[string]linkmon.Event
	peerViews        map[ids.Node]peerView
	conflicts        map[addrConflict]sighting // other machines seen with an address of this machine
	addrTaken        map[string]bool           // NICs whose link address the kernel rejected as a duplicate
	findings         map[string]*finding       // keyed by subject
	damper           *heartbeat.Damper
	returnedOwners   map[ids.Node]returnedOwner
	mtuBlackHoles    map[heartbeat.Path]bool
	jumboNICs        map[string]bool
	peerIncarnations map[ids.Node]ids.Incarnation // the incarnation of each peer for which damper has counted changes
}

// NewLinks returns a Links that has no observations yet.
func NewLinks(o LinkOptions) *Links {
	return &Links{
		opts:             o,
		addrsForMAC:      netif.AddrsForMAC,
		lacksRoute:       netif.LacksRoute,
		lacksRouteTo:     netif.LacksRouteThrough,
		nics:             map[string]linkmon.Event{},
		peerViews:        map[ids.Node]peerView{},
		conflicts:        map[addrConflict]sighting{},
		addrTaken:        map[string]bool{},
		returnedOwners:   map[ids.Node]returnedOwner{},
		findings:         map[string]*finding{},
		damper:           heartbeat.NewDamper(maxLinkChanges, flapWindow),
		peerIncarnations: map[ids.Node]ids.Incarnation{},
	}
}

// peerView is the state of a peer's links according to its latest heartbeat.
type peerView struct {
	receivedAt time.Duration
	links      []heartbeat.LinkView
}

// finding is a diagnosed fault. Its subject is either a NIC of this node ("node1:eth0") or a link to a peer
// ("node2:eth0").
type finding struct {
	reason   reason.Reason
	rounds   int // consecutive rounds that agreed; capped at roundsToReport once reported
	reported bool
}

// LatestNICEvent returns the recorded state of a NIC, or the zero Event if there is none.
func (ls *Links) LatestNICEvent(iface string) linkmon.Event {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.nics[iface]
}

// RecordNICEvent records the latest state of a NIC.
func (ls *Links) RecordNICEvent(e linkmon.Event) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.nics[e.Interface] = e
}

// RecordHeartbeat records the link states in a peer's heartbeat. The heartbeat must be one that proves that the
// peer is alive.
func (ls *Links) RecordHeartbeat(now time.Duration, b heartbeat.Beat) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.peerViews[b.From] = peerView{now, b.Links}
}

// linkFacts collects everything that is known about one link. The caller must hold ls.mu.
func (ls *Links) linkFacts(now time.Duration, l heartbeat.LinkView, silent []ids.Node, paths map[heartbeat.Path]mesh.PathStatus) heartbeat.LinkFacts {
	f := heartbeat.LinkFacts{
		Self:       ls.opts.Self,
		Peer:       l.Peer,
		Interface:  l.Interface,
		Port:       ls.opts.Port,
		Interval:   ls.opts.State().Config.Timing.Interval,
		Hear:       l.State,
		HearAge:    l.Age,
		TCPAge:     -1,
		PeerSilent: slices.Contains(silent, l.Peer),
	}
	f.NIC, f.Addr = ls.nicFacts(now, l.Interface)
	if x, ok := paths[heartbeat.Path{Peer: l.Peer, Interface: l.Interface}]; ok {
		switch x.TCP {
		case mesh.TCPOK:
			f.TCP, f.TCPAge = heartbeat.TCPPasses, time.Since(x.OK)
		case mesh.TCPBlocked:
			f.TCP = heartbeat.TCPBlocked
		case mesh.TCPStuck:
			f.TCP = heartbeat.TCPStuck
		}
		f.Narrow = ls.mtuBlackHoles[heartbeat.Path{Peer: l.Peer, Interface: l.Interface}]
	}
	if v := ls.peerViews[l.Peer]; v.links != nil && now-v.receivedAt < peerViewTTL {
		far := ls.peerInterface(l)
		for _, x := range v.links {
			if x.Peer == ls.opts.Self && x.Interface == far && !x.IsRoutedElsewhere(l.Interface) {
				f.There = x.State
			}
		}
	}
	return f
}

// nicFacts returns the kernel's view of a NIC, and the address that picket uses on it. The caller must hold
// ls.mu.
func (ls *Links) nicFacts(now time.Duration, nic string) (heartbeat.NICFacts, string) {
	e, known := ls.nics[nic]
	f := heartbeat.NICFacts{Known: known, Present: e.Present, Up: e.Up, Carrier: e.Carrier}
	addr := ls.localAddr(nic)
	for _, p := range e.Addrs {
		// All of 127.0.0.0/8 is on lo, even if only one address is listed.
		f.HasAddr = f.HasAddr || p.Addr() == addr || addr.IsLoopback() && p.Addr().IsLoopback()
	}
	for c, at := range ls.conflicts {
		if c.nic == nic && c.addr == addr && !c.sameMAC && at.isConfirmed(now) {
			f.Conflict = c.mac
		}
	}
	return f, addr.String()
}

// peerInterface returns the peer's name for the NIC at the other end of a link, which is the NIC whose address
// is in the same subnet as this end, unless the link is routed. It returns "" if that NIC is unknown.
func (ls *Links) peerInterface(l heartbeat.LinkView) string {
	if l.RoutedTo != "" {
		return l.RoutedTo
	}
	s := ls.opts.State()
	x := s.Node(l.Peer)
	if x == nil {
		return ""
	}
	ours := ls.localAddr(l.Interface)
	for _, p := range ls.nics[l.Interface].Addrs {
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

// localAddr returns the address that picket uses on a NIC, or the zero Addr if no link uses the NIC.
func (ls *Links) localAddr(nic string) netip.Addr {
	for _, l := range ls.opts.Links {
		if l.Interface == nic {
			return l.Addr.Unmap()
		}
	}
	return netip.Addr{}
}

// NICs returns the names of the NICs that this node's links use.
func (ls *Links) NICs() []string {
	var out []string
	for _, l := range ls.opts.Links {
		if !slices.Contains(out, l.Interface) {
			out = append(out, l.Interface)
		}
	}
	return out
}

// diagnose examines every NIC and link once, and returns the faults by subject. A fault of a local NIC is
// listed once, and not for each peer.
func (ls *Links) diagnose(now time.Duration) map[string]reason.Reason {
	b, paths := ls.opts.Content(), map[heartbeat.Path]mesh.PathStatus{}
	for _, x := range ls.opts.Mesh.Ways() {
		paths[heartbeat.Path{Peer: x.Peer, Interface: x.Link}] = x
	}
	out := ls.diagnoseRecordedFacts(now, b, paths)
	ls.addRoutedFindings(b.Links, paths, out)
	return out
}

// diagnoseRecordedFacts returns the faults that can be found without waiting for the kernel's network configuration lock.
func (ls *Links) diagnoseRecordedFacts(now time.Duration, b heartbeat.Beat, paths map[heartbeat.Path]mesh.PathStatus) map[string]reason.Reason {
	out := map[string]reason.Reason{}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, nic := range ls.NICs() {
		f := heartbeat.LinkFacts{Self: ls.opts.Self, Interface: nic}
		f.NIC, f.Addr = ls.nicFacts(now, nic)
		if r, bad := heartbeat.DiagnoseNIC(f); bad {
			switch r.Code {
			case reason.LinkConflict:
				r = ls.conflictReason(addrConflict{nic: nic, addr: ls.localAddr(nic), mac: f.NIC.Conflict})
			case reason.LinkNoNIC:
				r = plan.MissingNICReason(ls.opts.Self, nic, netif.Names())
			}
			out[string(ls.opts.Self)+":"+nic] = r
		} else if subnet, lost := ls.findLostRoute(now, b, paths, nic); lost {
			out[string(ls.opts.Self)+":"+nic] = reason.New(reason.LinkNoRoute,
				"node", string(ls.opts.Self), "interface", nic, "subnet", subnet.String(), "address", f.Addr)
		}
	}
	for _, l := range b.Links {
		p := heartbeat.Path{Peer: l.Peer, Interface: l.Interface}
		_, nicAtFault := out[string(ls.opts.Self)+":"+l.Interface]
		if r, ok := heartbeat.DiagnoseLink(ls.linkFacts(now, l, b.Silent, paths)); !ok && !nicAtFault && !ls.damper.IsFlapping(p) {
			out[string(l.Peer)+":"+l.Interface] = r
		}
		if ls.damper.IsFlapping(p) {
			if ls.areAllLinksFlapping(b.Links, l.Interface) {
				p.Peer = ls.opts.Self
			}
			out[string(p.Peer)+":"+l.Interface] = flapReason(p)
		}
	}
	markLossToAllPeers(out, b.Links, ls.jumboNICs)
	ls.addConflictFindings(now, out)
	return out
}

// findLostRoute returns the subnet of a NIC, and reports whether a link in that subnet is faulty while the route
// to the subnet is missing. In that case the route has been removed, and no cable is at fault.
func (ls *Links) findLostRoute(now time.Duration, b heartbeat.Beat, paths map[heartbeat.Path]mesh.PathStatus, nic string) (netip.Prefix, bool) {
	faulty := func(l heartbeat.LinkView) bool {
		_, ok := heartbeat.DiagnoseLink(ls.linkFacts(now, l, nil, paths))
		return l.Interface == nic && l.RoutedTo == "" && !ok
	}
	for _, p := range ls.nics[nic].Addrs {
		if p.Addr() == ls.localAddr(nic) && !p.IsSingleIP() && !p.Addr().IsLoopback() {
			return p.Masked(), slices.ContainsFunc(b.Links, faulty) && ls.lacksRoute(p.Masked())
		}
	}
	return netip.Prefix{}, false
}

// areAllLinksFlapping reports whether several links use a NIC and all of them are flapping, which places the
// fault at this end.
func (ls *Links) areAllLinksFlapping(links []heartbeat.LinkView, nic string) bool {
	n := 0
	for _, l := range links {
		if l.Interface != nic {
			continue
		}
		if n++; !ls.damper.IsFlapping(heartbeat.Path{Peer: l.Peer, Interface: nic}) {
			return false
		}
	}
	return n > 1
}

func flapReason(p heartbeat.Path) reason.Reason {
	return reason.New(reason.LinkFlaps,
		"node", string(p.Peer),
		"interface", p.Interface,
		"changes", "more than "+strconv.Itoa(maxLinkChanges),
		"window", flapWindow.String(),
	)
}

// roundsToConfirm returns the number of consecutive rounds that must agree before a finding with the given code is
// reported.
func roundsToConfirm(c reason.Code) int {
	switch c {
	case reason.LinkUDPBlocked, reason.LinkTCPBlocked, reason.LinkMTU, reason.LinkDeaf, reason.LinkMute:
		return roundsToReportInferred
	}
	return roundsToReport
}

// updateFindings records the faults of one round and returns the conditions to report: findings that have now
// persisted for long enough, and recoveries from findings that were reported earlier.
func (ls *Links) updateFindings(current map[string]reason.Reason) []plan.Condition {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	var toReport []plan.Condition
	for _, subject := range slices.Sorted(maps.Keys(current)) {
		r, f := current[subject], ls.findings[subject]
		if f == nil || f.reason.String() != r.String() {
			ls.findings[subject] = &finding{reason: r, rounds: 1, reported: f != nil && f.reported && f.reason.Code == r.Code}
			continue
		}
		if f.rounds++; f.rounds >= roundsToConfirm(r.Code) && !f.reported {
			f.reported = true
			toReport = append(toReport, plan.Condition{Subject: subject, Reason: r})
		}
		if f.reported {
			f.rounds = min(f.rounds, roundsToReport)
		}
	}
	for _, subject := range slices.Sorted(maps.Keys(ls.findings)) {
		if _, still := current[subject]; still {
			continue
		}
		f := ls.findings[subject]
		if f.rounds--; f.reported && f.rounds > 0 {
			continue
		}
		delete(ls.findings, subject)
		// The recovery of a dead or flapping link is reported elsewhere.
		if f.reported && f.reason.Code != reason.LinkDead && f.reason.Code != reason.LinkFlaps {
			what, nic, _ := strings.Cut(subject, ":")
			toReport = append(toReport, plan.Condition{Subject: subject, Reason: reason.New(reason.LinkMended, "what", what, "interface", nic)})
		}
	}
	return toReport
}

// Findings returns the reported findings that still apply. It omits dead links, which the failure detector
// reports.
func (ls *Links) Findings() []plan.Condition {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	var out []plan.Condition
	for _, subject := range slices.Sorted(maps.Keys(ls.findings)) {
		if f := ls.findings[subject]; f.reported && f.reason.Code != reason.LinkDead {
			out = append(out, plan.Condition{Subject: subject, Reason: f.reason})
		}
	}
	return out
}
