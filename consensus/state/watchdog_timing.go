package state

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
)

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
