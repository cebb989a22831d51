package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

// link is one direction between two nodes on one NIC.
type link struct {
	from, to ids.Node
	nic      int
}

// netConfig is how the networks behave at large.
type netConfig struct {
	delay, jitter time.Duration
	loss          int // percent of packets
}

// canSend reports whether a packet gets from one machine to another on a NIC.
func (w *World) canSend(a, b *machine, i int) bool {
	return a.isOn() && b.isOn() && !a.nics[i].outCut && !b.nics[i].inCut && !a.nics[i].noCarrier && !b.nics[i].noCarrier &&
		!w.blocked[link{a.name, b.name, i}]
}

// canConnect reports whether a connection between two machines can live: a NIC on which both directions work.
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

// setPaths tells the detector which links exist: every NIC towards every other admitted node, or,
// before the log says who that is, towards those that joining told of.
func (p *process) setPaths() {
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
	p.judge.SetPeers(names)
	p.step(core.Paths{Paths: paths})
}

func nicName(i int) string { return [...]string{"eth0", "eth1"}[i] }

// sendHeartbeats sends one heartbeat per NIC per peer.
func (p *process) sendHeartbeats() {
	w := p.m.w
	for _, to := range p.heartbeatPaths {
		b := p.currentHeartbeat()
		b.Seq, b.Echo = uint64(p.m.clock()), p.judge.NextEcho(p.m.clock(), to.peer)
		o := w.machine(to.peer)
		lost := w.net.loss + p.m.nics[to.nic].loss + o.nics[to.nic].loss
		if !w.canSend(p.m, o, to.nic) || w.chance(lost) {
			continue
		}
		i := to.nic
		w.after(w.randomLatency(), func() {
			if q := o.proc; q != nil && w.canSend(p.m, o, i) {
				q.deliver(func() {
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

// sendTCP carries something to another node's process, over any link on which both directions work. It is
// lost where there is none, and where the process at the other end ends.
func (w *World) sendTCP(from, to *machine, do func(q *process)) {
	if !w.canConnect(from, to) || to.proc == nil {
		return
	}
	d := w.randomLatency()
	if w.chance(w.net.loss) {
		d += w.randomDuration(200*time.Millisecond, 600*time.Millisecond) // retransmission
	}
	w.deliverTCP(from, to, d, do)
}

func (w *World) deliverTCP(from, to *machine, d time.Duration, do func(q *process)) {
	q := to.proc
	w.after(d, func() {
		if q != nil && to.proc == q && w.canConnect(from, to) {
			q.deliver(func() { do(q) })
		}
	})
}

// send is a message of the core to a node, this one included.
func (p *process) send(a core.Send) {
	w := p.m.w
	w.auditSend(p, a)
	if a.To == p.m.name {
		w.after(0, func() { p.deliver(func() { p.step(core.Received{From: p.m.name, Msg: a.Msg}) }) })
		return
	}
	to := w.machine(a.To)
	if to == nil {
		return
	}
	from := p.m.name
	arrive := func(q *process) { q.step(core.Received{From: from, Msg: a.Msg}) }
	if a.Msg.Checksum != nil || a.Msg.Cleanup != nil { // Like the next case, it draws no random number.
		if w.canConnect(p.m, to) {
			w.deliverTCP(p.m, to, w.net.delay, arrive)
		}
		return
	}
	if len(a.Msg.Cleans) > 0 {
		// Every boot says that. So that the stories keep the course that they were chosen for, its way draws no random
		// number, and it is lost in the first boot, which has nothing to stop.
		if p.m.boots > 1 {
			w.deliverTCP(p.m, to, w.net.delay, arrive)
		}
		return
	}
	if !w.opt.Relay || w.canConnect(p.m, to) {
		w.sendTCP(p.m, to, arrive)
		return
	}
	// What cannot be delivered is passed on by another node, some time later (rule 20).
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

// probePeers looks whose kernel refuses connections: the machine answers and no daemon listens.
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

// setNIC changes one interface. A pulled cable takes the carrier at both the NIC and its links.
func (m *machine) setNIC(i int, n nic) {
	was := m.nics[i]
	m.nics[i] = n
	if was.noCarrier != n.noCarrier && m.proc != nil {
		p := m.proc
		p.deliver(func() { p.step(core.Carrier{Interface: nicName(i), Up: !n.noCarrier}) })
	}
}

// setBlocked cuts or opens one direction between two nodes on every NIC.
func (w *World) setBlocked(a, b ids.Node, blocked bool) {
	for i := range w.machine(a).nics {
		if blocked {
			w.blocked[link{a, b, i}] = true
		} else {
			delete(w.blocked, link{a, b, i})
		}
	}
}
