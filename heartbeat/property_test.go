package heartbeat

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/picket-ha/picket/integration/property"

	"github.com/picket-ha/picket/consensus/ids"
)

const testInterval = 200 * time.Millisecond

var propertyConfig = Config{Interval: testInterval, Warn: 500 * time.Millisecond, Dead: time.Second}

// TestDetectorMatchesModel compares the detector with a deliberately dumb second one: a list of all that
// happened, looked through on every question.
func TestDetectorMatchesModel(t *testing.T) {
	type event struct {
		at   time.Duration
		kind string // beat, cut, late, room
	}
	property.Check(t, func(t *rapid.T) {
		cfg := propertyConfig
		d := newReceiver(1, cfg, 0, []Path{{"b", "eth0"}})
		var events []event
		var now time.Duration
		seq := uint64(1 << 40)
		model, lastGraceAt := LinkLate, -cfg.Dead
		for range rapid.IntRange(1, 60).Draw(t, "events") {
			now += time.Duration(rapid.IntRange(0, 700).Draw(t, "ms")) * time.Millisecond
			// The link can only sink while time passes, counted from the last beat; own lateness does not count.
			since := time.Duration(0)
			for _, e := range events {
				switch e.kind {
				case "beat":
					since = max(since, e.at)
				case "late":
					since = max(since, min(e.at, since+1))
				case "room":
					since = max(since, e.at-cfg.Dead+cfg.Interval/2)
				}
			}
			if silent := now - since; silent > cfg.Dead {
				model = LinkDead
			} else if silent > cfg.Warn && model == LinkUp {
				model = LinkLate
			}
			kind := rapid.SampledFrom([]string{"beat", "beat", "cut", "late", "tick", "replay"}).Draw(t, "kind")
			switch kind {
			case "beat":
				seq += uint64(testInterval)
				if v := d.Receive(now, "eth0", Beat{From: "b", Boot: "x", Session: 2, Echo: 1, Seq: seq}); v != Accepted {
					t.Fatalf("a new beat is %s", v)
				}
				model = LinkUp
				events = append(events, event{now, "beat"})
			case "cut":
				d.SetCarrier(now, "eth0", false)
				d.SetCarrier(now, "eth0", true)
				model = LinkDead
				events = append(events, event{now, "cut"})
			case "late":
				d.Tick(now)
				if now == 0 || (len(events) > 0 && events[len(events)-1].at == now) {
					continue // that time is taken into account already
				}
				d.DiscountStall(now, 1) // shorter than any step: nothing to take back
				events = append(events, event{now, "late"})
				if now-lastGraceAt >= cfg.Dead {
					lastGraceAt = now
					events = append(events, event{now, "room"})
				}
			case "replay":
				if seq == 1<<40 {
					continue // nothing to replay yet
				}
				if v := d.Receive(now, "eth0", Beat{From: "b", Boot: "x", Session: 2, Echo: 1, Seq: seq}); v != Replayed {
					t.Fatalf("a replay is %s", v)
				}
			}
			if got := d.Links(now)[0].State; kind != "late" && got != model {
				t.Fatalf("at %v after %s: %s, model says %s", now, kind, got, model)
			}
			if got := d.Links(now)[0].State; kind == "late" {
				model = got // what Tick concluded at this very instant may be taken back
			}
			d.Tick(now)
			if again := d.Tick(now); len(again) != 0 {
				t.Fatalf("a second Tick at the same time says %v", again)
			}
		}
	})
}

// testNode is one node of the two-node world: processes come and go, boots too.
type testNode struct {
	name     ids.Node
	receiver *receiver
	boot     int
	booted   time.Duration
	session  uint64
	start    uint64
	seq      uint64
}

// sentPacket is one sent beat; an attacker keeps them all.
type sentPacket struct {
	to    ids.Node
	iface string
	beat  Beat
	lost  bool
}

type replayNetwork struct {
	now      time.Duration
	nodes    [2]*testNode
	session  uint64
	recorded []sentPacket
	seen     map[string]bool
	boots    map[string]bool
}

func (w *replayNetwork) peerOf(n *testNode) *testNode {
	if n == w.nodes[0] {
		return w.nodes[1]
	}
	return w.nodes[0]
}

