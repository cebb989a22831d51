package heartbeat

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Damper suppresses reports about a flapping link, so that many state changes produce a single report. Use
// NewDamper to create one. It is not safe for concurrent use.
type Damper struct {
	maxChanges int
	window     time.Duration
	changes    map[Path][]time.Duration // times of the latest maxChanges+1 changes
	flapping   map[Path]bool
}

// NewDamper returns a Damper that allows maxChanges state changes per link within window. A link with more
// changes is flapping until it has been stable for window.
func NewDamper(maxChanges int, window time.Duration) *Damper {
	return &Damper{maxChanges: maxChanges, window: window, changes: map[Path][]time.Duration{}, flapping: map[Path]bool{}}
}

// RecordChange records a state change of link p, and returns whether the caller should report it. If this
// change makes the link count as flapping, startedFlapping is true, and the caller should report that instead.
// Further changes are suppressed until the link has settled.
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

// Forget discards the history of a peer's links. Call it when the peer's daemon has restarted, because the
// state changes that a restart causes do not indicate a faulty link.
func (d *Damper) Forget(peer ids.Node) {
	for p := range d.changes {
		if p.Peer == peer {
			delete(d.changes, p)
			delete(d.flapping, p)
		}
	}
}

// PopSettled discards the history of all links that have been stable for the window, and returns those that
// were flapping, in sorted order. The caller should report their current state.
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

// IsFlapping reports whether link p is flapping.
func (d *Damper) IsFlapping(p Path) bool { return d.flapping[p] }
