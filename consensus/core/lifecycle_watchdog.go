package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// watchdogFactsTimeout limits how long an announcement waits for the first WatchdogFacts.
const watchdogFactsTimeout = 500 * time.Millisecond

// reportWatchdog reports the watchdog declaration if it differs from the one in the log.
func (n *lifecycle) reportWatchdog() {
	want, node := n.owner.watchdog.declaration(), n.st.Node(n.opt.Self)
	if node == nil || node.Up != n.inc || node.HasDeclaredWatchdog(want) || (n.refusedWatchdog != nil && want.SameSettings(n.refusedWatchdog.Watchdog)) {
		n.reports.drop("watchdog")
		return
	}
	if old, ok := n.reports.pendingCmd("watchdog").(state.NodeWatchdog); ok && !old.Watchdog.SameSettings(want) {
		n.reports.drop("watchdog") // The pending report is outdated.
	}
	n.reports.enqueueOrUpdate("watchdog", state.NodeWatchdog{Inc: n.inc, Watchdog: want})
}

// noteIfWatchdogRefused records and logs that this node's watchdog declaration was refused. This process does
// not report the same declaration again.
func (n *lifecycle) noteIfWatchdogRefused(e Applied) {
	cmd, ok := e.Entry.Cmd.(state.NodeWatchdog)
	if !ok || e.Result.OK() || cmd.Inc != n.inc || cmd.Watchdog == nil {
		return
	}
	n.refusedWatchdog = &cmd
	n.journalSelf(e.Index, n.selfReason(reason.WatchdogFailed, "why", e.Result.Refused.Text()))
}

// isAwaitingWatchdogFacts reports whether the announcement should wait for the first WatchdogFacts. Otherwise
// the watchdog would be declared in a second entry, and any grant between the two entries would be refused.
func (n *lifecycle) isAwaitingWatchdogFacts() bool {
	if !n.wantsWatchdog() || n.owner.watchdog.hasReported() {
		return false
	}
	if n.announceReadyAt == 0 {
		n.announceReadyAt = n.now
	}
	return !n.elapsedOrWake(n.announceReadyAt, watchdogFactsTimeout)
}
