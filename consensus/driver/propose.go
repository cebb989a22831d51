package driver

import (
	"context"
	"errors"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// proposal is an encoded entry that is ready to be submitted to the log.
type proposal struct {
	id   uint64
	data []byte
}

// queueProposal encodes a proposed command and keeps it for submitProposals.
func (d *Driver) queueProposal(a core.Propose) {
	b, err := state.Encode(state.Entry{At: d.opts.Wall(), Cmd: a.Cmd})
	if err != nil {
		d.opts.Logger.Error("failed to encode a Raft log entry", "code", reason.InternalError, "err", err)
		d.spawn(func() { d.post(core.Proposed{ID: a.ID, Known: true}) })
		return
	}
	d.proposals = append(d.proposals, proposal{a.ID, b})
}

// submitProposals submits the proposals of one step to the log in the background. It preserves their order, and
// submits them after those of earlier steps, because an entry may depend on the one before it. They are
// submitted in quick succession, so that the log writes them as a batch. An entry that the log does not accept
// in time is never appended.
func (d *Driver) submitProposals() {
	list := d.proposals
	if d.proposals = nil; len(list) == 0 {
		return
	}
	previous, done := d.submitted, make(chan struct{})
	d.submitted = done
	deadline := time.Now().Add(proposeTimeout)
	d.spawn(func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		ctx, cancel := context.WithDeadline(d.ctx, deadline)
		waits := d.submit(ctx, list)
		d.spawn(func() {
			defer cancel()
			d.reportOutcomes(list, waits)
		})
	})
}

// BatchLog is a Log that accepts several entries at a lower cost than one at a time.
type BatchLog interface {
	Log
	// SubmitAll is like Submit for each entry in turn, except that all errors come from the wait functions. If any of
	// the entries must not be written, it submits none and returns nil.
	SubmitAll(ctx context.Context, data [][]byte) (waits []func() error)
}

// submit passes proposals to the log, and returns a function for each that waits for its outcome.
func (d *Driver) submit(ctx context.Context, list []proposal) (waits []func() error) {
	if log, ok := d.log.(BatchLog); ok && len(list) > 1 {
		data := make([][]byte, len(list))
		for i, e := range list {
			data[i] = e.data
		}
		if waits = log.SubmitAll(ctx, data); waits != nil {
			return waits
		}
	}
	for _, e := range list {
		wait, err := d.log.Submit(ctx, e.data)
		if err != nil {
			wait = func() error { return err }
		}
		waits = append(waits, wait)
	}
	return waits
}

// reportOutcomes waits for the proposals of one step and reports their outcomes together. If it reported them one by
// one, the core would replace each with a single new proposal, and the batches would fall apart.
func (d *Driver) reportOutcomes(list []proposal, waits []func() error) {
	var answers []core.Proposed
	for i, e := range list {
		err := waits[i]()
		answer := core.Proposed{ID: e.id, OK: err == nil, Known: err == nil || !d.log.Unknown(err)}
		if refused := (*RefusedError)(nil); errors.As(err, &refused) {
			d.spawn(func() { d.postAfter(refusalDelay, answer) })
		} else {
			answers = append(answers, answer)
		}
	}
	d.post(core.BatchOf(answers))
}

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
