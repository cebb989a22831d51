package mesh

import (
	"context"
	"fmt"
	"time"
)

// This file keeps handshakes between peers from overloading a slow machine. See "Busy peers" in DESIGN.md.

// peerTimeoutFactor is the ratio of the time limit of a handshake with a peer to Options.HandshakeTimeout.
const peerTimeoutFactor = 4

// peerHandshakeTimeout returns the time limit of a handshake with a peer. It is long, because an abandoned handshake
// wastes the work of both sides and is retried at once. The kernel detects a failed link or machine much sooner.
func (m *Mesh) peerHandshakeTimeout() time.Duration {
	return peerTimeoutFactor * m.opts.HandshakeTimeout
}

// awaitHandshakeTurn waits until no other outbound handshake is in progress over a path, for at most
// Options.HandshakeTimeout. Unless it fails, the caller must call endTurn when its handshake has ended.
func (m *Mesh) awaitHandshakeTurn(ctx context.Context, p path) (endTurn func(), err error) {
	p.peer = anyPeer // CallAddress reaches the same machine.
	m.mu.Lock()
	q := m.handshakeQueues[p]
	if q == nil {
		q = &handshakeQueue{turn: make(chan struct{}, 1)}
		m.handshakeQueues[p] = q
	}
	q.dials++
	m.mu.Unlock()
	leave := func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		q.dials--
		if q.dials == 0 {
			delete(m.handshakeQueues, p)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, m.opts.HandshakeTimeout)
	defer cancel()
	select {
	case q.turn <- struct{}{}:
		return func() { <-q.turn; leave() }, nil
	case <-ctx.Done():
		leave()
		return nil, fmt.Errorf("the peer has not completed an earlier handshake: %w", ctx.Err())
	}
}

// handshakeQueue orders the outbound handshakes over one path.
type handshakeQueue struct {
	turn  chan struct{} // full while a handshake is in progress
	dials int           // dials that have the turn or wait for it; guarded by Mesh.mu
}
