package machine

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/ping"
)

// mtuCheckInterval is the time between two checks of whether full-size frames pass, and mtuRecheckInterval is
// that time while some do not. mtuCheckInitialDelay postpones the first check, because a starting node has more
// urgent work.
const (
	mtuCheckInterval     = 30 * time.Second
	mtuRecheckInterval   = 5 * time.Second
	mtuCheckInitialDelay = 10 * time.Second
)

// MonitorMTU periodically checks whether frames of each NIC's full MTU reach the peers, until ctx is done.
// picket's own packets are shorter and always pass, so without this check client connections and replication
// would hang with no visible cause.
func (ls *Links) MonitorMTU(ctx context.Context) error {
	return cluster.RunLoop(ctx, nil, func(first bool) time.Duration {
		if first {
			return mtuCheckInitialDelay
		}
		blackHoles := map[heartbeat.Path]bool{}
		for _, nic := range ls.NICs() {
			var targets []netip.Addr
			paths := slices.DeleteFunc(ls.opts.Mesh.Ways(), func(x mesh.PathStatus) bool { return x.Link != nic || x.TCP != mesh.TCPOK })
			for _, x := range paths {
				targets = append(targets, x.At)
			}
			lost, err := ping.FindMTUBlackHoles(ctx, nic, targets)
			if err != nil {
				ls.opts.Log.Debug("cannot test whether full-size frames pass through the link", "interface", nic, "err", err)
			}
			for _, x := range paths {
				if slices.Contains(lost, x.At) {
					blackHoles[heartbeat.Path{Peer: x.Peer, Interface: nic}] = true
				}
			}
		}
		ls.mu.Lock()
		ls.mtuBlackHoles = blackHoles
		ls.mu.Unlock()
		if len(blackHoles) > 0 {
			return mtuRecheckInterval
		}
		return mtuCheckInterval
	})
}
