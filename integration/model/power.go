package model

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// confirmationSteps yields the confirmation of fence f with each kind of evidence.
func (k *stepGenerator) confirmationSteps(w *world, f *state.Fence) {
	i := nodeIndex(f.Target.Node)
	confirm := func(how string, ev state.Evidence, sideEffect func(*world)) {
		k.yieldIfApplied(w, step{"log: %[1]s is confirmed down: %[2]s", i, how}, state.FenceConfirm{Fence: f.ID, Evidence: ev}, sideEffect)
	}
	confirm("it has rebooted", state.Evidence{Kind: state.Rebooted, NewBoot: w.log.Nodes[i].Up.Boot}, nil)
	confirm("an operator has switched it off", state.Evidence{Kind: state.Human, Operator: "operator", Why: "off"},
		func(n *world) {
			if k.enforces(OperatorVerifies) {
				n.killBoot(i, f.Target.Boot)
			}
		})
	// A watchdog that is fed only by lease grants has reset its machine once the bound has elapsed.
	confirm("its watchdog bound has elapsed", state.Evidence{Kind: state.ByWatchdog, Tick: f.TickIndex, Waited: f.Bound},
		func(n *world) {
			m := &n.machines[i]
			watchdogStillFed := m.on && bootIDs[i][m.boot] == f.Target.Boot && (!m.isWatchdogLeaseFed() || m.hasLateLease)
			if k.enforces(FullWatchdogWait) && !watchdogStillFed {
				n.killBoot(i, f.Target.Boot)
			}
		})
	for _, x := range w.attempts {
		if x.fence != f.ID || x.on || x.readEra == 0 || !x.ended {
			continue
		}
		readings := w.powerOffReadings(f, x.n)
		heartbeatContradicts := w.isBootRunning(i, f.Target.Boot) && slices.ContainsFunc(readings, func(x powerAttempt) bool { return x.falseReading })
		if !heartbeatContradicts || !k.enforces(HeartbeatRefutesOff) {
			confirm("it was read off", state.Evidence{Kind: state.PowerOff, Attempt: x.n, Apart: k.readingSpread(readings)}, nil)
		}
	}
}

// powerOffReadings returns the attempts that, together with the given one, prove that a machine is off.
func (w *world) powerOffReadings(f *state.Fence, attempt int) []powerAttempt {
	var out []powerAttempt
	for _, a := range f.OffProofsForLevel(attempt) {
		i := slices.IndexFunc(w.attempts, func(x powerAttempt) bool { return x.fence == f.ID && x.n == a.N })
		out = append(out, w.attempts[i])
	}
	return out
}

// readingSpread returns the time between the readings. Switching an outlet by hand is assumed to take longer
// than the readings of one proof may be apart, so readings from different eras are an hour apart.
func (k *stepGenerator) readingSpread(readings []powerAttempt) time.Duration {
	if k.enforces(SimultaneousReadings) && slices.ContainsFunc(readings, func(x powerAttempt) bool { return x.readEra != readings[0].readEra }) {
		return time.Hour
	}
	return time.Second
}

// powerSteps yields the steps of power attempts: the FenceBegin entry, the actions of the fence device, and the
// FenceEnd entry.
func (k *stepGenerator) powerSteps(w *world) {
	for i := range w.log.Fences {
		f := &w.log.Fences[i]
		node := nodeIndex(f.Target.Node)
		for o, device := range outlets[node] {
			k.beginAttempt(w, f, powerAttempt{fence: f.ID, n: f.Begun + 1, node: node, outlet: o, pending: true}, device)
			k.beginAttempt(w, f, powerAttempt{fence: f.ID, n: f.Begun + 1, node: node, outlet: o, pending: true, on: true}, device)
		}
	}
	for i := range w.attempts {
		k.attemptSteps(w, i)
	}
}

// beginAttempt yields the world in which the log records the start of attempt x.
func (k *stepGenerator) beginAttempt(w *world, f *state.Fence, x powerAttempt, device string) {
	op := x.op()
	k.yieldIfApplied(w, step{"log: outlet %[2]s of %[1]s is to be switched " + string(op), x.node, device},
		state.FenceBegin{
			Fence:    f.ID,
			N:        x.n,
			Executor: nodeNames[(x.node+1)%nodes],
			Device:   device,
			Op:       op,
			Deadline: time.Second,
		}, func(n *world) { n.attempts = append(slices.Clip(w.attempts), x) })
}

