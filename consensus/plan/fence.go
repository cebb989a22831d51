package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// fenceOps returns the operations that open new fences, advance open ones, and power fenced nodes back on. It
// sets goingDown in v for the nodes that these operations will take down.
func fenceOps(s state.State, f Facts, v nodeViews) []Op {
	var ops []Op
	newlyCondemned := map[ids.Node]bool{}
	for i := range v {
		if x := &v[i]; !x.self { // The leader never fences itself. If it cannot stop its own group, it gives up leadership first.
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
		if fe.IsOpen() {
			next := nextFenceOps(s, f, v, x, fe)
			x.goingDown = x.goingDown || slices.ContainsFunc(next, func(o Op) bool { _, is := o.Cmd.(state.FenceBegin); return is })
			ops = append(ops, next...)
		} else if !newlyCondemned[x.node.Name] {
			ops = append(ops, powerOnOps(s, f, v, x, fe)...)
		}
	}
	return ops
}

// fenceIntentOps returns a FenceIntent for each boot of node x that must be fenced: an owner that is lost, or
// an owner that failed to stop a group. A node that owns nothing is not fenced (rule 19).
func fenceIntentOps(s state.State, f Facts, v nodeViews, x nodeView) []Op {
	var ops []Op
	for _, inc := range s.OwningBoots(x.node.Name) {
		if s.IsMarkedForFencing(inc.Node, inc.Boot) {
			continue
		}
		why := stopFailureFenceReason(s, f, v, inc)
		if x.lost && inc.Boot == x.node.Up.Boot {
			why = x.lostReason
		} else if !why.IsZero() && x.fact.Silent && x.fact.Refused && inc.Boot == x.fact.Boot {
			why = silenceReason(string(inc.Node), x.fact.Age, x.fact) // The group is not to blame, so it keeps its one fence.
		}
		if why.IsZero() || x.isExemptFromFencing(s, f, v, inc) {
			continue
		}
		ops = append(ops, Op{"intent/" + string(inc.Node) + "/" + string(inc.Boot), state.FenceIntent{Target: inc, Reason: why}})
	}
	return ops
}

// isExemptFromFencing reports whether a boot that is lost, or has failed to stop a group, is left alone for now. Fencing it
// would move no group, is not needed to move its groups, or would hit a node that only its network has cut off.
func (x *nodeView) isExemptFromFencing(s state.State, f Facts, v nodeViews, inc ids.Incarnation) bool {
	return isBootUnmanaged(s, inc) ||
		reliesOnlyOnExpiry(s, f, v, inc) ||
		x.mayReconnectAfterSharedOutage(s, f, v, inc) ||
		x.isTCPBlockedSoleCandidate(s, f, v, inc)
}

// isTCPBlockedSoleCandidate reports whether an owner is still sending heartbeats, has lost its lease because TCP
// traffic does not reach it, and owns only groups that no other node could run. Powering it off would neither
// start those groups elsewhere nor fix the firewall.
func (x *nodeView) isTCPBlockedSoleCandidate(s state.State, f Facts, v nodeViews, inc ids.Incarnation) bool {
	if !x.lost || !x.present || inc.Boot != x.node.Up.Boot || x.fact.Mute == 0 && !x.fact.Unmuted {
		return false
	}
	return !slices.ContainsFunc(s.Groups, func(g state.Group) bool {
		if g.Epoch == 0 || !g.Owner.SameBoot(inc) {
			return false
		}
		return s.Config.Group(g.Name) == nil || hasFailoverTarget(s, f, v, &g) || isWantedElsewhere(s, f, v, &g)
	})
}

// mayReconnectAfterSharedOutage reports whether node x became unreachable together with all other nodes and may not have had
// time to reconnect yet. This happens when a switch restarts, because one port can be ready long before the
// next. The grace period is InitialDead, or only RestartGrace if fencing the boot would let one of its groups
// run elsewhere.
func (x *nodeView) mayReconnectAfterSharedOutage(s state.State, f Facts, v nodeViews, inc ids.Incarnation) bool {
	grace := timingOf(s).InitialDead
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Epoch != 0 && g.Owner.SameBoot(inc) && !g.Unmanaged && isWantedElsewhere(s, f, v, g) {
			grace = timingOf(s).RestartGrace
		}
	}
	return f.SinceAlone != 0 && f.SinceAlone < grace && x.fact.Silent && x.fact.Age >= f.SinceAlone
}

