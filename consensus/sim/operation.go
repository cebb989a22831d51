package sim

import (
	"fmt"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/resources"
)

// operation is one of a resource that a process has begun.
type operation struct {
	p    *process
	run  core.Run
	mode string
	over bool // it has answered, and does nothing any more
}

// opID names an operation of a process.
type opID struct{ serial, seq uint64 }

// begin notes an operation, and first ends the one that it is to end, as the driver does. What is late minds nothing: it
// takes effect all the same.
func (p *process) begin(a core.Run, mode string) *operation {
	if old := p.ops[opID{a.Serial, a.Request.Ends}]; old != nil && old.mode != "late" {
		if old.run.Request.Op == resources.OpStart && old.mode == "" && p.m.w.chance(50) && p.mayMount(old.run) {
			p.effect(old.run) // it had got that far
		}
		p.later(0, func() { old.answer(fmt.Sprintf("%s of %s was ended", old.run.Request.Op, old.run.Request.Resource)) })
	}
	op := &operation{p: p, run: a, mode: mode}
	p.ops[opID{a.Serial, a.Request.Seq}] = op
	return op
}

// answer tells the core how it went, once.
func (op *operation) answer(err string) {
	if op.over {
		return
	}
	op.over = true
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
