package raftnode

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// maxHedges bounds the goroutines that wait for a slower link.
const maxHedges = 64

// hedgeDelay is how long one link may be silent before the next is asked too: a few of them fit into the leader lease.
func (t *transport) hedgeDelay() time.Duration {
	return min(max(t.timing.Load().RaftLease/6, 15*time.Millisecond), 100*time.Millisecond)
}

type linkReply[R any] struct {
	link int
	resp *R
	err  error
}

// callHedged makes an idempotent call over one link, and over the next one too when that is silent for hedge or fails.
// It begins with the best one, or with another live one by turn. The first success counts. A link that stays silent
// after another has answered is suspect: if it swallows what is sent, that closes the connections over it, among them
// the one that raft sends its entries on.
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

// suspectSilentLinks waits a little longer for the links that another one has outrun, and gives up on those that
// say nothing at all: an error is an answer.
func suspectSilentLinks[R any](t *transport, peer ids.Node, links []string, pending map[int]bool, inFlight int, replies <-chan linkReply[R]) {
	timer := time.NewTimer(max(2*t.hedgeDelay(), 40*time.Millisecond)) // the mesh takes its time to ask the kernels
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
