package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// ConfirmationReason explains to an operator why the target of f is considered down. It returns the zero Reason
// if f is not confirmed.
func ConfirmationReason(f *Fence) reason.Reason {
	if f.Evidence == nil {
		return reason.Reason{}
	}
	return evidenceReason(f, *f.Evidence)
}

func evidenceReason(f *Fence, ev Evidence) reason.Reason {
	node := string(f.Target.Node)
	switch ev.Kind {
	case Rebooted:
		return reason.New(reason.ProvenRebooted, "node", node)
	case ByWatchdog:
		return reason.New(reason.ProvenWatchdog, "node", node, "tick", itoa(ev.Tick), "waited", formatDuration(ev.Waited),
			"bound", formatDuration(f.Bound), "sum", f.BoundFormula())
	case Human:
		return reason.New(reason.ProvenHuman, "node", node, "operator", ev.Operator, "why", ev.Why)
	}
	dev := ""
	for _, a := range f.Attempts {
		if a.N == ev.Attempt {
			dev = a.Device
		}
	}
	return reason.New(reason.ProvenOff, "node", node, "device", dev)
}

// displayPrecision is the unit to which durations are rounded in messages. Evidence and Fence keep the exact
// values.
const displayPrecision = 10 * time.Millisecond

func formatDuration(d time.Duration) string { return d.Round(displayPrecision).String() }

// DescribeOutcome returns a clause that describes what happened to a machine that ev confirmed down. The
// receiver may be nil if the evidence is no longer in the state.
func (ev *Evidence) DescribeOutcome() string {
	switch {
	case ev == nil:
		return "it was confirmed down"
	case ev.Kind == PowerOff:
		return "it was powered off and on"
	case ev.Kind == ByWatchdog:
		return "its watchdog has reset it, or it has no power"
	case ev.Kind == Rebooted:
		return "it has rebooted"
	}
	return "it is considered off on the manual confirmation of " + ev.Operator
}

// WhyInadmissible returns a clause that explains why ev does not prove that the target of f is down. It returns
// "" if the evidence is admissible (rules 9, 11 and 16).
func WhyInadmissible(s *State, f *Fence, ev Evidence) string {
	switch ev.Kind {
	case PowerOff:
		why := whyPowerOffUnproven(f, ev.Attempt)
		if why == "" && s.Has(ruleStrictOffReadings) && whyPowerOffUnproven(f.withoutUnsentAttempts(), ev.Attempt) != "" {
			return "the device reported off, but no power-off command had been sent"
		}
		if why == "" && !s.wereOffTogether(f, ev) {
			return "its power supplies were not all reported off at the same time, so one may be on again"
		}
		return why
	case ByWatchdog:
		return whyWatchdogUnproven(f, ev)
	case Rebooted:
		n := s.Node(f.Target.Node)
		switch {
		case n == nil || ev.NewBoot == "" || ev.NewBoot == f.Target.Boot || n.Up.Boot != ev.NewBoot:
			return "that boot is not the node's latest"
		case f.UUID == "" || n.UUID == "":
			return "the machine's UUID cannot be read, so it cannot be identified as the same machine"
		case f.UUID != n.UUID:
			return "the new boot belongs to another machine"
		}
		return ""
	case Human:
		if ev.Operator == "" || ev.Why == "" {
			return "a manual confirmation requires an operator name and a reason"
		}
		return ""
	}
	return "the kind of evidence is not known"
}

// withoutUnsentAttempts returns a copy of f without the attempts that read off but sent no command, because a
// BMC may report a running machine as off. Before format 7, executors sent no command in that case.
func (f *Fence) withoutUnsentAttempts() *Fence {
	out := *f
	out.Attempts = slices.DeleteFunc(slices.Clone(f.Attempts), func(a Attempt) bool {
		return a.Report != nil && a.Report.Outcome == fencing.OutcomeOff && a.Report.Sent == 0
	})
	return &out
}

// defaultReadingGap is the longest allowed time between the off readings of the devices in one level. A device
// that was off long ago may be on again, and the machine with it. MaxReadingGap allows more time for slow
// devices.
const defaultReadingGap = time.Minute

