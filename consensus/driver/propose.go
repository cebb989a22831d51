package driver

import (
	"context"
	"errors"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// proposal is a proposal that is ready for the log.
type proposal struct {
	id   uint64
	data []byte
}

func (d *Driver) queueProposal(a core.Propose) {
	b, err := state.Encode(state.Entry{At: d.opts.Wall(), Cmd: a.Cmd})
	if err != nil {
		d.opts.Logger.Error("failed to encode a Raft log entry", "code", reason.InternalError, "err", err)
		d.spawn(func() { d.post(core.Proposed{ID: a.ID, Known: true}) })
		return
	}
	d.proposals = append(d.proposals, proposal{a.ID, b})
}

// submitProposals hands what one step has proposed to the log, in its order and after what earlier steps did: an entry may rest
// on the one before it. They come so close that the log writes them together. What the log has not taken in time is not
// appended at all.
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
		d.spawn(func() { // they come out in their order, too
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
