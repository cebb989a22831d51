package model

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// proofs are all kinds of evidence of a death.
func (k *walker) proofs(w *world, f *state.Fence) {
	i := nodeOfName(f.Target.Node)
	confirm := func(how string, ev state.Evidence, physics func(*world)) {
		k.entry(w, step{"log: %[1]s is confirmed down: %[2]s", i, how}, state.FenceConfirm{Fence: f.ID, Evidence: ev}, physics)
	}
	confirm("it has rebooted", state.Evidence{Kind: state.Rebooted, NewBoot: w.log.Nodes[i].Up.Boot}, nil)
	confirm("an operator has switched it off", state.Evidence{Kind: state.Human, Operator: "operator", Why: "off"},
		func(n *world) {
			if k.keeps(Looked) {
				n.kill(i, f.Target.Boot)
			}
		})
	// A watchdog that only leases feed has struck when the bound is over.
	confirm("its watchdog bound has elapsed", state.Evidence{Kind: state.ByWatchdog, Tick: f.TickIndex, Waited: f.Bound},
		func(n *world) {
			m := &n.machines[i]
			idle := m.on && bootIDs[i][m.boot] == f.Target.Boot && (!m.guarded() || m.late)
			if k.keeps(WholeBound) && !idle {
				n.kill(i, f.Target.Boot)
			}
		})
	for _, x := range w.shots {
		if x.fence != f.ID || x.on || x.read == 0 || !x.ended {
			continue
		}
		parts := w.readings(f, x.n)
		heard := w.lives(i, f.Target.Boot) && slices.ContainsFunc(parts, func(x shot) bool { return x.lie })
		if !heard || !k.keeps(Quiet) {
			confirm("it was read off", state.Evidence{Kind: state.PowerOff, Attempt: x.n, Apart: k.apart(parts)}, nil)
		}
	}
}

// readings are those that prove a machine off together.
func (w *world) readings(f *state.Fence, attempt int) []shot {
	var out []shot
	for _, a := range f.LevelProofs(attempt) {
		i := slices.IndexFunc(w.shots, func(x shot) bool { return x.fence == f.ID && x.n == a.N })
		out = append(out, w.shots[i])
	}
	return out
}

// apart is how long lies between readings: somebody who switches an outlet by hand takes longer than may lie there.
func (k *walker) apart(parts []shot) time.Duration {
	if k.keeps(OneClock) && slices.ContainsFunc(parts, func(x shot) bool { return x.read != parts[0].read }) {
		return time.Hour
	}
	return time.Second
}

// power are attempts: their begin in the log, what fence devices do, and their end.
func (k *walker) power(w *world) {
	for i := range w.log.Fences {
		f := &w.log.Fences[i]
		node := nodeOfName(f.Target.Node)
		for o, device := range outlets[node] {
			k.begin(w, f, shot{fence: f.ID, n: f.Begun + 1, node: node, outlet: o, pending: true}, device)
			k.begin(w, f, shot{fence: f.ID, n: f.Begun + 1, node: node, outlet: o, pending: true, on: true}, device)
		}
	}
	for i := range w.shots {
		k.shot(w, i)
	}
}

func (k *walker) begin(w *world, f *state.Fence, x shot, device string) {
	op := x.op()
	k.entry(w, step{"log: outlet %[2]s of %[1]s is to be switched " + string(op), x.node, device},
		state.FenceBegin{
			Fence:    f.ID,
			N:        x.n,
			Executor: nodeNames[(x.node+1)%nodes],
			Device:   device,
			Op:       op,
			Deadline: time.Second,
		}, func(n *world) { n.shots = append(slices.Clip(w.shots), x) })
}

// shoots yields the world in which one shot is another one.
func (k *walker) shoots(w *world, s step, i int, do func(*world, *shot)) {
	n := *w
	n.shots = slices.Clone(w.shots)
	do(&n, &n.shots[i])
	k.yield(s, &n)
}

// shot is what may happen to an attempt that has begun.
func (k *walker) shot(w *world, i int) {
	x := w.shots[i]
	device, to := outlets[x.node][x.outlet], string(x.op())
	strike := func(n *world, x *shot) {
		if x.pending {
			n.switches(x.node, x.outlet, x.on)
			x.pending = false
		}
	}
	if x.pending && x.on { // off it would only do less
		k.shoots(w, step{"outlet %[2]s of %[1]s comes on, but the response is lost", x.node, device}, i, strike)
	}
	if x.ended {
		if x.pending {
			k.end(w, i, "log: the command to switch outlet %[2]s of %[1]s "+to+" has finished", fencing.OutcomeExpired, 0)
		}
		return
	}
	if x.read == 0 && (x.pending || w.machines[x.node].power[x.outlet] == x.on || !k.keeps(ReadBack)) {
		k.shoots(w, step{"outlet %[2]s of %[1]s is switched " + to + ", and read back", x.node, device}, i,
			func(n *world, x *shot) {
				if k.keeps(ReadBack) {
					strike(n, x)
				}
				x.read = n.era + 1
			})
	}
	if x.read == 0 && !x.on && w.machines[x.node].power[x.outlet] {
		k.shoots(w, step{"the fence device reports outlet %[2]s of %[1]s as off, but it is on", x.node, device}, i,
			func(n *world, x *shot) { x.read, x.lie, x.pending = n.era+1, true, false })
	}
	if x.read != 0 {
		outcome := fencing.OutcomeOff
		if x.on {
			outcome = fencing.OutcomeOn
		}
		k.end(w, i, "log: outlet %[2]s of %[1]s was read "+to, outcome, 1)
		return
	}
	k.end(w, i, "log: it is unknown whether outlet %[2]s of %[1]s went "+to, fencing.OutcomeFailed, 1)
	k.end(w, i, "log: the command to switch outlet %[2]s of %[1]s "+to+" has finished", fencing.OutcomeExpired, 0)
}

// end is the end of an attempt in the log, or of what it had on its way: that is waited out by the leader.
func (k *walker) end(w *world, i int, text string, outcome fencing.Outcome, sent int) {
	x := w.shots[i]
	r := fencing.Report{Op: x.op(), Outcome: outcome, Identity: fencing.IdentityUnproven, GUID: uuids[x.node], Sent: sent}
	if outcome == fencing.OutcomeOff {
		r.OffReadings = fencing.NeedOffReadings
	}
	waited := outcome == fencing.OutcomeExpired
	k.entry(w, step{text, x.node, outlets[x.node][x.outlet]},
		state.FenceEnd{Fence: x.fence, N: x.n, Report: r, Silent: waited && !w.machines[x.node].on}, func(n *world) {
			n.shots = slices.Clone(w.shots)
			n.shots[i].ended = true
			n.shots[i].pending = x.pending && !(waited && k.keeps(SessionOver))
		})
}
