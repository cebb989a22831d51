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
func (w *Links) Follow(ctx context.Context) error {
	return cluster.RunLoop(ctx, nil, func(first bool) time.Duration {
		if first {
			return examineEvery
		}
		now := w.o.Clock()
		w.mu.Lock()
		quiet := w.damper.PopSettled(now)
		w.mu.Unlock()
		for _, p := range quiet {
			w.reportQuiet(p)
		}
		found := w.look(now)
		w.o.Walled(walled(found))
		for _, c := range w.update(found) {
			if c.Reason.Code != reason.LinkDead { // reported when it happened
				peer, _, _ := strings.Cut(c.Subject, ":")
				w.report(ids.Node(peer), c.Reason, "")
			}
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.found) > 0 {
			return examineEvery
		}
		return examineIdle
	})
}

// walled lists the NICs on which TCP passes to some peer and heartbeats do not.
func walled(found map[string]reason.Reason) []string {
	var out []string
	for _, r := range found {
		if nic := r.Get("interface"); r.Code == reason.LinkUDPBlocked && !slices.Contains(out, nic) {
			out = append(out, nic)
		}
	}
	slices.Sort(out)
	return out
}

// reportQuiet reports the state of a link that has stopped flapping.
func (w *Links) reportQuiet(p heartbeat.Path) {
	for _, l := range w.o.Content().Links {
		if l.Peer == p.Peer && l.Interface == p.Interface {
			if l.State == heartbeat.LinkUp {
				w.o.Ranks.set(p, mesh.RankUp)
			}
			name := string(p.Peer) + ":" + p.Interface
			w.report(p.Peer, reason.Reason{}, "link "+name+" has stopped flapping and is "+string(l.State))
		}
	}
}

// report reports on a link to a peer. An empty text stands for that of the reason.
func (w *Links) report(peer ids.Node, r reason.Reason, text string) {
	if text == "" {
		text = r.Text()
	}
	w.o.Tell(core.Journal{Kind: "link", Subject: string(peer), Reason: r, Text: text})
}

// NoteChange notes a change of a link. It returns whether to report it, and whether the link is flapping. A flapping
// link is reported once, and used last until it has been quiet for a while. The count starts again when the peer's
// daemon does: one that is killed, or fenced, several times in a row has no bad cable.
func (w *Links) NoteChange(p heartbeat.Path) (tell, flapping bool) {
	s := w.o.State()
	w.mu.Lock()
	if x := s.Node(p.Peer); x != nil && x.Up != w.ups[p.Peer] {
		w.damper.Forget(p.Peer)
		w.ups[p.Peer] = x.Up
	}
	tell, began := w.damper.RecordChange(w.o.Clock(), p)
	flapping = w.damper.IsFlapping(p)
	w.mu.Unlock()
	if began {
		w.report(p.Peer, flapReason(p), "")
	}
	return tell, flapping
}

// LinkChanged makes the mesh and the service addresses follow a link. The mesh drops what runs over a dead link.
// When a link comes back, the addresses on it are announced again.
func (w *Links) LinkChanged(l core.LinkChanged) {
	tell, flapping := w.NoteChange(l.Path)
	switch {
	case l.Peer == w.o.Self: // its own NIC
		if l.State == heartbeat.LinkUp {
			w.o.Announce(l.Interface)
		}
	case l.State == heartbeat.LinkDead:
		w.o.Ranks.set(l.Path, mesh.RankDead)
		w.o.Mesh.DropLink(l.Peer, l.Interface)
		w.o.Mesh.CheckSoon(l.Peer, l.Interface) // to find out whether TCP still passes
	case l.State == heartbeat.LinkLate:
		// Raft's election timeout is shorter than the time after which a link is dead. What runs over a late
		// link moves to another one now, so that a cut cable costs no election.
		w.o.Ranks.set(l.Path, mesh.RankUnknown)
		w.o.Mesh.Suspect(l.Peer, l.Interface)
	default:
		if w.o.Ranks.set(l.Path, mesh.RankUp); flapping {
			w.o.Ranks.set(l.Path, mesh.RankUnknown) // any other link is better
		}
		w.o.Mesh.CheckBad(l.Peer, l.Interface)
		w.o.Announce(l.Interface)
	}
	if tell {
		w.o.Tell(l.Told)
	}
}

// LinkRanks is how good each link is by its heartbeats.
type LinkRanks struct {
	mu sync.Mutex
	m  map[heartbeat.Path]mesh.Rank
}

// NewLinkRanks makes an empty set.
func NewLinkRanks() *LinkRanks { return &LinkRanks{m: map[heartbeat.Path]mesh.Rank{}} }

func (r *LinkRanks) set(p heartbeat.Path, v mesh.Rank) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.m[p] = v
}

// Rank is how good a link is by its heartbeats. The mesh dials the best one first.
func (r *LinkRanks) Rank(peer ids.Node, link string) mesh.Rank {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v, ok := r.m[heartbeat.Path{Peer: peer, Interface: link}]; ok {
		return v
	}
	return mesh.RankUnknown
}

// framesEvery is the time between two checks whether full frames pass, and framesLost while some do not.
// framesFirst delays the first check, because a starting node has more important things to do.
const (
	framesEvery = 30 * time.Second
	framesLost  = 5 * time.Second
	framesFirst = 10 * time.Second
)

// FollowFrames checks until ctx ends whether frames as long as the NICs send reach the peers. picket's own
// packets are shorter and always pass. Clients and replication would hang without a reason.
func (w *Links) FollowFrames(ctx context.Context) error {
	return cluster.RunLoop(ctx, nil, func(first bool) time.Duration {
		if first {
			return framesFirst
		}
		narrow := map[heartbeat.Path]bool{}
		for _, nic := range w.NICs() {
			var to []netip.Addr
			on := slices.DeleteFunc(w.o.Mesh.Ways(), func(x mesh.PathStatus) bool { return x.Link != nic || x.TCP != mesh.TCPOK })
			for _, x := range on {
				to = append(to, x.At)
			}
			lost, err := ping.FindMTUBlackHoles(ctx, nic, to)
			if err != nil {
				w.o.Log.Debug("cannot test whether full-size frames pass through the link", "interface", nic, "err", err)
			}
			for _, x := range on {
				if slices.Contains(lost, x.At) {
					narrow[heartbeat.Path{Peer: x.Peer, Interface: nic}] = true
				}
			}
		}
		w.mu.Lock()
		w.narrow = narrow
		w.mu.Unlock()
		if len(narrow) > 0 {
			return framesLost
		}
		return framesEvery
	})
}
