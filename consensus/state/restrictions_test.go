package state_test

import (
	"fmt"
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

func threeNodes(t *testing.T, format int, config string, commands ...string) state.State {
	t.Helper()
	s, err := scenario.ThreeNodes(format, config, commands...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func refusalOf(s state.State, cmd state.Command) reason.Reason {
	_, result := state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
	return result.Refused
}

// TestEveryRestrictionIsEnforced checks each restriction against its row of the table, so that a new one cannot be left out of the
// state machine or of the invariant checks.
func TestEveryRestrictionIsEnforced(t *testing.T) {
	idle := threeNodes(t, state.Format, "group web n1,n2 ip1")
	running := threeNodes(t, state.Format, "group web n1,n2 ip1", "grant web n1", "started web")
	owner := idle.Node("n1").Up
	grant := state.Grant{Group: "web", To: owner, Revision: idle.Revision}
	lastResort := state.Grant{Group: "web", To: owner, Revision: idle.Revision, Why: reason.New(reason.LastResort)}
	acts := []struct {
		name   string
		act    state.Act
		before state.State
		cmd    state.Command
		// checked is set if an invariant must detect the command's effect.
		checked bool
	}{
		{"a grant", state.ActGrant, idle, grant, true},
		{"a grant as a last resort", state.ActLastResort, idle, lastResort, true},
		{"a move", state.ActMove, idle, state.Move{Group: "web", To: "n1"}, false},
		{"a revocation", state.ActManage, running, state.Revoke{Group: "web", Epoch: running.Group("web").Epoch, For: 1e9}, true},
		{"a fence", state.ActFence, running, state.FenceIntent{Target: owner}, false},
	}
	for r := range state.AllRestrictions.All() {
		restricted := scenario.Restrict(idle, r, "n1", "web")
		if set := restricted.Restrictions(restricted.Node("n1"), restricted.Group("web")); set.First() != r {
			t.Errorf("restriction %d is not derived from the state; see NodeRestrictions and Group.Restrictions", r)
			continue
		}
		if restricted.Checksum() == idle.Checksum() && r != state.RestrictionBan { // The released checksum omits bans.
			t.Errorf("restriction %d does not change the checksum; add it to State.Checksum, only while it applies", r)
		}
		if r.Forbids(state.ActLastResort) && !r.Forbids(state.ActGrant) || r.Forbids(state.ActKeep) && !r.Forbids(state.ActKeepMovable) {
			t.Errorf("restriction %d forbids an act only if there is no alternative; see restrictionTable", r)
		}
		for _, a := range acts {
			before := scenario.Restrict(a.before, r, "n1", "web")
			why := refusalOf(before, a.cmd)
			if why.IsZero() == r.Forbids(a.act) || why.Code == reason.RefusedNotAllowed && len(why.Get("why")) <= len("web") {
				t.Errorf("restriction %d: %s has the result %q, but the table forbids it: %t; see its texts and its code in restrictionTable",
					r, a.name, why, r.Forbids(a.act))
			}
			after, _ := state.Apply(a.before, a.before.Index+1, state.Entry{Cmd: a.cmd})
			after = scenario.Restrict(after, r, "n1", "web")
			after.Drain = before.Drain
			if violations := state.CheckStep(before, after, a.cmd); a.checked && (len(violations) > 0) != r.Forbids(a.act) {
				t.Errorf("restriction %d: %s violates %v, but the table forbids it: %t; see CheckStep", r, a.name, violations, r.Forbids(a.act))
			}
		}
	}
}

// TestReleasedRestrictions compares the table with the conditions that the released versions spell out, for every combination of
// modes and formats. Nodes of different versions must accept the same entries.
func TestReleasedRestrictions(t *testing.T) {
	modes := []state.Restriction{state.RestrictionStandby, state.RestrictionMaintenance, state.RestrictionQuarantine, state.RestrictionUnmanaged, state.RestrictionBan}
	drains := []state.Drain{{}, {Node: "n1"}, {Node: "n1", Returned: true}, {Node: "n1", SuspendedFor: "web"},
		{Node: "n1", SuspendedFor: "web", Returned: true}, {Node: "n2"}}
	for _, format := range []int{1, 7, 8, 9} {
		for _, commands := range [][]string{nil, {"grant web n1", "started web"}, {"grant web n2", "started web"}} {
			base := threeNodes(t, format, "group web n1,n2 ip1", commands...)
			for combination := range len(drains) << (len(modes) + 2) {
				s := scenario.Restrict(base, state.Unrestricted, "n1", "web")
				for i, r := range modes {
					if combination&(4<<i) != 0 {
						s = scenario.Restrict(s, r, "n1", "web")
					}
				}
				s.Drain, s.Node("n1").Leaving = drains[combination>>(len(modes)+2)], combination&1 != 0
				if combination&2 != 0 {
					s.Config.Groups = []state.GroupConfig{s.Config.Groups[0]}
					s.Config.Groups[0].With = append(s.Config.Groups[0].With, "other")
				}
				if difference := compareWithReleased(s); difference != "" {
					t.Fatalf("format %d, %v, combination %b: %s", format, commands, combination, difference)
				}
			}
		}
	}
}

// compareWithReleased describes the first answer about group web and node n1 that differs from that of the released versions.
func compareWithReleased(s state.State) string {
	n, g := s.Node("n1"), s.Group("web")
	set := s.Restrictions(n, g)
	type answer struct{ got, want any }
	answers := map[string]answer{
		"unmanaged": {s.IsUnmanaged(g), releasedUnmanagedCode(s) != ""},
		"move":      {summarize(refusalOf(s, state.Move{Group: "web", To: "n1"})), releasedMoveRefusal(s)},
		"clones":    {set.Forbids(state.ActRunClones), n.Standby || s.Drain.StopsClonesOn("n1")},
		"passive":   {set.Forbids(state.ActManage), g.Unmanaged || n.Maintenance},
		"release":   {set.Forbids(state.ActKeep), n.Standby || g.BanFrom("n1") != nil},
		"evacuate":  {set.Forbids(state.ActKeepMovable), n.Standby || g.BanFrom("n1") != nil || s.Drain.Excludes("n1")},
	}
	if s.Drain.Node != "n2" {
		answers["stop"] = answer{s.StopObstacle("n1").Code == reason.RefusedMaintenance, n.Maintenance}
	}
	if g.Epoch == 0 && len(s.Config.Groups[0].With) == 0 {
		for _, why := range []reason.Reason{{}, reason.New(reason.LastResort)} {
			got := refusalOf(s, state.Grant{Group: "web", To: n.Up, Revision: s.Revision, Why: why})
			answers["grant "+string(why.Code)] = answer{summarize(got), releasedGrantRefusal(s, !why.IsZero())}
		}
	}
	if g.Epoch != 0 {
		answers["revoke"] = answer{summarize(refusalOf(s, state.Revoke{Group: "web", Epoch: g.Epoch, For: 1e9})), releasedUnmanagedCode(s)}
	}
	if g.Owner.Node == "n1" {
		answers["fence"] = answer{refusalOf(s, state.FenceIntent{Target: n.Up}).Code == reason.RefusedMaintenance, n.Maintenance}
	}
	for name, a := range answers {
		if a.got != a.want {
			return fmt.Sprintf("%s: got %q, want %q", name, a.got, a.want)
		}
	}
	return ""
}

// summarize returns the explanation of a REFUSED_NOT_ALLOWED reason, and the code of any other.
func summarize(r reason.Reason) string {
	if r.Code == reason.RefusedNotAllowed {
		return r.Get("why")
	}
	return string(r.Code)
}

func releasedUnmanagedCode(s state.State) string {
	g := s.Group("web")
	switch owner := s.Node(g.Owner.Node); {
	case g.Epoch == 0 || owner.Leaving:
		return ""
	case g.Unmanaged:
		return string(reason.RefusedUnmanaged)
	case owner.Maintenance:
		return string(reason.RefusedMaintenance)
	}
	return ""
}

func releasedGrantRefusal(s state.State, lastResort bool) string {
	switch n, g := s.Node("n1"), s.Group("web"); {
	case n.Standby || n.Leaving:
		return "it is on standby or shutting down"
	case s.Drain.Excludes("n1"):
		return "it is drained"
	case n.Maintenance:
		return "it is in maintenance mode"
	case n.Quarantined != 0 && !(s.FormatEnabled(8) && lastResort):
		return "it is quarantined because it was fenced too often"
	case g.Unmanaged:
		return "the group is unmanaged"
	case g.BanFrom("n1") != nil:
		return "an operator banned the group from it"
	}
	return ""
}

func releasedMoveRefusal(s state.State) string {
	switch n, g := s.Node("n1"), s.Group("web"); {
	case g.Unmanaged:
		return string(reason.RefusedUnmanaged)
	case releasedUnmanagedCode(s) != "":
		return releasedUnmanagedCode(s)
	case n.Standby:
		return "it is on standby; run: picket node online n1"
	case s.Drain.Node == "n1":
		return "it holds the drain lock; run: picket node undrain n1"
	case n.Maintenance:
		return "it is in maintenance mode; run: picket node online n1"
	case n.Quarantined != 0:
		return "it is quarantined because it was fenced too often; run: picket node clear n1"
	case len(s.Config.Groups[0].With) > 0:
		return "the group is colocated with group other; run: picket group move other --to n1"
	case g.BanFrom("n1") != nil:
		return "the group is banned from it; run: picket group unban web"
	}
	return ""
}
