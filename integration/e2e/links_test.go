//go:build integration

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// role names a node by what it does when a story begins.
type role string

const (
	theOwner  role = "owner"
	theLeader role = "leader"
	theOther  role = "other"
)

// node returns who plays the role: the owner is the owner, leader and other own nothing.
func (s *story) node(r role) string {
	s.Helper()
	for range 5 {
		if s.before.Leader != s.owner {
			break
		}
		s.picket(s.owner, "group", "move", cluster.Web, "--to", s.others()[0])
		s.await("the group has moved", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner != s.owner })
		s.before = s.well()
		s.owner, s.from = s.before.Group(cluster.Web).Owner, check.Now()
	}
	if s.before.Leader == s.owner {
		s.Fatalf("the leadership follows the group: %s", s.before.Line())
	}
	for _, n := range s.Nodes {
		is := map[role]bool{theOwner: n == s.owner, theLeader: n == s.before.Leader, theOther: n != s.owner && n != s.before.Leader}
		if is[r] {
			return n
		}
	}
	s.Fatalf("nobody is the %s: %s", r, s.before.Line())
	return ""
}

// linkFault is one fault of one cable and the code by which it has to be named.
type linkFault struct {
	name  string
	cut   netlab.Cut
	codes []string // one of them
}

var linkFaults = []linkFault{
	{"in", netlab.Cut{Direction: netlab.In}, []string{"LINK_DEAF", "LINK_MUTE"}},
	{"out", netlab.Cut{Direction: netlab.Out}, []string{"LINK_DEAF", "LINK_MUTE"}},
	{"both", netlab.Cut{Direction: netlab.Both}, []string{"LINK_DEAD", "NIC_DEAF"}},
	{"tcp", netlab.Cut{What: netlab.WhatTCP}, []string{"LINK_TCP_BLOCKED"}},
	{"udp", netlab.Cut{What: netlab.WhatUDP}, []string{"LINK_UDP_BLOCKED"}},
	{"large", netlab.Cut{What: netlab.WhatLarge, Amount: 1000}, []string{"LINK_MTU"}},
}

// Any fault of one cable, of the owner, the leader and the third: the other cable carries on. No election, no fence, and
// no move but away from where clients are cut off; the fault is named, with its direction and its layer.
func TestOneFaultyCable(t *testing.T) {
	w := form(t)
	w.story("every-path-narrow", func(s *story) { s.everyPathNarrow() })
	w.story("others-do-not-reach-each-other", func(s *story) { s.othersDoNotReachEachOther() })
	for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
		for _, f := range linkFaults {
			for _, who := range []role{theOwner, theLeader, theOther} {
				// The demonstration cuts a cable both ways, and no cable carries full frames in every-path-narrow.
				play, name := w.slowStory, fmt.Sprintf("%s-%s-%s", who, link, f.name)
				if name == "other-eth0-in" {
					play = w.story
				}
				play(name, func(s *story) { s.faultyCable(s.node(who), link, f) })
			}
		}
	}
}

// Every cable of the cluster loses full frames, as after a move to a tunnel: the log carries on, and the fault is named.
func (s *story) everyPathNarrow() {
	for _, n := range s.Nodes {
		for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			s.must(s.Lab.Impair(s.ctx, n, netlab.Cut{Link: link, What: netlab.WhatLarge, Amount: 1450}))
		}
	}
	s.bigFile()
	// Each node finds it, and its end, in its own time, and the leader hears of that some seconds later.
	each := func(what string, ok func(node string, st cluster.Status) bool) {
		for _, n := range s.Nodes {
			s.must(cluster.Until(s.ctx, act, func() (string, error) {
				st, err := s.StatusOf(s.ctx, n)
				if ok(n, st) {
					return "", err
				}
				return n + " " + what + ": " + st.Line(), err
			}))
		}
	}
	s.named("LINK_MTU")
	each("has not named it", func(n string, st cluster.Status) bool {
		return slices.ContainsFunc(st.Conditions, func(c cluster.Condition) bool {
			return c.Code == "LINK_MTU" && strings.Contains(c.Text, "between "+n+" ")
		})
	})
	s.must(s.Lab.Heal(s.ctx, "", ""))
	each("is not well", func(_ string, st cluster.Status) bool { return st.State == "ok" })
	st := s.well()
	s.noElection(st)
	s.unmoved(st)
	s.noFence()
	s.noOutage()
}

