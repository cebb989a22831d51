package status

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// TestDropRedundantConditions checks that a node's report about its own disk or interface replaces the symptoms
// that other nodes observe.
func TestDropRedundantConditions(t *testing.T) {
	condition := func(n string, c reason.Code) plan.Condition {
		return plan.Condition{Subject: n, Reason: reason.Reason{Code: c}}
	}
	got := dropRedundantConditions([]plan.Condition{condition("a", reason.LogStands), condition("b", reason.LogStands), condition("b", reason.DiskHangs),
		condition("b:eth0", reason.LinkDead), condition("b:eth0", reason.LinkNoNIC)})
	if len(got) != 3 || got[2].Reason.Code != reason.LinkNoNIC || got[0].Subject != "a" || got[1].Reason.Code != reason.DiskHangs {
		t.Errorf("%v", got)
	}
}

// TestAddressConflictIsReportedOnce checks that an address on two nodes is reported only by its owner, whose
// condition names the command that removes it from the other node.
func TestAddressConflictIsReportedOnce(t *testing.T) {
	owner := plan.Condition{Reason: reason.New(reason.LinkConflict, "address", "10.0.0.9")}
	for what, want := range map[string]int{
		"address 10.0.0.9/24 on eth0":                1,
		"address 10.0.0.99/24 on eth0":               2,
		"address 10.0.0.9/24 on eth0, nginx.service": 2,
	} {
		duplicate := plan.Condition{Reason: reason.New(reason.SecondCopy, "what", what)}
		if got := dropRedundantConditions([]plan.Condition{duplicate, owner}); len(got) != want || got[len(got)-1].Reason.Code != reason.LinkConflict {
			t.Errorf("%s: %v", what, got)
		}
	}
}

func TestClientMTUConditions(t *testing.T) {
	var s state.State
	for name, place := range map[ids.Group][2]string{"web": {"a", "eth0"}, "other-nic": {"a", "eth1"}, "other-node": {"b", "eth0"}} {
		s.Groups = append(s.Groups, state.Group{Name: name, Phase: state.PhaseStarted, Owner: ids.Incarnation{Node: ids.Node(place[0])}})
		s.Config.Groups = append(s.Config.Groups, state.GroupConfig{Name: name, Resources: []state.ResourceConfig{{IP: &state.IPResource{Interface: place[1]}}}})
	}
	slices.SortFunc(s.Config.Groups, func(a, b state.GroupConfig) int { return cmp.Compare(a.Name, b.Name) })
	loss := func(self, peers string) plan.Condition {
		return plan.Condition{Reason: reason.New(reason.LinkMTU, "self", self, "interface", "eth0", "peers", peers)}
	}
	got := clientMTUConditions(&s, []plan.Condition{loss("b", ""), loss("a", "all"), loss("a", "all")})
	if len(got) != 1 || got[0].Subject != "web" || got[0].Reason.Code != reason.ClientLinkMTU {
		t.Errorf("got %v, want one condition for web", got)
	}
}

// TestFirstSeenTracker checks that a condition keeps its start time while its text changes, gets a new one
// after an absence, and is distinguished from another condition of the same kind.
func TestFirstSeenTracker(t *testing.T) {
	var s firstSeenTracker
	t0 := time.Unix(1000, 0)
	lost := func(age string) plan.Condition {
		return plan.Condition{Subject: "node2", Reason: reason.New(reason.LostSilent, "node", "node2", "age", age)}
	}
	device := func(d string) plan.Condition {
		return plan.Condition{
			Subject: "node3",
			Reason:  reason.New(reason.FenceDeviceFailed, "node", "node3", "device", d, "why", "it says no"),
		}
	}
	update := func(at int, list ...plan.Condition) []time.Time {
		return s.update(t0.Add(time.Duration(at)*time.Second), list)
	}
	wantSince := func(got time.Time, want int) {
		t.Helper()
		if d := int(got.Sub(t0).Seconds()); d != want {
			t.Errorf("the condition was first seen at second %d, want %d", d, want)
		}
	}
	wantSince(update(0, lost("1s"))[0], 0)
	got := update(9, device("ipmi-1"), lost("10s"))
	wantSince(got[0], 9)
	wantSince(got[1], 0)
	got = update(12, device("ipmi-2"), device("ipmi-1"))
	wantSince(got[0], 12)
	wantSince(got[1], 9)
	wantSince(update(20, lost("3s"))[0], 20)
	if update(21); len(s.since) != 0 {
		t.Errorf("the tracker still holds %d conditions that have ended", len(s.since))
	}
}

// TestCatchingUp checks that a node that has just started reports its status as outdated until it has caught up
// with the leader.
func TestCatchingUp(t *testing.T) {
	v := core.View{Leader: "node2", Inc: ids.Incarnation{Node: "node1"}, State: state.State{Format: state.Format, Index: 497}}
	q := control.Quorum{Voters: 3, Reachable: 3, OK: true}
	conditionText := func() string {
		var codes []string
		for _, c := range listConditions(v, q, nil, nil) {
			codes = append(codes, string(c.Reason.Code)+" "+c.Reason.Text())
		}
		return strings.Join(codes, "\n")
	}
	if s := conditionText(); !strings.HasPrefix(s, "CATCHING_UP node1 has not read the newest Raft log entries yet") ||
		!strings.HasSuffix(s, "as of entry 497 on its disk") {
		t.Errorf("got condition %q, want CATCHING_UP as of entry 497", s)
	}
	v.CaughtUp = true
	if s := conditionText(); s != "" {
		t.Errorf("a node that has caught up reports %q, want no condition", s)
	}
	v.CaughtUp, v.Leading = false, true
	if s := conditionText(); s != "" {
		t.Errorf("the leader reports %q, want no condition", s)
	}
}

// TestVoterDown checks that an unreachable voter is reported only if one more failure would cost quorum. With
// five voters, that is the second one.
func TestVoterDown(t *testing.T) {
	v := core.View{
		Leading: true,
		Leader:  "node1",
		Servers: []core.Server{{Name: "node2", Voter: true}},
		Peers:   []heartbeat.PeerView{{Peer: "node2", Silent: true}},
	}
	for q, want := range map[control.Quorum]int{
		{Voters: 3, Reachable: 2, OK: true}: 1,
		{Voters: 5, Reachable: 4, OK: true}: 0,
		{Voters: 5, Reachable: 3, OK: true}: 1,
	} {
		if got := listConditions(v, q, nil, nil); len(got) != want {
			t.Errorf("with %d of %d voters reachable: got the wrong number of conditions: %v", q.Reachable, q.Voters, got)
		}
	}
}

// TestFirstSeenFromRemoteReport checks that a new leader adopts the start time of a condition from the node
// that saw it begin, and discards that time once the condition has ended.
func TestFirstSeenFromRemoteReport(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	cable := []plan.Condition{{Subject: "node1:eth0", Reason: reason.New(reason.LinkNoCarrier, "node", "node1", "interface", "eth0")}}
	var follower, leader firstSeenTracker
	follower.update(now.Add(-time.Hour), cable)
	leader.mergeRemoteAges(now, follower.ages(now))
	leader.update(now, cable)
	if at := leader.update(now.Add(time.Second), cable)[0]; now.Sub(at) != time.Hour {
		t.Errorf("since %s", at)
	}
	leader.update(now.Add(2*time.Second), nil)
	if at := leader.update(now.Add(3*time.Second), cable)[0]; at.Sub(now) != 3*time.Second {
		t.Errorf("the recurring condition was first seen at %s, want the time of its recurrence", at)
	}
}
