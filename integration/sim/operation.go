package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// operation is a start, stop or health check of a resource that a process has begun.
type operation struct {
	p        *process
	run      core.Run
	mode     string
	diskKey  ids.Epoch // see process.diskKey
	finished bool      // whether the result has been reported, after which the operation has no effect
}

// opID identifies an operation within a process.
type opID struct{ serial, seq uint64 }

// failedOp is a key of machine.failedOps.
type failedOp struct {
	op resources.Op
	of string
}

// beginOp registers an operation. As in the driver, it first cancels the earlier operation that the request
// names. An operation in the fault mode "late" ignores the cancellation and still takes effect.
func (p *process) beginOp(a core.Run, mode string) *operation {
	if old := p.ops[opID{a.Serial, a.Request.Ends}]; old != nil && old.mode != "late" {
		if old.run.Request.Op == resources.OpStart && old.mode == "" && p.m.w.chance(50) && p.hasPassedDiskClaim(old.run) {
			p.applyCanceledStart(old.run)
		}
		p.after(0, func() { old.finish(fmt.Sprintf("%s of %s was ended", old.run.Request.Op, old.run.Request.Resource)) })
	}
	if key := (failedOp{resources.OpStop, string(a.Request.Group)}); mode == "hang" && a.Request.Op == resources.OpStop {
		p.m.failedOps[key] = max(p.m.failedOps[key], 1) // It may never finish.
	}
	op := &operation{p: p, run: a, mode: mode}
	p.ops[opID{a.Serial, a.Request.Seq}] = op
	return op
}

// applyCanceledStart lets a start take effect just before it is canceled. As in resources/ip, an expiring address is added only
// under a recent lease grant, and with its lifetime.
func (p *process) applyCanceledStart(a core.Run) {
	if a.Resource.IsExpiringAddress() {
		p.startIfExtensionPermitted(a, func() string { return p.applyOp(a) })
		return
	}
	p.applyOp(a)
}

// apply makes the operation take effect, unless it was canceled while it waited for its disk.
func (op *operation) apply() string {
	if op.finished {
		return ""
	}
	return op.p.applyOp(op.run)
}

// finish reports the operation's result to the core. An empty err means success. Later calls have no effect.
func (op *operation) finish(err string) {
	if op.finished {
		return
	}
	op.finished = true
	r := op.run.Request
	delete(op.p.ops, opID{op.run.Serial, r.Seq})
	if m := op.p.m; err != "" && (r.Op != resources.OpStart || op.mode != "" || m.w.hasSickMachine()) {
		m.failedOps[failedOp{r.Op, string(r.Group)}]++
		m.failedOps[failedOp{r.Op, string(r.Resource)}]++
	}
	op.p.deliverResult(core.RunDone{
		Serial: op.run.Serial,
		Result: resources.Result{
			Seq:       r.Seq,
			Group:     r.Group,
			Resource:  r.Resource,
			Op:        r.Op,
			Err:       err,
			Advancing: op.mode == "advance",
			Unsure:    op.mode == "hang" || op.mode == "once",
			StartInfo: resources.StartInfo{Coverage: op.p.m.coverageAfter(op.run, err)},
		},
	})
}

// runningResource describes a resource that is running on a machine.
type runningResource struct {
	group ids.Group
	epoch ids.Epoch
	disk  int // number of the shared disk that it has mounted, or 0
	// reserved is set if the disk rejects this mount once another owner has registered.
	reserved bool
	// volumeDisks lists the disks of a volume group.
	volumeDisks []int
	// hung is set if the resource serves no client and fails its health check until it is stopped.
	hung bool
	// overslept is set if the machine was hibernated when the address should have expired. It answers for the rest of its
	// lifetime after the machine resumes, which docs/safety.md lists as a limit of address expiry.
	overslept bool
	// byHand is set if an operator has started it, and no daemon knows of it.
	byHand bool
	// startedBy is the process that started or adopted the resource. It extends the lifetime, and restores an expired address.
	startedBy *process
	// inheritedBy is a process that found the address in its record. It extends the address only while that is present.
	inheritedBy *process
}

