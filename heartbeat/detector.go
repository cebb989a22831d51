package heartbeat

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Detector tracks the state of every link of one node. All times passed to it are readings of a single
// monotonic clock with an arbitrary origin. It is not safe for concurrent use.
//
// Only an accepted heartbeat brings a link up. A link becomes late and then dead when heartbeats stop arriving,
// and becomes dead immediately when its NIC loses carrier.
type Detector struct {
	cfg Config
	// startedAt is the time from which the silence of peers that never sent a heartbeat is measured. Stalls of
	// the observer move it forward.
	startedAt       time.Duration
	discountedUntil time.Duration // discountedUntil is the end of the latest stall that has been discounted.
	// lastGraceAt is when DiscountStall last gave the peers time for their queued heartbeats to be read.
	lastGraceAt time.Duration
	// stalledSinceGrace is the time that has been discounted since lastGraceAt.
	stalledSinceGrace time.Duration
	links             []*linkRecord   // sorted by path
	peers             []*peerStatus   // sorted by name
	downNICs          []downNIC       // interfaces without carrier, sorted by name
	routedTo          map[Path]string // see SetRouted
}

// linkRecord is the detector's state for one link.
type linkRecord struct {
	Path
	state       LinkState     // as of the last event; stateAt adds the silence since then
	reported    LinkState     // state that Tick last reported
	silentSince time.Duration // lastBeatAt, moved forward by the observer's stalls
	lastBeatAt  time.Duration // valid only if hasBeat is set
	hasBeat     bool
	prevState   LinkState     // state before silence last changed it
	degradedAt  time.Duration // when silence last changed the state
	canRevert   bool          // prevState and degradedAt are valid
}

// peerStatus is the detector's state for one peer, across all of its links.
type peerStatus struct {
	name        ids.Node
	hasBeat     bool
	lastBeatAt  time.Duration
	silentSince time.Duration // lastBeatAt, moved forward by the observer's stalls
	lastBeat    Beat
}

// downNIC is a local interface that has no carrier.
type downNIC struct {
	name  string
	since time.Duration
}

// NewDetector returns a Detector for the given paths. Links start in LinkLate, because no heartbeat has arrived
// yet, and silence does not make any of them dead before cfg.Dead has elapsed.
func NewDetector(cfg Config, now time.Duration, paths []Path) *Detector {
	d := &Detector{cfg: cfg, startedAt: now, discountedUntil: now, lastGraceAt: now - cfg.Dead}
	d.SetPaths(now, paths)
	return d
}

// SetConfig replaces the timing configuration.
func (d *Detector) SetConfig(cfg Config) { d.cfg = cfg }

// SetPaths replaces the set of monitored links. Links that remain keep their state. A new link starts in
// LinkLate, or in LinkDead if its NIC has no carrier. Duplicate paths and paths beyond MaxPaths are ignored.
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
				l.state, l.reported = LinkDead, LinkDead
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

// SetRouted records which paths cross a router, each with the name of the peer's NIC, for LinkView.RoutedTo.
func (d *Detector) SetRouted(peerNICs map[Path]string) { d.routedTo = peerNICs }

// RecordBeat records a heartbeat that arrived on the local interface iface, and reports whether it arrived on a
// monitored link. The caller must pass only heartbeats that a ReplayFilter has accepted, because no other
// packet shows that its sender is alive.
func (d *Detector) RecordBeat(now time.Duration, iface string, b Beat) bool {
	return d.RecordQueuedBeat(now, now, iface, b)
}

// RecordQueuedBeat is like RecordBeat for a heartbeat that has waited since arrivedAt. Only the age of the link, which other nodes
// read, includes the wait. Silence is measured from now, because later heartbeats may be waiting too.
func (d *Detector) RecordQueuedBeat(now, arrivedAt time.Duration, iface string, b Beat) bool {
	l := d.findLink(Path{Peer: b.From, Interface: iface})
	p := d.findPeer(b.From)
	if l == nil || p == nil {
		return false
	}
	l.hasBeat, l.lastBeatAt, l.silentSince = true, max(arrivedAt, l.lastBeatAt), max(now, l.silentSince)
	if !d.isCarrierStillDown(now, iface) {
		l.state, l.canRevert = LinkUp, false
	}
	newer := !p.hasBeat || p.lastBeat.Session != b.Session || p.lastBeat.Boot != b.Boot || b.Seq > p.lastBeat.Seq
	if newer {
		p.lastBeat = b
	}
	p.hasBeat, p.lastBeatAt, p.silentSince = true, max(now, p.lastBeatAt), max(now, p.silentSince)
	return true
}

