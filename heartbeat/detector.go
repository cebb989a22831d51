package heartbeat

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Detector follows every link of one node. All times it is given are readings of one monotonic
// clock whose zero is arbitrary. It is not safe for concurrent use.
//
// A link becomes up by an accepted beat and by nothing else; it becomes late and dead by silence
// or, at once, by the loss of the NIC's carrier.
type Detector struct {
	cfg             Config
	startedAt       time.Duration // silence of strangers counts from here
	discountedUntil time.Duration // up to here the observer's own lateness is counted
	lastGraceAt     time.Duration // when lateness last left every peer time to be read
	links           []*linkRecord // sorted by path
	peers           []*peerStatus // sorted by name
	downNICs        []downNIC     // interfaces without carrier, sorted by name
}

type linkRecord struct {
	Path
	state       LinkState     // as of the last event; silence since then is added on reading
	reported    LinkState     // as last told by Tick
	silentSince time.Duration // silence counts from here: the last beat, moved by the own lateness since
	lastBeatAt  time.Duration // the last beat
	hasBeat     bool
	prevState   LinkState     // the state before silence last changed it
	degradedAt  time.Duration // when silence last changed it
	canRevert   bool          // was and fell are set
	noCarrier   bool          // dead because of the carrier, whatever was heard
}

type peerStatus struct {
	name        ids.Node
	hasBeat     bool
	lastBeatAt  time.Duration
	silentSince time.Duration // as in link
	lastBeat    Beat
}

type downNIC struct {
	name  string
	since time.Duration
}

// NewDetector returns a detector of the given paths. Links begin as late: nothing was heard yet,
// and nothing is dead before cfg.Dead has passed.
func NewDetector(cfg Config, now time.Duration, paths []Path) *Detector {
	d := &Detector{cfg: cfg, startedAt: now, discountedUntil: now, lastGraceAt: now - cfg.Dead}
	d.SetPaths(now, paths)
	return d
}

// SetConfig replaces the timings.
func (d *Detector) SetConfig(cfg Config) { d.cfg = cfg }

// SetPaths replaces the set of links. What is known of a link that stays is kept; a new link
// begins as late, or as dead if its NIC has no carrier. Duplicates are dropped and at most
// MaxPaths are watched.
func (d *Detector) SetPaths(now time.Duration, paths []Path) {
	paths = slices.Clone(paths)
	slices.SortFunc(paths, Path.Compare)
	paths = slices.Compact(paths)
	paths = paths[:min(len(paths), MaxPaths)]
	links := make([]*linkRecord, 0, len(paths))
	var peers []*peerStatus
	for _, p := range paths {
		l := d.findLink(p)
		if l == nil {
			l = &linkRecord{Path: p, state: LinkLate, reported: LinkLate, silentSince: now}
			if d.findDownNIC(p.Interface) != nil {
				l.state, l.reported, l.noCarrier = LinkDead, LinkDead, true
			}
		}
		links = append(links, l)
		if len(peers) > 0 && peers[len(peers)-1].name == p.Peer {
			continue
		}
		known := d.findPeer(p.Peer)
		if known == nil {
			known = &peerStatus{name: p.Peer}
		}
		peers = append(peers, known)
	}
	d.links, d.peers = links, peers
}

// RecordBeat takes in a beat that came in on the local interface iface and that a Judge accepted: nothing else may change
// what is believed alive. It reports whether the beat came over a link that is watched.
func (d *Detector) RecordBeat(now time.Duration, iface string, b Beat) bool {
	l := d.findLink(Path{Peer: b.From, Interface: iface})
	p := d.findPeer(b.From)
	if l == nil || p == nil {
		return false
	}
	l.hasBeat, l.lastBeatAt, l.silentSince = true, max(now, l.lastBeatAt), max(now, l.silentSince)
	if !d.confirmCarrierDown(now, iface) {
		l.state, l.noCarrier, l.canRevert = LinkUp, false, false
	}
	newer := !p.hasBeat || p.lastBeat.Session != b.Session || p.lastBeat.Boot != b.Boot || b.Seq > p.lastBeat.Seq
	if newer {
		p.lastBeat = b
	}
	p.hasBeat, p.lastBeatAt, p.silentSince = true, max(now, p.lastBeatAt), max(now, p.silentSince)
	return true
}

// SetCarrier tells that a NIC lost or regained its carrier. Loss kills the NIC's links at once;
// return alone revives nothing: they wait for a beat.
func (d *Detector) SetCarrier(now time.Duration, iface string, up bool) {
	i, found := slices.BinarySearchFunc(d.downNICs, iface, func(n downNIC, s string) int {
		return cmp.Compare(n.name, s)
	})
	switch {
	case up && found:
		d.downNICs = slices.Delete(d.downNICs, i, i+1)
	case !up && !found && len(d.downNICs) < MaxPaths:
		d.downNICs = slices.Insert(d.downNICs, i, downNIC{name: iface, since: now})
	}
	if up {
		return
	}
	for _, l := range d.links {
		if l.Interface == iface {
			l.state, l.noCarrier, l.canRevert = LinkDead, true, false
		}
	}
}

