package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// checksumsSent takes the recorded actions and returns the checksums that were sent to the given node.
func (b *testNode) checksumsSent(to ids.Node) (out []Checksum) {
	for _, a := range b.takeActions() {
		if s, ok := a.(Send); ok && s.To == to && s.Msg.Checksum != nil {
			out = append(out, *s.Msg.Checksum)
		}
	}
	return out
}

// newChecksumLeader returns the leader n1 after it has received heartbeats from n2 and n3 for three seconds.
func newChecksumLeader(t *testing.T, s state.State) *testNode {
	b := newTestNode(t, "n1", s, Options{HasRecord: true, Version: state.VersionWithFormat("test")})
	b.becomeLeader()
	b.advance(3*time.Second, "n2", "n3")
	return b
}

// upgradedState returns a cluster in which n2 and n3 have announced the newest version.
func upgradedState(t *testing.T) state.State {
	return clusterState(t, "up n2 boot=b", "up n3 boot=c")
}

func TestChecksumsCostNothingWhenIdle(t *testing.T) {
	b := newChecksumLeader(t, upgradedState(t))
	sent := b.checksumsSent("n2")
	if len(sent) == 0 || sent[len(sent)-1].Index != b.s.Index {
		t.Fatalf("n2 was sent %+v, want the checksum of entry %d", sent, b.s.Index)
	}
	reply := sent[len(sent)-1]
	reply.Reply = true
	b.step(Received{From: "n2", Msg: Message{Checksum: &reply}})
	computed := &b.c.checksums.recent[0]
	b.advance(20*time.Second, "n2", "n3")
	if sent := b.checksumsSent("n2"); len(sent) > 0 || computed != &b.c.checksums.recent[0] {
		t.Errorf("an idle leader computed or sent checksums: %+v", sent)
	}
}

// TestChecksumsDoNotDependOnBatches checks that a node computes the same checksums however it divides the log, because
// the nodes could otherwise not compare them while the log keeps growing.
func TestChecksumsDoNotDependOnBatches(t *testing.T) {
	const groups = checksumIndexInterval + 44
	w := newTestCluster(t)
	w.apply(manyGroups(groups, 1))
	var entries []state.Entry
	for _, g := range w.s.Groups {
		entries = append(entries, state.Entry{Cmd: state.Revoke{Group: g.Name, Epoch: g.Epoch, For: time.Minute}})
	}
	multiple := (w.s.Index/checksumIndexInterval + 2) * checksumIndexInterval
	// Raft's own entries leave gaps, so the multiple itself may not be the index of a command.
	for _, first := range []uint64{multiple - 30, multiple - 1, multiple, multiple + 1} {
		var want []Checksum
		for s, i := w.s, 0; i < groups; i++ {
			before := s.Index
			if s, _ = state.Apply(s, first+uint64(i), entries[i]); before/checksumIndexInterval != s.Index/checksumIndexInterval {
				want = append(want, Checksum{Version: state.ChecksumVersion, Index: s.Index, Sum: s.Checksum()})
			}
		}
		for _, size := range []int{1, 7, 30, 31, groups} {
			c := New(Options{Self: "n3"})
			c.st, c.stage = w.s, lifeUp
			index := first
			for list := range slices.Chunk(entries, size) {
				batch := ApplyEntries(c.st, index, 1, list)
				if len(batch.Entries) != len(list) {
					t.Fatalf("%d of %d entries formed a batch", len(batch.Entries), len(list))
				}
				c.handleEvent(batch)
				index += uint64(len(list))
			}
			if got := c.checksums.recent; !slices.Equal(got, want) {
				t.Errorf("batches of %d from index %d: got the checksums %v, want %v", size, first, got, want)
			}
		}
	}
}

func TestChecksumComparison(t *testing.T) {
	for name, test := range map[string]struct {
		change   func(*Checksum)
		diverged bool
	}{
		"equal":                {func(*Checksum) {}, false},
		"different":            {func(c *Checksum) { c.Sum = "x" }, true},
		"of another version":   {func(c *Checksum) { c.Sum, c.Version = "x", c.Version+1 }, false},
		"of an entry not seen": {func(c *Checksum) { c.Sum, c.Index = "x", c.Index+1 }, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newChecksumLeader(t, upgradedState(t))
			theirs := Checksum{Version: state.ChecksumVersion, Index: b.s.Index, Sum: b.s.Checksum()}
			test.change(&theirs)
			b.step(Received{From: "n2", Msg: Message{Checksum: &theirs}})
			if got := b.c.checksums.divergedNodes(); (len(got) > 0) != test.diverged {
				t.Errorf("divergedNodes() = %+v", got)
			}
		})
	}
}

// TestSkippedEntryIsReported checks that the leader reports a skipped entry as a condition for a while, so that it raises an alert.
func TestSkippedEntryIsReported(t *testing.T) {
	b := newOwningLeader(t)
	isReported := func() bool {
		return slices.ContainsFunc(b.c.View().Plan.Conditions, func(c plan.Condition) bool { return c.Reason.Code == reason.EntrySkipped })
	}
	skipped := SkipEntry(b.s, b.s.Index+1, b.c.term, state.Entry{Cmd: state.NoteCmd{}}, reason.New(reason.EntrySkipped))
	b.s = skipped.State
	b.step(skipped)
	if !isReported() {
		t.Error("the skipped entry is not reported")
	}
	b.now += skippedEntryNotice
	b.step(ProcessDelayed{By: skippedEntryNotice})
	if isReported() {
		t.Error("the skipped entry is still reported")
	}
}
