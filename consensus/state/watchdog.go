package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
)

// Watchdog is what a node says of its hardware watchdog, at NodeUp and whenever it changes. It is a promise:
// from the moment at which the entry is applied, this boot runs nothing unless that watchdog is armed with
// that timeout and fed by grants only. A longer timeout is logged before it is set; a shorter one is set,
// read back, and then logged (rule 12).
type Watchdog struct {
	Device   string `json:"device"`   // e.g. /dev/watchdog0
	Identity string `json:"identity"` // the driver's own name for it (WDIOC_GETSUPPORT)
	// Timeout is Tw, as it was read back from the driver.
	Timeout time.Duration `json:"timeout"`
	// Longest is Tw*: the longest real time from a feed to the stop of the machine. At least Timeout.
	Longest time.Duration `json:"longest"`
	// Measured is the time from the last feed to the reset in the last drill; 0 means that there was none.
	Measured time.Duration `json:"measured,omitempty"`
	// Held says that process 1 holds a duplicate of the descriptor and keeps it whatever the daemon does:
	// then no death of the daemon closes, and so feeds, the device (c = 0).
	Held bool `json:"held,omitempty"`
	// Armed says that the device was open, with this timeout, and fed by grants only, when this was said. A node
	// that owns something already must say so before a watchdog that is new, another, or shorter counts.
	Armed bool `json:"armed,omitempty"`
	// Doubts is why its evidence is not taken, sorted. Empty: hardware on bare metal, everything verified.
	Doubts []reason.Code `json:"doubts,omitempty"`
}

// Guard is what counts of a boot's watchdog as evidence: never less than what may still be armed.
type Guard struct {
	// Since is the log index from which on it holds. Where no tick is newer, the wait counts from it.
	Since   uint64        `json:"since"`
	Longest time.Duration `json:"longest"`
	Held    bool          `json:"held,omitempty"`
}

// EvidenceAny is the value of Config.WatchdogEvidence that takes software and virtual watchdogs, too.
const EvidenceAny = "any"

// The doubts, and whether watchdog_evidence: any overrides them.
var doubtOverridable = map[reason.Code]bool{
	reason.WatchdogSoft:       true,
	reason.WatchdogVirtual:    true,
	reason.WatchdogCloses:     false,
	reason.WatchdogSystemd:    false,
	reason.WatchdogUnverified: false,
}

// Admissible reports whether the watchdog's bound is evidence of death, and otherwise the doubts that stand in the
// way. takeAny is the operator's word that software and virtual watchdogs count (EvidenceAny). A nil watchdog is
// none.
func (w *Watchdog) Admissible(acceptAny bool) (ok bool, why []reason.Code) {
	if w == nil {
		return false, nil
	}
	for _, d := range w.Doubts {
		if !acceptAny || !doubtOverridable[d] {
			why = append(why, d)
		}
	}
	return len(why) == 0, why
}

// MaxDoubts bounds the doubts of one watchdog.
const MaxDoubts = 8

// CheckWatchdog checks what a node may declare: a device, 1 s <= Timeout <= Longest <= MaxTimeout, a drill that is not
// longer than Longest, and known doubts in order.
func CheckWatchdog(w *Watchdog) error {
	switch {
	case w.Device == "" || w.Device != clip(w.Device) || w.Identity != clip(w.Identity):
		return fmt.Errorf("a watchdog needs a device name of at most %d bytes", MaxReason)
	case w.Timeout < time.Second || w.Longest < w.Timeout || w.Longest > MaxTimeout:
		return fmt.Errorf("watchdog %s: timeout %v and longest reset time %v violate the rule 1s <= timeout <= longest <= %v", w.Device, w.Timeout, w.Longest, MaxTimeout)
	case w.Measured < 0 || w.Measured > w.Longest:
		return fmt.Errorf("watchdog %s: a drill measured %v, which exceeds the longest reset time of %v", w.Device, w.Measured, w.Longest)
	case len(w.Doubts) > MaxDoubts || !slices.IsSorted(w.Doubts):
		return fmt.Errorf("watchdog %s: its list of warnings is too long or not sorted", w.Device)
	}
	for _, d := range w.Doubts {
		if _, known := doubtOverridable[d]; !known {
			return fmt.Errorf("watchdog %s: warning %q is not known", w.Device, clip(string(d)))
		}
	}
	return nil
}

