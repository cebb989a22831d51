package state_test

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/property"
	"pgregory.net/rapid"

	"github.com/picket-ha/picket/consensus/ids"
)

// moveEntries returns one kind of step for every group in a random order, whether or not it is valid for the group.
func (g generator) moveEntries() (out []state.Entry) {
	kind := g.intN(7)
	for _, x := range rapid.Permutation(g.s.Groups).Draw(g.t, "order") {
		grant := state.Grant{Group: x.Name, To: g.s.Nodes[g.intN(min(2, len(g.s.Nodes)))].Up, Revision: g.s.Revision}
		out = append(out, state.Entry{At: 3, Cmd: []state.Command{
			grant, grant,
			state.Started{Group: x.Name, Inc: x.Owner, Epoch: x.Epoch},
			state.Revoke{Group: x.Name, Epoch: x.Epoch, For: state.MaxTimeout},
			state.Released{Group: x.Name, Inc: x.Owner, Epoch: x.Epoch},
			state.Lapse{Group: x.Name, Epoch: x.Epoch},
			state.Lapsed{Group: x.Name, Epoch: x.Epoch, At: x.LapseAt, Waited: x.LapseFor},
		}[kind]})
	}
	return out
}

// TestBatchEqualsSingleEntries checks that it makes no difference how a node divides the log into batches.
func TestBatchEqualsSingleEntries(t *testing.T) {
	batched := map[string]int{}
	property.CheckRound(t, 0, func(t *rapid.T) {
		s := initialState(t)
		for range 25 {
			g := generator{t, s}
			other := g.command()
			if g.oneIn(4) {
				other = state.ConfigSet{Base: s.Revision, Config: sampleConfig(t, g.intN(11))}
			}
			for entries := slices.Concat(g.moveEntries(), g.moveEntries(), []state.Entry{{Cmd: other}}); len(entries) > 0; {
				before, want, cmd := s.Digest(), s, entries[0].Cmd
				next, results := state.ApplyBatch(s, s.Index+1, entries, nil)
				for i, got := range results {
					var r state.Result
					if want, r = state.Apply(want, want.Index+1, entries[i]); r.Refused.String() != got.Refused.String() {
						t.Fatalf("%#v: got %q in a batch and %q alone", entries[i].Cmd, got.Refused, r.Refused)
					}
					if i > 0 && r.OK() {
						batched[typeName(cmd)]++
					}
				}
				if s.Digest() != before || next.Digest() != want.Digest() {
					t.Fatalf("the batch %#v modified its input or produced another state", entries[:len(results)])
				}
				if v := append(state.Check(next), state.CheckStep(s, next, cmd)...); len(v) > 0 {
					t.Fatalf("after the batch %#v: %v", entries[:len(results)], v)
				}
				s, entries = next, entries[len(results):]
			}
		}
	})
	if len(batched) != 6 {
		t.Errorf("the batches contained only %v, want all six kinds", batched)
	}
}