// resourceBehavior holds the settings that apply to all resource operations.
type resourceBehavior struct {
	maxDuration      time.Duration
	startFailPercent int // percentage of starts that fail
}

// runOp simulates one resource operation, including its duration and any fault that is set in machine.opFaults.
func (p *process) runOp(a core.Run) {
	w, m := p.m.w, p.m
	w.checkRunRequest(p, a)
	p.attachServiceFilter(a)
	took := w.randomDuration(time.Millisecond, w.resourceBehavior.maxDuration) + m.cpuQueue.add(w)
	mode := cmp.Or(m.opFaults[string(a.Request.Op)+" "+string(a.Request.Resource)],
		m.opFaults[string(a.Request.Op)+" "+string(a.Request.Group)])
	if a.Request.Op == resources.OpStart && w.chance(w.resourceBehavior.startFailPercent) {
		mode = "fail"
	}
	isRunning := m.running[a.Request.Resource] != nil || a.Request.Resource == dataResource && m.db.primary != nil
	if a.Request.Op == resources.OpStop && mode == "fail" && !isRunning {
		mode = "" // The kernel can tell that nothing is running, even if the stop script fails.
	}
	if mode == "stuck" { // Like a process in uninterruptible sleep, the fault exists only while the resource runs.
		mode = ""
		if m.running[a.Request.Resource] != nil {
			mode = "hang"
		}
	}
	if a.Request.Op == resources.OpStop && a.Request.Resource == drbdMount && m.isMountSuspended() {
		mode = "hang"
	}
	if a.Request.Handover && w.pool.busy {
		mode = "slow"
	}
	op := p.beginOp(a, mode)
	answer := func(d time.Duration, err string) { p.after(d, func() { op.finish(err) }) }
	if m.consumeTimeoutFault(mode, a.Request.Group) {
		answer(a.Request.Timeout, fmt.Sprintf("%s of %s hung", a.Request.Op, a.Request.Resource))
		return
	}
	switch mode {
	case "fail":
		answer(took, fmt.Sprintf("%s of %s fails in this scenario", a.Request.Op, a.Request.Resource))
		return
	case "advance": // The operation times out but makes progress, and every 32nd attempt succeeds.
		if m.advancingStops++; m.advancingStops%32 != 0 {
			answer(a.Request.Timeout, "what was written is on its way to the disk")
			return
		}
	case "slow": // The operation succeeds after most of its timeout.
		took = a.Request.Timeout * 3 / 4
	case "late": // The operation takes effect and answers long after its timeout.
		took = a.Request.Timeout + took*20
	}
	p.after(took, func() {
		if op.finished {
			return
		}
		do, done := op.apply, func(err string) { answer(0, err) }
		if a.Request.Op == resources.OpStart && a.Resource.RenewalLifetime() > 0 && a.Resource.CoveringDisks() == nil {
			p.whenDiskAssigned(a, done, func() { op.startWithinExtensionWindow(do, done) })
			return
		}
		p.runAfterDiskClaim(a, do, done)
	})
}

