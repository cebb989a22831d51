package mesh

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// ackTimeout is how long a kernel may take to acknowledge what arrived: Linux delays that by 40 ms on a local network (TCP_DELACK_MIN,
// include/net/tcp.h), and a virtual machine may have to wait for a processor.
const ackTimeout = 60 * time.Millisecond

// Suspect tries the link to peer last for the next second, and closes its connections, so that whoever used one dials again over
// another link, if the wire swallows what is sent on them. Called by a user of the mesh that saw another link answer while this one was
// silent: that is known long before heartbeats call the link dead.
//
// A peer that is short of processors answers late on every link, and closing its connections would give it handshakes to do on top.
// Its kernel tells the two apart: it acknowledges what arrives whatever its programs do. Suspect does not wait for that.
func (m *Mesh) Suspect(peer ids.Node, link string) {
	now, target := time.Now(), path{peer: peer, link: link}
	m.mu.Lock()
	for _, p := range m.pathsLocked(peer) {
		if p.link == link {
			m.suspectUntil[p] = now.Add(suspectDuration)
		}
	}
	alreadyInvestigating := m.investigating[target]
	m.investigating[target] = true
	m.mu.Unlock()
	if alreadyInvestigating {
		return
	}
	m.spawn(func() {
		blackholed := m.isBlackholed(target)
		m.mu.Lock()
		delete(m.investigating, target)
		m.mu.Unlock()
		if blackholed {
			m.DropLink(peer, link)
		}
	})
}

// isBlackholed reports whether a connection over the link has had something on its way for ackTimeout of which the peer's kernel acknowledged
// no byte.
func (m *Mesh) isBlackholed(target path) bool {
	before := m.socketsWithUnackedData(target)
	if len(before) == 0 {
		return false
	}
	timer := time.NewTimer(ackTimeout)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-m.ctx.Done():
		return false
	}
	after := m.socketsWithUnackedData(target)
	maps.DeleteFunc(after, func(c socket, acked uint64) bool { was, ok := before[c]; return !ok || was != acked })
	return len(after) > 0
}

// socketsWithUnackedData returns the connections over a link on which something is on its way, each with the number of bytes that were acknowledged so far.
func (m *Mesh) socketsWithUnackedData(target path) map[socket]uint64 {
	m.mu.Lock()
	var list []socket
	for c := range m.conns {
		if c.peer == target.peer && c.link == target.link {
			list = append(list, c.raw)
		}
	}
	for c, p := range m.handshakes {
		if p == target {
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

// trackHandshake notes a connection whose handshake begins, shaken that it ended.
func (m *Mesh) trackHandshake(c socket, target path) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.handshakes[c] = target
}

func (m *Mesh) untrackHandshake(c socket) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.handshakes, c)
}

// isHandshakeProgressing reports whether a handshake that this node began over a path goes on, and the peer's kernel has everything that was sent for it
// or acknowledged something just now.
func (m *Mesh) isHandshakeProgressing(target path) bool {
	m.mu.Lock()
	var list []socket
	for c, p := range m.handshakes {
		if p.peer == target.peer && p.link == target.link {
			list = append(list, c)
		}
	}
	m.mu.Unlock()
	return slices.ContainsFunc(list, func(c socket) bool {
		i, err := c.TCPInfo()
		return err == nil && (i.Unacked == 0 || time.Duration(i.Last_ack_recv)*time.Millisecond < 2*ackTimeout)
	})
}
