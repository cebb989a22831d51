package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/internal/scenario"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
)

// owned is a cluster in which n2 runs web.
func owned(t *testing.T) state.State {
	return cluster(t, "up n2 boot=b uuid=2", "up n3 boot=c", "grant web n2", "started web")
}

// pathless is what n3 says of n2 when no path leads there from it: with what it hears off every path, if anything.
func pathless(t *testing.T, life func(b *bench)) heartbeat.Beat {
	b := newBench(t, "n3", owned(t), Options{HasRecord: true})
	b.step(Paths{[]heartbeat.Path{{Peer: "n1", Interface: "eth0"}}})
	if said := b.c.Report(b.now).Silent; len(said) != 0 {
		t.Errorf("a node that has just started says that %v are silent", said)
	}
	for range 100 {
		life(b)
		b.wait(50*time.Millisecond, "n1")
	}
	return b.c.Report(b.now)
}

// dies plays the leader n1 to the end of owner n2, whose fence device works, beside what n3 says.
func dies(t *testing.T, word heartbeat.Beat) *bench {
	b := newBench(t, "n1", owned(t), Options{HasRecord: true})
	b.lead()
	b.wait(2*time.Second, "n2", "n3")
	for end := b.now + 30*time.Second; b.now < end; {
		b.now += 50 * time.Millisecond
		b.seq++
		b.step(Beat{Interface: "eth0", Beat: heartbeat.Beat{From: "n3", Boot: "c", Start: 1, Seq: b.seq + uint64(b.now),
			Session: 5, Echo: session, Applied: b.s.Index, Silent: word.Silent, Links: word.Links}})
		b.step(Tick{})
		for _, a := range b.take() {
			if p, ok := a.(Power); ok {
				r := readOff(fencing.IdentityMatched)
				r.GUID = scenario.UUID("2")
				b.step(PowerDone{Fence: p.Fence, N: p.N, Report: r})
			}
		}
	}
	return b
}

// TestNoPathIsNoWord: a voter that has no path to a node neither hears it nor confirms its silence, and holds up no
// proof of its death.
func TestNoPathIsNoWord(t *testing.T) {
	word := pathless(t, func(*bench) {})
	if !slices.Equal(word.Silent, []ids.Node{"n2"}) || listens(word, "n2") {
		t.Fatalf("n3 says silent %v, with links %v", word.Silent, word.Links)
	}
	b := dies(t, word)
	if owner := b.s.Group("web").Owner.Node; owner != "n1" {
		t.Errorf("web is owned by %q", owner)
	}
	if why := b.s.Fences[0].Reason.Code; why != "LOST_LEASE" {
		t.Errorf("n2 is fenced for %s: nobody confirmed its silence", why)
	}
}

// TestDeafLeader: a leader that has no path to a node, which another one hears, gives the leadership to that one, and
// not before it has led for a minute.
func TestDeafLeader(t *testing.T) {
	b := newBench(t, "n1", cluster(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.step(Paths{[]heartbeat.Path{{Peer: "n2", Interface: "eth0"}}})
	b.lead()
	b.hear(leadAtLeast-2*secs, nil)
	if to, _ := b.offers(); len(to) > 0 {
		t.Fatalf("it is handed to %v at once", to)
	}
	b.hear(4*secs, nil)
	if to, idle := b.offers(); !slices.Equal(to, []ids.Node{"n2"}) || idle != 0 {
		t.Errorf("it is handed to %v, %d times because that owns nothing", to, idle)
	}
}

// TestOffPathBlocks: what a node hears of a boot blocks the proof of its death, also where no path to it is known; a
// recording does not.
func TestOffPathBlocks(t *testing.T) {
	word := pathless(t, func(b *bench) { b.step(OffPath{From: "n2", Boot: "b", Seq: uint64(b.now)}) })
	if len(word.Silent) != 0 {
		t.Fatalf("n3 hears n2, and says silent %v", word.Silent)
	}
	b := dies(t, word)
	if owner := b.s.Group("web").Owner.Node; owner != "n2" || !b.s.Fences[0].Open() {
		t.Errorf("web is owned by %q although n3 hears n2", owner)
	}
	if word := pathless(t, func(b *bench) { b.step(OffPath{From: "n2", Boot: "b", Seq: 7}) }); len(word.Silent) != 1 {
		t.Errorf("n3 takes a recording for a sign of life")
	}
}
