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
		waits := make([]func() error, len(list))
		for i, e := range list {
			wait, err := d.log.Submit(ctx, e.data)
			if err != nil {
				wait = func() error { return err }
			}
			waits[i] = wait
		}
		d.spawn(func() { // The results are reported in order, too.
			defer cancel()
			for i, e := range list {
				err := waits[i]()
				answer := core.Proposed{ID: e.id, OK: err == nil, Known: err == nil || !d.log.Unknown(err)}
				if refused := (*RefusedError)(nil); errors.As(err, &refused) {
					d.spawn(func() { d.postAfter(refusalDelay, answer) })
					continue
				}
				d.post(answer)
			}
		})
	})
}
