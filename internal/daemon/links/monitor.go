package links

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// RunDiagnostics diagnoses the links periodically and reports the findings, until ctx is done.
func (ls *Links) RunDiagnostics(ctx context.Context) error {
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
		ls.announceContested(now)
		found := ls.diagnose(now)
		ls.opts.Walled(heartbeatBlockedNICs(found))
		ls.recheckTCP(found)
		for _, c := range ls.updateFindings(found) {
			if c.Reason.Code != reason.LinkDead { // A dead link was already reported when it failed.
				peer, _, _ := strings.Cut(c.Subject, ":")
				ls.report(ids.Node(peer), c.Reason, "")
			}
		}
		ls.mu.Lock()
		defer ls.mu.Unlock()
		if len(ls.findings) > 0 || len(ls.returnedOwners) > 0 {
			return faultyDiagnosisInterval
		}
		return healthyDiagnosisInterval
	})
}

// recheckTCP has the mesh check the links of new findings that rely on TCP to be working. If only this node's outgoing
// packets are lost, nothing else prompts a check, and the last successful one can be half a minute old.
func (ls *Links) recheckTCP(found map[string]reason.Reason) {
	for subject, r := range found {
		ls.mu.Lock()
		isNew := ls.findings[subject] == nil || ls.findings[subject].reason.Code != r.Code
		ls.mu.Unlock()
		if isNew && r.Code == reason.LinkUDPBlocked {
			ls.opts.Mesh.CheckSoon(ids.Node(r.Get("node")), r.Get("interface"))
		}
	}
}

// heartbeatBlockedNICs returns the sorted names of the NICs on which TCP to some peer passes but heartbeats do
// not.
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

// reportStoppedFlapping reports the state of a link that has stopped flapping, and restores its rank if it is
// up.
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

// report logs an event about a link to a peer. If text is empty, the text of r is used.
func (ls *Links) report(peer ids.Node, r reason.Reason, text string) {
	if text == "" {
		text = r.Text()
	}
	ls.opts.Tell(core.Journal{Kind: "link", Subject: string(peer), Reason: r, Text: text})
}

// RecordChange records a state change of a link. It returns whether the caller should report the change, and
// whether the link is flapping.
//
// A flapping link is reported once, and is the least preferred link until it has been stable for a while. The
// count is reset when the peer's daemon restarts, because a daemon that is killed or fenced several times in a
// row does not indicate a bad cable.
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

// LinkChanged updates the mesh and the virtual IPs after a link has changed its state, and logs the change. The
// mesh drops the connections on a dead link. When a link recovers, the addresses on its NIC are announced
// again.
func (ls *Links) LinkChanged(l core.LinkChanged) {
	shouldReport, flapping := ls.RecordChange(l.Path)
	switch {
	case l.Peer == ls.opts.Self: // The change concerns a local NIC.
		if l.State == heartbeat.LinkUp {
			ls.opts.Announce(l.Interface)
		}
	case l.State == heartbeat.LinkDead:
		ls.opts.Ranks.set(l.Path, mesh.RankDead)
		ls.opts.Mesh.DropLink(l.Peer, l.Interface)
		ls.opts.Mesh.CheckSoon(l.Peer, l.Interface) // Find out whether TCP still passes.
	case l.State == heartbeat.LinkLate:
		// Raft's election timeout is shorter than the time after which a link is declared dead. Move traffic
		// off a late link now, so that a cut cable does not cause an election.
		ls.opts.Ranks.set(l.Path, mesh.RankUnknown)
		ls.opts.Mesh.Suspect(l.Peer, l.Interface)
	default:
		if ls.opts.Ranks.set(l.Path, mesh.RankUp); flapping {
			ls.opts.Ranks.set(l.Path, mesh.RankUnknown) // Prefer any other link to a flapping one.
		}
		ls.opts.Mesh.CheckBad(l.Peer, l.Interface)
		ls.opts.Announce(l.Interface)
		ls.recordReturn(l.Peer)
	}
	if shouldReport {
		ls.opts.Tell(l.Told)
	}
}

// LinkRanks holds a rank for each link, based on its heartbeats. It is safe for concurrent use.
type LinkRanks struct {
	mu    sync.Mutex
	ranks map[heartbeat.Path]mesh.Rank
}

// NewLinkRanks returns a LinkRanks in which every link has an unknown rank.
func NewLinkRanks() *LinkRanks { return &LinkRanks{ranks: map[heartbeat.Path]mesh.Rank{}} }

func (r *LinkRanks) set(p heartbeat.Path, v mesh.Rank) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ranks[p] = v
}

// Rank returns the rank of a link to a peer. The mesh dials the best-ranked link first.
func (r *LinkRanks) Rank(peer ids.Node, link string) mesh.Rank {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v, ok := r.ranks[heartbeat.Path{Peer: peer, Interface: link}]; ok {
		return v
	}
	return mesh.RankUnknown
}
