package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// fenceOps decides which boots to condemn and what the next step of every fence is.
func fenceOps(s state.State, f Facts, v nodeViews) []Op {
	var ops []Op
	newlyCondemned := map[ids.Node]bool{}
	for i := range v {
		if x := &v[i]; !x.self { // a leader that cannot stop its own group gives up its leadership first
			intentOps := fenceIntentOps(s, f, v, *x)
			newlyCondemned[x.node.Name] = len(intentOps) > 0
			x.goingDown = x.goingDown || len(intentOps) > 0
			ops = append(ops, intentOps...)
		}
	}
	for i := range s.Fences {
		fe := &s.Fences[i]
		x := v.get(fe.Target.Node)
		ops = append(ops, expireAttemptOps(&s, fe, f.fence(fe.ID), x)...)
		if x == nil {
			continue
		}
		if fe.Open() {
			next := advanceFence(s, f, v, x, fe)
			x.goingDown = x.goingDown || slices.ContainsFunc(next, func(o Op) bool { _, is := o.Cmd.(state.FenceBegin); return is })
			ops = append(ops, next...)
		} else if !newlyCondemned[x.node.Name] {
			ops = append(ops, powerOnOps(s, f, v, x, fe)...)
		}
	}
	return ops
}

// fenceIntentOps condemns the boots of one node that must die: an owner that is lost, and an owner that could
// not stop what it was told to stop. A node that owns nothing is left alone (rule 19).
func fenceIntentOps(s state.State, f Facts, v nodeViews, x nodeView) []Op {
	var ops []Op
	for _, inc := range s.OwningBoots(x.node.Name) {
		if s.IsMarkedForFencing(inc.Node, inc.Boot) {
			continue
		}
		why := stopFailureFenceReason(s, f, v, inc)
		if x.lost && inc.Boot == x.node.Up.Boot {
			why = x.lostReason
		}
		if why.IsZero() || isBootUnmanaged(s, inc) || reliesOnlyOnExpiry(s, inc) || x.mayReconnect(s, f, v, inc) || x.isIrreplaceableOwner(s, f, v, inc) {
			continue
		}
		ops = append(ops, Op{"intent/" + string(inc.Node) + "/" + string(inc.Boot), state.FenceIntent{Target: inc, Reason: why}})
	}
	return ops
}

// isIrreplaceableOwner reports whether an owner is heard, has lost its lease since TCP does not reach it, and has only groups that no
// other node could run. To cut its power would start nothing, and mend no firewall.
func (x *nodeView) isIrreplaceableOwner(s state.State, f Facts, v nodeViews, inc ids.Incarnation) bool {
	if !x.lost || !x.present || inc.Boot != x.node.Up.Boot || x.fact.Mute == 0 && !x.fact.Unmuted {
		return false
	}
	return !slices.ContainsFunc(s.Groups, func(g state.Group) bool {
		return g.Epoch != 0 && g.Owner.SameBoot(inc) && (s.Config.Group(g.Name) == nil || hasFailoverTarget(s, f, v, &g))
	})
}

// mayReconnect reports whether a node fell silent together with all others, as happens when a switch restarts, and may not have
// had the time yet to be heard again: the port of one is ready long before that of the next. Where a group could run
// elsewhere, if only that boot were proven dead, that time is short.
func (x *nodeView) mayReconnect(s state.State, f Facts, v nodeViews, inc ids.Incarnation) bool {
	grace := timingOf(s).InitialDead
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Epoch != 0 && g.Owner.SameBoot(inc) && !g.Stopped && !g.Unmanaged && s.Config.Group(g.Name) != nil && hasFailoverTarget(s, f, v, g) {
			grace = timingOf(s).RestartGrace
		}
	}
	return f.SinceAlone != 0 && f.SinceAlone < grace && x.fact.Silent && x.fact.Age >= f.SinceAlone
}

