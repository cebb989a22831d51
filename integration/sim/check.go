package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/resources"
)

// processAudit is the simulator's own record of one process's leases and grants, against which its starts and
// stops are checked. All times are on the machine's clock.
type processAudit struct {
	startedAt        time.Duration
	renewalSentAt    map[uint64]time.Duration // by renewal number
	grantedRenewalAt time.Duration            // when the newest granted renewal was sent
	hasLeaseGrant    bool                     // whether any renewal has been granted
	announced        bool                     // whether the process has applied its own NodeUp
	grantAppliedAt   map[ids.Epoch]time.Duration
	stopRequested    map[ids.Group]bool // whether a stop was requested since the group's last start
	stops            int                // number of stop requests

	// explainedIndex is the index of the newest state for which checkReasons has checked a fresh plan.
	explainedIndex uint64
}

// auditSend records outgoing renewals and lease grants, and checks the lease grants.
func (w *World) auditSend(p *process, a core.Send) {
	if r := a.Msg.Renewed; r != nil {
		w.checkLeaseGrant(p, *r)
		w.recordLeaseGrant(r.Inc, r.K)
		w.fireEventCallback("state.Lease")
	}
	if a.Msg.Renew != nil {
		p.audit.renewalSentAt[a.Msg.Renew.Renewal.K] = p.m.clock()
		w.renewals.sentAt[renewalID{a.Msg.Renew.Inc, a.Msg.Renew.Renewal.K}] = w.now
	}
}

// checkLeaseGrant reports a violation if a renewal is granted although it was sent after a fence intent for its
// boot was committed. The watchdog bound is measured from that intent (rule 10).
func (w *World) checkLeaseGrant(p *process, r core.Renewed) {
	for _, f := range w.ledger.head.Fences {
		if f.Target.Node == r.Inc.Node && f.Target.Boot == r.Inc.Boot &&
			w.renewals.sentAt[renewalID{r.Inc, r.K}] > w.ledger.committedAt[f.ID-1] {
			w.violationf("rule 10: %s grants %s a renewal that was sent after its intent %d was committed", p.m.name, r.Inc, f.ID)
		}
	}
}

// auditEvent updates the audit with an event that the core has just received. It must be called before the
// resulting actions are executed.
func (w *World) auditEvent(p *process, ev core.Event) {
	switch e := ev.(type) {
	case core.Received:
		if r := e.Msg.Renewed; r != nil && r.Inc.Boot == p.m.boot {
			if at, ok := p.audit.renewalSentAt[r.K]; ok {
				p.audit.grantedRenewalAt, p.audit.hasLeaseGrant = max(p.audit.grantedRenewalAt, at), true
			}
		}
	case core.Batch:
		for _, x := range e {
			w.auditEvent(p, x)
		}
	case core.AppliedBatch:
		w.recordAnnouncementAndGrants(p, e.State)
	case core.Applied:
		w.recordAnnouncementAndGrants(p, e.State)
	case core.Restored:
		w.recordAnnouncementAndGrants(p, e.State)
	}
}

// recordAnnouncementAndGrants records whether st contains the process's announcement, and when the process first saw each grant
// to its boot.
func (w *World) recordAnnouncementAndGrants(p *process, st state.State) {
	n := st.Node(p.m.name)
	p.audit.announced = n != nil && n.Up.Boot == p.m.boot && n.Session == p.session
	if p.audit.grantAppliedAt == nil {
		p.audit.grantAppliedAt, p.audit.stopRequested = map[ids.Epoch]time.Duration{}, map[ids.Group]bool{}
	}
	for _, g := range st.Groups {
		if _, ok := p.audit.grantAppliedAt[g.Epoch]; !ok && g.Owner.Node == p.m.name && g.Owner.Boot == p.m.boot {
			p.audit.grantAppliedAt[g.Epoch] = p.m.clock()
		}
	}
}

