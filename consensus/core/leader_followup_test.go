package core

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// heldProposalNames are the entries that wait for the test, in their order.
func (b *testNode) heldProposalNames() string {
	var out []string
	for _, p := range b.proposals {
		out = append(out, strings.TrimPrefix(fmt.Sprintf("%T", p.Cmd), "state."))
	}
	return strings.Join(out, " ")
}

// resolveProposals decides what became of the entries that wait: those of lost were not appended.
func (b *testNode) resolveProposals(lost ...int) (results []state.Result) {
	list := b.proposals
	b.proposals = nil
	for i, p := range list {
		dropped := false
		for _, l := range lost {
			dropped = dropped || i == l
		}
		if !dropped {
			results = append(results, b.commitCmd(p.Cmd))
		}
		b.step(Proposed{ID: p.ID, OK: !dropped, Known: true})
	}
	return results
}

// newReleasingCluster is a leader n1 that has asked n2 to give web up, and n2's word that it has. Entries wait from now on.
func newReleasingCluster(t *testing.T) (*fenceFixture, Received) {
	t.Helper()
	s := newFenceFixture(t, "node n1 ipmi-1\nnode n2 ipmi-1\ngroup web n2,n1 ip1\n", "")
	s.becomeLeader()
	s.advance(time.Second, "n2", "n3")
	s.commit("standby n2")
	s.advance(time.Second, "n2", "n3")
	g := s.s.Group("web")
	if g.Phase != state.PhaseRevoked {
		t.Fatalf("web is %s", g.Phase)
	}
	b, err := state.Encode(state.Entry{Cmd: state.Released{Group: "web", Inc: g.Owner, Epoch: g.Epoch}})
	if err != nil {
		t.Fatal(err)
	}
	s.holdProposals = true
	return s, Received{From: "n2", Msg: Message{Report: &Report{b}}}
}

func (s *fenceFixture) owner() ids.Node { return s.s.Group("web").Owner.Node }

// TestGrantFollowsRelease: the next owner's grant is asked for right behind the release, once.
func TestGrantFollowsRelease(t *testing.T) {
	s, released := newReleasingCluster(t)
	s.step(released)
	s.advance(100*time.Millisecond, "n2", "n3")
	if got := s.heldProposalNames(); got != "Released Grant" {
		t.Fatalf("asked for %s", got)
	}
	s.holdProposals = false
	s.resolveProposals()
	s.advance(100*time.Millisecond, "n2", "n3")
	if s.owner() != "n1" || s.s.Group("web").LastEpoch != s.s.Group("web").Epoch {
		t.Errorf("web is owned by %q", s.owner())
	}
}

// TestGrantWithoutRelease: where the release does not get into the log, or is refused there, the grant behind it is
// refused, and both are asked for again. Where the grant is lost it is decided anew.
func TestGrantWithoutRelease(t *testing.T) {
	s, released := newReleasingCluster(t)
	s.step(released)
	if r := s.resolveProposals(0); len(r) != 1 || r[0].OK() || s.owner() != "n2" {
		t.Fatalf("a grant without its release: %+v, web is owned by %q", r, s.owner())
	}
	s.advance(100*time.Millisecond, "n2", "n3")
	if got := s.heldProposalNames(); got != "" {
		t.Fatalf("asked for %s of a group that is owned", got)
	}
	s.step(released)
	if got := s.heldProposalNames(); got != "Released Grant" {
		t.Fatalf("asked for %s when it was said again", got)
	}
	if r := s.resolveProposals(1); len(r) != 1 || !r[0].OK() || s.owner() != "" {
		t.Fatalf("a release without its grant: %+v, web is owned by %q", r, s.owner())
	}
	s.advance(100*time.Millisecond, "n2", "n3")
	if got := s.heldProposalNames(); got != "Grant" {
		t.Errorf("asked for %s of a group that is free", got)
	}
}

// TestLeaderChangeBetweenReleaseAndGrant: a new term knows nothing of what was on its way, and decides by what it has applied.
func TestLeaderChangeBetweenReleaseAndGrant(t *testing.T) {
	s, released := newReleasingCluster(t)
	s.step(released)
	first := s.proposals[0]
	s.proposals = nil
	s.step(Leadership{Leader: "n3", Term: 3})
	s.commitCmd(first.Cmd) // n3 had it, and not what came behind
	s.step(Leadership{Leader: "n1", Term: 4})
	s.step(BarrierDone{Term: 4, OK: true})
	s.advance(time.Second, "n2", "n3")
	if got := s.heldProposalNames(); got != "Grant" {
		t.Errorf("asked for %s", got)
	}
}

// TestGrantFollowsProof: what an attempt proves, and the grant of what the dead node had, are asked for right behind
// its end. What has to drain first waits.
func TestGrantFollowsProof(t *testing.T) {
	for resource, wanted := range map[string]string{"ip1": "FenceEnd FenceConfirm Grant", "data": "FenceEnd"} {
		s := newFenceFixture(t, "timing default drain=5s\nnode n1 ipmi-1\nnode n2 ipmi-1 trusted\ngroup web n2,n1 "+resource+"\n", "")
		s.becomeLeader()
		s.advance(time.Second, "n2", "n3")
		s.boot = ""
		var power *Power
		for i := 0; power == nil; i++ {
			if i == 200 {
				t.Fatal("nobody switches n2 off")
			}
			s.now += 50 * time.Millisecond
			s.sendBeat("n3", "c", "n2")
			s.step(Tick{})
			for _, a := range s.takeActions() {
				if p, ok := a.(Power); ok {
					power = &p
				}
			}
		}
		s.holdProposals = true
		rep := offReport(fencing.IdentityTrusted)
		s.step(PowerDone{Fence: power.Fence, N: power.N, Report: rep})
		if got := s.heldProposalNames(); got != wanted {
			t.Errorf("%s: asked for %q, want %q", resource, got, wanted)
		}
		if resource != "ip1" {
			continue
		}
		if r := s.resolveProposals(0); len(r) != 2 || r[0].OK() || r[1].OK() || s.owner() != "n2" {
			t.Errorf("without the end of the attempt: %+v, web is owned by %q", r, s.owner())
		}
	}
}