// TCP is blocked between the two that do not lead, which hear each other: without the leader they are no majority, and status says so
// before it is lost.
func (s *story) othersDoNotReachEachOther() {
	lead := s.before.Leader
	pair := slices.DeleteFunc(slices.Clone(s.Nodes), func(n string) bool { return n == lead })
	for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
		s.must(s.Lab.Impair(s.ctx, pair[0], netlab.Cut{Link: link, What: netlab.WhatTCP, Peer: pair[1]}))
	}
	want := fmt.Sprintf("%s and %s cannot reach each other over TCP", pair[0], pair[1])
	s.must(cluster.Until(s.ctx, act, func() (string, error) {
		said := strings.Join(strings.Fields(s.picket(lead, "status")), " ")
		if _, survives, _ := strings.Cut(said, " survives "); strings.Contains(survives, want) {
			return "", nil
		}
		return "the promise does not name the pair: " + said, nil
	}))
	r, err := s.Ask(s.ctx, pair[0], "simulate", "--lose", lead)
	s.must(err)
	if out := strings.Join(strings.Fields(r.Stdout), " "); r.Code != 1 || !strings.Contains(out, want) {
		s.Errorf("the forecast does not name the pair: %s", out)
	}
	s.must(s.Lab.Heal(s.ctx, "", ""))
	st := s.well()
	s.noElection(st)
	s.unmoved(st)
}

func (s *story) faultyCable(n, link string, f linkFault) {
	c := f.cut
	c.Link = link
	s.must(s.Lab.Impair(s.ctx, n, c))
	s.named(f.codes...)
	if n == s.owner && link == netlab.LinkPublic && c.What == "" {
		s.clientsCutOff()
		return
	}
	if f.name == "large" {
		s.bigFile()
	}
	st := s.stays("the service runs on", 2*time.Second, running)
	s.unmoved(st)
	s.noElection(st)
	s.must(s.Lab.Heal(s.ctx, "", ""))
	st = s.well()
	s.noElection(st)
	s.unmoved(st)
	s.noFence()
	if n != s.owner || link != netlab.LinkPublic || c.What != netlab.WhatLarge {
		s.noOutage() // else the client was cut off, not the service
	}
}

// clientsCutOff demands that the group leaves an owner whose clients are cut off, while those of the others are not.
func (s *story) clientsCutOff() {
	s.Helper()
	s.await("another node has it", func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner != s.owner })
	s.must(s.Answers(s.ctx, act))
	s.must(s.Lab.Heal(s.ctx, "", ""))
	s.noElection(s.well())
	s.noFence()
}

// named waits until the status has one of the codes about some link, and the same stands in the events.
func (s *story) named(codes ...string) {
	s.Helper()
	var c cluster.Condition
	s.await(fmt.Sprintf("status names it %v", codes), func(st cluster.Status) bool {
		for _, code := range codes {
			if found, ok := st.Has(code, ""); ok {
				c = found
				return true
			}
		}
		return false
	})
	s.Logf("status: %s [%s]; %s", c.Text, c.Code, c.Action)
	if c.Code == "NIC_DEAF" { // the events tell of its links
		return
	}
	s.must(cluster.Until(s.ctx, act, func() (string, error) {
		if strings.Contains(s.told(), "["+c.Code+"]") {
			return "", nil
		}
		return "no event says " + c.Code, nil
	}))
}

// bigFile puts a cluster file into force that needs many packets, and waits until every node has it.
func (s *story) bigFile() {
	s.Helper()
	var pad strings.Builder
	for i := range 600 {
		fmt.Fprintf(&pad, "# line %d of a comment that makes this file larger than any packet (%d)\n", i, time.Now().UnixNano())
	}
	s.must(s.Apply(s.ctx, clusterFile(s.Nodes, s.Witness, "")+pad.String()))
	var want uint64
	st, err := s.Status(s.ctx)
	s.must(err)
	want = st.Index
	s.must(cluster.Until(s.ctx, act, func() (string, error) {
		for _, n := range s.Nodes {
			at, err := s.StatusOf(s.ctx, n)
			if err != nil || at.Index < want {
				return fmt.Sprintf("%s is at entry %d, not %d", n, at.Index, want), err
			}
		}
		return "", nil
	}))
}
