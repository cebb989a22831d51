package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// isBulkMove reports whether the newest plan has many groups moving independently of each other, and no failure is
// being detected or proven. Only the end of an ownership then allows a further operation.
func (d *leader) isBulkMove() bool {
	moving := len(d.plan.Ops)
	for i := range d.st.Groups {
		if p := d.st.Groups[i].Phase; p == state.PhaseGranted || p == state.PhaseRevoked {
			moving++
		}
	}
	if moving <= fewGroups || len(d.planFacts.Lapses) > 0 {
		return false
	}
	for i := range d.st.Config.Groups {
		if g := &d.st.Config.Groups[i]; len(g.RelatedGroups()) > 0 || g.ReplicaOf != nil {
			return false
		}
	}
	for i := range d.st.Nodes {
		if n := d.st.Nodes[i].Name; n != d.opt.Self && d.peers.view(n).Up == 0 && len(d.st.OwningBoots(n)) > 0 {
			return false
		}
	}
	return !slices.ContainsFunc(d.st.Fences, func(f state.Fence) bool { return f.IsOpen() })
}

// needsNewPlan reports whether an applied entry calls for a decision about all groups.
func (d *leader) needsNewPlan(e Applied) bool {
	switch e.Entry.Cmd.(type) {
	case state.Revoke, state.Released, state.Grant, state.Started:
		return !d.bulkMove || !e.Result.OK() || len(d.times.outage) == 0
	}
	return true
}

// scheduleDecision requests the decision that an applied entry calls for, if any.
func (d *leader) scheduleDecision(e Applied) {
	if d.needsNewPlan(e) {
		d.requestReplan()
	} else if _, ok := e.Entry.Cmd.(state.Released); ok {
		d.hasReleases = true
	}
}

// continueBulkMove plans only for the groups that a release lets advance: those without an owner, and those whose stop the
// pacing has put off. It requests a complete plan instead if the result has anything but revokes and grants. Only a complete
// plan is saved for replay.
func (d *leader) continueBulkMove() {
	d.continuedAt, d.revokeBudget, d.hasReleases = d.now, map[ids.Node]workBudget{}, false
	leaving := map[ids.Epoch]bool{}
	for _, op := range d.plan.Ops {
		if r, ok := op.Cmd.(state.Revoke); ok {
			leaving[r.Epoch] = true
		}
	}
	d.limitForOverload()
	p := plan.DecideFor(d.st, d.facts(), func(g *state.Group) bool {
		if g.Epoch == 0 {
			return !d.queue.isInFlight("grant/" + string(g.Name))
		}
		return g.Phase != state.PhaseRevoked && leaving[g.Epoch]
	})
	if p.Yield || slices.ContainsFunc(p.Ops, isNeitherRevokeNorGrant) {
		d.requestReplan()
		d.wakeNow()
		return
	}
	d.queue.proposeOps(d.delayRevokesForPrepare(p))
}

func isNeitherRevokeNorGrant(op plan.Op) bool {
	switch op.Cmd.(type) {
	case state.Revoke, state.Grant:
		return false
	}
	return true
}

// handleProposed records the outcome of a proposal. A new plan retries the operation if it is still needed.
func (d *leader) handleProposed(e Proposed) {
	if d.queue.handleProposed(e) && !(d.bulkMove && e.OK) {
		d.requestReplan()
	}
}

// maxStartHold is the longest time for which holdStart keeps a report.
const maxStartHold = 300 * time.Millisecond

// holdStart keeps the Started report of a group of addresses during a bulk move, and reports whether it did so. Those
// addresses already answer, so the entry would only take time from the groups that are still down. A slow cluster
// holds nothing, because its owners wait for these entries before they start more (see owner.isStarting).
func (d *leader) holdStart(key string, cmd state.Command) bool {
	g := d.st.Group(state.AffectedGroup(cmd))
	if !d.bulkMove || g == nil || countPlainAddresses(g.Held) == 0 || !d.queue.isLogFast() {
		return false
	}
	if len(d.heldStarts) == 0 {
		d.heldSince = d.now
	}
	d.heldStarts = append(d.heldStarts, queuedReport{key: key, cmd: cmd})
	return true
}

// releaseHeldStarts queues the held reports once no other group is down, or they have waited long enough.
func (d *leader) releaseHeldStarts() {
	n := len(d.heldStarts)
	if n == 0 || d.bulkMove && n < min(len(d.times.outage), maxFastInFlight) && !d.elapsedOrWake(d.heldSince, min(maxStartHold, d.timing.Retry)) {
		return
	}
	for _, r := range d.heldStarts {
		d.queue.enqueueReport(r.key, r.cmd, r.notify)
	}
	d.heldStarts = nil
}
