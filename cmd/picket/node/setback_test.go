//go:build integration

package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// image is the content of a state directory, as a snapshot of its disk has it.
type image map[string][]byte

func (b *box) image() image {
	b.t.Helper()
	out := image{}
	err := filepath.WalkDir(b.paths.StateDir, func(p string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			out[p], err = os.ReadFile(p)
		}
		return err
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return out
}

// revert brings the disk back to an image: the same files, with their inodes and birth times, as the
// snapshot of a virtual disk does it. Nothing on the machine itself can tell.
func (b *box) revert(im image) {
	b.t.Helper()
	for p := range b.image() {
		if im[p] == nil {
			if err := os.Remove(p); err != nil {
				b.t.Fatal(err)
			}
		}
	}
	for p, data := range im {
		if err := os.WriteFile(p, data, 0o600); err != nil {
			b.t.Fatal(err)
		}
	}
}

// TestRevertedDisk: a node whose disk was set back does not vote, not even in its first second, and says why;
// the cluster waits for a node that has lost nothing.
func TestRevertedDisk(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.timing = "default" // several elections fit into the time for which the test watches
	y.formed("prod")
	y.elector.disable()
	a, b, c := y.boxes[0], y.boxes[1], y.boxes[2]
	note := func(text string) {
		t.Helper()
		eventually(t, patience, "a note is written", func() bool {
			l := y.leader()
			if l == nil {
				return false
			}
			_, err := l.running().cluster.Propose(t.Context(), state.NoteCmd{Operator: "test", Text: text})
			return err == nil
		})
	}
	for _, back := range []struct {
		what   string
		change func()
	}{
		{"fewer starts", func() { c.start(); y.settled(3) }},
		{"as many starts by another process, and a shorter log", func() {}},
	} {
		t.Run(back.what, func(t *testing.T) {
			y.settled(3)
			if back.what == "fewer starts" {
				c.crash()
			}
			im := c.image() // of a disk in use in the second case: what a crash would leave
			back.change()
			for range 5 {
				note("forgotten")
			}
			y.agree()
			eventually(t, patience, "the others remember", func() bool {
				n := a.running()
				is := known(n, "node3")
				return is.Start == c.running().raft.StartCounter() && is.Last >= n.replica.State().Index
			})
			a.running().stores.Save()
			c.crash()
			now := c.image()
			// The two that know it end, and one of them comes back with the reverted one: together they would be a majority.
			b.crash()
			a.crash()
			c.revert(im)
			c.start()
			a.start()
			for end := time.Now().Add(4 * time.Second); time.Now().Before(end); <-time.After(5 * time.Millisecond) {
				if y.leader() != nil {
					t.Fatalf("%s leads with the vote of a store that was set back", y.leader().name)
				}
			}
			if !c.running().raft.VotesHeld() {
				t.Error("the reverted node may vote")
			}
			eventually(t, patience, "it says why", func() bool {
				return strings.Contains(c.condition("STORE_SET_BACK"), "join it again as node3")
			})
			eventually(t, patience, "the node that lost nothing may vote", func() bool { return !a.running().raft.VotesHeld() })
			b.start()
			eventually(t, patience, "the two that lost nothing elect one", func() bool { l := y.leader(); return l == a || l == b })
			c.crash()
			if back.what == "fewer starts" { // its own disk again: it goes on as if nothing had been
				c.revert(now)
			} else { // what it says works
				eventually(t, patience, "it joins again", func() bool { return c.anew() == nil })
			}
			c.start()
			y.settled(3)
		})
	}
}

// On a slow machine the others shut a node out, because of its heartbeats, before it has asked them about its store.
func TestShutOutNodeLearnsWhy(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	c := y.boxes[2]
	c.crash()
	old := c.image()
	c.start()
	y.settled(3)
	start := c.running().raft.StartCounter()
	for _, b := range y.boxes[:2] {
		eventually(t, patience, "the others remember", func() bool { return known(b.running(), "node3").Start == start })
	}
	c.crash()
	for _, b := range y.boxes[:2] {
		stores := b.running().stores
		stores.mu.Lock()
		stores.behind["node3"] = heartbeat.Beat{}
		stores.mu.Unlock()
	}
	c.revert(old)
	c.start()
	eventually(t, patience, "it says why", func() bool { return c.condition("STORE_SET_BACK") != "" })
}

// TestVotesAfterBlackout: after a loss of power nodes ask each other before they vote; one that does not come
// back delays this, and does not prevent it.
func TestVotesAfterBlackout(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.agree()
	for _, b := range y.boxes {
		b.running().stores.Save()
	}
	for _, b := range y.boxes {
		b.crash()
	}
	y.boxes[0].start()
	<-time.After(300 * time.Millisecond)
	if !y.boxes[0].running().raft.VotesHeld() {
		t.Error("a node that could ask nobody votes")
	}
	y.boxes[1].start()
	l := y.leading()
	for _, b := range y.boxes[:2] {
		if b.running().raft.VotesHeld() {
			t.Errorf("%s leads, and %s does not vote", l.name, b.name)
		}
	}
	y.boxes[2].start()
	y.settled(3)
}

// TestRemovedNode: a node that was removed says so on itself, whether it was up or away; the machine can be
// joined again; and one that was replaced by another machine of its name is refused, and says so too.
func TestRemovedNode(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	old := y.boxes[2]
	l := y.leading()
	if l == old { // removing itself is another story
		if err := old.running().raftLog().StepDown(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		eventually(t, patience, "another node leads", func() bool { l = y.leader(); return l != nil && l != old })
	}
	keys := func(b *box) string { return b.running().trust.Certificate.Identity().KeyHash }
	first := keys(old)

	a := y.boxes[0].must(control.Operation{Kind: "node-remove", Node: "node3"})
	if !strings.Contains(a.Text, "no longer part of the cluster") {
		t.Error(a.Text)
	}
	says := func(b *box, code string) {
		t.Helper()
		eventually(t, patience, b.name+" says "+code, func() bool {
			c := b.condition(code)
			return strings.Contains(c, "the other nodes ignore") && strings.Contains(c, b.paths.StateDir) && strings.Contains(c, b.paths.ConfigPath)
		})
	}
	says(old, "NODE_REMOVED") // while it ran
	old.crash()
	old.start()
	says(old, "NODE_REMOVED") // when it came back
	if n := strings.Count(old.logged(), "code=NODE_REMOVED"); n != 2 {
		t.Errorf("it was logged %d times by two processes", n)
	}
	old.crash()

	// What the answer says works: wiped, the machine joins under its old name.
	for _, p := range []string{old.paths.ConfigPath, old.paths.StateDir} {
		if err := os.RemoveAll(p); err != nil {
			t.Fatal(err)
		}
	}
	y.join(old)
	y.settled(3)
	if keys(old) == first {
		t.Error("it joined again with its old key")
	}

	// The machine dies, another takes its name, and the old one comes back.
	old.crash()
	y.boxes[0].must(control.Operation{Kind: "node-remove", Node: "node3"})
	spare := y.add("node3")
	y.boxes = []*box{y.boxes[0], y.boxes[1], spare}
	y.join(spare)
	y.settled(3)
	s := y.agree()
	if s.Node("node3").Up.Boot != spare.boot || s.Node("node3").Key != keys(spare) {
		t.Errorf("node3 is %+v", s.Node("node3"))
	}
	l = y.leading()
	_, term := l.running().raft.Leader()
	old.start()
	says(old, "NODE_REPLACED")
	<-time.After(2 * time.Second) // the old machine keeps trying, and must not disturb the others
	if now, at := l.running().raft.Leader(); now != l.running().self || at != term {
		t.Errorf("the leader was %s in term %d, and is %s in term %d", l.name, term, now, at)
	}
	for _, b := range y.boxes[:2] {
		if n := b.running(); n.admitted("node3", keys(old)) || !n.admitted("node3", keys(spare)) {
			t.Errorf("%s takes the old machine for node3", b.name)
		}
	}
	if x := y.agree().Node("node3"); x.Up.Boot != spare.boot {
		t.Errorf("the old machine announced itself: %+v", x)
	}
	if got, err := y.boxes[0].cli.Status(t.Context()); err != nil || got.State == control.StateNoQuorum {
		t.Errorf("state %s, %v", got.State, err)
	}
	old.crash()
}
