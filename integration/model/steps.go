package model

import (
	"fmt"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// A step describes a transition. Its format has the node as %[1]s, and the object, which is a group, a fence
// device or a kind of evidence, as %[2]s.
type step struct {
	format string
	node   int
	object string
}

func (s step) String() string {
	return fmt.Sprintf(s.format+"%.0[1]s%.0[2]s", nodeNames[s.node], s.object)
}

// A stepGenerator generates the successors of a world.
type stepGenerator struct {
	opt   Options
	yield func(step, *world)
	// wantsStep, if set, reports whether a step is wanted. It avoids applying entries whose result would be
	// discarded.
	wantsStep func(step) bool
}

func (k *stepGenerator) enforces(r Rule) bool { return k.opt.Without != r }

// allSteps yields every successor of w.
func (k *stepGenerator) allSteps(w *world) {
	k.startAndOwnershipSteps(w)
	for i := range w.machines {
		k.machineSteps(w, i)
		if w.machines[i].on {
			k.daemonSteps(w, i)
		}
	}
	for i := range w.log.Nodes {
		k.fenceIntentStep(w, i)
	}
	for g := range groups {
		k.revocationSteps(w, g)
	}
	k.powerSteps(w)
}

// startAndOwnershipSteps yields the successors of w that start a group or may change its owner. No other step can make a
// machine run a group without authorization, so only these need to be tried as the last step of a schedule.
func (k *stepGenerator) startAndOwnershipSteps(w *world) {
	for i := range w.machines {
		if m := &w.machines[i]; m.on {
			k.startSteps(w, i)
		}
		k.releaseSteps(w, i)
		k.announceSteps(w, i)
	}
	for g := range groups {
		k.ownershipSteps(w, g)
	}
	for i := range w.log.Fences {
		k.confirmationSteps(w, &w.log.Fences[i])
	}
	if w.previousLog != nil && !k.enforces(NoVoteAfterRestore) {
		n := *w
		n.previousLog = nil
		n.advanceLog(w.previousLog)
		k.yield(step{format: "a voter is restored from a snapshot, so the newest entry is forgotten by the log"}, &n)
	}
}

// yieldIfApplied yields the world in which cmd has been applied to the log, unless the log refuses it. If sideEffect
// is not nil, it makes the changes to the machines that accompany the entry.
func (k *stepGenerator) yieldIfApplied(w *world, s step, cmd state.Command, sideEffect func(*world)) {
	if k.wantsStep != nil && !k.wantsStep(s) {
		return
	}
	log, r := k.opt.Apply(*w.log, w.log.Index+1, state.Entry{Cmd: cmd})
	if !r.OK() {
		return
	}
	next, n := log, *w // Copying here avoids allocations for refused entries.
	if sideEffect != nil {
		sideEffect(&n)
	}
	if !k.enforces(NoVoteAfterRestore) {
		n.previousLog = w.log
	}
	n.advanceLog(&next)
	k.yield(s, &n)
}

// machineSteps yields the events of machine i that do not involve the log. A machine that crashes and stays
// down is not modeled, because it can do less harm than one that is paused.
func (k *stepGenerator) machineSteps(w *world, i int) {
	m := &w.machines[i]
	if m.hasPower() || m.diskMoved {
		n := *w
		n.machines[i].halt()
		n.startProcess(i, m.boot+1)
		k.yield(step{"%[1]s boots", i, ""}, &n)
	}
	if m.on {
		n := *w
		n.startProcess(i, m.boot)
		k.yield(step{"the daemon of %[1]s is restarted", i, ""}, &n)
	}
	if m.running != [groups]ids.Epoch{} && w.orphan.boot == 0 {
		n := *w
		n.orphan = orphanMachine{i, m.boot, m.running}
		n.machines[i].halt()
		n.machines[i].diskMoved = true
		n.startProcess(i, m.boot+1)
		k.yield(step{"the disk of %[1]s is put into another machine while its resources keep running", i, ""}, &n)
	}
	for o := range outlets[i] {
		if !m.power[o] {
			n := *w
			n.era++
			n.switchOutlet(i, o, true)
			k.yield(step{"somebody switches outlet %[2]s of %[1]s on", i, outlets[i][o]}, &n)
		}
	}
}

// announceSteps yields the announcements of node i's processes. An announcement can arrive after the process
// that sent it has ended.
func (k *stepGenerator) announceSteps(w *world, i int) {
	m := &w.machines[i]
	if w.log.Nodes[i].Session != sessionID(i, m.process) {
		k.yieldIfApplied(w, step{"%[1]s announces itself", i, ""}, announcement(i, m.processID, w.hardwareIndex(i, m.boot)), nil)
	}
	if m.delayedAnnouncement.process != 0 {
		k.yieldIfApplied(w, step{"a delayed announcement from an earlier process of %[1]s arrives", i, ""},
			announcement(i, m.delayedAnnouncement, w.hardwareIndex(i, m.delayedAnnouncement.boot)), func(n *world) { n.machines[i].delayedAnnouncement = processID{} })
	}
}

// daemonSteps yields the steps of node i's running daemon, other than announcing itself and starting groups.
func (k *stepGenerator) daemonSteps(w *world, i int) {
	m := &w.machines[i]
	if len(m.views) > 1 {
		n := *w
		n.machines[i].applyPendingViews(1)
		k.yield(step{"%[1]s applies the pending entries", i, ""}, &n)
	}
	k.noticeSteps(w, i)
	v := &m.views[0]
	if v.gen == 0 {
		return // A process sends nothing until it has applied its own announcement.
	}
	k.leaseStep(w, i)
	for g, e := range v.epochs {
		if e != 0 && m.releasedEpochs[g] != e {
			n := *w
			x := &n.machines[i]
			if k.enforces(ReleaseAfterStop) {
				x.running[g] = 0
			}
			if k.enforces(WithdrawBeforeRelease) {
				x.answering[g] = 0
			}
			x.releasedEpochs[g], x.releases[g] = e, releaseReport{m.boot, v.gen, e}
			k.yield(step{"%[1]s says that %[2]s is stopped", i, string(groupNames[g])}, &n)
		}
	}
}

// noticeSteps yields the return of each grant that node i's daemon has not applied, on a notice for any reason (rule 35). A daemon that has
// not applied its announcement also returns what it has inherited and stopped. A notice for an applied grant causes an ordinary stop, which
// daemonSteps allows at any time.
func (k *stepGenerator) noticeSteps(w *world, i int) {
	m := &w.machines[i]
	for _, v := range m.views[1:] {
		for g, e := range v.epochs {
			isNew := uint64(e) > v.gen || !k.enforces(ReturnOnlyNewGrants)
			if e == m.views[0].epochs[g] || e <= m.declinedEpochs[g] {
				continue
			}
			n := *w
			x := &n.machines[i]
			x.declinedEpochs[g], x.releases[g] = e, releaseReport{m.boot, v.gen, e}
			switch {
			case isNew:
				k.yield(step{"%[1]s returns %[2]s on a notice", i, string(groupNames[g])}, &n)
			case m.views[0].gen == 0:
				x.running[g], x.answering[g] = 0, 0
				k.yield(step{"%[1]s stops %[2]s and returns it on a notice", i, string(groupNames[g])}, &n)
			}
		}
	}
}

// startSteps yields the start of each group that the lease of node i's daemon allows.
func (k *stepGenerator) startSteps(w *world, i int) {
	m := &w.machines[i]
	for g, e := range m.views[0].epochs {
		if m.running[g] == 0 && m.mayStart(g, k) {
			n := *w
			n.machines[i].running[g], n.machines[i].answering[g] = e, e
			k.yield(step{"%[1]s starts %[2]s", i, string(groupNames[g])}, &n)
		}
	}
}

// mayStart reports whether the daemon's lease allows it to start group g under the rules that k enforces.
func (m *machine) mayStart(g int, k *stepGenerator) bool {
	v, e := &m.views[0], m.views[0].epochs[g]
	return e != 0 && !v.revoked[g] && (m.leasedEpochs[g] == e || m.hasAnyLease && !k.enforces(LeaseAfterGrant)) &&
		(m.releasedEpochs[g] != e || !k.enforces(NoStartAfterRelease)) && (m.declinedEpochs[g] < e || !k.enforces(NoStartAfterReturn))
}

// leaseStep yields a successful lease renewal by node i. An owner uses a lease only after applying every entry
// that was committed when it was issued, so the same step applies those entries. This loses no schedules,
// because anything that the owner could do between the two it could also do before.
func (k *stepGenerator) leaseStep(w *world, i int) {
	m, v := &w.machines[i], &w.machines[i].views[0]
	if k.enforces(NoLeaseIfMarked) && w.log.IsMarkedForFencing(nodeNames[i], bootIDs[i][m.boot]) || w.log.Nodes[i].Up.Gen != v.gen {
		return
	}
	n := *w
	x := &n.machines[i]
	x.leasedEpochs = v.epochs
	if k.enforces(ApplyBeforeUsingLease) {
		x.applyPendingViews(len(m.views) - 1)
	} else {
		x.applyPendingViews(0)
	}
	for g, e := range x.running {
		if e != 0 && x.leasedEpochs[g] == e { // A restarted daemon adopts the group.
			x.answering[g] = e
		}
	}
	x.hasLateLease = w.log.IsMarkedForFencing(nodeNames[i], bootIDs[i][m.boot]) || w.log.Groups[web].LapseAt != 0 && x.leasedEpochs[web] != 0
	x.hasAnyLease = !k.enforces(LeaseAfterGrant)
	if x.leasedEpochs != m.leasedEpochs || x.hasLateLease != m.hasLateLease || x.hasAnyLease != m.hasAnyLease {
		k.yield(step{"%[1]s asks for a lease and gets it", i, ""}, &n)
	}
}

// releaseSteps yields the arrival in the log of node i's release reports, which can be delayed arbitrarily.
func (k *stepGenerator) releaseSteps(w *world, i int) {
	for g, report := range w.machines[i].releases {
		if report.epoch != 0 {
			k.yieldIfApplied(w, step{"log: %[2]s is released by %[1]s", i, string(groupNames[g])},
				state.Released{
					Group: groupNames[g],
					Epoch: report.epoch,
					Inc:   ids.Incarnation{Node: nodeNames[i], Boot: bootIDs[i][report.boot], Gen: report.gen},
				}, nil)
		}
	}
}

// ownershipSteps yields the entries with which a leader may change the owner of group g: a grant to any node,
// and the end of the ownership by address expiry.
func (k *stepGenerator) ownershipSteps(w *world, g int) {
	o, name := &w.log.Groups[g], string(groupNames[g])
	for i := range w.log.Nodes {
		k.yieldIfApplied(w, step{"log: %[2]s is granted to %[1]s", i, name},
			state.Grant{Group: o.Name, To: w.log.Nodes[i].Up, Revision: w.log.Revision}, nil)
	}
	if o.Epoch == 0 {
		return
	}
	k.yieldIfApplied(w, step{"log: %[2]s on %[1]s has expired", nodeIndex(o.Owner.Node), name},
		state.Lapsed{Group: o.Name, Epoch: o.Epoch, At: o.LapseAt, Waited: o.LapseFor}, func(n *world) {
			if g == web && k.enforces(FullExpiryWait) {
				n.expireGroup(g, k.enforces(AnswersExpire))
			}
		})
}

// revocationSteps yields the entries with which a leader begins to take group g from its owner: Revoke and
// Lapse.
func (k *stepGenerator) revocationSteps(w *world, g int) {
	o, name := &w.log.Groups[g], string(groupNames[g])
	if o.Epoch == 0 {
		return
	}
	owner := nodeIndex(o.Owner.Node)
	k.yieldIfApplied(w, step{"log: %[2]s is taken back from %[1]s", owner, name},
		state.Revoke{Group: o.Name, Epoch: o.Epoch, For: o.HeldStop}, nil)
	k.yieldIfApplied(w, step{"log: %[2]s on %[1]s is extended no more", owner, name},
		state.Lapse{Group: o.Name, Epoch: o.Epoch}, nil)
}

// expireGroup stops group g on every machine that has not received a lease for it since its Lapse entry. If
// answersToo is set, the health endpoints of those machines stop answering 200 for it.
func (w *world) expireGroup(g int, answersToo bool) {
	for i := range w.machines {
		if m := &w.machines[i]; !m.hasLateLease {
			m.running[g], m.leasedEpochs[g] = 0, 0
			if answersToo {
				m.answering[g] = 0
			}
		}
	}
	w.orphan.running[g] = 0
}

// fenceIntentStep marks the newest boot of node i for fencing. If the node owns no group, the intent is issued
// in the name of an operator.
func (k *stepGenerator) fenceIntentStep(w *world, i int) {
	n := &w.log.Nodes[i]
	by := ""
	if len(w.log.OwnedGroups(n.Name, n.Up.Boot)) == 0 {
		by = "operator"
	}
	k.yieldIfApplied(w, step{"log: %[1]s is marked for fencing", i, ""},
		state.FenceIntent{Target: n.Up, Reason: reason.New(reason.LostSilent), Operator: by}, nil)
}
