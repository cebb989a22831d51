package driver

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
)

// refusalDelay is how long the result of a refused entry is withheld from the core, which would otherwise
// propose the entry again immediately.
const refusalDelay = time.Second

// maxRefusals limits the number of refusals that are remembered in order to report each only once.
const maxRefusals = 64

// RefusedError is the error that Log.Submit returns for an entry that must not be written to the log.
type RefusedError struct{ Why reason.Reason }

// Error returns the text of the reason for the refusal.
func (e *RefusedError) Error() string { return e.Why.Text() }

// ReportRefusedEntry reports that this node, as the leader, refused to write an entry. Each distinct reason is logged
// once, and is passed to Options.Decided together with the latest decision so that both can be saved.
// ReportRefusedEntry never blocks.
func (d *Driver) ReportRefusedEntry(why reason.Reason) {
	select {
	case d.queue <- func() { d.reportRefusal(why) }:
	default: // The entry will be proposed, and refused, again.
	}
}

func (d *Driver) reportRefusal(why reason.Reason) {
	text := why.Text()
	if d.reportedRefusals[text] {
		return
	}
	if d.reportedRefusals == nil || len(d.reportedRefusals) >= maxRefusals {
		d.reportedRefusals = map[string]bool{}
	}
	d.reportedRefusals[text] = true
	if d.opts.Decided != nil {
		_, last := d.core.LatestDecision()
		last.Refused = why
		d.opts.Decided(last)
	}
	d.machine.Journal(core.Journal{Kind: "node", Reason: why, Text: text, Subject: string(d.opts.Core.Self)})
}

// postAfter queues an event after a delay, unless the driver stops first.
func (d *Driver) postAfter(after time.Duration, ev core.Event) {
	t := time.NewTimer(after)
	defer t.Stop()
	select {
	case <-t.C:
		d.post(ev)
	case <-d.ctx.Done():
	}
}
