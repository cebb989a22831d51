package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file simulates the network between a service and its clients, and checks the moves that client checks cause.

// clientFaults are the faults of one machine on the clients' network. None of them affects heartbeats or local
// health checks.
type clientFaults struct {
	unreachable   bool // no other machine reaches the services that run here
	probesBlocked bool // this machine reaches no service elsewhere
	cannotProbe   bool // this machine's probes fail before they are sent
}

// clientHistory is the simulator's own record of one group's probes and moves.
type clientHistory struct {
	startedAt time.Duration // when the latest start was committed
	// failedAt holds, for each prober, when its probes of that start have failed.
	failedAt map[ids.Node][]time.Duration
	moves    int // since the latest cleanup or expiry
	movedAt  time.Duration
}

const (
	clientCheckFall  = 3
	clientCheckGrace = 5 * time.Second
)

func (w *World) clientHistoryOf(g ids.Group) *clientHistory {
	if w.clientHistories[g] == nil {
		w.clientHistories[g] = &clientHistory{failedAt: map[ids.Node][]time.Duration{}}
	}
	return w.clientHistories[g]
}

// addClientChecks gives every group a client check, if the options ask for that.
func (w *World) addClientChecks(c *state.Config) {
	if !w.opt.ClientChecks {
		return
	}
	for i := range c.Groups {
		name := string(c.Groups[i].Name)
		c.Groups[i].ClientCheck = &state.ClientCheck{
			Probe: *state.NewOther("tcp", name), Target: name,
			Interval: time.Second, Timeout: 500 * time.Millisecond, Fall: clientCheckFall, Rise: 2, Grace: clientCheckGrace,
		}
	}
}

// isServedOutside reports whether a machine other than m runs the group and can be reached. A route to it exists
// once World.convergence has passed since its start.
func (w *World) isServedOutside(m *machine, name ids.Group) bool {
	g := w.ledger.head.Group(name)
	if g == nil || w.groupProblem(g) != "" || w.now < w.clientHistoryOf(name).startedAt+w.convergence {
		return false
	}
	owner := w.machine(g.Owner.Node)
	return owner != m && !owner.frozen && !owner.clientFaults.unreachable
}

// probeService makes one probe. A failure takes the whole timeout, as it does if a firewall drops the packets.
func (p *process) probeService(a core.ProbeService) {
	w, result, takes := p.m.w, core.ServiceProbed{Token: a.Token}, time.Millisecond
	switch {
	case p.m.clientFaults.cannotProbe:
		result.Err, result.Local = "too many open files", true
	case p.m.clientFaults.probesBlocked || !w.isServedOutside(p.m, a.Group):
		result.Err, takes = "no response", a.Check.Timeout
		h := w.clientHistoryOf(a.Group)
		h.failedAt[p.m.name] = append(h.failedAt[p.m.name], w.now)
	}
	p.after(takes, func() { p.step(result) })
}

// injectClientFault makes the services unreachable on one machine, on all machines or from one machine, or keeps one
// machine from probing.
func (w *World) injectClientFault() {
	targets, fault := []*machine{w.randomMachine()}, clientFaults{unreachable: true}
	switch w.rng.IntN(5) {
	case 0:
		targets = w.machines
	case 1:
		fault = clientFaults{probesBlocked: true}
	case 2:
		fault = clientFaults{cannotProbe: true}
	}
	lasts := w.randomDuration(time.Second, time.Minute)
	for _, m := range targets {
		w.tracef("fault: %s has %+v for %v", m.name, fault, lasts)
		m.clientFaults = fault
		w.after(lasts, func() { m.clientFaults = clientFaults{} })
	}
}

// checkClientCheckEntry follows the entries that start a group or reset its limit, and checks each move that a client
// check causes.
func (w *World) checkClientCheckEntry(old state.State, index uint64, cmd state.Command) {
	if !w.opt.ClientChecks {
		return
	}
	switch cmd := cmd.(type) {
	case state.Started:
		h := w.clientHistoryOf(cmd.Group)
		h.startedAt = w.now
		clear(h.failedAt)
	case state.Cleanup:
		w.clientHistoryOf(cmd.Group).moves = 0
	case state.ConfigSet:
		for _, g := range old.Config.Groups {
			if cmd.Config.Group(g.Name) == nil {
				w.clientHistoryOf(g.Name).moves = 0
			}
		}
	case state.Expire:
		if h := w.clientHistoryOf(cmd.Group); cmd.Group != "" && cmd.Node == "" {
			if h.moves = 0; w.now-h.movedAt < time.Hour*9/10 { // The clock of the leader may be fast.
				w.violationf("[%d] the limit on moves of %s is reset only %v after a move", index, cmd.Group, w.now-h.movedAt)
			}
		}
	case state.Revoke:
		if cmd.Why.Code == reason.ClientCheckFailed {
			w.checkClientCheckMove(old, index, cmd.Group)
		}
	}
}

// checkClientCheckMove checks that enough machines have really failed to reach the current start of a group, and that
// the group has not moved too often.
func (w *World) checkClientCheckMove(old state.State, index uint64, name ids.Group) {
	h := w.clientHistoryOf(name)
	w.stats.ClientCheckMoves++
	h.moves, h.movedAt = h.moves+1, w.now
	if gc := old.Config.Group(name); gc != nil && h.moves > len(gc.Nodes) {
		w.violationf("[%d] BOUNCING: the client check has moved %s %d times", index, name, h.moves)
	}
	if !w.gentle {
		return // The entry may have been delayed for any time, and the group may have been restarted since.
	}
	failing := 0
	for _, times := range h.failedAt {
		if len(times) >= clientCheckFall && w.now-slices.Max(times) < 10*time.Second {
			failing++
		}
	}
	if failing < min(2, len(w.machines)-1) {
		w.violationf("[%d] %s is moved although only %d machines fail to reach it", index, name, failing)
	}
}