func expireAttemptOps(s *state.State, fe *state.Fence, ff FenceFact, x *nodeView) []Op {
	var ops []Op
	for _, a := range fe.Attempts {
		if s.Unsettled(a) && slices.Contains(ff.Expired, a.N) {
			ops = append(ops, Op{fmt.Sprintf("end/%d/%d", fe.ID, a.N), state.FenceEnd{
				Fence:  fe.ID,
				N:      a.N,
				Silent: s.FormatEnabled(8) && x != nil && x.fact.Silent,
				Report: fencing.Report{
					Op:       a.Op,
					Outcome:  fencing.OutcomeExpired,
					Identity: fencing.IdentityUnproven,
					Detail:   "no answer from " + string(a.Executor),
				},
			}})
		}
	}
	return ops
}

// advanceFence takes an open fence one step further: confirm on proof, or try the next device.
func advanceFence(s state.State, f Facts, v nodeViews, x *nodeView, fe *state.Fence) []Op {
	ff := f.fence(fe.ID)
	confirm := func(ev state.Evidence) []Op {
		return []Op{{fmt.Sprintf("confirm/%d", fe.ID), state.FenceConfirm{Fence: fe.ID, Evidence: ev}}}
	}
	// A new boot of the same machine, heard after the intent, proves the old one dead (rule 9). The drain
	// counts from the intent at the latest.
	if ff.Heard != "" && ff.Heard != fe.Target.Boot && ff.Heard == x.node.Up.Boot {
		ev := state.Evidence{Kind: state.Rebooted, NewBoot: ff.Heard}
		if state.WhyInadmissible(&s, fe, ev) == "" {
			if ff.SinceIntent < fe.Drain {
				return nil
			}
			return confirm(ev)
		}
	}
	if ev, ok := powerOffEvidence(s, ff, x, fe); ok {
		if s.FormatEnabled(8) {
			ev.Waited = ff.SinceProof
		}
		if ff.SinceProof >= fe.Drain && isTargetQuiet(s, x, fe) && !survivedPowerOff(s, x, fe, ev.Attempt) {
			return confirm(ev)
		}
		return nil
	}
	// The watchdog's bound runs beside the power commands: whichever proves the death first (DESIGN.md).
	if watchdogBoundElapsed(fe, ff) && !outlivedWatchdog(s, x, fe, ff) && isTargetQuiet(s, x, fe) {
		return confirm(state.Evidence{Kind: state.ByWatchdog, Tick: fe.TickIndex, Waited: ff.SinceTick})
	}
	if shouldDeferPowerOff(s, f, v, x, fe) {
		return nil
	}
	return nextAttemptOps(s, f, v, x, fe, ff)
}

// powerOffEvidence returns the first attempt that proves the target off. What an executor of an older version read without
// having sent a command does not count, and is asked again: a BMC may say off of a machine that runs. Nor does what a
// later boot has overtaken.
func powerOffEvidence(s state.State, ff FenceFact, x *nodeView, fe *state.Fence) (state.Evidence, bool) {
	filtered := *fe
	filtered.Attempts = slices.DeleteFunc(slices.Clone(fe.Attempts), func(a state.Attempt) bool {
		return readOffWithoutCommand(a) || racedWithReboot(s, x, fe, a)
	})
	for _, a := range filtered.Attempts {
		if !reportsOff(a) {
			continue
		}
		ev := state.Evidence{Kind: state.PowerOff, Attempt: a.N}
		ev.Apart, _ = apart(s, ff, fe.Target.Node, filtered.LevelProofs(a.N))
		if state.WhyInadmissible(&s, &filtered, ev) == "" {
			return ev, true
		}
	}
	return state.Evidence{}, false
}

// readOffWithoutCommand reports whether an attempt read off without having sent a command.
func readOffWithoutCommand(a state.Attempt) bool {
	return a.Report != nil && a.Report.Outcome == fencing.OutcomeOff && a.Report.Sent == 0
}