// applyOp makes an operation take effect on the machine. It returns the reason for a failure, or an empty
// string.
func (p *process) applyOp(a core.Run) string {
	m, r := p.m, a.Request
	cur := m.running[r.Resource]
	m.w.pool.applyOp(a, cur != nil)
	switch r.Op {
	case resources.OpStart:
		if cur != nil && !r.Adopt {
			return fmt.Sprintf("%s is present already", r.Resource)
		}
		if why := p.startStackResource(a); why != "" {
			return why
		}
		if why := p.reserveDisk(a); why != "" {
			return why
		}
		if why := p.m.w.checkNotMountedElsewhere(p, a); why != "" {
			return why
		}
		if r.Resource == dataResource {
			if why := p.promote(a); why != "" {
				return why
			}
		}
		p.m.w.checkStart(p, a, cur)
		if a.Resource.RenewalLifetime() == 0 {
			m.addrs.forget(r.Resource)
		}
		m.running[r.Resource] = &runningResource{
			group:       r.Group,
			epoch:       r.Epoch,
			disk:        diskNumber(a.Resource),
			reserved:    a.Resource.ReservesDisk() && a.Resource.RenewalLifetime() > 0,
			volumeDisks: volumeDisks(a.Resource),
			hung:        cur != nil && cur.hung,
			startedBy:   p,
		}
		if cur == nil {
			m.w.stats.Starts++
			m.w.tracef("%s: %s runs (epoch %d)", m.name, r.Resource, r.Epoch)
		} else {
			m.w.tracef("%s: %s is taken over as it runs (epoch %d)", m.name, r.Resource, r.Epoch)
		}
	case resources.OpStop:
		if cur != nil {
			m.w.tracef("%s: %s stops", m.name, r.Resource)
			m.w.checkStopOrder(m, r.Group)
		}
		if r.Resource == dataResource {
			p.demote()
		}
		delete(m.running, r.Resource)
		delete(m.addrs.expired, r.Resource)
	case resources.OpMonitor:
		// An expired address is not a failure, because the next lease grant restores it.
		if cur == nil && m.addrs.expired[r.Resource] == nil {
			return fmt.Sprintf("%s is not there", r.Resource)
		}
		if cur != nil && cur.hung {
			return fmt.Sprintf("%s does not answer", r.Resource)
		}
	}
	return ""
}

// connectionPool is a pooler outside the cluster, through which clients reach a group.
type connectionPool struct {
	paused bool
	pauses int
	// busy makes a pause wait for a long transaction.
	busy bool
	// interrupted is set once a running resource has been stopped while clients could reach it.
	interrupted bool
}

// applyOp records the effect of an operation on the pool and its clients. running is set if the resource is running.
func (p *connectionPool) applyOp(a core.Run, running bool) {
	switch {
	case !a.Resource.PausesClients():
		p.interrupted = p.interrupted || a.Request.Op == resources.OpStop && running && !p.paused
	case a.Request.Op == resources.OpStart:
		p.paused = false
	case a.Request.Handover:
		p.paused = true
		p.pauses++
	}
}

// This file simulates the resource types disk and lvm. A volume group keeps running when its machine loses a disk. The simulated
// nodes omit the real check that all disks are held, so that a wrong order of starts shows as a violation.

// volumeDisks returns the numbers of the disks on which a volume group is stored, or nil for any other resource. The name of
// the volume group has a letter for each.
func volumeDisks(r state.ResourceConfig) (disks []int) {
	if r.Kind() == state.VolumeGroupKind {
		for _, letter := range r.ID[len(state.VolumeGroupKind+":"):] {
			disks = append(disks, int(letter-'a')+1)
		}
	}
	return disks
}

// volumeOn returns a volume group that is active on the machine and uses the disk, or "".
func (m *machine) volumeOn(disk int) ids.Resource {
	for _, r := range m.runningResources() {
		if m.isOn() && slices.Contains(m.running[r].volumeDisks, disk) {
			return r
		}
	}
	return ""
}

// startStackResource simulates the checks of a start, and returns the reason for a failure, or an empty string.
func (p *process) startStackResource(a core.Run) string {
	w, r := p.m.w, a.Resource
	if r.IsDisk() && w.reservations[diskNumber(r)].node != p.m.name && p.m.volumeOn(diskNumber(r)) != "" {
		return "the node has outdated data of the disk"
	}
	if w.mayOutlive[ownedResource{r.ID, a.Request.Epoch}] {
		return "" // A paused daemon can finish a start late, and the disks then accept or reject its writes.
	}
	for _, disk := range volumeDisks(r) {
		held := w.reservations[disk]
		if held.node != p.m.name || held.epoch < a.Request.Epoch {
			w.violationf("UNRESERVED DISK: %s activates %s at epoch %d while disk %d is held by %v", p.m.name, r.ID, a.Request.Epoch, disk, held)
		}
	}
	return ""
}
