package heartbeat

import (
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NICFacts is what the kernel says of one local NIC that carries a link.
type NICFacts struct {
	// Known is false until the kernel was asked; then nothing is concluded from the rest.
	Known                bool
	Present, Up, Carrier bool
	// HasAddr says that the link's address is on the NIC now.
	HasAddr bool
	// Conflict is the MAC of another machine that lately used the link's address; "": none.
	Conflict string
}

// What TCP does on a link, for LinkFacts.
const (
	TCPPasses  = "ok"      // requests of several segments pass both ways
	TCPBlocked = "blocked" // connections do not come about
	TCPStuck   = "stuck"   // they come about, and what is sent over them is lost
)

// maxBeatDelay is by how much a beat may come later than its interval.
const maxBeatDelay = 400 * time.Millisecond

// LinkFacts is everything that one node knows of one of its links to a peer.
type LinkFacts struct {
	Self, Peer ids.Node
	Interface  string
	Addr       string // the link's own address
	Port       int
	Interval   time.Duration // between two beats
	NIC        NICFacts
	// Hear is what this node hears of the peer on the link, and HearAge the time since it last did; below zero: never.
	Hear    LinkState
	HearAge time.Duration
	// There is what the peer reports to hear of this node on the other end of the link; "": the peer has not said so
	// lately.
	There LinkState
	// TCP is TCPPasses, TCPBlocked, TCPStuck or "" for not known; TCPAge is the time since a request
	// last passed; below zero: never.
	TCP    string
	TCPAge time.Duration
	// Narrow says that frames as long as the NIC sends vanish on the way to the peer. Picket's own are shorter.
	Narrow bool
	// PeerSilent says that the peer is heard on no link: then the node is to be reported, not its cables.
	PeerSilent bool
}

// DiagnoseNIC says in one sentence what is wrong with a NIC of this node, whoever is at the far end.
func DiagnoseNIC(f LinkFacts) (reason.Reason, bool) {
	node, nic := string(f.Self), f.Interface
	switch {
	case !f.NIC.Known:
		return reason.Reason{}, false
	case !f.NIC.Present:
		return reason.New(reason.LinkNoNIC, "node", node, "interface", nic), true
	case !f.NIC.Up:
		return reason.New(reason.LinkDown, "node", node, "interface", nic), true
	case !f.NIC.Carrier:
		return reason.New(reason.LinkNoCarrier, "node", node, "interface", nic), true
	case !f.NIC.HasAddr:
		return reason.New(reason.LinkNoAddress, "node", node, "interface", nic, "address", f.Addr), true
	case f.NIC.Conflict != "":
		return reason.New(reason.LinkConflict, "node", node, "interface", nic, "address", f.Addr, "mac", f.NIC.Conflict), true
	}
	return reason.Reason{}, false
}

// Diagnose says in one sentence what is wrong with a link to a peer: in which direction, and in which
// layer. ok is true while nothing is; a link that is only late, and one to a node that is gone
// altogether, have nothing wrong. What is wrong with the NIC is for DiagnoseNIC to say.
func Diagnose(f LinkFacts) (r reason.Reason, ok bool) {
	args := []string{"self", string(f.Self), "node", string(f.Peer), "interface", f.Interface}
	argsWithPort := append(args[:len(args):len(args)], "port", strconv.Itoa(f.Port))
	switch f.Hear {
	case LinkDead:
		// A request that has passed well after the last beat proves both directions of the wire. One that came before the
		// next beat was due may be the last thing that a daemon did before it hung.
		tcpOutlivedBeats := f.TCP == TCPPasses && f.TCPAge >= 0 && (f.HearAge < 0 || f.TCPAge+f.Interval+maxBeatDelay < f.HearAge)
		switch {
		case tcpOutlivedBeats:
			return reason.New(reason.LinkUDPBlocked, argsWithPort...), false
		case f.PeerSilent:
			return reason.Reason{}, true
		case f.There == LinkUp:
			return reason.New(reason.LinkDeaf, args...), false
		}
		return reason.New(reason.LinkDead, "node", string(f.Peer), "interface", f.Interface), false
	case LinkUp:
		switch {
		case f.There == LinkDead && f.TCP == TCPPasses:
			return reason.New(reason.LinkUDPBlocked, argsWithPort...), false
		case f.There == LinkDead:
			return reason.New(reason.LinkMute, args...), false
		case f.TCP == TCPStuck, f.Narrow:
			return reason.New(reason.LinkMTU, args...), false
		case f.TCP == TCPBlocked:
			return reason.New(reason.LinkTCPBlocked, argsWithPort...), false
		}
	}
	return reason.Reason{}, true
}

// Damper holds back reports of a link that comes and goes: many changes are one report. The zero Damper is not usable;
// see NewDamper. It is not safe for concurrent use.
type Damper struct {
	maxChanges int
	window     time.Duration
	changes    map[Path][]time.Duration // the newest changes, at most most+1 of them
	flapping   map[Path]bool
}

// NewDamper lets most changes of a link within window pass, and calls a link with more of them
// flapping until it has been quiet for window.
func NewDamper(maxChanges int, window time.Duration) *Damper {
	return &Damper{maxChanges: maxChanges, window: window, changes: map[Path][]time.Duration{}, flapping: map[Path]bool{}}
}

// RecordChange takes in one change of a link. tell says whether it is to be told; began, that the link is
// flapping from now on, which is the last thing to tell of it.
func (d *Damper) RecordChange(now time.Duration, p Path) (report, startedFlapping bool) {
	if len(d.changes) >= MaxPaths && d.changes[p] == nil {
		return true, false
	}
	list := d.changes[p]
	for len(list) > 0 && now-list[0] > d.window {
		list = list[1:]
	}
	if list = append(list, now); len(list) > d.maxChanges+1 {
		list = list[1:]
	}
	d.changes[p] = list
	if d.flapping[p] {
		return false, false
	}
	d.flapping[p] = len(list) > d.maxChanges
	return !d.flapping[p], d.flapping[p]
}

// Forget drops what is known of a peer's links: its daemon has started anew, and what that does to
// a link is no fault of the cable.
func (d *Damper) Forget(peer ids.Node) {
	for p := range d.changes {
		if p.Peer == peer {
			delete(d.changes, p)
			delete(d.flapping, p)
		}
	}
}

// PopSettled returns the links that flapped and have been quiet for the window, sorted: what they are now
// is news again.
func (d *Damper) PopSettled(now time.Duration) []Path {
	var out []Path
	for p, list := range d.changes {
		if now-list[len(list)-1] <= d.window {
			continue
		}
		if d.flapping[p] {
			out = append(out, p)
		}
		delete(d.flapping, p)
		delete(d.changes, p)
	}
	slices.SortFunc(out, Path.Compare)
	return out
}

// IsFlapping reports whether a link is flapping.
func (d *Damper) IsFlapping(p Path) bool { return d.flapping[p] }
