package driver

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
)

// refusalDelay is how long a refused entry counts as under way: core would ask for it again at once.
const refusalDelay = time.Second

// maxRefusals bounds the refusals that are remembered, so that each is told once.
const maxRefusals = 64

// RefusedError is the error of Log.Submit for an entry that must not be in the log.
type RefusedError struct{ Why reason.Reason }

func (e *RefusedError) Error() string { return e.Why.Text() }

// EntryRefused tells of an entry that this node as the leader did not write, once, and has what it decided last saved
// with it. It never blocks.
func (d *Driver) EntryRefused(why reason.Reason) {
	select {
	case d.queue <- func() { d.reportRefusal(why) }:
	default: // it is proposed again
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
		_, last := d.core.Decision()
		last.Refused = why
		d.opts.Decided(last)
	}
	d.machine.Journal(core.Journal{Kind: "node", Reason: why, Text: text, Subject: string(d.opts.Core.Self)})
}

// postAfter queues an event after a while, unless the driver stops.
func (d *Driver) postAfter(after time.Duration, ev core.Event) {
	t := time.NewTimer(after)
	defer t.Stop()
	select {
	case <-t.C:
		d.post(ev)
	case <-d.ctx.Done():
	}
}
