package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// link identifies one direction between two nodes on one NIC.
type link struct {
	from, to ids.Node
	nic      int
}

// netConfig holds the settings that apply to all links.
type netConfig struct {
	delay, jitter time.Duration
	loss          int // percentage of lost packets
}

// udpFilter holds the directions in which a machine's firewall drops heartbeats.
type udpFilter struct{ in, out bool }

// canSend reports whether a packet can travel from a to b on NIC i, apart from random loss.
func (w *World) canSend(a, b *machine, i int) bool {
	return a.isOn() && b.isOn() && !a.nics[i].outCut && !b.nics[i].inCut && !a.nics[i].noCarrier && !b.nics[i].noCarrier &&
		!w.blocked[link{a.name, b.name, i}]
}

// canConnect reports whether a TCP connection between two machines works. That requires a NIC on which both
// directions are open.
func (w *World) canConnect(a, b *machine) bool {
	if a.tcpBlocked || b.tcpBlocked {
		return false
	}
	for i := range a.nics {
		if w.canSend(a, b, i) && w.canSend(b, a, i) {
			return true
		}
	}
	return false
}

func (w *World) randomLatency() time.Duration { return w.net.delay + w.randomDuration(0, w.net.jitter) }

// reportHeartbeatPaths tells the core which heartbeat paths exist. There is a path on every NIC to every other admitted
// node, except for those in machine.noPathTo. Until the log lists the nodes, all machines count as admitted,
// because a real node learns of them when it joins.
func (p *process) reportHeartbeatPaths() {
	var paths []heartbeat.Path
	var names []ids.Node
	p.heartbeatPaths = nil
	for _, o := range p.m.w.machines {
		if o == p.m || slices.Contains(p.m.noPathTo, o.name) ||
			(len(p.raft.st.Nodes) > 0 && p.raft.st.Node(o.name) == nil) {
			continue
		}
		names = append(names, o.name)
		for i := range p.m.nics {
			paths = append(paths, heartbeat.Path{Peer: o.name, Interface: nicName(i)})
			p.heartbeatPaths = append(p.heartbeatPaths, heartbeatPath{o.name, i})
		}
	}
	p.replayFilter.SetPeers(names)
	if p.m.w.opt.Routed {
		peerNICs := map[heartbeat.Path]string{}
		for _, x := range paths {
			peerNICs[x] = x.Interface
		}
		p.step(core.RoutedPaths{PeerNICs: peerNICs})
	}
	p.step(core.Paths{Paths: paths})
}

func nicName(i int) string { return [...]string{"eth0", "eth1"}[i] }

// sendHeartbeats sends one heartbeat to each peer on each NIC.
func (p *process) sendHeartbeats() {
	w := p.m.w
	for _, to := range p.heartbeatPaths {
		b := p.currentHeartbeat()
		b.Seq, b.Echo = uint64(p.m.clock()), p.replayFilter.NextEchoSession(p.m.clock(), to.peer)
		o := w.machine(to.peer)
		lost := w.net.loss + p.m.nics[to.nic].loss + o.nics[to.nic].loss
		if !w.canSend(p.m, o, to.nic) || p.m.udp.out || o.udp.in || w.chance(lost) {
			continue
		}
		i := to.nic
		w.after(w.randomLatency()+distance(p.m, o), func() {
			if q := o.proc; q != nil && w.canSend(p.m, o, i) {
				q.runOrQueue(func() {
					if slices.Contains(o.noPathTo, b.From) {
						q.step(core.OffPath{From: b.From, Boot: b.Boot, Seq: b.Seq})
						return
					}
					q.step(core.Beat{Interface: nicName(i), Beat: b})
				})
			}
		})
	}
}

// sendTCP runs do in the process of machine to, after the network latency. The message is lost if the machines
// cannot connect, or if the receiving process ends first.
func (w *World) sendTCP(from, to *machine, do func(q *process)) {
	if !w.canConnect(from, to) || to.proc == nil {
		return
	}
	d := w.randomLatency()
	if w.chance(w.net.loss) {
		d += w.randomDuration(200*time.Millisecond, 600*time.Millisecond) // A lost packet is retransmitted.
	}
	w.deliverTCP(from, to, d, do)
}