// DiscountStall tells that the observer itself ran late by the given time. It heard nothing while it did not run, so that time
// counts as nobody's silence, and what was concluded from it is taken back. Packets that wait in the sockets need a
// moment to be read: once per Dead, every peer has half an interval left at least. Two reports of one pause count once.
// Call it before Tick whenever the caller's own loop did not run when it should have. Times of zero or less change
// nothing.
func (d *Detector) DiscountStall(now, stall time.Duration) {
	discount := now - max(now-stall, d.discountedUntil)
	if stall <= 0 || discount <= 0 {
		return
	}
	d.discountedUntil = now
	grantGrace := now-d.lastGraceAt >= d.cfg.Dead
	if grantGrace {
		d.lastGraceAt = now
	}
	shift := func(base *time.Duration) {
		b := *base + discount
		if grantGrace {
			b = max(b, now-d.cfg.Dead+d.cfg.Interval/2)
		}
		*base = max(*base, min(b, now))
	}
	shift(&d.startedAt)
	for _, p := range d.peers {
		shift(&p.silentSince)
	}
	for _, l := range d.links {
		shift(&l.silentSince)
		if l.canRevert && l.degradedAt >= now-stall {
			l.state, l.canRevert = l.prevState, false
		}
	}
}

// Tick returns the transitions since the last call, sorted by peer and interface. A link that
// changed and changed back in between is not among them.
func (d *Detector) Tick(now time.Duration) []Change {
	var out []Change
	for _, l := range d.links {
		if s := d.stateAt(now, l); s != l.state {
			l.prevState, l.degradedAt, l.canRevert = l.state, now, true
			l.state = s
		}
		if l.state == l.reported {
			continue
		}
		out = append(out, Change{Path: l.Path, From: l.reported, To: l.state, Age: l.age(now)})
		l.reported = l.state
	}
	return out
}

// NextDeadline is the earliest time after now at which silence alone changes the state of a link or a peer; now if none does.
func (d *Detector) NextDeadline(now time.Duration) time.Duration {
	next := now
	consider := func(base, silence time.Duration) {
		if at := base + silence + 1; at > now && (next == now || at < next) {
			next = at
		}
	}
	consider(d.startedAt, d.cfg.Dead)
	for _, l := range d.links {
		if l.state != LinkDead {
			consider(l.silentSince, d.cfg.Warn)
			consider(l.silentSince, d.cfg.Dead)
		}
	}
	return next
}

// Peer returns what is known of one peer. A peer without any path has Total 0 and is silent.
func (d *Detector) Peer(now time.Duration, name ids.Node) PeerView {
	v := PeerView{Peer: name, Age: -1, Quiet: -1, Silent: true}
	for _, l := range d.links {
		if l.Peer != name {
			continue
		}
		v.Total++
		switch d.stateAt(now, l) {
		case LinkUp:
			v.Up++
			v.Silent = false
		case LinkLate:
			v.Silent = false
		}
	}
	p := d.findPeer(name)
	if p == nil || !p.hasBeat {
		// Carrier loss right after the start must not make a stranger lost before Dead.
		v.Silent = v.Silent && now-d.startedAt > d.cfg.Dead
		return v
	}
	v.Ever, v.Age, v.Quiet, v.Beat = true, max(now-p.lastBeatAt, 0), max(now-p.silentSince, 0), p.lastBeat
	return v
}

// Peers returns the view of every peer that has a path, sorted by name.
func (d *Detector) Peers(now time.Duration) []PeerView {
	out := make([]PeerView, 0, len(d.peers))
	for _, p := range d.peers {
		out = append(out, d.Peer(now, p.name))
	}
	return out
}

// Links returns the view of every link, sorted by peer and interface.
func (d *Detector) Links(now time.Duration) []LinkView {
	out := make([]LinkView, 0, len(d.links))
	for _, l := range d.links {
		out = append(out, LinkView{Peer: l.Peer, Interface: l.Interface, State: d.stateAt(now, l), Age: l.age(now)})
	}
	return out
}

// stateAt is the state of a link with the silence up to now counted in.
func (d *Detector) stateAt(now time.Duration, l *linkRecord) LinkState {
	if l.state == LinkDead {
		return LinkDead
	}
	switch silence := now - l.silentSince; {
	case silence > d.cfg.Dead:
		return LinkDead
	case silence > d.cfg.Warn:
		return LinkLate
	}
	return l.state
}

func (l *linkRecord) age(now time.Duration) time.Duration {
	if !l.hasBeat {
		return -1
	}
	return max(now-l.lastBeatAt, 0)
}

// confirmCarrierDown reports whether a beat from a NIC without carrier had only waited in the socket's buffer. Beyond Warn it
// cannot have: then the news of the carrier's return was lost.
func (d *Detector) confirmCarrierDown(now time.Duration, iface string) bool {
	n := d.findDownNIC(iface)
	if n == nil {
		return false
	}
	if now-n.since <= d.cfg.Warn {
		return true
	}
	d.SetCarrier(now, iface, true)
	return false
}

func (d *Detector) findDownNIC(iface string) *downNIC {
	i, found := slices.BinarySearchFunc(d.downNICs, iface, func(n downNIC, s string) int {
		return cmp.Compare(n.name, s)
	})
	if !found {
		return nil
	}
	return &d.downNICs[i]
}

func (d *Detector) findLink(p Path) *linkRecord {
	i, found := slices.BinarySearchFunc(d.links, p, func(l *linkRecord, p Path) int { return l.Path.Compare(p) })
	if !found {
		return nil
	}
	return d.links[i]
}

func (d *Detector) findPeer(name ids.Node) *peerStatus {
	i, found := slices.BinarySearchFunc(d.peers, name, func(p *peerStatus, n ids.Node) int {
		return cmp.Compare(p.name, n)
	})
	if !found {
		return nil
	}
	return d.peers[i]
}
