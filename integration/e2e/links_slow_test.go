//go:build integration && slow

package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// UDP or TCP is dropped on all cables of a node. Heartbeats alone decide nothing: while the log reaches
// a node it lives. And a log that does not reach an owner any more ends its lease, however well its
// heartbeats pass.
func TestOneProtocolGone(t *testing.T) {
	w := form(t)
	both := func(s *story, n string, what netlab.What) {
		for _, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			s.must(s.Lab.Impair(s.ctx, n, netlab.Cut{Link: l, What: what}))
		}
	}
	for _, who := range []role{theOwner, theLeader, theOther} {
		w.story("udp-of-"+string(who), func(s *story) {
			n := s.node(who)
			both(s, n, netlab.WhatUDP)
			st := s.stays("the service runs on", quietly, running)
			s.unmoved(st)
			s.fewElections(st, 0)
			s.named("LINK_UDP_BLOCKED")
			s.must(s.Lab.Heal(s.ctx, "", ""))
			s.well()
			s.noFence()
			s.noOutage()
		})
		w.story("tcp-of-"+string(who), func(s *story) {
			n := s.node(who)
			both(s, n, netlab.WhatTCP)
			if who == theOwner {
				st := s.await("the service runs on another node", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner != n })
				s.fencedOnce(n)
				s.fewElections(st, 1)
				return
			}
			s.named("LINK_TCP_BLOCKED")
			st := s.stays("the service runs on", quietly, running)
			s.unmoved(st)
			if who == theLeader {
				s.fewElections(st, 2)
				if st.Leader == n || st.Leader == "" {
					s.Errorf("%s leads, whom nobody can reach", st.Leader)
				}
			} else {
				s.fewElections(st, 0)
			}
			s.must(s.Lab.Heal(s.ctx, "", ""))
			s.unmoved(s.well())
			s.noFence()
			s.noOutage()
		})
	}
}

// Cables that come and go, lose frames, double them or let them overtake each other.
func TestUnsteadyCables(t *testing.T) {
	w := form(t)
	w.flappingCable()
	w.lossAndDuplicates()
	w.jitterOnEveryCable()
}

// A cable that comes and goes: no election, no fence, no move, and one piece of news instead of many.
func (w *world) flappingCable() {
	const lasts = time.Minute
	periods := []time.Duration{100 * time.Millisecond, 400 * time.Millisecond, time.Second, 1600 * time.Millisecond, 3 * time.Second, 10 * time.Second}
	for _, p := range periods {
		for _, who := range []role{theOwner, theLeader} {
			w.story(fmt.Sprintf("flaps-%s-%s", who, p), func(s *story) {
				n := s.node(who)
				s.flap(n, netlab.LinkHeartbeat, p, lasts)
				st := s.await("it runs", running)
				s.noElection(st)
				s.unmoved(st)
				s.noFence()
				s.noOutage()
				if p > time.Second && p < 5*time.Second {
					s.fewWords(n)
				}
			})
		}
	}
}

// flap cuts and mends a cable with a period, for a while.
func (s *story) flap(n, link string, period, lasts time.Duration) {
	s.Helper()
	for end := time.Now().Add(lasts); time.Now().Before(end); {
		for _, do := range []func() error{
			func() error { return s.Lab.Cut(s.ctx, n, link, netlab.Both) },
			func() error { return s.Lab.Heal(s.ctx, n, link) },
		} {
			next := time.Now().Add(period / 2)
			s.must(do())
			s.must(sleepUntil(s.ctx, next))
		}
	}
}

func sleepUntil(ctx context.Context, at time.Time) error {
	t := time.NewTimer(time.Until(at))
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

// fewWords demands that nodes which saw a cable flap said that, and little else.
func (s *story) fewWords(n string) {
	s.Helper()
	told := s.told()
	if !strings.Contains(told, "[LINK_FLAPS]") {
		s.Errorf("nobody said that the cable of %s flaps", n)
	}
	for _, from := range s.Nodes {
		if got := strings.Count(told, fmt.Sprintf("%s: link %s:", from, n)); from != n && got > 14 {
			s.Errorf("%s told %d events of the link to %s", from, got, n)
		}
	}
}

// Loss and duplicates on both cables of a node: nothing moves at up to 10 %, and at 30 % at most one
// node owns, which the observers see to.
func (w *world) lossAndDuplicates() {
	const lasts = 30 * time.Second
	for _, c := range []netlab.Cut{{What: netlab.WhatLoss, Amount: 1}, {What: netlab.WhatLoss, Amount: 10}, {What: netlab.WhatLoss, Amount: 30}, {What: netlab.WhatDouble, Direction: netlab.In}} {
		for _, who := range []role{theOwner, theLeader} {
			w.story(fmt.Sprintf("%s-%s-%d", who, c.What, c.Amount), func(s *story) {
				n := s.node(who)
				for _, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
					c.Link = l
					s.must(s.Lab.Impair(s.ctx, n, c))
				}
				if c.Amount == 30 {
					s.must(sleepUntil(s.ctx, time.Now().Add(lasts)))
					return // mended and judged like every story
				}
				st := s.stays("the service runs on", lasts, running)
				s.unmoved(st)
				s.noFence()
				s.fewElections(st, 1)
			})
		}
	}
}

// Every frame on every cable comes 0 to 20 ms late, each for itself, so that frames overtake each other; some
// come twice, some are lost. Heartbeats decide by the newest that came, and TCP puts raft's streams in order: at
// 1 % nothing moves and at most one election is held. At 30 % on every cable TCP stands still for longer than an
// election timeout and a lease of the fast profile: leaders change about once a second and the owner may stop
// and start again, but nobody is fenced, for everybody is heard, and it ends with the fault.
func (w *world) jitterOnEveryCable() {
	const lasts = 2 * time.Minute
	for _, loss := range []int{1, 30} {
		w.story(fmt.Sprintf("20ms-%d%%-lost", loss), func(s *story) {
			for i, n := range s.Nodes {
				for j, l := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
					s.must(s.Lab.Impair(s.ctx, n, netlab.Cut{Link: l, Direction: netlab.In, What: netlab.WhatJitter, Amount: 20, Loss: loss, Twice: 1, Seed: uint64(2*i + j)}))
				}
			}
			s.from = check.Now()
			looks, off := 0, 0
			s.stays("it runs", lasts, func(st cluster.Status) bool {
				if looks++; !running(st) {
					off++
				}
				return loss > 1 || running(st)
			})
			s.must(s.Lab.Heal(s.ctx, "", ""))
			st := s.well()
			s.Logf("%s: terms %d to %d, epochs %d to %d, not running at %d of %d looks", lasts, s.before.Term, st.Term,
				s.before.Group(cluster.Web).Epoch, st.Group(cluster.Web).Epoch, off, looks)
			s.noFence()
			if loss == 1 {
				s.unmoved(st)
				s.fewElections(st, 1)
			}
		})
	}
}
