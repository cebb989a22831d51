package raftnode

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// maxHedges limits the number of goroutines that wait for a response over a slower link.
const maxHedges = 64

// hedgeDelay returns how long to wait for a response on one link before also trying the next. Several such
// delays fit into the leader lease.
func (t *transport) hedgeDelay() time.Duration {
	return min(max(t.timing.Load().RaftLease/6, 15*time.Millisecond), 100*time.Millisecond)
}

// linkReply is the result of a call over one link.
type linkReply[R any] struct {
	link int
	resp *R
	err  error
}

// callHedged makes an idempotent call over one link, and repeats it over the next link whenever a call fails or
// has not returned within hedgeDelay. The first success wins. A rotation of 0 starts with the best link; other
// values rotate through the live links.
//
// A link that remains silent after another link has answered is reported to the mesh as suspect. If that link
// is dropping packets, the mesh closes the connections over it, including the one on which Raft replicates
// entries.
func callHedged[R any](t *transport, target raft.ServerAddress, rotation int, resp *R, call func(raft.ServerAddress, *R) error) error {
	peer := ids.Node(target)
	links, alive := t.mesh.LinksTo(peer)
	if len(links) < 2 || t.hedges.Load() >= maxHedges {
		return call(target, resp)
	}
	if alive > 1 {
		rotation %= alive
		links = slices.Concat(links[rotation:alive], links[:rotation], links[alive:])
	}
	replies := make(chan linkReply[R], len(links))
	pending := map[int]bool{}
	send := func() {
		i := len(pending)
		pending[i] = true
		t.hedges.Add(1)
		t.wg.Go(func() {
			defer t.hedges.Add(-1)
			r := new(R)
			err := call(target+raft.ServerAddress(linkSeparator+links[i]), r)
			replies <- linkReply[R]{i, r, err}
		})
	}
	send()
	timer := time.NewTimer(t.hedgeDelay())
	defer timer.Stop()
	for inFlight := 1; ; {
		select {
		case <-timer.C:
		case r := <-replies:
			inFlight--
			pending[r.link] = false
			if r.err == nil {
				*resp = *r.resp
				t.recordLink(peer, links[r.link])
				if inFlight > 0 {
					t.wg.Go(func() { suspectSilentLinks(t, peer, links, pending, inFlight, replies) })
				}
				return nil
			}
			if inFlight == 0 && len(pending) == len(links) {
				return r.err
			}
		}
		if len(pending) < len(links) {
			send()
			inFlight++
			timer.Reset(t.hedgeDelay())
		}
	}
}

// suspectSilentLinks waits a little longer for the calls that lost the race, and then reports the links that
// have still not replied to the mesh. An error counts as a reply.
func suspectSilentLinks[R any](t *transport, peer ids.Node, links []string, pending map[int]bool, inFlight int, replies <-chan linkReply[R]) {
	timer := time.NewTimer(max(2*t.hedgeDelay(), 40*time.Millisecond)) // The mesh needs some time to probe the kernels.
	defer timer.Stop()
	for inFlight > 0 {
		select {
		case r := <-replies:
			inFlight--
			pending[r.link] = false
		case <-timer.C:
			for i, l := range links {
				if pending[i] {
					t.mesh.Suspect(peer, l)
				}
			}
			return
		}
	}
}