// checkRunRequest checks a start at the moment at which the core requests it (rules 3, 6 and 7). The process
// must have applied its own NodeUp, and must hold an unexpired lease from a renewal that it sent after it
// applied the grant. checkRunRequest also records stop requests for checkLeaseExpiry.
func (w *World) checkRunRequest(p *process, a core.Run) {
	g := a.Request.Group
	if p.audit.stopRequested == nil {
		p.audit.grantAppliedAt, p.audit.stopRequested = map[ids.Epoch]time.Duration{}, map[ids.Group]bool{}
	}
	if a.Request.Op == resources.OpStop {
		p.audit.stopRequested[g] = true
		p.audit.stops++
	}
	w.checkAnswerBeforeStop(p, a)
	if a.Request.Op != resources.OpStart {
		return
	}
	p.audit.stopRequested[g] = false
	t, now := w.timing(), p.m.clock()
	since, ok := p.audit.grantAppliedAt[a.Request.Epoch]
	switch {
	case w.mayBeKept(g, a.Request.Epoch) && (a.Request.Adopt || p.m.running[a.Request.Resource] == nil && w.ledger.head.Group(g).Phase != state.PhaseGranted):
		// Rule 32 allows an adoption and a restart in place without a lease.
	case !p.audit.announced:
		w.violationf("%s starts %s before it applied its own NodeUp", p.m.name, g)
	case !ok:
		w.violationf("%s starts %s at epoch %d, which it never saw granted to it", p.m.name, g, a.Request.Epoch)
	case !p.audit.hasLeaseGrant || p.audit.grantedRenewalAt < since:
		w.violationf("%s starts %s without a lease that was requested after the grant", p.m.name, g)
	case now >= p.audit.grantedRenewalAt+t.Lease:
		w.violationf("%s starts %s after its lease has ended", p.m.name, g)
	}
	w.checkWatchdogArmed(p, g)
}

// leaseSlack is how long after the end of its lease a process may take to request the stop of a group.
const leaseSlack = 100 * time.Millisecond

// checkLeaseExpiry reports a violation if a resource is still running after its lease has ended and no stop has
// been requested (rule 6).
func (w *World) checkLeaseExpiry(p *process) {
	if p.dead {
		return
	}
	t, now := w.timing(), p.m.clock()
	for _, r := range p.m.runningResources() {
		run := p.m.running[r]
		from := max(p.audit.startedAt, p.audit.grantAppliedAt[run.epoch])
		if p.audit.hasLeaseGrant {
			from = max(from, p.audit.grantedRenewalAt)
		}
		if now > from+t.Lease+leaseSlack && !run.byHand && !p.audit.stopRequested[run.group] && !w.mayBeKept(run.group, run.epoch) {
			w.violationf("%s runs %s %v after its lease has ended and does not stop it", p.m.name, r, now-from-t.Lease)
		}
	}
}

// mayBeKept reports whether the committed log lets the owner of a group run it without a lease in the given epoch (rule 32).
func (w *World) mayBeKept(name ids.Group, epoch ids.Epoch) bool {
	g := w.ledger.head.Group(name)
	return g != nil && g.Epoch == epoch && g.MayBeKept
}

// runningResources returns the IDs of the resources that run on the machine, sorted so that iteration is
// deterministic.
func (m *machine) runningResources() []ids.Resource {
	if len(m.running) == 0 {
		return nil
	}
	out := slices.AppendSeq(make([]ids.Resource, 0, len(m.running)), maps.Keys(m.running))
	slices.Sort(out)
	return out
}

// checkStart checks a start at the moment at which it takes effect, against what runs on the other machines and
// against the committed log. cur is the resource's existing instance on this machine, if any.
func (w *World) checkStart(p *process, a core.Run, cur *runningResource) {
	if w.isFormerPrimary(a.Request.Resource, a.Request.Epoch) {
		return // A paused daemon can finish a promotion late. Rule 28 covers that primary too.
	}
	if w.mayOutlive[ownedResource{a.Request.Resource, a.Request.Epoch}] {
		return // Likewise for a service that may run twice. checkRunRequest has verified that a lease covered the request.
	}
	// The operator relies on the current configuration, whatever an earlier one allowed. Older formats do not ensure that.
	conf := w.ledger.head.Config.Group(a.Request.Group)
	isPromised := !w.opt.Older && conf != nil && conf.Resource(a.Request.Resource) != nil && conf.Resource(a.Request.Resource).Proof().NeedsFencing()
	for _, o := range w.machines {
		if run := o.running[a.Request.Resource]; o != p.m && o.isOn() && run != nil && !run.overslept && !o.isBlocked(a.Request.Resource) &&
			(isPromised || !w.mayOutlive[ownedResource{a.Request.Resource, run.epoch}]) && !w.isFormerPrimary(a.Request.Resource, run.epoch) {
			w.violationf("TWO OWNERS: %s runs on %s and starts on %s", a.Request.Resource, o.name, p.m.name)
		}
	}
	if w.renewals.confirmedDown[p.m.boot] {
		w.violationf("%s starts %s after it was confirmed down by its watchdog", p.m.name, a.Request.Resource)
	}
	g := w.ledger.head.Group(a.Request.Group)
	if g == nil || g.Epoch != a.Request.Epoch || g.Owner.Node != p.m.name || g.Owner.Boot != p.m.boot {
		w.violationf("%s starts %s at epoch %d, but the Raft log does not assign it to that node", p.m.name, a.Request.Group, a.Request.Epoch)
	}
	if cur != nil && cur.group != a.Request.Group {
		w.violationf("%s takes %s of group %s over for group %s", p.m.name, a.Request.Resource, cur.group, a.Request.Group)
	}
}

