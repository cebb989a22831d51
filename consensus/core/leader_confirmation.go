package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// The leader records the time for which a revision has been unconfirmed every recordWaitInterval, which limits
// what a restart can lose. A process that is younger than youngProcess may be restarting repeatedly, and uses
// youngRecordWaitInterval so that the wait advances nevertheless.
const (
	recordWaitInterval      = 10 * time.Second
	youngRecordWaitInterval = time.Second
	youngProcess            = time.Minute
)

// confirmationTimer records when this process first had the entry from which a pending confirmation is measured.
type confirmationTimer struct {
	entry uint64
	since lease.ClockReading
}

// trackConfirmation starts the timer if the state has a new entry to measure from. Every node does so, which is why
// a change of leader does not delay the rollback.
func (d *leader) trackConfirmation() {
	if p := d.st.Confirmation; p != nil && p.Entry != d.confirmation.entry {
		d.confirmation = confirmationTimer{p.Entry, d.clock()}
	}
}

// confirmationAges returns the age of the pending confirmation's entry, or nil if there is none. It uses the slower
// of the two clocks and allows for that clock running fast by 1/1000, so that a rollback never comes early.
func (d *leader) confirmationAges() []plan.ExpiryAge {
	if d.st.Confirmation == nil {
		return nil
	}
	d.trackConfirmation()
	now, since := d.clock(), d.confirmation.since
	age := max(0, min(now.Boot-since.Boot, now.Raw-since.Raw))
	return []plan.ExpiryAge{{Entry: d.confirmation.entry, Age: age - age/1000}}
}

// proposeConfirmationWait records in the log how long the current revision has been unconfirmed. The entry is not
// part of the plan, because every plan with a new operation is saved as a decision.
func (d *leader) proposeConfirmationWait() {
	p := d.st.Confirmation
	if p == nil || p.Elapsed == p.Within || d.planFacts.ConfirmationTimeLeft(p) == 0 && d.st.RollbackObstacle() == "" {
		return
	}
	interval := recordWaitInterval
	if d.planFacts.Uptime < youngProcess {
		interval = youngRecordWaitInterval
	}
	if elapsed := d.planFacts.UnconfirmedFor(p); d.elapsedOrWake(d.confirmation.since.Boot, interval) && elapsed > p.Elapsed {
		d.queue.propose("unconfirmed", state.ConfigWait{Revision: p.Revision, Elapsed: elapsed}, true)
	}
}