func (w *replayNetwork) startProcess(n *testNode, reboot bool) {
	if reboot {
		n.boot++
		n.booted = w.now
		n.seq = 0
	}
	w.session++
	n.session, n.start = w.session, n.start+1
	peer := w.peerOf(n).name
	n.receiver = newReceiver(n.session, propertyConfig, w.now, []Path{{peer, "eth0"}, {peer, "eth1"}})
}

func (w *replayNetwork) send(n *testNode, iface string, lost bool) {
	peer := w.peerOf(n)
	n.seq = max(n.seq+1, uint64(w.now-n.booted))
	p := sentPacket{to: peer.name, iface: iface, lost: lost, beat: Beat{
		From:    n.name,
		Boot:    ids.Boot(fmt.Sprintf("%s-%d", n.name, n.boot)),
		Start:   n.start,
		Session: n.session,
		Echo:    n.receiver.filter.NextEcho(w.now, peer.name),
		Seq:     n.seq,
	}}
	w.recorded = append(w.recorded, p)
	if !lost && peer.receiver != nil {
		w.deliver(peer, p)
	}
}

// deliver hands a packet over and notes what was accepted; it returns false if that happened twice.
func (w *replayNetwork) deliver(to *testNode, p sentPacket) bool {
	if to.receiver.Receive(w.now, p.iface, p.beat) != Accepted {
		return true
	}
	key := fmt.Sprintf("%s/%d/%s/%s/%d/%d", to.name, to.session, p.iface, p.beat.Boot, p.beat.Session, p.beat.Seq)
	w.boots[fmt.Sprintf("%s/%d/%s/%s", to.name, to.session, p.iface, p.beat.Boot)] = true
	twice := w.seen[key]
	w.seen[key] = true
	return !twice
}

// TestReplaysAreRejected runs two nodes with restarts, reboots, losses and one-way cuts, and an attacker
// who replays what was ever delivered, and what was lost of former lives.
func TestReplaysAreRejected(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := &replayNetwork{seen: map[string]bool{}, boots: map[string]bool{}, now: time.Hour}
		w.nodes = [2]*testNode{{name: "a"}, {name: "b"}}
		w.startProcess(w.nodes[0], true)
		w.startProcess(w.nodes[1], true)
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			n := w.nodes[rapid.IntRange(0, 1).Draw(t, "who")]
			switch rapid.SampledFrom([]string{"none", "none", "none", "restart", "reboot", "stop"}).Draw(t, "fault") {
			case "restart":
				w.startProcess(n, false)
			case "reboot":
				w.startProcess(n, true)
			case "stop":
				n.receiver = nil
			}
			w.runRound(t, rapid.SampledFrom([]string{"", "a", "b", "ab"}).Draw(t, "mute"))
		}
		// Peace: both run, nothing is lost, the attacker goes on. They find each other.
		for _, n := range w.nodes {
			if n.receiver == nil {
				w.startProcess(n, false)
			}
		}
		for range 5 {
			w.runRound(t, "")
		}
		for _, n := range w.nodes {
			if v := n.receiver.Peer(w.now, w.peerOf(n).name); v.Up != 2 || v.Beat.Session != w.peerOf(n).session {
				t.Fatalf("%s sees %+v after five quiet rounds", n.name, v)
			}
		}
		// Death: b is gone, the attacker goes on. a must see it.
		w.nodes[1].receiver = nil
		for range 7 {
			w.runRound(t, "")
		}
		if v := w.nodes[0].receiver.Peer(w.now, "b"); !v.Silent {
			t.Fatalf("a dead peer is kept alive by replays: %+v", v)
		}
	})
}

// mayAcceptDelayed says that a packet that was held back may rightly count: it is of the peer's current
// process, or of a boot that this process never heard (DESIGN.md says what that costs).
func (w *replayNetwork) mayAcceptDelayed(to *testNode, p sentPacket) bool {
	if p.beat.Session == w.peerOf(to).session {
		return true
	}
	for _, iface := range []string{"eth0", "eth1"} {
		if w.boots[fmt.Sprintf("%s/%d/%s/%s", to.name, to.session, iface, p.beat.Boot)] {
			return false
		}
	}
	return true
}

