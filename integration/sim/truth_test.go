package sim

import (
	"slices"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// This file answers the two questions on which all judges depend: whether a client is served, and which machines form a quorum. It
// consults only the machines, the network and the witness stores.

// servingMachine returns the machine on which clients reach all resources of a group in working order, or nil.
func (w *World) servingMachine(gc *state.GroupConfig) *machine {
	for _, m := range w.machines {
		isDown := func(r state.ResourceConfig) bool {
			run := m.running[r.ID]
			return run == nil || run.hung || m.isBlocked(r.ID) || m.isSilenced(r.ID) || r.ID == dataResource && !w.isDatabaseServed()
		}
		if m.isReachable() && !m.clientFaults.unreachable && !slices.ContainsFunc(gc.Resources, isDown) {
			return m
		}
	}
	return nil
}

// isServed reports whether a group serves its clients, including those behind a load balancer that asks a working daemon.
func (w *World) isServed(gc *state.GroupConfig) bool {
	m := w.servingMachine(gc)
	return m != nil && (!w.opt.Balancers || !m.runsDaemon() || m.answers200(gc.Name))
}

func (m *machine) isReachable() bool {
	return m.isOn() && !m.frozen && m.nics[0] == nic{loss: m.nics[0].loss}
}

// runsDaemon reports whether the machine is on the network, and its daemon is not paused or shutting down.
func (m *machine) runsDaemon() bool {
	return m != nil && m.isReachable() && m.proc != nil && !m.proc.paused && !m.proc.terminating
}

// isSound reports whether the machine meets picket's requirements. Blocked heartbeats and a full disk are within them.
func (m *machine) isSound() bool { return m.runsDaemon() && !m.isSick() }

// takesPart reports whether the machine is sound and belongs to a quorum of sound machines.
func (m *machine) takesPart() bool { return m.takesPartWithout(nil) }

// takesPartWithout is like takesPart if the machine absent were off.
func (m *machine) takesPartWithout(absent *machine) bool {
	if m == absent || !m.isSound() {
		return false
	}
	w := m.w
	// Only heartbeats show which node could lead both sides of a cut.
	if slices.ContainsFunc(w.machines, func(o *machine) bool {
		return o != m && o.isSound() && !w.canConnect(m, o) && !o.tcpBlocked && !m.tcpBlocked
	}) && w.dropsHeartbeats() {
		return false
	}
	return slices.ContainsFunc(w.machines, func(hub *machine) bool {
		return hub != absent && (hub == m || w.isNear(m, hub)) && hub.couldLeadWithout(absent)
	})
}

func (w *World) dropsHeartbeats() bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool { return m.udp != udpFilter{} })
}

func (w *World) isNear(a, b *machine) bool {
	return w.canConnect(a, b) && !w.isTooDistant(a.latency+b.latency)
}

func (w *World) hasQuorum() bool { return slices.ContainsFunc(w.machines, (*machine).takesPart) }

// couldLeadWithout reports whether the machine is a sound voter that reaches a majority of sound voters, or can use the witness vote.
// A drained machine may go down at any time, so the others need not depend on it to reach each other.
func (m *machine) couldLeadWithout(absent *machine) bool {
	w, list := m.w, voters(m.w.ledger.servers)
	if !m.isSound() || !slices.Contains(list, m.name) {
		return false
	}
	reached := 0
	for _, name := range list {
		if o := w.machine(name); o == m || o != absent && o.isSound() && w.isNear(m, o) {
			reached++
		}
	}
	return 2*reached > len(list) && w.ledger.head.Drain.Node != m.name || m.canContinueAlone()
}

// canContinueAlone reports whether the machine has every committed entry, and holds the witness vote or could claim it.
func (m *machine) canContinueAlone() bool {
	w, s := m.w, m.proc.raft
	switch v := s.vote; {
	case v.Epoch == 0 || !s.hasAllCommitted():
		return false
	case s.holdsWitnessVote():
		return true
	case !m.proc.audit.announced && w.now-m.proc.startedAt < max(bootingPeerWait, w.timing().InitialDead): // Its peer may be booting too.
		return false
	case s.leader != "" && s.leader != m.name && w.machine(s.leader).isSound() && w.canConnect(m, w.machine(s.leader)) &&
		2*distance(m, w.machine(s.leader)) > w.timing().RaftElection: // No election succeeds over such a link.
		return false
	case !v.Place.IsStore():
		return v.Place == vote.PlaceGivenTo(m.name) && m.proc.audit.announced
	default:
		store := w.witnessStoreAt(v.Place)
		holder := store.claims[v.Epoch].By
		return w.canReachWitnessStore(m, v.Place) && store.offers[v.Epoch] && (holder == "" || holder == m.name)
	}
}

// canReport reports whether the machine's daemon can talk to a quorum, even if its disk hangs or its network is slow.
func (m *machine) canReport() bool { return m.takesPart() || m.mayReport() && !m.w.dropsHeartbeats() }

// mayReport is like canReport, but leaves open whether that still works while heartbeats are dropped.
func (m *machine) mayReport() bool {
	return m.runsDaemon() && !m.diskFaults.unwritable &&
		!slices.ContainsFunc(m.w.machines, func(o *machine) bool { return o.takesPart() && !m.w.canConnect(m, o) })
}