// WatchdogTimeout returns the timeout asked of a node's watchdog: its own, or that of the profile; 0 where the
// node has none configured.
func (c *Config) WatchdogTimeout(n ids.Node) time.Duration {
	nc := c.Node(n)
	switch {
	case nc == nil || nc.Watchdog == nil:
		return 0
	case nc.Watchdog.Timeout != 0:
		return nc.Watchdog.Timeout
	}
	return c.Timing.Watchdog
}

// WatchdogTimeouts returns the timeouts of all nodes that have a watchdog configured.
func (c *Config) WatchdogTimeouts() []time.Duration {
	var out []time.Duration
	for i := range c.Nodes {
		if c.Nodes[i].Watchdog != nil {
			out = append(out, c.WatchdogTimeout(c.Nodes[i].Name))
		}
	}
	return out
}

func (w *Watchdog) clone() *Watchdog {
	if w == nil {
		return nil
	}
	x := *w
	x.Doubts = slices.Clone(w.Doubts)
	return &x
}

// pinWatchdogBound writes into a new fence what the target's watchdog proves, and when: whatever the configuration or
// another boot of the node says later changes nothing. A boot that owns nothing feeds freely: no bound.
func (c applyContext) pinWatchdogBound(f *Fence, n *Node) {
	if n.Up.Boot != f.Target.Boot || n.Watchdog == nil {
		return
	}
	f.Watchdog, f.WatchdogAny = n.Watchdog.clone(), c.s.Config.WatchdogEvidence == EvidenceAny
	if ok, _ := f.Watchdog.Admissible(f.WatchdogAny); !ok || n.Guard == nil || len(f.Groups) == 0 {
		return
	}
	t := c.s.Config.Timing
	f.Watchdog.Longest = max(n.Guard.Longest, f.Watchdog.Timeout+t.WatchdogMargin)
	f.Watchdog.Held = n.Guard.Held
	f.TickIndex, f.BoundDrain = max(n.TickIndex, n.Guard.Since), t.Drain
	if c.formatEnabled(7) {
		f.TickIndex = f.ID // nothing is granted to a boot from here on: the intent itself is what is timed
	}
	f.Bound = lease.Bound(f.Watchdog.Longest, f.BoundDrain, f.Watchdog.Held)
}

// BoundFormula spells out the arithmetic of the fence's bound; "" where it has none.
func (f *Fence) BoundFormula() string {
	if f.Bound == 0 || f.Watchdog == nil {
		return ""
	}
	return lease.Sum(f.Watchdog.Longest.Round(displayPrecision), f.BoundDrain, f.Watchdog.Held)
}

// whyWatchdogUnproven accepts the bound of the watchdog: it is pinned, the tick is the newest of that boot, and the
// proposer waited the whole of it on its own clock since it applied that tick (rules 8 and 12).
func whyWatchdogUnproven(f *Fence, ev Evidence) string {
	if f.Bound <= 0 || f.Watchdog == nil {
		return "the node has no watchdog that can be used for fencing"
	}
	if ok, _ := f.Watchdog.Admissible(f.WatchdogAny); !ok {
		return "its watchdog is not of a kind that is accepted for fencing"
	}
	switch {
	case ev.Tick != f.TickIndex:
		return fmt.Sprintf("the wait was measured from entry %d, but must be measured from entry %d", ev.Tick, f.TickIndex)
	case ev.Waited < f.Bound:
		return fmt.Sprintf("only %v of the watchdog's maximum reset time of %v = %s have passed", ev.Waited, f.Bound, f.BoundFormula())
	}
	return ""
}