// isTargetQuiet reports whether nothing authenticated of the condemned boot has arrived for two heartbeat
// intervals: a machine that talks is not off, whatever its BMC says (rule 11).
func isTargetQuiet(s state.State, x *nodeView, fe *state.Fence) bool {
	if !x.fact.Ever {
		// This process never heard it. If another does, and no later boot has announced itself, what it
		// hears is the boot that should be dead.
		return !x.fact.Others || x.node.Up.Boot != fe.Target.Boot
	}
	if x.fact.Boot != fe.Target.Boot {
		return true
	}
	return x.fact.Age >= 2*timingOf(s).Interval && !x.fact.Others
}

// nextAttemptOps begins the next power attempt when none is under way and the pause is over.
func nextAttemptOps(s state.State, f Facts, v nodeViews, x *nodeView, fe *state.Fence, ff FenceFact) []Op {
	if len(fe.Devices) == 0 || s.NewBootOwnsGroups(fe) || s.IsFenceSuspended(fe) || isNeededForQuorum(v, x) || s.PowerConflict(fe.Target.Node, fencing.OpOff) != "" {
		return nil
	}
	inProgress := 0
	for _, a := range fe.Attempts {
		if a.End == 0 {
			inProgress++
		}
	}
	if inProgress >= state.MaxAttemptsInFlight {
		return nil
	}
	for _, a := range fe.Attempts {
		if a.End == 0 && !a.Former && !slices.Contains(ff.Overdue, a.N) {
			if dev, exec := nextParallelDevice(f, v, fe, a); exec != "" {
				return beginAttemptOps(fe, dev, exec, fencing.OpOff)
			}
			return nil
		}
	}
	if dev, exec := findRecoveredDevice(f, v, fe, ff); exec != "" {
		return beginAttemptOps(fe, dev, exec, fencing.OpOff)
	}
	if dev := staleReadingDevice(s, ff, fe); dev != "" {
		if exec := chooseExecutor(f, v, fe.Target.Node, dev, 0); exec != "" {
			return beginAttemptOps(fe, dev, exec, fencing.OpOff)
		}
	}
	devs, round := nextDevices(fe)
	if ff.SinceEnd >= 0 && round > 0 && ff.SinceEnd < fenceBackoff(round) {
		return nil
	}
	for _, dev := range devs {
		// By rounds: each device is tried from every node. One that refuses them all is passed over.
		if exec := chooseExecutor(f, v, fe.Target.Node, dev.ID, round); exec != "" {
			return beginAttemptOps(fe, dev.ID, exec, fencing.OpOff)
		}
	}
	return nil
}

// staleReadingDevice returns the fence device that was read off too long before the last of its level, and is to be read again; ""
// for none, or where the newest attempt did not get further.
func staleReadingDevice(s state.State, ff FenceFact, fe *state.Fence) string {
	n := len(fe.Attempts)
	if n == 0 || !fe.ProvesOff(fe.Attempts[n-1]) {
		return ""
	}
	if _, first := apart(s, ff, fe.Target.Node, fe.LevelProofs(fe.Attempts[n-1].N)); first != "" {
		return first
	}
	return s.StaleDevice(fe, fe.Attempts[n-1].N)
}

// apart is the longest time that may lie between the readings of a level's fence devices: from when the first was begun
// until the last had ended. Where that is too long, one may be on again, or another leader has begun one and nobody knows
// when it was read, it is 0, and first is the device to be read again.
func apart(s state.State, ff FenceFact, target ids.Node, readings []state.Attempt) (d time.Duration, first string) {
	if len(readings) < 2 || !s.FormatEnabled(8) {
		return 0, ""
	}
	for _, a := range readings {
		i := slices.IndexFunc(ff.Began, func(b AttemptFact) bool { return b.N == a.N })
		if i < 0 || s.MayBePoweredOnSince(target, a) {
			return 0, a.Device
		}
		if took := max(1, ff.Began[i].Age-ff.SinceProof); took > d {
			d, first = took, a.Device
		}
	}
	if d > state.MaxReadingGap(readings) {
		return 0, first
	}
	return d, ""
}

