package mesh

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// ackWithin is how long a kernel may take to acknowledge what arrived: Linux delays that by 40 ms on a local network (TCP_DELACK_MIN,
// include/net/tcp.h), and a virtual machine may have to wait for a processor.
const ackWithin = 60 * time.Millisecond

// Suspect tries the link to peer last for the next second, and closes its connections, so that whoever used one dials again over
// another link, if the wire swallows what is sent on them. Called by a user of the mesh that saw another link answer while this one was
// silent: that is known long before heartbeats call the link dead.
//
// A peer that is short of processors answers late on every link, and closing its connections would give it handshakes to do on top.
// Its kernel tells the two apart: it acknowledges what arrives whatever its programs do. Suspect does not wait for that.
func (m *Mesh) Suspect(peer ids.Node, link string) {
	now, on := time.Now(), path{peer: peer, link: link}
	m.mu.Lock()
	for _, p := range m.pathsLocked(peer) {
		if p.link == link {
			m.suspect[p] = now.Add(suspectFor)
		}
	}
	asked := m.hearing[on]
	m.hearing[on] = true
	m.mu.Unlock()
	if asked {
		return
	}
	m.spawn(func() {
		swallowed := m.swallows(on)
		m.mu.Lock()
		delete(m.hearing, on)
		m.mu.Unlock()
		if swallowed {
			m.DropLink(peer, link)
		}
	})
}

// swallows reports whether a connection over the link has had something on its way for ackWithin of which the peer's kernel acknowledged
// no byte.
func (m *Mesh) swallows(on path) bool {
	before := m.unacked(on)
	if len(before) == 0 {
		return false
	}
	timer := time.NewTimer(ackWithin)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-m.ctx.Done():
		return false
	}
	after := m.unacked(on)
	maps.DeleteFunc(after, func(c socket, acked uint64) bool { was, ok := before[c]; return !ok || was != acked })
	return len(after) > 0
}

// unacked returns the connections over a link on which something is on its way, each with the number of bytes that were acknowledged so far.
func (m *Mesh) unacked(on path) map[socket]uint64 {
	m.mu.Lock()
	var list []socket
	for c := range m.conns {
		if c.peer == on.peer && c.link == on.link {
			list = append(list, c.raw)
		}
	}
	for c, p := range m.shaking {
		if p == on {
			list = append(list, c)
		}
	}
	m.mu.Unlock()
	out := map[socket]uint64{}
	for _, c := range list {
		if i, err := c.TCPInfo(); err == nil && i.Unacked > 0 { // an error: it was closed just now
			out[c] = i.Bytes_acked
		}
	}
	return out
}

// shakes notes a connection whose handshake begins, shaken that it ended.
func (m *Mesh) shakes(c socket, on path) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.shaking[c] = on
}

func (m *Mesh) shaken(c socket) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.shaking, c)
}

// shakesWell reports whether a handshake that this node began over a path goes on, and the peer's kernel has everything that was sent for it
// or acknowledged something just now.
func (m *Mesh) shakesWell(on path) bool {
	m.mu.Lock()
	var list []socket
	for c, p := range m.shaking {
		if p.peer == on.peer && p.link == on.link {
			list = append(list, c)
		}
	}
	m.mu.Unlock()
	return slices.ContainsFunc(list, func(c socket) bool {
		i, err := c.TCPInfo()
		return err == nil && (i.Unacked == 0 || time.Duration(i.Last_ack_recv)*time.Millisecond < 2*ackWithin)
	})
}