// expireAttemptOps returns a FenceEnd for each unsettled attempt whose deadline and BMC session have both
// expired. x is the fence's target and may be nil.
func expireAttemptOps(s *state.State, fe *state.Fence, ff FenceFact, x *nodeView) []Op {
	var ops []Op
	for _, a := range fe.Attempts {
		if s.IsAttemptUnsettled(a) && slices.Contains(ff.Expired, a.N) {
			ops = append(ops, Op{fmt.Sprintf("end/%d/%d", fe.ID, a.N), state.FenceEnd{
				Fence:  fe.ID,
				N:      a.N,
				Silent: x != nil && x.fact.Silent,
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

// nextFenceOps returns the next operations for an open fence: a confirmation if the evidence is sufficient, or
// otherwise an attempt with the next device.
func nextFenceOps(s state.State, f Facts, v nodeViews, x *nodeView, fe *state.Fence) []Op {
	ff := f.fence(fe.ID)
	confirm := func(ev state.Evidence) []Op {
		return []Op{{fmt.Sprintf("confirm/%d", fe.ID), state.FenceConfirm{Fence: fe.ID, Evidence: ev}}}
	}
	// A heartbeat from a new boot of the same machine, received after the intent, proves that the old boot has
	// ended (rule 9). The old boot ended no later than the intent, so the drain time counts from there.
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
		ev.Waited = ff.SinceProof
		if drainedFor(ff, x, fe) >= fe.Drain && isTargetQuiet(s, x, fe) && !survivedPowerOff(s, x, fe, ev.Attempt) {
			return confirm(ev)
		}
		return nil
	}
	// The wait for the watchdog runs in parallel with the power commands. The first proof confirms the fence.
	if watchdogBoundElapsed(fe, ff) && !outlivedWatchdog(s, x, fe, ff) && isTargetQuiet(s, x, fe) {
		return confirm(state.Evidence{Kind: state.ByWatchdog, Tick: fe.TickIndex, Waited: ff.SinceTick})
	}
	if shouldDeferPowerOff(s, f, v, x, fe) {
		return nil
	}
	return nextAttemptOps(s, f, v, x, fe, ff)
}

// powerOffEvidence returns the evidence of the first attempt that proves that the target is off, and whether
// there is one. It ignores two kinds of attempt, so that they are repeated: one in which an older version read
// "off" without sending a command, because a BMC may report a running machine as off, and one that raced with a
// later boot.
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
		ev.Apart, _ = readingSpan(s, ff, fe.Target.Node, filtered.OffProofsForLevel(a.N))
		if state.WhyInadmissible(&s, &filtered, ev) == "" {
			return ev, true
		}
	}
	return state.Evidence{}, false
}

// drainedFor returns for how long the target is known to have issued no writes. A device can report "off" before it cuts the
// power, so the time counts from the target's last heartbeat if that is later than the reading. x may be nil.
func drainedFor(ff FenceFact, x *nodeView, fe *state.Fence) time.Duration {
	if x != nil && x.fact.Ever && x.fact.Boot == fe.Target.Boot {
		return min(ff.SinceProof, x.fact.Age)
	}
	return ff.SinceProof
}

// readOffWithoutCommand reports whether an attempt found the machine off without sending a command.
func readOffWithoutCommand(a state.Attempt) bool {
	return a.Report != nil && a.Report.Outcome == fencing.OutcomeOff && a.Report.Sent == 0
}

// isTargetQuiet reports whether no authenticated packet has arrived from the fenced boot for two heartbeat
// intervals. A machine that is sending packets is not off, whatever its BMC reports (rule 11).
func isTargetQuiet(s state.State, x *nodeView, fe *state.Fence) bool {
	if !x.fact.Ever {
		// This process has never received a heartbeat from the node. If another node receives them and no later
		// boot has announced itself, they come from the boot that should be down.
		return !x.fact.Others || x.node.Up.Boot != fe.Target.Boot
	}
	if x.fact.Boot != fe.Target.Boot {
		return true
	}
	return x.fact.Age >= quietTime(s) && !x.fact.Others
}

// quietTime returns how long a node that is reported off must have sent no heartbeat.
func quietTime(s state.State) time.Duration { return 2 * timingOf(s).Interval }

// nextAttemptOps returns the operation that begins the next power-off attempt, or nil if none may begin now.
// While an attempt is in progress and not overdue, only another device of the same level may be started. A new
// round of attempts waits for the backoff.
func nextAttemptOps(s state.State, f Facts, v nodeViews, x *nodeView, fe *state.Fence, ff FenceFact) []Op {
	if len(fe.Devices) == 0 || s.NewBootOwnsGroups(fe) || s.IsFenceSuspended(fe) || isNeededForQuorum(v, x) || s.DescribePowerConflict(fe.Target.Node, fencing.OpOff) != "" {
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
	devs, round := devicesInTryOrder(fe)
	if ff.SinceEnd >= 0 && round > 0 && ff.SinceEnd < fenceBackoff(round) {
		return nil
	}
	for _, dev := range devs {
		// Each round uses the next executor, so that every device is tried from every node. A device that
		// rejects all executors is skipped.
		if exec := chooseExecutor(f, v, fe.Target.Node, dev.ID, round); exec != "" {
			return beginAttemptOps(fe, dev.ID, exec, fencing.OpOff)
		}
	}
	return nil
}

// staleReadingDevice returns the fence device whose "off" reading came too long before the last reading of its
// level, and which must therefore be read again. It returns "" if there is none, or if the latest attempt
// proved nothing.
func staleReadingDevice(s state.State, ff FenceFact, fe *state.Fence) string {
	n := len(fe.Attempts)
	if n == 0 || !fe.ProvesOff(fe.Attempts[n-1]) {
		return ""
	}
	_, first := readingSpan(s, ff, fe.Target.Node, fe.OffProofsForLevel(fe.Attempts[n-1].N))
	return first
}

// readingSpan returns an upper bound on the time between the "off" readings of one level's fence devices,
// measured from the beginning of the first attempt to the end of the last.
//
// It returns 0 and the device to read again if that time is too long, if a device may have been switched on
// again, or if another leader began one of the attempts, so that its time is unknown. It returns 0 and "" if
// there are fewer than two readings.
func readingSpan(s state.State, ff FenceFact, target ids.Node, readings []state.Attempt) (d time.Duration, first string) {
	if len(readings) < 2 {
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

// nextParallelDevice returns a device of the same level as the current attempt that should be tried at the same
// time, and its executor. The results are empty if there is none. All devices of a level must be off, because a
// machine with two power supplies runs until it loses the last one.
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

// beginAttemptOps returns the operation that begins a power attempt. The deadline doubles, up to
// maxAttemptDeadline, for each earlier attempt that expired before it could send a command, because some
// devices need more than a second per reply. An attempt that read "off" in time expired while waiting and does
// not show that the device is slow.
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

// devicesInTryOrder returns the fence's devices in level order, rotated so that the device to try next comes first.
// round is the number of completed passes through the list.
func devicesInTryOrder(fe *state.Fence) (devs []state.FenceDevice, round int) {
	devs = devicesByLevel(fe)
	n := fe.Begun - fe.Corrected // Corrected devices are tried immediately.
	at := n % len(devs)
	return slices.Concat(devs[at:], devs[:at]), n / len(devs)
}

func devicesByLevel(fe *state.Fence) []state.FenceDevice {
	devs := slices.Clone(fe.Devices)
	slices.SortStableFunc(devs, func(a, b state.FenceDevice) int { return a.Level - b.Level })
	return devs
}

// fenceBackoff returns the delay after the given number of failed rounds of attempts.
func fenceBackoff(round int) time.Duration {
	d := minFenceBackoff
	for i := 1; i < round && d < maxFenceBackoff; i++ {
		d *= 2
	}
	return min(d, maxFenceBackoff)
}

// chooseExecutor returns the node that should operate a fence device, or "" if no node can. It prefers nodes
// whose latest check of the device succeeded, then nodes that have not checked it, then the rest, with the
// leader first in each class. tries selects the next node in that order after each failure. A node whose login
// the device rejects is never chosen, because its periodic checks already retry the login.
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
	// If the leader has started since the target failed, it has never seen the device report "on", and cannot trust its "off" yet.
	if t := v.get(target); t != nil && !t.fact.Ever {
		slices.SortStableFunc(good, func(a, b ids.Node) int { return cmp.Compare(v.get(a).node.Up.Gen, v.get(b).node.Up.Gen) })
	}
	all := append(append(good, unknown...), bad...)
	if len(all) == 0 {
		return ""
	}
	return all[tries%len(all)]
}

// canExecuteFence reports whether node x can run a power attempt against target. It must be a present voter
// other than the target, and it must store the Raft log, because it learns of the attempt from there.
func (x *nodeView) canExecuteFence(target ids.Node) bool {
	return x.node.Name != target && x.present && x.fact.Voter && x.storesLog
}