// yieldUpdatedAttempt yields a copy of w in which update has been applied to attempt i.
func (k *stepGenerator) yieldUpdatedAttempt(w *world, s step, i int, update func(*world, *powerAttempt)) {
	n := *w
	n.attempts = slices.Clone(w.attempts)
	update(&n, &n.attempts[i])
	k.yield(s, &n)
}

// attemptSteps yields everything that can happen to attempt i after it has begun.
func (k *stepGenerator) attemptSteps(w *world, i int) {
	x := w.attempts[i]
	device, to := outlets[x.node][x.outlet], string(x.op())
	takeEffect := func(n *world, x *powerAttempt) {
		if x.pending {
			n.switchOutlet(x.node, x.outlet, x.on)
			x.pending = false
		}
	}
	if x.pending && x.on { // A power-off with a lost response would only do less harm.
		k.yieldUpdatedAttempt(w, step{"outlet %[2]s of %[1]s comes on, but the response is lost", x.node, device}, i, takeEffect)
	}
	if f := w.log.Fence(x.fence); x.pending && !x.on && f != nil && w.log.NewBootOwnsGroups(f) {
		k.yieldUpdatedAttempt(w, step{"a delayed command cuts outlet %[2]s of %[1]s", x.node, device}, i, takeEffect)
	}
	if x.ended {
		if x.pending {
			k.endAttempt(w, i, "log: the command to switch outlet %[2]s of %[1]s "+to+" has finished", fencing.OutcomeExpired, 0)
		}
		return
	}
	if x.readEra == 0 && (x.pending || w.machines[x.node].power[x.outlet] == x.on || !k.enforces(ReadBack)) {
		k.yieldUpdatedAttempt(w, step{"outlet %[2]s of %[1]s is switched " + to + ", and read back", x.node, device}, i,
			func(n *world, x *powerAttempt) {
				if k.enforces(ReadBack) {
					takeEffect(n, x)
				}
				x.readEra = n.era + 1
			})
	}
	if x.readEra == 0 && !x.on && w.machines[x.node].power[x.outlet] {
		k.yieldUpdatedAttempt(w, step{"the fence device reports outlet %[2]s of %[1]s as off, but it is on", x.node, device}, i,
			func(n *world, x *powerAttempt) { x.readEra, x.falseReading, x.pending = n.era+1, true, false })
	}
	if x.readEra != 0 {
		outcome := fencing.OutcomeOff
		if x.on {
			outcome = fencing.OutcomeOn
		}
		k.endAttempt(w, i, "log: outlet %[2]s of %[1]s was read "+to, outcome, 1)
		return
	}
	k.endAttempt(w, i, "log: it is unknown whether outlet %[2]s of %[1]s went "+to, fencing.OutcomeFailed, 1)
	k.endAttempt(w, i, "log: the command to switch outlet %[2]s of %[1]s "+to+" has finished", fencing.OutcomeExpired, 0)
}

// endAttempt yields the FenceEnd entry for attempt i. With OutcomeExpired, the entry records that the leader
// has waited until the attempt's command can no longer take effect.
func (k *stepGenerator) endAttempt(w *world, i int, text string, outcome fencing.Outcome, sent int) {
	x := w.attempts[i]
	r := fencing.Report{Op: x.op(), Outcome: outcome, Identity: fencing.IdentityUnproven, GUID: uuids[x.node], Sent: sent}
	if outcome == fencing.OutcomeOff {
		r.OffReadings = fencing.NeedOffReadings
	}
	waited := outcome == fencing.OutcomeExpired
	k.yieldIfApplied(w, step{text, x.node, outlets[x.node][x.outlet]},
		state.FenceEnd{Fence: x.fence, N: x.n, Report: r, Silent: waited && !w.machines[x.node].on}, func(n *world) {
			n.attempts = slices.Clone(w.attempts)
			n.attempts[i].ended = true
			n.attempts[i].pending = x.pending && !(waited && k.enforces(AttemptOutlastsCommand))
		})
}