// wereOffTogether reports whether all devices in the level of ev.Attempt reported off at about the same time.
func (s *State) wereOffTogether(f *Fence, ev Evidence) bool {
	parts := f.OffProofsForLevel(ev.Attempt)
	switch {
	case !s.Has(ruleStrictOffReadings) || len(parts) < 2:
		return true
	case s.Has(ruleParallelPowerOff):
		return ev.Apart > 0 && ev.Apart <= MaxReadingGap(parts) &&
			!slices.ContainsFunc(parts, func(a Attempt) bool { return s.MayBePoweredOnSince(f.Target.Node, a) })
	}
	_, ok := withinGapByWallClock(parts)
	return ok
}

// MayBePoweredOnSince reports whether the device of attempt off may have been switched on since that attempt
// began. This happens when an earlier fence of node n restores the power.
func (s *State) MayBePoweredOnSince(n ids.Node, off Attempt) bool {
	return slices.ContainsFunc(s.Fences, func(f Fence) bool {
		return f.Target.Node == n && slices.ContainsFunc(f.Attempts, func(a Attempt) bool {
			return a.Op == fencing.OpOn && a.Device == off.Device && (a.End == 0 || a.End > off.Begin)
		})
	})
}

// MaxReadingGap returns the longest allowed time between the off readings of the given attempts, which belong
// to one level.
func MaxReadingGap(parts []Attempt) time.Duration {
	d := defaultReadingGap
	for _, a := range parts {
		d = max(d, 2*a.Deadline)
	}
	return d
}

// OffProofsForLevel returns, for each device in the level of the given attempt, the latest attempt that proves the
// device off. Devices without such an attempt are omitted.
func (f *Fence) OffProofsForLevel(attempt int) []Attempt {
	i := slices.IndexFunc(f.Attempts, func(a Attempt) bool { return a.N == attempt })
	if i < 0 || f.DeviceOf(&f.Attempts[i]) == nil {
		return nil
	}
	var out []Attempt
	for _, d := range f.Devices {
		newest := -1
		for j, a := range f.Attempts {
			if d.Level == f.DeviceOf(&f.Attempts[i]).Level && a.Device == d.ID && f.ProvesOff(a) {
				newest = j
			}
		}
		if newest >= 0 {
			out = append(out, f.Attempts[newest])
		}
	}
	return out
}

// whyPowerOffUnproven explains why the level of the given attempt is not confirmed off, or returns "" if it is.
// Every device of the level needs a finished attempt in this fence that read off twice. That attempt must also
// have verified the machine's identity in the same session, unless the operator has marked the device as
// trusted or a drill has proved its identity.
func whyPowerOffUnproven(f *Fence, attempt int) string {
	i := slices.IndexFunc(f.Attempts, func(a Attempt) bool { return a.N == attempt })
	if i < 0 {
		return "there is no such attempt"
	}
	dev := f.DeviceOf(&f.Attempts[i])
	if dev == nil {
		return "the fence device that the attempt used was reconfigured or removed"
	}
	for _, d := range f.Devices {
		if d.Level != dev.Level {
			continue
		}
		why, ended := "fence device "+d.ID+" of the same level was not tried", false
		for _, a := range f.Attempts {
			// A finished attempt gives a better explanation than one in flight.
			if a.Device != d.ID || a.Former || ended && a.End == 0 {
				continue
			}
			ended = a.End != 0
			if why = whyAttemptUnproven(f, d, a); why == "" {
				break
			}
		}
		if why != "" {
			return why
		}
	}
	return ""
}

// ProvesOff reports whether attempt a proves that its own device is off. If the level has several devices, that
// is only part of the required evidence.
func (f *Fence) ProvesOff(a Attempt) bool {
	d := f.DeviceOf(&a)
	return d != nil && whyAttemptUnproven(f, *d, a) == ""
}

// whyAttemptUnproven explains why attempt a does not prove that device d is off, or returns "" if it does.
func whyAttemptUnproven(f *Fence, d FenceDevice, a Attempt) string {
	r := a.Report
	switch {
	case a.Op != fencing.OpOff || a.End == 0 || r == nil:
		return "the attempt has not ended"
	case r.Op != fencing.OpOff || r.Outcome != fencing.OutcomeOff || r.OffReadings < 2:
		return "the device did not report off twice"
	case f.NeedsNoUUID(d):
		return ""
	case !fencing.MatchUUID(r.GUID, f.UUID):
		return "the BMC's identity does not match the machine's"
	}
	return ""
}
