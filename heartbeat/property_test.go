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

// TestDetectorMatchesModel compares the detector with a naive model, which keeps a list of all events and scans
// it for every query.
func TestDetectorMatchesModel(t *testing.T) {
	type event struct {
		at   time.Duration
		kind string // "beat", "cut", "late" or "room" (a grace period)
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
			// The passage of time can only degrade the link. Silence is measured from the last heartbeat and
			// excludes the observer's stalls.
			since, stalled, graceAt := time.Duration(0), time.Duration(0), -cfg.Dead
			for _, e := range events {
				switch e.kind {
				case "beat":
					since = max(since, e.at)
				case "late":
					since, stalled = max(since, min(e.at, since+1)), stalled+1
				case "room":
					graced := e.at - cfg.Dead + cfg.Interval/2
					if e.at-since > cfg.Dead {
						graced = min(graced, since+min(cfg.Interval, (e.at-graceAt-stalled)/4))
					}
					since, stalled, graceAt = max(since, graced), 0, e.at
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
					t.Fatalf("verdict for a new heartbeat = %s, want Accepted", v)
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
					continue // this instant has already been accounted for
				}
				d.DiscountStall(now, 1) // shorter than any step, so no earlier change is reverted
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
					t.Fatalf("verdict for a replayed heartbeat = %s, want Replayed", v)
				}
			}
			if got := d.Links(now)[0].State; kind != "late" && got != model {
				t.Fatalf("at %v after %s: link state = %s, want %s as in the model", now, kind, got, model)
			}
			if got := d.Links(now)[0].State; kind == "late" {
				model = got // a change that Tick made at this instant may be reverted
			}
			d.Tick(now)
			if again := d.Tick(now); len(again) != 0 {
				t.Fatalf("a second Tick at the same time returned %v, want no changes", again)
			}
		}
	})
}

// testNode is a node of a replayNetwork. It can be stopped, restarted and rebooted.
type testNode struct {
	name     ids.Node
	receiver *receiver
	boot     int
	booted   time.Duration
	session  uint64
	start    uint64
	seq      uint64
}

// sentPacket is a heartbeat that was sent, and can be replayed later.
type sentPacket struct {
	to    ids.Node
	iface string
	beat  Beat
	lost  bool
}

// replayNetwork simulates two nodes on a network that loses packets and replays earlier ones.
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
		Echo:    n.receiver.filter.NextEchoSession(w.now, peer.name),
		Seq:     n.seq,
	}}
	w.recorded = append(w.recorded, p)
	if !lost && peer.receiver != nil {
		w.deliver(peer, p)
	}
}

// deliver passes a packet to a node and records whether it was accepted. It returns false if the same process
// has accepted the packet before.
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

// TestReplaysAreRejected checks that no packet is accepted twice, that replays do not keep two live nodes from
// accepting each other, and that replays cannot hide a dead peer. It runs two nodes through restarts, reboots,
// packet loss and one-way partitions, while replaying packets that were delivered before and lost packets of
// earlier processes.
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
		// With both nodes running and no packet loss, they must accept each other despite the replays.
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
				t.Fatalf("%s sees %+v after five fault-free rounds, want 2 links up and the peer's current session", n.name, v)
			}
		}
		// When b dies, a must detect it despite the replays.
		w.nodes[1].receiver = nil
		for range 7 {
			w.runRound(t, "")
		}
		if v := w.nodes[0].receiver.Peer(w.now, "b"); !v.Silent {
			t.Fatalf("a dead peer is kept alive by replays: %+v", v)
		}
	})
}

// mayAcceptDelayed reports whether a delayed packet may legitimately be accepted. That is so if it is from the
// peer's current process, or from a boot that the receiving process has never seen. DESIGN.md describes the
// consequences.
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

// runRound lets every running node send on both links, and then replays random earlier packets. The new packets
// of the nodes named in mute are lost.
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
			t.Fatalf("%s accepted a packet twice: %+v", to.name, p)
		}
	}
	for _, n := range w.nodes {
		if n.receiver != nil && !slices.IsSortedFunc(n.receiver.Tick(w.now), func(a, b Change) int { return cmp.Or(a.Compare(b.Path)) }) {
			t.Fatal("changes are not sorted")
		}
	}
}

// TestStallIsNotSilence checks the detector under random stalls of the observer, of any frequency and length. A
// peer that keeps sending must never count as silent. A peer that has stopped must count as silent after about
// Dead of the observer's own running time.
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
		beat("c") // c's last heartbeat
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
				d.DiscountStall(now, pause) // a second loop reports the same stall
			}
			d.Tick(now)
			if d.Peer(now, "b").Silent {
				t.Fatalf("at %v, after a stall of %v: a live peer was declared unreachable before its heartbeats were read", now, pause)
			}
			// Depending on scheduling, a queued heartbeat is read now or up to two iterations later.
			if now-lastRead >= cfg.Interval {
				if deferredReads++; deferredReads > 2 || rapid.Bool().Draw(t, "read at once") {
					beat("b")
					lastRead, deferredReads = now, 0
				}
			}
			v := d.Peer(now, "c")
			if v.Silent && (now-silentSince <= cfg.Dead || ran <= cfg.Dead/2) {
				t.Fatalf("the peer was declared unreachable too early: after %v, of which the detector ran for %v", now-silentSince, ran)
			}
			if v.Quiet > v.Age {
				t.Fatalf("Quiet = %v, want at most Age = %v", v.Quiet, v.Age)
			}
		}
		// Each stall of at least Dead may add a grace period of half an interval. A series of short stalls adds
		// one per Dead.
		for i := 0; !d.Peer(now, "c").Silent; i++ {
			if now += turn; ran > 3*cfg.Dead {
				t.Fatalf("the dead peer was not declared unreachable after the detector ran for %v", ran)
			}
			ran += turn
			d.Tick(now)
		}
	})
}
