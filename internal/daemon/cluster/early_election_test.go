package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// TestChooseSuccessor checks that a successor is chosen only if a majority has lost the leader, and that all
// members of that majority choose the same node.
func TestChooseSuccessor(t *testing.T) {
	up := func(n ids.Node) state.Node {
		return state.Node{Name: n, Role: state.Member, Up: ids.Incarnation{Node: n, Boot: ids.Boot("boot-" + n), Gen: 7}}
	}
	s := state.State{Nodes: []state.Node{up("a"), up("b"), up("c")},
		Groups: []state.Group{{Name: "web", Owner: up("b").Up, Epoch: 9, Phase: state.PhaseStarted}}}
	servers := []raftnode.Server{{Name: "a", Voter: true}, {Name: "b", Voter: true}, {Name: "c", Voter: true}}
	beat := func(from ids.Node, last uint64, silent ...ids.Node) heartbeat.Beat {
		return heartbeat.Beat{From: from, LastIndex: last, Silent: silent}
	}
	for name, c := range map[string]struct {
		b, c heartbeat.Beat
		want ids.Node
	}{
		"both lost the leader: the idle node wins":   {beat("b", 50, "a"), beat("c", 50, "a"), "c"},
		"both lost the leader: the longest log wins": {beat("b", 51, "a"), beat("c", 50, "a"), "b"},
		"only one lost the leader":                   {beat("b", 50, "a"), beat("c", 50), ""},
		"they also lost each other":                  {beat("b", 50, "a", "c"), beat("c", 50, "a", "b"), ""},
		"one leaves": {beat("b", 50, "a"), heartbeat.Beat{From: "c", LastIndex: 50, Silent: []ids.Node{"a"},
			Leaving: true}, ""},
	} {
		said := map[ids.Node]heartbeat.Beat{"a": beat("a", 60, "b", "c"), "b": c.b, "c": c.c}
		for _, own := range []heartbeat.Beat{c.b, c.c} {
			if got := chooseSuccessor(s, servers, "a", own, said); got != c.want {
				t.Errorf("%s: %s finds %q, want %q", name, own.From, got, c.want)
			}
		}
	}
}

type fakeRaft struct {
	leader       ids.Node
	term         uint64
	hearsLeader  bool
	campaigns    int
	sinceContact time.Duration
}

func (r *fakeRaft) Unheard() time.Duration { return r.sinceContact }

func (r *fakeRaft) Leader() (ids.Node, uint64) { return r.leader, r.term }
func (r *fakeRaft) Servers() ([]raftnode.Server, uint64, error) {
	return []raftnode.Server{{Name: "a", Voter: true}, {Name: "b", Voter: true}, {Name: "c", Voter: true}}, 0, nil
}
func (r *fakeRaft) Stand(time.Duration) bool {
	if r.hearsLeader {
		return false
	}
	r.campaigns++
	return true
}

// TestCampaignsOncePerTerm checks that a node campaigns once for each failed leader, but not while Raft still
// hears the leader.
func TestCampaignsOncePerTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRaft{leader: "a", term: 3, hearsLeader: true}
		s := &EarlyElection{Self: "b", Raft: r, State: func() state.State { return state.State{} },
			Dead: func() time.Duration { return time.Second },
			Beat: func() heartbeat.Beat { return heartbeat.Beat{From: "b", LastIndex: 5, Silent: []ids.Node{"a"}} }}
		hear := func(want int, what string) {
			t.Helper()
			s.ObserveHeartbeat(heartbeat.Beat{From: "c", LastIndex: 5, Silent: []ids.Node{"a"}})
			s.MaybeCampaign()
			if r.campaigns != want {
				t.Errorf("%s: campaigned %d times", what, r.campaigns)
			}
		}
		s.ObserveHeartbeat(heartbeat.Beat{From: "c"})
		time.Sleep(time.Minute)
		hear(0, "raft hears the leader")
		r.hearsLeader = false
		hear(1, "the leader is gone")
		hear(1, "the same one")
		r.term++
		hear(2, "its successor is gone at once")
		time.Sleep(time.Minute)
		hear(2, "the same successor after a while")
	})
}

// TestAddPresumedResponsive checks that a new leader gives every peer time to respond, except a previous leader
// with which Raft had lost contact.
func TestAddPresumedResponsive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRaft{leader: "a", term: 3}
		s := &EarlyElection{Self: "b", Raft: r, Dead: func() time.Duration { return time.Second }}
		want := func(what string, want ...ids.Node) {
			t.Helper()
			if got := s.AddPresumedResponsive(nil); !slices.Equal(got, want) {
				t.Errorf("%s: responsive peers are %v, want %v", what, got, want)
			}
		}
		s.ObserveHeartbeat(heartbeat.Beat{From: "c"})
		want("another leads")
		r.leader, r.sinceContact = "b", time.Second
		want("after the death of a leader", "c")
		r.sinceContact = time.Millisecond
		want("after a hand-over", "a", "c")
		time.Sleep(time.Second)
		want("after a while")
	})
}
