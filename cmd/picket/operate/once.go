package operate

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
)

// once carries out an operation that has an id, unless that was done before. The log knows the ids of its entries, whoever
// led. This leader also knows its own answers, which say more, and those of operations that make no entry.
func (r *Operations) once(ctx context.Context, op control.Operation) (control.Answer, error) {
	op.ID = identity(op)
	first, err := r.repeats.begin(ctx, op.ID)
	if err != nil {
		return control.Answer{}, err
	}
	if first != nil {
		return r.orDone(op, *first, nil)
	}
	defer r.repeats.end(op.ID)
	if s := r.State(); s.IndexOfCommand(op.ID) != 0 {
		return doneAlready(op, s.IndexOfCommand(op.ID)), nil
	}
	a, err := r.run(ctx, op)
	if a, err = r.orDone(op, a, err); err == nil {
		r.repeats.put(op.ID, a)
	}
	return a, err
}

// identity names an operation by its id and all that it asks for, wherever it was sent. Another operation that comes with the
// same id is no repeat: it must not be dropped, nor be given the answer of the first, which may hold a token.
func identity(op control.Operation) string {
	op.Operator = ""
	b, _ := json.Marshal(op) // strings and numbers
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:16])
}

// orDone returns an outcome, unless the log has the operation from another time that it was sent. That may have been
// committed meanwhile, and be the very reason for a refusal.
func (r *Operations) orDone(op control.Operation, a control.Answer, err error) (control.Answer, error) {
	s := r.State()
	if at := s.IndexOfCommand(op.ID); at != 0 && (err != nil || a.Index != at) {
		return doneAlready(op, at), nil
	}
	return a, err
}

// doneAlready answers a repeat from the log. It does not say what is so now: somebody may have undone it.
func doneAlready(op control.Operation, index uint64) control.Answer {
	a := control.Answer{Text: fmt.Sprintf("this command was already carried out, as Raft log entry %d", index), Index: index}
	if op.Kind == Apply || op.Kind == Rollback {
		a.Revision, a.Examined = index, true
	}
	return a
}

// repeats answers a repeated operation with the first answer. If the first one is still running, the repeated
// one waits for it.
type repeats struct {
	mu    sync.Mutex
	order []string
	m     map[string]control.Answer
	busy  map[string]chan struct{} // closed when the operation has ended
}

const remembered = 256

// begin returns the remembered answer, or nil. After nil, end must follow the operation.
func (o *repeats) begin(ctx context.Context, id string) (*control.Answer, error) {
	for {
		o.mu.Lock()
		if a, ok := o.m[id]; ok {
			o.mu.Unlock()
			return &a, nil
		}
		first := o.busy[id]
		if first == nil {
			if o.busy == nil {
				o.busy = map[string]chan struct{}{}
			}
			o.busy[id] = make(chan struct{})
		}
		o.mu.Unlock()
		if first == nil {
			return nil, nil
		}
		select {
		case <-first: // if it failed, this one is carried out instead
		case <-ctx.Done():
			return nil, cluster.ProposalError(ctx.Err())
		}
	}
}

func (o *repeats) end(id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	close(o.busy[id])
	delete(o.busy, id)
}

func (o *repeats) put(id string, a control.Answer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.m == nil {
		o.m = map[string]control.Answer{}
	}
	if _, ok := o.m[id]; !ok {
		o.order = append(o.order, id)
	}
	o.m[id] = a
	if len(o.order) > remembered {
		delete(o.m, o.order[0])
		o.order = o.order[1:]
	}
}