// fireEventCallback schedules and removes the callback that is registered in World.traps for the given kind of event, if
// there is one.
func (w *World) fireEventCallback(kind string) {
	if then := w.traps[kind]; then != nil {
		delete(w.traps, kind)
		w.after(0, then)
	}
}

// checkEntry checks a newly committed entry against the invariants of the state machine and against the actual
// state of the machines. old and st are the states before and after the entry. It also updates the statistics
// and fires traps.
func (w *World) checkEntry(old, st state.State, index uint64, e state.Entry, r state.Result) {
	for _, v := range append(state.Check(st), state.CheckStep(old, st, e.Cmd)...) {
		w.violationf("[%d] %T: %s: %s", index, e.Cmd, v.Rule, v.Text)
	}
	if !r.OK() {
		w.stats.Refused++
		w.noteDiscardedJoin(e.Cmd, r.Refused)
		return
	}
	for _, m := range w.machines {
		w.checkAnswers(m)
		w.checkDeclaredDeadline(m)
		w.checkServiceDeadlines(m)
	}
	w.fireEventCallback(fmt.Sprintf("%T", e.Cmd))
	w.checkReplicaEntry(old, index, e.Cmd)
	w.checkConfirmationEntry(old, index, e.Cmd)
	w.checkClientCheckEntry(old, index, e.Cmd)
	switch cmd := e.Cmd.(type) {
	case state.Raise:
		w.reapplyConfigAfterUpgrade()
	case state.Lapsed:
		w.checkLapsed(old, index, cmd.Group)
	case state.Grant:
		w.stats.Grants++
		w.checkGrantPolicies(old, index, cmd)
		w.checkNotMarkedForFencing(old, index, cmd.To.Node, cmd.To.Boot, "is granted "+string(cmd.Group))
	case state.Revoke:
		w.checkRevokeOrder(old, index, cmd.Group)
		w.checkOptionalMove(old, index, cmd)
	case state.Expire:
		w.stats.Expired++
	case state.NodeQuarantine:
		w.stats.Quarantined++
	case state.NodeUp:
		if st.AvailableFormatUpgrade() != 0 && !w.opt.Unfinalized && w.opt.SkippedFormat == 0 {
			w.finalizeUpgrade()
		}
		w.checkNotMarkedForFencing(old, index, cmd.Node, cmd.Boot, "announces itself")
		w.checkDrilledIdentity(old, st, index, cmd)
	case state.FenceIntent:
		w.stats.Fences++
		if cmd.Operator == "" && len(old.OwnedGroups(cmd.Target.Node, cmd.Target.Boot)) == 0 {
			w.violationf("[%d] %s is to be fenced and owned nothing", index, cmd.Target.Node)
		}
		if n := old.Node(cmd.Target.Node); cmd.Operator == "" && n != nil && n.Maintenance {
			w.violationf("[%d] %s is to be fenced in maintenance", index, cmd.Target.Node)
		}
		if w.gentle && cmd.Operator == "" && !slices.Contains(w.machine(cmd.Target.Node).crashedBoots, cmd.Target.Boot) {
			w.violationf("[%d] needless fence of %s: %s", index, cmd.Target.Node, cmd.Reason)
		}
	case state.FenceConfirm:
		f := old.Fence(cmd.Fence)
		if cmd.Evidence.Kind == state.ByWatchdog {
			w.checkWatchdogProof(index, f)
			w.checkWatchdogWait(index, f, cmd.Evidence.Waited)
		} else if m := w.machine(f.Target.Node); m.isOn() && m.boot == f.Target.Boot && !(f.Identifies && len(m.running) == 0) {
			// An identity drill may be wrong about a machine that runs nothing. checkDrilledIdentity judges its conclusion.
			w.violationf("[%d] %s is confirmed down by %s but is still running", index, f.Target, cmd.Evidence.Kind)
		}
	case state.MonitorFailed:
		if r.OK() {
			w.flagSpuriousMonitorFailure(index, cmd)
		}
	case state.Released:
		w.checkReleased(old, index, cmd.Group, cmd.Inc)
	case state.StartFailed:
		w.checkReleased(old, index, cmd.Group, cmd.Inc)
	}
}