// TestBatchKeepsEffectsOnOtherGroups covers the entries for which a batch must still examine all groups. If it did not,
// nodes that divide the log differently would have different states. Random states rarely contain such a group.
func TestBatchKeepsEffectsOnOtherGroups(t *testing.T) {
	inc, disk := ids.Incarnation{Node: "n1", Boot: "a", Gen: 1}, []state.Claim{{What: "device /dev/vdb"}}
	for _, x := range []struct {
		name      string
		prepare   func(s *state.State)
		isUpdated func(c *state.Group) bool
	}{
		{
			"an obsolete failure record",
			func(s *state.State) { s.Group("c").Failures = []state.Failure{{Node: "n2", Count: 1}} },
			func(c *state.Group) bool { return len(c.Failures) == 0 },
		},
		{
			"waiting for a resource",
			func(s *state.State) {
				s.Config.Group("b").Resources = []state.ResourceConfig{{ID: "new"}}
				s.Config.Group("c").Resources = []state.ResourceConfig{{ID: "c"}, {ID: "b"}}
			},
			func(c *state.Group) bool { return len(c.Held) == 2 },
		},
		{
			"waiting for a disk",
			func(s *state.State) {
				s.Group("b").Disks = []state.Disk{{Resource: "b", Claims: disk}}
				s.Group("c").Disks = []state.Disk{{Resource: "c", Claims: disk, Waits: "b"}}
			},
			func(c *state.Group) bool { return c.Disks[0].Waits == "" },
		},
	} {
		t.Run(x.name, func(t *testing.T) {
			s := state.State{Index: 9, Format: state.Format, Nodes: []state.Node{{Name: "n1", Role: state.Member, Up: inc}}}
			var releases []state.Entry
			for i, name := range []ids.Group{"a", "b", "c"} {
				g := state.Group{Name: name, Owner: inc, Epoch: ids.Epoch(i + 1), Phase: state.PhaseStarted, Held: []state.ResourceConfig{{ID: ids.Resource(name)}}}
				if name != "c" {
					g.Phase = state.PhaseRevoked
					releases = append(releases, state.Entry{Cmd: state.Released{Group: name, Inc: inc, Epoch: g.Epoch}})
				}
				s.Groups = append(s.Groups, g)
				s.Config.Groups = append(s.Config.Groups, state.GroupConfig{Name: name, Nodes: []ids.Node{"n1", "n2"}, Resources: g.Held})
			}
			x.prepare(&s)
			want := s
			for _, e := range releases {
				want, _ = state.Apply(want, want.Index+1, e)
			}
			if x.isUpdated(s.Group("c")) || !x.isUpdated(want.Group("c")) {
				t.Fatal("the releases do not change the third group, so this case tests nothing")
			}
			for len(releases) > 0 {
				var results []state.Result
				s, results = state.ApplyBatch(s, s.Index+1, releases, nil)
				releases = releases[len(results):]
			}
			if s.Digest() != want.Digest() {
				t.Errorf("batches left the group as %+v, and single entries as %+v", *s.Group("c"), *want.Group("c"))
			}
		})
	}
}

// TestMovesCopyTheGroupsOnce checks that the memory for moving a group does not grow with the number of groups.
func TestMovesCopyTheGroupsOnce(t *testing.T) {
	bytesPerGroup := func(groups int) uint64 {
		inc := ids.Incarnation{Node: "n1", Boot: "a", Gen: 1}
		s := state.State{Format: state.Format, Nodes: []state.Node{{Name: "n1", Role: state.Member, Up: inc}}}
		var grants []state.Entry
		for i := range groups {
			name := ids.Group(fmt.Sprintf("g%04d", i))
			s.Groups = append(s.Groups, state.Group{Name: name})
			s.Config.Groups = append(s.Config.Groups, state.GroupConfig{Name: name, Nodes: []ids.Node{"n1"}, Resources: []state.ResourceConfig{{ID: ids.Resource(name)}}})
			grants = append(grants, state.Entry{Cmd: state.Grant{Group: name, To: inc}})
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		s, _ = state.ApplyBatch(s, 2, grants, nil)
		granted := len(s.OwnedGroups("n1", "a"))
		s.Fences = []state.Fence{{ID: 1, Target: inc}}
		s, r := state.Apply(s, s.Index+1, state.Entry{Cmd: state.FenceConfirm{Fence: 1, Evidence: state.Evidence{Kind: state.Human, Operator: "op", Why: "off"}}})
		runtime.ReadMemStats(&after)
		if granted != groups || !r.OK() {
			t.Fatalf("%d of %d groups were granted, and the confirmation returned %q", granted, groups, r.Refused)
		}
		return (after.TotalAlloc - before.TotalAlloc) / uint64(groups)
	}
	if few, many := bytesPerGroup(20), bytesPerGroup(500); many > 2*few {
		t.Errorf("a group takes %d bytes among 20 and %d among 500", few, many)
	}
}
