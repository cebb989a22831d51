package machine

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/ping"
)

// Follow examines the links until ctx ends.
func (ls *Links) Follow(ctx context.Context) error {
	return cluster.RunLoop(ctx, nil, func(first bool) time.Duration {
		if first {
			return faultyDiagnosisInterval
		}
		now := ls.opts.Clock()
		ls.mu.Lock()
		settled := ls.damper.PopSettled(now)
		ls.mu.Unlock()
		for _, p := range settled {
			ls.reportStoppedFlapping(p)
		}
		found := ls.diagnose(now)
		ls.opts.Walled(heartbeatBlockedNICs(found))
		for _, c := range ls.updateFindings(found) {
			if c.Reason.Code != reason.LinkDead { // reported when it happened
				peer, _, _ := strings.Cut(c.Subject, ":")
				ls.report(ids.Node(peer), c.Reason, "")
			}
		}
		ls.mu.Lock()
		defer ls.mu.Unlock()
		if len(ls.findings) > 0 {
			return faultyDiagnosisInterval
		}
		return healthyDiagnosisInterval
	})
}

// heartbeatBlockedNICs lists the NICs on which TCP passes to some peer and heartbeats do not.
func heartbeatBlockedNICs(found map[string]reason.Reason) []string {
	var out []string
	for _, r := range found {
		if nic := r.Get("interface"); r.Code == reason.LinkUDPBlocked && !slices.Contains(out, nic) {
			out = append(out, nic)
		}
	}
	slices.Sort(out)
	return out
}

// reportStoppedFlapping reports the state of a link that has stopped flapping.
func (ls *Links) reportStoppedFlapping(p heartbeat.Path) {
	for _, l := range ls.opts.Content().Links {
		if l.Peer == p.Peer && l.Interface == p.Interface {
			if l.State == heartbeat.LinkUp {
				ls.opts.Ranks.set(p, mesh.RankUp)
			}
			name := string(p.Peer) + ":" + p.Interface
			ls.report(p.Peer, reason.Reason{}, "link "+name+" has stopped flapping and is "+string(l.State))
		}
	}
}

// report reports on a link to a peer. An empty text stands for that of the reason.
func (ls *Links) report(peer ids.Node, r reason.Reason, text string) {
	if text == "" {
		text = r.Text()
	}
	ls.opts.Tell(core.Journal{Kind: "link", Subject: string(peer), Reason: r, Text: text})
}

// RecordChange notes a change of a link. It returns whether to report it, and whether the link is flapping. A flapping
// link is reported once, and used last until it has been quiet for a while. The count starts again when the peer's
// daemon does: one that is killed, or fenced, several times in a row has no bad cable.
func (ls *Links) RecordChange(p heartbeat.Path) (shouldReport, flapping bool) {
	s := ls.opts.State()
	ls.mu.Lock()
	if x := s.Node(p.Peer); x != nil && x.Up != ls.peerIncarnations[p.Peer] {
		ls.damper.Forget(p.Peer)
		ls.peerIncarnations[p.Peer] = x.Up
	}
	shouldReport, startedFlapping := ls.damper.RecordChange(ls.opts.Clock(), p)
	flapping = ls.damper.IsFlapping(p)
	ls.mu.Unlock()
	if startedFlapping {
		ls.report(p.Peer, flapReason(p), "")
	}
	return shouldReport, flapping
}

// LinkChanged makes the mesh and the service addresses follow a link. The mesh drops what runs over a dead link.
// When a link comes back, the addresses on it are announced again.
func (ls *Links) LinkChanged(l core.LinkChanged) {
	shouldReport, flapping := ls.RecordChange(l.Path)
	switch {
	case l.Peer == ls.opts.Self: // its own NIC
		if l.State == heartbeat.LinkUp {
			ls.opts.Announce(l.Interface)
		}
	case l.State == heartbeat.LinkDead:
		ls.opts.Ranks.set(l.Path, mesh.RankDead)
		ls.opts.Mesh.DropLink(l.Peer, l.Interface)
		ls.opts.Mesh.CheckSoon(l.Peer, l.Interface) // to find out whether TCP still passes
	case l.State == heartbeat.LinkLate:
		// Raft's election timeout is shorter than the time after which a link is dead. What runs over a late
		// link moves to another one now, so that a cut cable costs no election.
		ls.opts.Ranks.set(l.Path, mesh.RankUnknown)
		ls.opts.Mesh.Suspect(l.Peer, l.Interface)
	default:
		if ls.opts.Ranks.set(l.Path, mesh.RankUp); flapping {
			ls.opts.Ranks.set(l.Path, mesh.RankUnknown) // any other link is better
		}
		ls.opts.Mesh.CheckBad(l.Peer, l.Interface)
		ls.opts.Announce(l.Interface)
	}
	if shouldReport {
		ls.opts.Tell(l.Told)
	}
}

// LinkRanks is how good each link is by its heartbeats.
type LinkRanks struct {
	mu    sync.Mutex
	ranks map[heartbeat.Path]mesh.Rank
}

// NewLinkRanks makes an empty set.
func NewLinkRanks() *LinkRanks { return &LinkRanks{ranks: map[heartbeat.Path]mesh.Rank{}} }

func (r *LinkRanks) set(p heartbeat.Path, v mesh.Rank) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ranks[p] = v
}

// Rank is how good a link is by its heartbeats. The mesh dials the best one first.
func (r *LinkRanks) Rank(peer ids.Node, link string) mesh.Rank {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v, ok := r.ranks[heartbeat.Path{Peer: peer, Interface: link}]; ok {
		return v
	}
	return mesh.RankUnknown
}

// mtuCheckInterval is the time between two checks whether full frames pass, and mtuRecheckInterval while some do not.
// mtuCheckInitialDelay delays the first check, because a starting node has more important things to do.
const (
	mtuCheckInterval     = 30 * time.Second
	mtuRecheckInterval   = 5 * time.Second
	mtuCheckInitialDelay = 10 * time.Second
)

// MonitorMTU checks until ctx ends whether frames as long as the NICs send reach the peers. picket's own
// packets are shorter and always pass. Clients and replication would hang without a reason.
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