// checkNotMarkedForFencing reports a violation if boot b was already marked for fencing when it did what the
// last argument describes (rule 10).
func (w *World) checkNotMarkedForFencing(old state.State, index uint64, n ids.Node, b ids.Boot, what string) {
	if old.IsMarkedForFencing(n, b) {
		w.violationf("[%d] rule 10: boot %s is marked for fencing and %s", index, b, what)
	}
}

// checkReleased checks that none of a group's resources is still running on an owner that has reported the
// group as stopped.
func (w *World) checkReleased(old state.State, index uint64, name ids.Group, inc ids.Incarnation) {
	m := w.machine(inc.Node)
	if !m.isOn() || m.boot != inc.Boot {
		return
	}
	for _, r := range m.runningResources() {
		if m.running[r].group == name && m.running[r].epoch == old.Group(name).Epoch {
			w.violationf("[%d] %s reports that it released %s, but %s is still running there", index, inc.Node, name, r)
		}
	}
}

// checkPowerPermission checks the leader's permission to send a power command (rule 15). The intent and the
// attempt must be committed, and a quorum round that began after the request must have confirmed a leader.
func (w *World) checkPowerPermission(p *process, at *attempt) {
	if at.a.N == 0 && at.a.Op == fencing.OpOn {
		return // A node without quorum may restore the power that a fence cut. A power-on does not affect a running machine.
	}
	f := w.ledger.head.Fence(at.a.Fence)
	ok := false
	if f != nil {
		for _, x := range f.Attempts {
			ok = ok || (x.N == at.a.N && x.Executor == p.m.name && x.Op == at.a.Op)
		}
	}
	if !ok {
		w.violationf("%s may send power %s to %s without a committed attempt", p.m.name, at.a.Op, at.a.Node)
		return
	}
	if at.a.Op == fencing.OpOff && !f.IsOpen() && w.ledger.committedAt[f.Confirmed-1] < at.permissionAskedAt {
		w.violationf("%s may power %s off for fence %d, which was closed before it asked", p.m.name, at.a.Node, f.ID)
	}
	for _, m := range w.machines {
		for _, v := range w.confirmedRounds[m.name] {
			if v.begun >= at.permissionAskedAt {
				return
			}
		}
	}
	w.violationf("%s may send power %s to %s and no leader was confirmed by a quorum since it asked", p.m.name, at.a.Op, at.a.Node)
}

// checkPowerOff checks a power-off at the moment at which it takes effect. It must hit the fenced boot, or else
// a later boot of the same machine that owns no group or is marked for fencing too.
func (w *World) checkPowerOff(at *attempt, target *machine) {
	w.stats.PowerOffs++
	f := w.ledger.head.Fence(at.a.Fence)
	switch {
	case f == nil:
		w.violationf("%s is powered off by %s without an intent", target.name, at.p.m.name)
	case target.name != f.Target.Node:
		if target.isOn() || target.power == resetting { // Commanding a machine that is already off does no harm.
			w.violationf("%s is powered off for %s", target.name, f.Target.Node)
		}
	case target.isOn() && target.boot != f.Target.Boot:
		w.stats.Late++
		w.tracef("late shot: boot %s of %s is powered off for %s", target.boot, target.name, f.Target.Boot)
		if w.mustSpareFromLatePowerOff(target) {
			w.violationf("late shot: %s owns %v and is powered off for its old boot", target.name, w.ledger.head.OwnedGroups(target.name, target.boot))
		}
	}
}

// checkDrilledIdentity checks that a drill counts as proof only if the node's own device has really ended its boot (rule 11).
func (w *World) checkDrilledIdentity(old, st state.State, index uint64, cmd state.NodeUp) {
	before, nc := old.Node(cmd.Node), st.Config.Node(cmd.Node)
	if before == nil || nc == nil {
		return
	}
	for _, d := range nc.Fence {
		if st.IsDrilled(st.Node(cmd.Node), d) && !old.IsDrilled(before, d) && !slices.Contains(w.machine(cmd.Node).bootsCutByDevice, before.Up.Boot) {
			w.violationf("[%d] %s counts as the device of %s, but has never cut its power", index, d.ID, cmd.Node)
		}
	}
}
