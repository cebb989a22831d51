package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// period is a span of virtual time.
type period struct{ from, to time.Duration }

// timeline records the periods during which something was true.
type timeline struct {
	periods []period
	open    bool // The last period has not ended.
}

func (t *timeline) record(now time.Duration, holds bool) {
	switch {
	case t.open:
		t.periods[len(t.periods)-1].to = now
	case holds:
		t.periods = append(t.periods, period{now, now})
	}
	t.open = holds
}

// age returns how long the fact has been true without interruption, or 0 if it is false.
func (t *timeline) age(now time.Duration) time.Duration {
	if !t.open {
		return 0
	}
	return now - t.periods[len(t.periods)-1].from
}

// during reports whether the fact was true at some moment between two times.
func (t *timeline) during(from, to time.Duration) bool {
	return slices.ContainsFunc(t.periods, func(p period) bool { return p.from <= to && p.to >= from })
}

// lastBefore returns the newest period that began before a time.
func (t *timeline) lastBefore(at time.Duration) period {
	for _, p := range slices.Backward(t.periods) {
		if p.from < at {
			return p
		}
	}
	return period{}
}

// timelines holds one timeline for each key.
type timelines[K comparable] map[K]*timeline

func (m timelines[K]) get(key K) *timeline {
	if m[key] == nil {
		m[key] = &timeline{}
	}
	return m[key]
}

// direction is a sender and a receiver of heartbeats.
type direction struct{ from, to ids.Node }

// groundTruth is the history of a world, taken from its machines and its network and never from picket's reports.
type groundTruth struct {
	// down records when no running machine has all resources of the group.
	down timelines[ids.Group]
	// doubtful records when the group is down or being stopped, or its node has a fault that other nodes cannot
	// distinguish from a crash.
	doubtful timelines[ids.Group]
	// reachable records when the group runs on a node with a carrier, and its health check works. unplugged records when
	// it runs on a node without a carrier.
	reachable, unplugged timelines[ids.Group]
	// unwanted records when an operator has stopped the group.
	unwanted timelines[ids.Group]
	// responsive records when the daemon answers requests.
	responsive timelines[ids.Node]
	// audible records when every heartbeat arrives, and inaudible when none can. A working link is neither
	// while packets are lost at random.
	audible, inaudible timelines[direction]
	// isolated records when the daemon reaches no other node, either directly or through a relay.
	isolated timelines[ids.Node]
	// lossless records when no packets are lost at random.
	lossless timeline
}

func newGroundTruth() *groundTruth {
	return &groundTruth{down: timelines[ids.Group]{}, doubtful: timelines[ids.Group]{}, audible: timelines[direction]{},
		inaudible: timelines[direction]{}, isolated: timelines[ids.Node]{}, responsive: timelines[ids.Node]{},
		unwanted: timelines[ids.Group]{}, reachable: timelines[ids.Group]{}, unplugged: timelines[ids.Group]{}}
}

func (t *groundTruth) record(w *World) {
	lossless := w.net.loss == 0
	t.lossless.record(w.now, lossless)
	var impaired []*machine
	for _, from := range w.machines {
		sends := from.proc != nil && !from.proc.paused && from.isOn() && !from.frozen
		isolated, healthy := true, from.proc.isResponsive() && !from.tcpBlocked && !from.isDiskStalled()
		for _, to := range w.machines {
			if to == from {
				continue
			}
			some, reliably := false, false
			for i := range from.nics {
				open := sends && w.canSend(from, to, i)
				some = some || open
				reliably = reliably || open && lossless && from.nics[i].loss+to.nics[i].loss == 0
			}
			// A heartbeat counts only if it is fresh and echoes a recent one of the receiver.
			reliably = reliably && w.canConnect(from, to) && from.proc.isResponsive() && to.proc.isResponsive()
			t.audible.get(direction{from.name, to.name}).record(w.now, reliably)
			t.inaudible.get(direction{from.name, to.name}).record(w.now, !some)
			isolated, healthy = isolated && !some, healthy && (reliably || !to.isOn())
		}
		t.isolated.get(from.name).record(w.now, isolated)
		t.responsive.get(from.name).record(w.now, from.proc.isResponsive())
		if !healthy || from.nics[0] != (nic{}) {
			impaired = append(impaired, from)
		}
	}
	for i := range w.ledger.head.Config.Groups {
		g := &w.ledger.head.Config.Groups[i]
		m := w.servingMachine(g)
		if m != nil && m.clientFaults.unreachable {
			m = nil
		}
		t.unwanted.get(g.Name).record(w.now, w.ledger.head.Group(g.Name).Stopped)
		t.down.get(g.Name).record(w.now, m == nil)
		t.reachable.get(g.Name).record(w.now, m != nil && !m.nics[0].noCarrier && m.opFaults["monitor "+string(g.Name)] == "")
		t.unplugged.get(g.Name).record(w.now, m != nil && m.nics[0].noCarrier)
		t.doubtful.get(g.Name).record(w.now, m == nil || slices.Contains(impaired, m) || m.isDisrupting(g.Name))
	}
}

// isDisrupting reports whether a machine with a running daemon cannot check a group, has begun to stop it, or is marked for
// fencing. Status reports such a group as down, although some or all of it may still run.
func (m *machine) isDisrupting(group ids.Group) bool {
	return m.opFaults["monitor "+string(group)] != "" || m.proc.audit.stopRequested[group] || m.w.ledger.head.IsMarkedForFencing(m.name, m.boot)
}

// servingMachine returns the running machine that has all resources of a group, or nil.
func (w *World) servingMachine(g *state.GroupConfig) *machine {
	for _, m := range w.machines {
		if m.isOn() && !m.frozen && !slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool { return m.running[r.ID] == nil }) {
			return m
		}
	}
	return nil
}
