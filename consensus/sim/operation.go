package sim

import (
	"fmt"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/resources"
)

// operation is a start, stop or health check of a resource that a process has begun.
type operation struct {
	p        *process
	run      core.Run
	mode     string
	finished bool // whether the result has been reported, after which the operation has no effect
}

// opID identifies an operation within a process.
type opID struct{ serial, seq uint64 }

// beginOp registers an operation. As in the driver, it first cancels the earlier operation that the request
// names. An operation in the fault mode "late" ignores the cancellation and still takes effect.
func (p *process) beginOp(a core.Run, mode string) *operation {
	if old := p.ops[opID{a.Serial, a.Request.Ends}]; old != nil && old.mode != "late" {
		if old.run.Request.Op == resources.OpStart && old.mode == "" && p.m.w.chance(50) && p.mayMount(old.run) {
			p.applyOp(old.run) // The start had taken effect before it was canceled.
		}
		p.after(0, func() { old.finish(fmt.Sprintf("%s of %s was ended", old.run.Request.Op, old.run.Request.Resource)) })
	}
	op := &operation{p: p, run: a, mode: mode}
	p.ops[opID{a.Serial, a.Request.Seq}] = op
	return op
}

// finish reports the operation's result to the core. An empty err means success. Later calls have no effect.
func (op *operation) finish(err string) {
	if op.finished {
		return
	}
	op.finished = true
	r := op.run.Request
	delete(op.p.ops, opID{op.run.Serial, r.Seq})
	op.p.step(core.RunDone{
		Serial: op.run.Serial,
		Result: resources.Result{
			Seq:       r.Seq,
			Group:     r.Group,
			Resource:  r.Resource,
			Op:        r.Op,
			Err:       err,
			Advancing: op.mode == "advance",
			Unsure:    op.mode == "hang" || op.mode == "once",
		},
	})
}
