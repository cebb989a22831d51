package links

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/ping"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/netif"
)

// mtuCheckInterval is the time between two checks of whether full-size frames pass, and mtuRecheckInterval is
// that time while some do not. mtuCheckInitialDelay postpones the first check, because a starting node has more
// urgent work.
const (
	mtuCheckInterval     = 30 * time.Second
	mtuRecheckInterval   = 5 * time.Second
	mtuCheckInitialDelay = 10 * time.Second
)

// ethernetMTU is the MTU that most clients use, so the loss of larger frames does not affect them.
const ethernetMTU = 1500

// MonitorMTU periodically checks whether frames of each NIC's full MTU reach the peers, until ctx is done.
// picket's own packets are shorter and always pass, so without this check client connections and replication
// would hang with no visible cause.
func (ls *Links) MonitorMTU(ctx context.Context) error {
	return cluster.RunLoop(ctx, nil, func(first bool) time.Duration {
		if first {
			return mtuCheckInitialDelay
		}
		blackHoles, jumboNICs := map[heartbeat.Path]bool{}, map[string]bool{}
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
			if ifi, err := netif.ByName(nic); err == nil {
				jumboNICs[nic] = ifi.MTU > ethernetMTU
			}
			for _, x := range paths {
				if slices.Contains(lost, x.At) {
					blackHoles[heartbeat.Path{Peer: x.Peer, Interface: nic}] = true
				}
			}
		}
		ls.mu.Lock()
		ls.mtuBlackHoles, ls.jumboNICs = blackHoles, jumboNICs
		ls.mu.Unlock()
		if len(blackHoles) > 0 {
			return mtuRecheckInterval
		}
		// All nodes check at about the same time, so that the first report already shows whose interface is at fault.
		return max(time.Until(time.Now().Truncate(mtuCheckInterval).Add(mtuCheckInterval)), time.Second)
	})
}

// markLossToAllPeers adds the argument "peers" to the MTU faults of a NIC that loses frames of an ordinary size to every
// peer that it hears. The clients on that NIC are then probably affected too.
func markLossToAllPeers(faults map[string]reason.Reason, links []heartbeat.LinkView, jumboNICs map[string]bool) {
	subject := func(l heartbeat.LinkView) string { return string(l.Peer) + ":" + l.Interface }
	for _, l := range links {
		isUnaffected := func(x heartbeat.LinkView) bool {
			return x.Interface == l.Interface && x.State != heartbeat.LinkDead && faults[subject(x)].Code != reason.LinkMTU
		}
		if r := faults[subject(l)]; r.Code == reason.LinkMTU && !jumboNICs[l.Interface] && !slices.ContainsFunc(links, isUnaffected) {
			faults[subject(l)] = r.With("peers", "all")
		}
	}
}
