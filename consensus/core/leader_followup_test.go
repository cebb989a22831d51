package core

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// heldProposalNames returns the command types of the held proposals in order, separated by spaces.
func (b *testNode) heldProposalNames() string {
	var out []string
	for _, p := range b.proposals {
		out = append(out, strings.TrimPrefix(fmt.Sprintf("%T", p.Cmd), "state."))
	}
	return strings.Join(out, " ")
}

// resolveProposals commits the held proposals, except those at the positions in lost, and answers all of them.
// It returns the results of the committed entries.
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

// newReleasingCluster returns a leader n1 that has revoked web from n2, and the message in which n2 reports the
// release. Proposals are held from then on.
func newReleasingCluster(t *testing.T) (*fenceFixture, Received) {
	t.Helper()
	s := newFenceFixture(t, "node n1 ipmi-1\nnode n2 ipmi-1\ngroup web n2,n1 ip1\n", "")
	s.becomeLeader()
	s.advance(time.Second, "n2", "n3")
	s.commit("standby n2")
	s.advance(time.Second, "n2", "n3")
	g := s.s.Group("web")
	if g.Phase != state.PhaseRevoked {
		t.Fatalf("web is %s, want revoked", g.Phase)
	}
	b, err := state.Encode(state.Entry{Cmd: state.Released{Group: "web", Inc: g.Owner, Epoch: g.Epoch}})
	if err != nil {
		t.Fatal(err)
	}
	s.holdProposals = true
	return s, Received{From: "n2", Msg: Message{Report: &Report{b}}}
}

// TestGrantFollowsRelease checks that the grant to the next owner is proposed once, directly after the release.
func TestGrantFollowsRelease(t *testing.T) {
	s, released := newReleasingCluster(t)
	s.step(released)
	s.advance(100*time.Millisecond, "n2", "n3")
	if got := s.heldProposalNames(); got != "Released Grant" {
		t.Fatalf("got unexpected proposals: %s", got)
	}
	s.holdProposals = false
	s.resolveProposals()
	s.advance(100*time.Millisecond, "n2", "n3")
	if s.owner() != "n1" || s.s.Group("web").LastEpoch != s.s.Group("web").Epoch {
		t.Errorf("web is owned by %q, want n1 in the latest epoch", s.owner())
	}
}

// TestGrantWithoutRelease checks that a follow-up grant is refused if the release before it is lost, and that
// both are proposed again when the release is repeated. If only the grant is lost, the next decision proposes
// it again.
func TestGrantWithoutRelease(t *testing.T) {
	s, released := newReleasingCluster(t)
	s.step(released)
	if r := s.resolveProposals(0); len(r) != 1 || r[0].OK() || s.owner() != "n2" {
		t.Fatalf("grant without its release: got results %+v and owner %q, want a refusal and n2", r, s.owner())
	}
	s.advance(100*time.Millisecond, "n2", "n3")
	if got := s.heldProposalNames(); got != "" {
		t.Fatalf("the leader proposed %s for an owned group, want nothing", got)
	}
	s.step(released)
	if got := s.heldProposalNames(); got != "Released Grant" {
		t.Fatalf("the leader proposed %s after the repeated release, want Released Grant", got)
	}
	if r := s.resolveProposals(1); len(r) != 1 || !r[0].OK() || s.owner() != "" {
		t.Fatalf("release without its grant: got results %+v and owner %q, want success and no owner", r, s.owner())
	}
	s.advance(100*time.Millisecond, "n2", "n3")
	if got := s.heldProposalNames(); got != "Grant" {
		t.Errorf("the leader proposed %s for an unowned group, want Grant", got)
	}
}

// TestLeaderChangeBetweenReleaseAndGrant checks that a leader in a new term ignores the proposals of its
// earlier term and decides from the applied state.
func TestLeaderChangeBetweenReleaseAndGrant(t *testing.T) {
	s, released := newReleasingCluster(t)
	s.step(released)
	first := s.proposals[0]
	s.proposals = nil
	s.step(Leadership{Leader: "n3", Term: 3})
	s.commitCmd(first.Cmd) // n3 had received the release, but not the grant.
	s.step(Leadership{Leader: "n1", Term: 4})
	s.step(BarrierDone{Term: 4, OK: true})
	s.advance(time.Second, "n2", "n3")
	if got := s.heldProposalNames(); got != "Grant" {
		t.Errorf("got unexpected proposals: %s", got)
	}
}

// TestGrantFollowsProof checks that the confirmation of a fence and the grant of the fenced node's group are
// proposed directly after the end of the attempt, unless the group has to wait for the drain time.
func TestGrantFollowsProof(t *testing.T) {
	for resource, wanted := range map[string]string{"ip1": "FenceEnd FenceConfirm Grant", "data": "FenceEnd"} {
		s := newFenceFixture(t, "timing default drain=5s\nnode n1 ipmi-1\nnode n2 ipmi-1 trusted\ngroup web n2,n1 "+resource+"\n", "")
		s.becomeLeader()
		s.advance(time.Second, "n2", "n3")
		s.boot = ""
		var power *Power
		for i := 0; power == nil; i++ {
			if i == 200 {
				t.Fatal("no power command was issued for n2")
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
		for range 120 { // The drain time has passed since the last heartbeat, so only the reading can delay the confirmation.
			s.now += 50 * time.Millisecond
			s.sendBeat("n3", "c", "n2")
			s.step(Tick{})
		}
		s.holdProposals = true
		rep := offReport(fencing.IdentityTrusted)
		s.step(PowerDone{Fence: power.Fence, N: power.N, Report: rep})
		if got := s.heldProposalNames(); got != wanted {
			t.Errorf("%s: the leader proposed %q, want %q", resource, got, wanted)
		}
		if resource != "ip1" {
			continue
		}
		if r := s.resolveProposals(0); len(r) != 2 || r[0].OK() || r[1].OK() || s.owner() != "n2" {
			t.Errorf("with the end of the attempt dropped: got results %+v and owner %q, want two refusals and n2", r, s.owner())
		}
	}
}