// SetCarrier records that a NIC has lost or regained carrier. A loss makes all links of the NIC dead
// immediately. When the carrier returns, each link stays dead until a heartbeat arrives on it.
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
			l.state, l.canRevert = LinkDead, false
		}
	}
}

// DiscountStall records that the observer itself did not run for the given duration, ending at now. The
// observer could not read heartbeats during the stall, so that time does not count as silence of any peer, and
// state changes that Tick derived from it are reverted.
//
// Packets that are queued in the sockets take a moment to be read. At most once per Config.Dead, DiscountStall
// therefore also ensures that every peer has at least half an interval left before it counts as dead.
//
// A peer that was dead before the stall gets at most one interval, and at most a quarter of the time for which the
// observer has run since the previous grace. Its silence therefore keeps growing however often the observer stalls,
// which matters to a caller that waits for longer than Dead.
//
// Call DiscountStall before Tick whenever the caller's loop has run late. Overlapping reports of the same stall
// count once, and a duration of zero or less has no effect.
func (d *Detector) DiscountStall(now, stall time.Duration) {
	discount := now - max(now-stall, d.discountedUntil)
	if stall <= 0 || discount <= 0 {
		return
	}
	d.discountedUntil = now
	grantGrace := now-d.lastGraceAt >= d.cfg.Dead
	d.stalledSinceGrace += discount
	deadPeerGrace := min(d.cfg.Interval, (now-d.lastGraceAt-d.stalledSinceGrace)/4)
	if grantGrace {
		d.lastGraceAt, d.stalledSinceGrace = now, 0
	}
	shift := func(base *time.Duration) {
		b := *base + discount
		if grantGrace {
			graced := now - d.cfg.Dead + d.cfg.Interval/2
			if now-b > d.cfg.Dead {
				graced = min(graced, b+deadPeerGrace)
			}
			b = max(b, graced)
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

// Tick returns the link state changes since the previous call, sorted by peer and interface. It omits a link
// that changed state and changed back between the two calls.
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

// NextDeadline returns the earliest time after now at which continued silence may change the state of a link or
// peer. It returns now if there is no such time.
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

// Peer returns the current view of one peer. A peer without any path has a Total of 0 and is silent.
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
		// A carrier loss just after startup must not make a peer that has not yet sent a heartbeat silent
		// before Dead has elapsed.
		v.Silent = v.Silent && now-d.startedAt > d.cfg.Dead
		return v
	}
	v.Ever, v.Age, v.Quiet, v.Beat = true, max(now-p.lastBeatAt, 0), max(now-p.silentSince, 0), p.lastBeat
	return v
}

// Peers returns the views of all peers that have a path, sorted by name.
func (d *Detector) Peers(now time.Duration) []PeerView {
	out := make([]PeerView, 0, len(d.peers))
	for _, p := range d.peers {
		out = append(out, d.Peer(now, p.name))
	}
	return out
}

// Links returns the views of all links, sorted by peer and interface.
func (d *Detector) Links(now time.Duration) []LinkView {
	out := make([]LinkView, 0, len(d.links))
	for _, l := range d.links {
		out = append(out, LinkView{Peer: l.Peer, Interface: l.Interface, State: d.stateAt(now, l), Age: l.age(now), RoutedTo: d.routedTo[l.Path]})
	}
	return out
}

// stateAt returns the state of l, taking into account its silence up to now.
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

// age returns the time since the link's last heartbeat, or -1 if there has been none.
func (l *linkRecord) age(now time.Duration) time.Duration {
	if !l.hasBeat {
		return -1
	}
	return max(now-l.lastBeatAt, 0)
}

// isCarrierStillDown is called when a heartbeat arrives on iface, and reports whether the NIC should still be
// treated as having no carrier. Within Warn of the carrier loss, the heartbeat may merely have been queued in
// the socket. After that, the notification of the carrier's return must have been lost, so isCarrierStillDown
// marks the carrier as up.
func (d *Detector) isCarrierStillDown(now time.Duration, iface string) bool {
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
