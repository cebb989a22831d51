package replicas

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// addressBinder is implemented by a replica that binds its addresses only when it starts.
type addressBinder interface {
	AddressesAwaitingRestart(context.Context) []netip.Addr
}

// restartRequestInterval limits the duration of a request for a restart, and is the minimum time between two requests.
const restartRequestInterval = 5 * time.Second

// restartForNewAddress requests a planned restart of a primary that needs one to serve a virtual IP. Unlike a failed health check, that
// does not count against the restart limit. The address of a read group does not justify it. The caller must hold callLock.
func (rec *reconciler) restartForNewAddress(ctx context.Context, v resources.View, status resources.ReplicaStatus) {
	binder, ok := rec.snapshot().Replica.(addressBinder)
	if !ok || !status.Primary || v.Owner != v.Self || v.Passive || rec.opts.Shadow || rec.opts.Clock() < rec.nextRestartRequest {
		return
	}
	s := rec.opts.Cluster.State()
	g := s.Group(v.Group)
	if g == nil || g.Phase != state.PhaseStarted || len(g.Added)+len(g.Dropped) > 0 || g.RestartAt != 0 {
		return
	}
	waiting := binder.AddressesAwaitingRestart(ctx)
	if len(waiting) == 0 {
		return
	}
	ips := core.VirtualIPsOf(&s.Config, v.Group).Primary
	i := slices.IndexFunc(ips, func(ip netip.Prefix) bool { return slices.Contains(waiting, ip.Addr()) })
	if i < 0 {
		return
	}
	rec.nextRestartRequest = rec.opts.Clock() + restartRequestInterval
	go func() { // The primary must be tended even if the leader does not answer.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restartRequestInterval)
		defer cancel()
		if err := rec.opts.Restart(ctx, v.Group, rec.id, "to listen on "+ips[i].Addr().String()); err != nil {
			rec.opts.Log.Debug("failed to request a restart for a new virtual IP; will retry", "resource", rec.id, "err", err)
		}
	}()
}
