package mesh

import (
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
)

// ackTimeout is how long a peer's kernel may take to acknowledge data. Linux delays acknowledgments by 40 ms on
// a local network (TCP_DELACK_MIN in include/net/tcp.h), and a virtual machine may also have to wait for a CPU.
// The round-trip time of the connection is allowed in addition.
const ackTimeout = 60 * time.Millisecond

// Suspect ranks a link to peer last for the next second. If the link turns out to be dropping packets, Suspect
// also closes its connections, so that their users redial over another link. Call it when another link has
// responded and this one has not, which is known long before heartbeats declare the link dead.
//
// A peer that is short of CPU time responds late on every link, and closing its connections would add
// handshakes to its load. TCP acknowledgments distinguish the two cases, because the peer's kernel sends them
// regardless of what its processes are doing. Suspect checks for them in the background and returns
// immediately.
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

// isBlackholed reports whether a connection over the link has data in flight of which the peer's kernel
// acknowledges nothing within ackTimeout and a round trip. It blocks for that long if any data is in flight.
func (m *Mesh) isBlackholed(target path) bool {
	before, roundTrip := m.socketsWithUnackedData(target)
	if len(before) == 0 {
		return false
	}
	timer := time.NewTimer(ackTimeout + roundTrip)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-m.ctx.Done():
		return false
	}
	after, _ := m.socketsWithUnackedData(target)
	maps.DeleteFunc(after, func(c socket, acked uint64) bool { was, ok := before[c]; return !ok || was != acked })
	return len(after) > 0
}

// socketsWithUnackedData returns the sockets on a link that have data in flight, each with the number of bytes
// acknowledged so far, and the longest of their minimum round-trip times.
func (m *Mesh) socketsWithUnackedData(target path) (acked map[socket]uint64, roundTrip time.Duration) {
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
	acked = map[socket]uint64{}
	for _, c := range list {
		if i, err := c.TCPInfo(); err == nil && i.Unacked > 0 { // An error means that the socket has just been closed.
			acked[c], roundTrip = i.Bytes_acked, max(roundTrip, minRoundTrip(i))
		}
	}
	return acked, roundTrip
}

// minRoundTrip returns the shortest round-trip time of a connection. The limit applies before the first measurement, when
// the kernel reports the highest possible value.
func minRoundTrip(i *unix.TCPInfo) time.Duration {
	return min(time.Duration(i.Min_rtt)*time.Microsecond, maxHeadStart)
}

// trackHandshake records an outbound socket whose handshake is starting. The caller must call untrackHandshake
// when the handshake ends.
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

// isHandshakeProgressing reports whether an outbound handshake is in progress on a link, and the peer's kernel
// has either acknowledged all of its data or sent an acknowledgment very recently.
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
		return err == nil && (i.Unacked == 0 || time.Duration(i.Last_ack_recv)*time.Millisecond < 2*ackTimeout+minRoundTrip(i))
	})
}