// runRound lets every running node send on both links, then the attacker replay.
func (w *replayNetwork) runRound(t *rapid.T, mute string) {
	w.now += testInterval
	for _, n := range w.nodes {
		if n.receiver == nil {
			continue
		}
		for _, iface := range []string{"eth0", "eth1"} {
			w.send(n, iface, slices.Contains([]byte(mute), n.name[0]))
		}
	}
	for range rapid.IntRange(0, 8).Draw(t, "replays") {
		p := w.recorded[rapid.IntRange(0, len(w.recorded)-1).Draw(t, "packet")]
		i := slices.IndexFunc(w.nodes[:], func(n *testNode) bool { return n.name == p.to })
		to := w.nodes[i]
		if to.receiver == nil || (p.lost && w.mayAcceptDelayed(to, p)) {
			continue
		}
		if !w.deliver(to, p) {
			t.Fatalf("accepted twice by %s: %+v", to.name, p)
		}
	}
	for _, n := range w.nodes {
		if n.receiver != nil && !slices.IsSortedFunc(n.receiver.Tick(w.now), func(a, b Change) int { return cmp.Or(a.Compare(b.Path)) }) {
			t.Fatal("changes are not sorted")
		}
	}
}

// TestStallIsNotSilence runs an observer that stands still at random, as often and as long as it likes,
// and says so. A peer that speaks all the time is never called silent, and one that fell silent is called
// so after Dead of the observer's own running time, and no later than a little more than that.
func TestStallIsNotSilence(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		cfg := propertyConfig
		now := time.Duration(rapid.IntRange(0, 1e6).Draw(t, "zero")) * time.Millisecond
		d := newReceiver(1, cfg, now, []Path{{"b", "eth0"}, {"c", "eth0"}})
		const turn = 25 * time.Millisecond
		seq, lastRead := uint64(1<<40), now
		beat := func(from ids.Node) {
			seq++
			if v := d.Receive(now, "eth0", Beat{From: from, Boot: "x", Session: 2, Echo: 1, Seq: seq}); v != Accepted {
				t.Fatalf("%s: %s", from, v)
			}
		}
		beat("b")
		beat("c") // and nothing after that
		silentSince, ran, deferredReads := now, time.Duration(0), 0
		for range rapid.IntRange(1, 400).Draw(t, "turns") {
			if ran > 2*cfg.Dead {
				break
			}
			pause := time.Duration(0)
			if rapid.IntRange(0, 9).Draw(t, "pauses") < 3 {
				pause = time.Duration(rapid.IntRange(51, 3000).Draw(t, "pause")) * time.Millisecond
			}
			now += turn + pause
			ran += turn
			if pause > 0 {
				d.DiscountStall(now, pause)
				d.DiscountStall(now, pause) // the other loop says the same
			}
			d.Tick(now)
			if d.Peer(now, "b").Silent {
				t.Fatalf("%v after %v: a peer that speaks is called silent, before what it said is read", now, pause)
			}
			// What waits in the buffer is read now, or a turn later: the scheduler decides.
			if now-lastRead >= cfg.Interval {
				if deferredReads++; deferredReads > 2 || rapid.Bool().Draw(t, "read at once") {
					beat("b")
					lastRead, deferredReads = now, 0
				}
			}
			v := d.Peer(now, "c")
			if v.Silent && (now-silentSince <= cfg.Dead || ran <= cfg.Dead/2) {
				t.Fatalf("silent after %v, of which it ran %v", now-silentSince, ran)
			}
			if v.Quiet > v.Age {
				t.Fatalf("quiet for %v, heard %v ago", v.Quiet, v.Age)
			}
		}
		// Each pause of at least Dead may leave room of half an interval; a run of short ones leaves it once per Dead.
		for i := 0; !d.Peer(now, "c").Silent; i++ {
			if now += turn; ran > 3*cfg.Dead {
				t.Fatalf("not silent after running for %v", ran)
			}
			ran += turn
			d.Tick(now)
		}
	})
}
