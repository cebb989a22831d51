package sim

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// injectConfirmationEvent applies a configuration that needs a confirmation, confirms it, or restarts every daemon
// while it is unconfirmed.
func (w *World) injectConfirmationEvent() {
	switch p := w.ledger.head.Confirmation; {
	case p == nil || w.chance(10):
		w.applyUnconfirmed(w.randomConfigVariation(), w.randomDuration(state.MinConfirmWithin, 30*time.Second))
	case w.chance(35): // The confirmation races with the rollback.
		due := w.ledger.committedAt[p.Revision-1] + p.Within + w.randomDuration(0, 400*time.Millisecond) - 200*time.Millisecond
		w.after(max(0, due-w.now), func() { w.submitOperatorCommand(state.ConfigConfirm{Revision: p.Revision, Operator: "root"}) })
	case !w.gentle && w.chance(40):
		w.restartAllDaemons(w.randomDuration(0, 3*time.Second))
	}
}

// applyUnconfirmed submits a configuration that must be confirmed within the given time.
func (w *World) applyUnconfirmed(c state.Config, within time.Duration) {
	w.submitOperatorCommand(state.ConfigSet{Base: w.ledger.head.Revision, Config: w.withSource(c), Operator: "root", ConfirmWithin: within})
}

// withSource gives c a text of its own if Options.Confirm is set, because the state machine recognizes the last
// confirmed configuration by its text.
func (w *World) withSource(c state.Config) state.Config {
	if w.opt.Confirm {
		c.Source = fmt.Sprint("# written at ", w.now)
	}
	return c
}

// restartAllDaemons kills every daemon, and starts it again after the given time.
func (w *World) restartAllDaemons(after time.Duration) {
	w.tracef("fault: picket is killed on every node, for %v", after)
	for _, m := range w.machines {
		m.killDaemon()
		w.after(after, m.startDaemon)
	}
}

// checkConfirmationEntry checks an automatic rollback against the real time and against the simulator's own record of
// the confirmations. old is the state before the entry.
func (w *World) checkConfirmationEntry(old state.State, index uint64, cmd state.Command) {
	switch cmd := cmd.(type) {
	case state.ConfigSet:
		w.unconfirmedFor = cmd.ConfirmWithin
	case state.ConfigConfirm:
		w.stats.Confirmed++
		w.unconfirmedFor = 0
	case state.ConfigRollback:
		w.stats.RolledBack++
		if w.unconfirmedFor == 0 {
			w.violationf("[%d] revision %d is rolled back although it needs no confirmation", index, old.Revision)
		} else if age := w.now - w.ledger.committedAt[old.Revision-1]; age < w.unconfirmedFor {
			w.violationf("[%d] revision %d is rolled back after %v of %v", index, old.Revision, age, w.unconfirmedFor)
		}
		w.unconfirmedFor = 0
	}
}