// nextParallelDevice returns a fence device of the level that is being tried, for an attempt at the same time, or "": all of them
// must be off, and a machine with two power supplies goes off with the last one.
func nextParallelDevice(f Facts, v nodeViews, fe *state.Fence, current state.Attempt) (device string, executorNode ids.Node) {
	first := fe.DeviceOf(&current)
	if first == nil {
		return "", ""
	}
	tries := func(dev string) (n int) {
		for _, a := range fe.Attempts {
			if a.Device == dev && !a.Former {
				n++
			}
		}
		return n
	}
	for _, dev := range fe.Devices {
		if n := tries(dev.ID); dev.Level == first.Level && n < tries(first.ID) {
			if exec := chooseExecutor(f, v, fe.Target.Node, dev.ID, n); exec != "" {
				return dev.ID, exec
			}
		}
	}
	return "", ""
}

// beginAttemptOps begins an attempt. A device that was so slow that nothing could be sent to it in time has twice as long for the next
// one: some need more than a second for each answer. One that read off in time was waited for, and is no slow one.
func beginAttemptOps(fe *state.Fence, dev string, exec ids.Node, op fencing.Op) []Op {
	n, limit := fe.Begun+1, AttemptDeadline
	for _, a := range fe.Attempts {
		if r := a.Report; a.Device == dev && !a.Former && r != nil && r.Outcome == fencing.OutcomeExpired && r.Sent+r.OffReadings == 0 && r.Took > 0 {
			limit = min(2*limit, maxAttemptDeadline)
		}
	}
	if d := (&state.NodeConfig{Fence: fe.Devices}).Device(dev); d != nil && d.Other != nil {
		limit = max(limit, d.Other.Timeout)
	}
	return []Op{{fmt.Sprintf("begin/%d/%d", fe.ID, n),
		state.FenceBegin{Fence: fe.ID, N: n, Executor: exec, Device: dev, Op: op, Deadline: limit}}}
}

// nextDevices lists the devices in the order of their levels, from the one whose turn it is. round counts how often
// the whole list was walked.
func nextDevices(fe *state.Fence) (devs []state.FenceDevice, round int) {
	devs = devicesByLevel(fe)
	n := fe.Begun - fe.Corrected // corrected devices are tried at once
	at := n % len(devs)
	return slices.Concat(devs[at:], devs[:at]), n / len(devs)
}

func devicesByLevel(fe *state.Fence) []state.FenceDevice {
	devs := slices.Clone(fe.Devices)
	slices.SortStableFunc(devs, func(a, b state.FenceDevice) int { return a.Level - b.Level })
	return devs
}

func fenceBackoff(round int) time.Duration {
	d := minFenceBackoff
	for i := 1; i < round && d < maxFenceBackoff; i++ {
		d *= 2
	}
	return min(d, maxFenceBackoff)
}

// chooseExecutor picks who uses the device: a voter that is here and is not the target, first those whose
// last check of the device succeeded, then those that never checked it, the leader first in each
// class. After a failure the next one is taken. A node whose login the device refuses is not: its checks are the tries.
func chooseExecutor(f Facts, v nodeViews, target ids.Node, device string, tries int) ids.Node {
	var good, unknown, bad []ids.Node
	for _, x := range v {
		if !x.canExecuteFence(target) {
			continue
		}
		list := &unknown
		if d := f.deviceCheck(x.node.Name, target, device); d != nil && d.Wait > 0 {
			continue
		} else if d != nil {
			if list = &bad; d.OK {
				list = &good
			}
		}
		if x.self {
			*list = append([]ids.Node{x.node.Name}, *list...)
		} else {
			*list = append(*list, x.node.Name)
		}
	}
	all := append(append(good, unknown...), bad...)
	if len(all) == 0 {
		return ""
	}
	return all[tries%len(all)]
}

// canExecuteFence reports whether a node can be given a power attempt: who does not read the log never hears of it.
func (x *nodeView) canExecuteFence(target ids.Node) bool {
	return x.node.Name != target && x.present && x.fact.Voter && x.storesLog
}
