package mesh

import (
	"context"
	"net/netip"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

// Lived is the former name of [Mesh.SinceKernelResponse].
//
// Deprecated: Use [Mesh.SinceKernelResponse] instead.
func (m *Mesh) Lived(peer ids.Node) time.Duration { return m.SinceKernelResponse(peer) }

// Answer is the former name of [ProbeResult].
//
// Deprecated: Use [ProbeResult] instead.
type Answer = ProbeResult

// Answers is the former name of [Mesh.ProbeLinks].
//
// Deprecated: Use [Mesh.ProbeLinks] instead.
func (m *Mesh) Answers(ctx context.Context, peer ids.Node) ([]ProbeResult, error) {
	return m.ProbeLinks(ctx, peer)
}

// AskAsNode is the former name of [JoinCallWithIdentity].
//
// Deprecated: Use [JoinCallWithIdentity] instead.
func AskAsNode(ctx context.Context, addrs []netip.AddrPort, id *pki.Identity, body []byte) ([]byte, error) {
	return JoinCallWithIdentity(ctx, addrs, id, body)
}

// Way is the former name of [PathStatus].
//
// Deprecated: Use [PathStatus] instead.
type Way = PathStatus
