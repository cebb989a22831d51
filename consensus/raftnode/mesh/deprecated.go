package mesh

import (
	"context"
	"net"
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

// Recheck is the former name of [Mesh.RecheckNICs].
//
// Deprecated: Use [Mesh.RecheckNICs] instead.
func (m *Mesh) Recheck() { m.RecheckNICs() }

// Listening is the former name of [Mesh.ListenErrors].
//
// Deprecated: Use [Mesh.ListenErrors] instead.
func (m *Mesh) Listening() map[string]error { return m.ListenErrors() }

// Probe is the former name of [Mesh.ProbeForRefusal].
//
// Deprecated: Use [Mesh.ProbeForRefusal] instead.
func (m *Mesh) Probe(ctx context.Context, peer ids.Node) (bool, error) {
	return m.ProbeForRefusal(ctx, peer)
}

// Accept is the former name of [Mesh.ListenerFor].
//
// Deprecated: Use [Mesh.ListenerFor] instead.
func (m *Mesh) Accept(alpn string) (net.Listener, error) { return m.ListenerFor(alpn) }

// Watch is the former name of [Caller.RunLinkChecks].
//
// Deprecated: Use [Caller.RunLinkChecks] instead.
func (c *Caller) Watch(ctx context.Context, onChange func()) { c.RunLinkChecks(ctx, onChange) }
