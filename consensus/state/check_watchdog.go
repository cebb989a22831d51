package state

import (
	"fmt"
	"reflect"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
)

// checkWatchdogs checks the invariants of watchdog declarations and watchdog evidence in a state (rules 8, 9
// and 12).
func checkWatchdogs(s State, violate func(rule, f string, a ...any)) {
	for i := range s.Fences {
		f := &s.Fences[i]
		if f.Evidence != nil && f.Evidence.Kind == ByWatchdog {
			if why := whyWatchdogUnproven(f, *f.Evidence); why != "" {
				violate("rule 9", "fence %d: %s", f.ID, why)
			}
			if n := s.Node(f.Target.Node); n != nil && n.Up.Boot == f.Target.Boot && n.TickIndex > f.TickIndex {
				violate("rule 12", "fence %d timed tick %d, and %s has tick %d", f.ID, f.TickIndex, n.Name, n.TickIndex)
			}
		}
		if f.Bound == 0 {
			continue
		}
		if f.Watchdog == nil || len(f.Groups) == 0 || f.TickIndex == 0 || f.TickIndex > f.ID ||
			f.TickIndex == f.ID && !s.Has(ruleLeaseRounds) {
			violate("rule 12", "fence %d has a watchdog bound but no watchdog, no groups or no earlier lease renewal", f.ID)
			continue
		}
		if want := lease.WatchdogBound(f.Watchdog.Longest, f.BoundDrain, f.Watchdog.Held); f.Bound != want {
			violate("rule 12", "fence %d has the bound %v, but it must be %v = %s", f.ID, f.Bound, want, f.BoundFormula())
		}
		if ok, why := f.Watchdog.IsAdmissibleEvidence(f.WatchdogAny); !ok {
			violate("rule 9", "fence %d has a bound although its watchdog is not trustworthy: %v", f.ID, why)
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Watchdog != nil && CheckWatchdog(n.Watchdog) != nil {
			violate("rule 12", "node %s: %v", n.Name, CheckWatchdog(n.Watchdog))
		}
		if g := n.Guard; g != nil && (n.Watchdog == nil || g.Since == 0 || g.Since > s.Index || g.Longest < n.Watchdog.Longest || (g.Held && !n.Watchdog.Held)) {
			violate("rule 12", "node %s: the watchdog settings in effect are not covered by those that it reported", n.Name)
		}
	}
}

// checkStepWatchdogs checks the changes that one transition makes to watchdogs. An owner's Guard must not be
// created or shortened unless the owner reports that the watchdog is armed, and the values that a fence
// recorded when it was opened must never change.
func checkStepWatchdogs(old, new State, cmd Command) []Violation {
	var v []Violation
	violate := func(rule, f string, a ...any) { v = append(v, Violation{rule, fmt.Sprintf(f, a...)}) }
	for i := range old.Nodes {
		o := &old.Nodes[i]
		n := new.Node(o.Name)
		if n == nil || n.Guard == nil || n.Up.Boot != o.Up.Boot || len(old.OwnedGroups(o.Name, o.Up.Boot)) == 0 || n.Watchdog.Armed {
			continue
		}
		switch {
		case o.Guard == nil:
			violate("rule 12", "the watchdog of owner %s became valid for fencing through %T without a report that it is armed", o.Name, cmd)
		case n.Guard.Longest < o.Guard.Longest || (n.Guard.Held && !o.Guard.Held) || n.Guard.Since != o.Guard.Since:
			violate("rule 12", "the watchdog settings that may still be armed on owner %s were reduced by %T: from %+v to %+v", o.Name, cmd, *o.Guard, *n.Guard)
		}
	}
	for i := range new.Fences {
		n := &new.Fences[i]
		o := old.Fence(n.ID)
		if o != nil && (n.Bound != o.Bound || n.BoundDrain != o.BoundDrain || n.TickIndex != o.TickIndex || n.WatchdogAny != o.WatchdogAny || !reflect.DeepEqual(n.Watchdog, o.Watchdog)) {
			violate("rule 11", "the values that fence %d recorded when it began were changed by %T", n.ID, cmd)
		}
	}
	return v
}

// MaxWatchdogTimeout is the longest configurable watchdog timeout. The resulting bound is about three times as
// long.
const MaxWatchdogTimeout = 10 * time.Minute

// daemonRestartTime is how long a killed daemon takes to return: the unit's RestartSec=100ms plus the startup
// time.
const daemonRestartTime = 600 * time.Millisecond

// CheckWatchdogTiming checks the timing against tw, the watchdog timeout of one node (see "Timing" in
// consensus/DESIGN.md). The timeout must cover both the lease that feeds the watchdog and the time that a
// restarted daemon has to adopt the running resources. The error states the violated inequality with its
// values.
func CheckWatchdogTiming(t Timing, node ids.Node, tw time.Duration) error {
	switch {
	case tw < time.Second || tw > MaxWatchdogTimeout || tw%time.Second != 0:
		return fmt.Errorf("timing: the watchdog timeout of %s is %v: it must be whole seconds, 1s to %v", node, tw, MaxWatchdogTimeout)
	case t.WatchdogMargin <= 0 || t.WatchdogMargin > MaxWatchdogTimeout:
		return fmt.Errorf("timing: watchdog_margin is %v: it must be more than 0 and at most %v", t.WatchdogMargin, MaxWatchdogTimeout)
	case t.Lease > tw:
		return fmt.Errorf("timing: the rule lease <= watchdog timeout of %s is violated: %v > %v", node, t.Lease, tw)
	case t.RestartGrace > tw:
		return fmt.Errorf("timing: the rule restart_grace <= watchdog timeout of %s is violated: %v > %v", node, t.RestartGrace, tw)
	case t.RestartGrace-2*t.Interval < daemonRestartTime:
		return fmt.Errorf("timing: the rule daemon restart time <= restart_grace - 2 x interval is violated for %s, which has a watchdog: %v > %v", node, daemonRestartTime, t.RestartGrace-2*t.Interval)
	}
	return nil
}

// CheckWatchdogs validates the watchdog settings of all nodes in the configuration.
func CheckWatchdogs(c *Config) error {
	if e := c.WatchdogEvidence; e != "" && e != EvidenceAny {
		return fmt.Errorf("watchdog_evidence is %q: the only valid value is %s", clip(e), EvidenceAny)
	}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.Watchdog == nil {
			continue
		}
		tw := c.WatchdogTimeout(n.Name)
		if err := CheckWatchdogTiming(c.Timing, n.Name, tw); err != nil {
			return err
		}
		if p := n.Watchdog.Pretimeout; p < 0 || p >= tw || p%time.Second != 0 {
			return fmt.Errorf("node %s: the pretimeout of its watchdog is %v: it must be whole seconds below its timeout of %v", n.Name, p, tw)
		}
	}
	return nil
}

// WatchdogBound returns the bound W that follows from the configuration of node n, without any measurement from
// a drill. held has the meaning of Watchdog.Held. It returns 0 if the node has no watchdog configured.
func (c *Config) WatchdogBound(n ids.Node, held bool) time.Duration {
	tw := c.WatchdogTimeout(n)
	if tw == 0 {
		return 0
	}
	return lease.WatchdogBound(tw+c.Timing.WatchdogMargin, c.Timing.Drain, held)
}
