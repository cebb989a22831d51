package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
)

// Watchdog is a node's declaration of its hardware watchdog, sent with NodeUp and whenever it changes.
//
// The declaration is a guarantee: once the entry is applied, the boot runs no resource unless that watchdog is
// armed with that timeout and is fed only on granted lease renewals. A longer timeout is committed to the log
// before it is set. A shorter one is set, read back and then committed (rule 12).
type Watchdog struct {
	Device   string `json:"device"`   // e.g. /dev/watchdog0
	Identity string `json:"identity"` // the name that the driver reports (WDIOC_GETSUPPORT)
	// Timeout is Tw, as read back from the driver.
	Timeout time.Duration `json:"timeout"`
	// Longest is Tw*, the longest real time from a feed until the machine stops. It is at least Timeout.
	Longest time.Duration `json:"longest"`
	// Measured is the time from the last feed to the reset in the latest drill, or 0 if there has been no
	// drill.
	Measured time.Duration `json:"measured,omitempty"`
	// Held is set if PID 1 holds a duplicate of the file descriptor, regardless of what the daemon does. It
	// shortens the bound by the feed that closing the device causes. That is not safe, because PID 1 closes its
	// duplicate during shutdown, so nodes now always declare false. The field remains for log entries from the
	// first release; see lease.WatchdogBound.
	Held bool `json:"held,omitempty"`
	// Armed is set if, at the time of the declaration, the device was open with this timeout and was fed only
	// on granted renewals. For a node that already owns groups, a new, different or shorter watchdog counts as
	// evidence only once it is declared as armed.
	Armed bool `json:"armed,omitempty"`
	// Doubts lists the reasons not to accept the watchdog as evidence, sorted. It is empty for a fully verified
	// hardware watchdog on bare metal.
	Doubts []reason.Code `json:"doubts,omitempty"`
}

// Guard holds the watchdog settings on which fencing may rely for a boot. Its reset time is never shorter than
// that of any setting that may still be armed.
type Guard struct {
	// Since is the log index from which the settings apply. Before format 7, the bound is measured from that
	// entry unless there is a later LeaseTick.
	Since   uint64        `json:"since"`
	Longest time.Duration `json:"longest"`
	Held    bool          `json:"held,omitempty"`
}

// EvidenceAny is the value of Config.WatchdogEvidence that also accepts software and virtual watchdogs.
const EvidenceAny = "any"

// doubtOverridable has a key for each valid element of Watchdog.Doubts. The value is true if
// "watchdog_evidence: any" overrides that doubt.
var doubtOverridable = map[reason.Code]bool{
	reason.WatchdogSoft:       true,
	reason.WatchdogVirtual:    true,
	reason.WatchdogCloses:     false,
	reason.WatchdogSystemd:    false,
	reason.WatchdogUnverified: false,
}

// IsAdmissibleEvidence reports whether the watchdog's bound is acceptable as evidence that a node is down. If it is not,
// why lists the doubts that prevent it. acceptAny also accepts software and virtual watchdogs (see
// EvidenceAny). A nil watchdog is not admissible.
func (w *Watchdog) IsAdmissibleEvidence(acceptAny bool) (ok bool, why []reason.Code) {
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

// MaxDoubts limits the length of Watchdog.Doubts.
const MaxDoubts = 8

// CheckWatchdog validates a watchdog declaration. It requires a device name, 1 s <= Timeout <= Longest <=
// MaxTimeout, Measured <= Longest, and a sorted list of known doubts.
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

// WatchdogTimeout returns the timeout that is configured for the watchdog of node n, which defaults to
// Timing.Watchdog. It returns 0 if the node has no watchdog configured.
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

// pinWatchdogBound records the target's watchdog and its bound in the new fence f, so that later configurations
// and later boots cannot change them. A boot that owns no groups feeds its watchdog unconditionally, so it gets
// no bound.
func (c applyContext) pinWatchdogBound(f *Fence, n *Node) {
	if n.Up.Boot != f.Target.Boot || n.Watchdog == nil {
		return
	}
	f.Watchdog, f.WatchdogAny = n.Watchdog.clone(), c.s.Config.WatchdogEvidence == EvidenceAny
	if ok, _ := f.Watchdog.IsAdmissibleEvidence(f.WatchdogAny); !ok || n.Guard == nil || len(f.Groups) == 0 {
		return
	}
	if slices.ContainsFunc(f.Groups, func(g ids.Group) bool { return c.s.Group(g).MayBeKept }) {
		return // Rule 32 accepts no proof that depends on time.
	}
	t := c.s.Config.Timing
	f.Watchdog.Longest = max(n.Guard.Longest, f.Watchdog.Timeout+t.WatchdogMargin)
	f.Watchdog.Held = n.Guard.Held
	f.TickIndex, f.BoundDrain = max(n.TickIndex, n.Guard.Since), t.Drain
	if c.has(ruleLeaseRounds) {
		f.TickIndex = f.ID // The boot gets no lease grant after this entry, so the wait for the bound starts no later than it.
	}
	f.Bound = lease.WatchdogBound(f.Watchdog.Longest, f.BoundDrain, f.Watchdog.Held)
}

// BoundFormula returns the calculation of f.Bound as text, or "" if the fence has no bound.
func (f *Fence) BoundFormula() string {
	if f.Bound == 0 || f.Watchdog == nil {
		return ""
	}
	return lease.WatchdogBoundFormula(f.Watchdog.Longest.Round(displayPrecision), f.BoundDrain, f.Watchdog.Held)
}

// whyWatchdogUnproven explains why the watchdog evidence ev is insufficient, or returns "" if it suffices. The
// fence must have a bound from an admissible watchdog, the evidence must name the entry f.TickIndex, and the
// proposer must have waited for the entire bound on its own clock (rules 8 and 12). The wait starts when the
// proposer applies that entry, or earlier if it created the intent; see lease.Stamps.StartEntryWait.
func whyWatchdogUnproven(f *Fence, ev Evidence) string {
	if f.Bound <= 0 || f.Watchdog == nil {
		return "the node has no watchdog that can be used for fencing"
	}
	if ok, _ := f.Watchdog.IsAdmissibleEvidence(f.WatchdogAny); !ok {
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
