package witnessd

import (
	"context"
	"net"
)

// Bad is the former name of [State.NeedsAttention].
//
// Deprecated: Use [State.NeedsAttention] instead.
func (s State) Bad() bool { return s.NeedsAttention() }

// Fine is the former name of [List.IsHealthy].
//
// Deprecated: Use [List.IsHealthy] instead.
func (l List) Fine() bool { return l.IsHealthy() }

// Order is the former name of [AdminRequest].
//
// Deprecated: Use [AdminRequest] instead.
type Order = AdminRequest

// Reply is the former name of [AdminResponse].
//
// Deprecated: Use [AdminResponse] instead.
type Reply = AdminResponse

// Send is the former name of [SendAdminRequest].
//
// Deprecated: Use [SendAdminRequest] instead.
func Send(ctx context.Context, dir string, o AdminRequest) (AdminResponse, error) {
	return SendAdminRequest(ctx, dir, o)
}

// Do is the former name of [Witness.ExecuteAdminRequest].
//
// Deprecated: Use [Witness.ExecuteAdminRequest] instead.
func (w *Witness) Do(o AdminRequest) (AdminResponse, error) { return w.ExecuteAdminRequest(o) }

// ServePage is the former name of [Witness.ServeStatusPage].
//
// Deprecated: Use [Witness.ServeStatusPage] instead.
func (w *Witness) ServePage(ctx context.Context, ln net.Listener, render func(List) string) {
	w.ServeStatusPage(ctx, ln, render)
}
