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
	// down records when the group serves no client.
	down timelines[ids.Group]
	// incomplete records when that is so although its database and all other resources run, or while a new resource is missing.
	incomplete timelines[ids.Group]
	// doubtful records when the group is down or being stopped, or its node has a fault that other nodes cannot
	// distinguish from a crash.
	doubtful timelines[ids.Group]
	// reachable records when the group serves clients, and its health check works. unplugged records when its owner has no carrier.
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
	return &groundTruth{down: timelines[ids.Group]{}, incomplete: timelines[ids.Group]{}, doubtful: timelines[ids.Group]{}, audible: timelines[direction]{},
		inaudible: timelines[direction]{}, isolated: timelines[ids.Node]{}, responsive: timelines[ids.Node]{},
		unwanted: timelines[ids.Group]{}, reachable: timelines[ids.Group]{}, unplugged: timelines[ids.Group]{}}
}

func (t *groundTruth) record(w *World) {
	lossless := w.net.loss == 0
	t.lossless.record(w.now, lossless)
	var impaired []*machine
	for _, from := range w.machines {
		sends := from.proc != nil && !from.proc.paused && from.isOn() && !from.frozen
		isolated, healthy := true, from.proc.isResponsive() && !from.isSick() && !from.isDiskStalled()
		for _, to := range w.machines {
			if to == from {
				continue
			}
			some, reliably := false, false
			for i := range from.nics {
				open := sends && w.canSend(from, to, i) && !from.udp.out && !to.udp.in
				some = some || open
				reliably = reliably || open && lossless && from.nics[i].loss+to.nics[i].loss == 0
			}
			// A heartbeat counts only if it is fresh and echoes a recent one of the receiver.
			reliably = reliably && w.canConnect(from, to) && from.udp == to.udp && !from.udp.in && distance(from, to) < w.timing().Interval/2 && from.proc.isResponsive() && to.proc.isResponsive()
			t.audible.get(direction{from.name, to.name}).record(w.now, reliably)
			t.inaudible.get(direction{from.name, to.name}).record(w.now, !some)
			isolated, healthy = isolated && !some && !(sends && w.canConnect(from, to)), healthy && (reliably || !to.isOn())
		}
		t.isolated.get(from.name).record(w.now, isolated)
		t.responsive.get(from.name).record(w.now, from.proc.isResponsive())
		if !healthy || from.nics[0] != (nic{}) {
			impaired = append(impaired, from)
		}
	}
	for name, down := range t.down {
		if w.ledger.head.Config.Group(name) == nil {
			t.unwanted.get(name).record(w.now, true)
			t.reachable.get(name).record(w.now, false)
			down.record(w.now, false)
		}
	}
	for i := range w.ledger.head.Config.Groups {
		g := &w.ledger.head.Config.Groups[i]
		m, owner, isChanging := w.servingMachine(g), w.machine(w.ledger.head.Group(g.Name).Owner.Node), w.runsEarlierDefinition(g)
		isRunning := func(r state.ResourceConfig) bool {
			return owner != nil && owner.running[r.ID] != nil && !owner.running[r.ID].hung
		}
		t.unwanted.get(g.Name).record(w.now, w.isStoppedByOperator(g))
		t.down.get(g.Name).record(w.now, m == nil && !isChanging)
		t.incomplete.get(g.Name).record(w.now, m == nil && g.Resource(dataResource) != nil && !slices.ContainsFunc(g.Resources,
			func(r state.ResourceConfig) bool { return !isRunning(r) }) || m == nil && len(w.ledger.head.Group(g.Name).Added) > 0)
		isWorking := w.isServed(g) && !isChanging && !m.isDisrupting(g.Name) && !w.hasMarginalLatency() &&
			(g.Resource(dataResource) == nil || w.now-w.clients.lastAcknowledgedAt < time.Second/2)
		t.reachable.get(g.Name).record(w.now, isWorking)
		t.unplugged.get(g.Name).record(w.now, owner != nil && owner.nics[0].noCarrier)
		t.doubtful.get(g.Name).record(w.now, !isWorking || slices.Contains(impaired, m))
	}
}

// hasMarginalLatency reports whether an owner may be unable to tell whether its addresses were extended in time.
func (w *World) hasMarginalLatency() bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool { return 2*m.latency > w.timing().GrantLatency })
}

// isStoppedByOperator reports whether an operator has stopped the group, or one without which it must not run.
func (w *World) isStoppedByOperator(gc *state.GroupConfig) bool {
	return w.ledger.head.Group(gc.Name).Stopped || slices.ContainsFunc(slices.Concat(gc.With, gc.After), func(name ids.Group) bool {
		return w.isStoppedByOperator(w.ledger.head.Config.Group(name))
	})
}

// runsEarlierDefinition reports whether a machine still runs the group under its former name, or runs a resource that the group has lost.
// Whether clients are served then depends on which definition they expect.
func (w *World) runsEarlierDefinition(gc *state.GroupConfig) bool {
	for _, m := range w.machines {
		for id, run := range m.running {
			if (run.group == gc.Name) != (gc.Resource(id) != nil) && m.isReachable() {
				return true
			}
		}
	}
	return false
}

// isDisrupting reports whether a machine cannot check a group, has begun to stop it, or is marked for
// fencing. Status reports such a group as down, although some or all of it may still run.
func (m *machine) isDisrupting(group ids.Group) bool {
	return m.opFaults["monitor "+string(group)] != "" || m.proc != nil && m.proc.audit.stopRequested[group] || m.w.ledger.head.IsMarkedForFencing(m.name, m.boot)
}
