package mesh

import (
	"context"
	"net"

	"github.com/picket-ha/picket/consensus/ids"
)

// ProbeForRefusal attempts a plain TCP connection to the peer on all links in parallel, and reports whether at least one
// was refused and none connected. It records the results for Refused. The error wraps ErrUnknownPeer or
// ErrClosed.
func (m *Mesh) ProbeForRefusal(ctx context.Context, peer ids.Node) (refused bool, err error) {
	list, err := m.ProbeLinks(ctx, peer)
	for _, a := range list {
		if a.Connected {
			return false, nil
		}
		refused = refused || a.Refused
	}
	return refused, err
}

// PeerOf returns the peer and the local link of c. ok is false if c is not a mesh connection.
func PeerOf(c net.Conn) (peer ids.Node, link string, ok bool) {
	mc, ok := c.(*Conn)
	if !ok {
		return "", "", false
	}
	return mc.peer, mc.link, true
}
