package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"net/netip"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

// exportChannelBinding returns the tls-exporter channel binding of a connection (RFC 9266).
func exportChannelBinding(cs tls.ConnectionState) ([]byte, error) {
	return cs.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, 32)
}

// ChannelBinding returns 32 bytes that only the two ends of one TLS connection know. ctx must be the context of a
// JoinHandler. A proof that covers these bytes cannot be replayed on, or relayed to, another connection.
func ChannelBinding(ctx context.Context) ([]byte, error) {
	if conn, ok := ctx.Value(connKey{}).(*Conn); ok {
		if t, ok := conn.Conn.(*tls.Conn); ok {
			return exportChannelBinding(t.ConnectionState())
		}
	}
	return nil, errors.New("the request did not arrive on a TLS connection")
}

// UnverifiedJoinCall sends a request on the join stream to a server whose identity is not known in advance.
// request returns the body, given the connection's state and its channel binding. The server is not
// authenticated, so the body must contain no secret, and the caller must authenticate the response. It can
// return a dial error, ErrNotPicket, ErrJoinUnknown or a *RemoteError.
func UnverifiedJoinCall(ctx context.Context, to netip.AddrPort, request func(cs tls.ConnectionState, binding []byte) []byte) ([]byte, error) {
	conn, err := connectJoin(ctx, dialJoin, to, pki.UnverifiedClientConfig(ALPNJoin))
	if err != nil {
		return nil, err
	}
	cs := conn.ConnectionState()
	binding, err := exportChannelBinding(cs)
	if err != nil {
		conn.NetConn().Close()
		return nil, err
	}
	return sendJoinRequest(ctx, conn, to, request(cs, binding))
}
