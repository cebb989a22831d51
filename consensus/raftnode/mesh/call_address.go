package mesh

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/picket-ha/picket/consensus/ids"
)

// anyPeer is the peer of a path that leads to whichever admitted node has the address.
const anyPeer ids.Node = ""

// CallAddress sends one request to whichever admitted node answers at an address, over a connection that it closes
// afterwards. It returns the name that the node's certificate proves, or "" if the handshake did not complete. A
// machine that is not an admitted node never receives the request. What happens on the connection does not affect the
// mesh's record of any link, because the address need not belong to a peer.
func (c *Caller) CallAddress(ctx context.Context, addr netip.Addr, method string, body []byte) (ids.Node, []byte, error) {
	paths := c.m.pathsTo(anyPeer, []PeerLink{{Addr: addr}}, nil)
	if len(paths) == 0 {
		return "", nil, fmt.Errorf("call %s: no link has an address of the same family", addr)
	}
	conn, err := c.m.dialPaths(ctx, paths, ALPNCall)
	if err != nil {
		return "", nil, fmt.Errorf("call %s: %w", addr, err)
	}
	defer conn.Close()
	oneShot := NewCaller(c.m)
	defer oneShot.Close()
	oneShot.http.DialContext = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	out, err := oneShot.Call(ctx, conn.peer, method, body)
	return conn.peer, out, err
}