// deliverTCP is like sendTCP with a fixed delay d. It draws no random number.
func (w *World) deliverTCP(from, to *machine, d time.Duration, do func(q *process)) {
	q := to.proc
	w.after(d+distance(from, to), func() {
		if q != nil && to.proc == q && w.canConnect(from, to) {
			q.runOrQueue(func() { do(q) })
		}
	})
}

// send delivers a message of the core to a node, which may be the sender itself.
func (p *process) send(a core.Send) {
	w := p.m.w
	w.auditSend(p, a)
	if a.To == p.m.name {
		w.after(0, func() { p.runOrQueue(func() { p.step(core.Received{From: p.m.name, Msg: a.Msg}) }) })
		return
	}
	to := w.machine(a.To)
	if to == nil {
		return
	}
	from := p.m.name
	arrive := func(q *process) { q.step(core.Received{From: from, Msg: a.Msg}) }
	if a.Msg.Checksum != nil || a.Msg.Cleanup != nil || a.Msg.Unanswered > 0 || a.Msg.Poll != nil || a.Msg.Notice != nil { // As in the next case, the delivery draws no random number.
		if w.canConnect(p.m, to) {
			w.deliverTCP(p.m, to, w.net.delay, arrive)
		}
		return
	}
	if len(a.Msg.Cleans) > 0 {
		// Every boot sends this message. Its delivery draws no random number, so that the scenarios keep the
		// course of events for which they were chosen. It is dropped in the first boot, which has nothing to
		// stop.
		if p.m.boots > 1 {
			w.deliverTCP(p.m, to, w.net.delay, arrive)
		}
		return
	}
	if !w.opt.Relay || w.canConnect(p.m, to) {
		w.sendTCP(p.m, to, arrive)
		return
	}
	// After a delay, a third node relays a message that cannot be delivered directly (rule 20).
	p.after(w.randomDuration(time.Millisecond, 2*time.Second), func() {
		for _, x := range w.machines {
			if x != p.m && x != to && w.canConnect(p.m, x) {
				w.stats.Relayed++
				w.sendTCP(p.m, x, func(*process) { w.sendTCP(x, to, arrive) })
				return
			}
		}
	})
}

// probePeers tells the core which peers refuse connections, which means that the machine is up but its daemon
// is not listening.
func (p *process) probePeers() {
	w := p.m.w
	for _, o := range w.machines {
		if o == p.m {
			continue
		}
		refused := o.isOn() && !o.frozen && o.proc == nil && w.canConnect(p.m, o)
		if refused != p.refused[o.name] {
			p.refused[o.name] = refused
			p.step(core.ConnectionRefused{Peer: o.name, Is: refused})
		}
	}
}

// setNIC replaces the faults of NIC i, and notifies the core if the carrier has changed.
func (m *machine) setNIC(i int, n nic) {
	was := m.nics[i]
	m.nics[i] = n
	if was.noCarrier != n.noCarrier && m.proc != nil {
		p := m.proc
		p.runOrQueue(func() { p.step(core.Carrier{Interface: nicName(i), Up: !n.noCarrier}) })
	}
}

// setBlocked blocks or unblocks the traffic from a to b on every NIC.
func (w *World) setBlocked(a, b ids.Node, blocked bool) {
	for i := range w.machine(a).nics {
		if blocked {
			w.blocked[link{a, b, i}] = true
		} else {
			delete(w.blocked, link{a, b, i})
		}
	}
}

// distance returns the additional one-way latency between two machines. That of the second site exceeds what any timing profile allows.
func distance(a, b *machine) time.Duration {
	if a.role == state.ReplicaOnly || b.role == state.ReplicaOnly {
		return 150*time.Millisecond + a.latency + b.latency
	}
	return a.latency + b.latency
}
