package links

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// This file wins clients back from a former owner of a virtual IP. The decision rests on the Raft log and not on an observed address
// conflict, because the former owner sees that conflict too, and would attract all clients if it responded.

// A returnedOwner is a former owner that has become reachable again. If its clock has not counted a pause, it still has the virtual IPs.
// It then replies to the requests that clients have sent in the meantime, and this node cannot see those unicast replies.
type returnedOwner struct {
	nics  []string
	until time.Duration // when its kernel has removed the addresses
}

// contestedNICs returns the interfaces of the virtual IPs that self owns and that peer has not reported as stopped. It also returns the
// longest lifetime of those addresses.
func contestedNICs(s *state.State, self, peer ids.Node) (nics []string, lifetime time.Duration) {
	unfinished := state.IndexUnfinishedStops(s.FormerOwners, peer)
	for _, gc := range s.Config.Groups {
		if unfinished.Blocking(gc.Name, gc.Resources) == nil {
			continue
		}
		if g := s.Group(gc.Name); g == nil || g.Owner.Node != self {
			continue
		}
		for _, r := range gc.Resources {
			if r.AnnouncedWithARP() {
				nics, lifetime = append(nics, r.IP.Interface), max(lifetime, r.IP.Lifetime)
			}
		}
	}
	return nics, lifetime
}

// recordReturn records that a link to peer has come up.
func (ls *Links) recordReturn(peer ids.Node) {
	const removalDelay = 2 * time.Second // The kernel checks lifetimes only about once per second.
	s := ls.opts.State()
	if nics, lifetime := contestedNICs(&s, ls.opts.Self, peer); len(nics) > 0 {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		ls.returnedOwners[peer] = returnedOwner{nics, ls.opts.Clock() + lifetime + removalDelay}
	}
}

// announceContested announces the virtual IPs while a returned owner may have them, and once afterward.
func (ls *Links) announceContested(now time.Duration) {
	if now < ls.nextAnnouncement {
		return
	}
	s := ls.opts.State()
	var nics []string
	ls.mu.Lock()
	for peer, r := range ls.returnedOwners {
		nics = append(nics, r.nics...)
		if still, _ := contestedNICs(&s, ls.opts.Self, peer); len(still) == 0 || now >= r.until {
			delete(ls.returnedOwners, peer)
		}
	}
	ls.mu.Unlock()
	slices.Sort(nics)
	for _, nic := range slices.Compact(nics) {
		ls.opts.Announce(nic)
		ls.nextAnnouncement = now + announcementSpacing(&s.Config)
	}
}

// announcementSpacing returns the minimum time between two rounds of announcements. A round covers every address of a NIC, and
// switches limit the rate of such broadcasts.
func announcementSpacing(c *state.Config) (d time.Duration) {
	for _, gc := range c.Groups {
		for _, r := range gc.Resources {
			if r.AnnouncedWithARP() {
				d += 10 * time.Millisecond
			}
		}
	}
	return d
}
