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

// runOnce carries out an operation that has an id, unless that was done before. The log knows the ids of its entries, whoever
// led. This leader also knows its own answers, which say more, and those of operations that make no entry.
func (r *Operations) runOnce(ctx context.Context, op control.Operation) (control.Answer, error) {
	op.ID = operationKey(op)
	cached, err := r.answers.begin(ctx, op.ID)
	if err != nil {
		return control.Answer{}, err
	}
	if cached != nil {
		return r.resolveDuplicate(op, *cached, nil)
	}
	defer r.answers.end(op.ID)
	if s := r.State(); s.IndexOfCommand(op.ID) != 0 {
		return duplicateAnswer(op, s.IndexOfCommand(op.ID)), nil
	}
	a, err := r.runVerb(ctx, op)
	if a, err = r.resolveDuplicate(op, a, err); err == nil {
		r.answers.put(op.ID, a)
	}
	return a, err
}

// operationKey names an operation by its id and all that it asks for, wherever it was sent. Another operation that comes with the
// same id is no repeat: it must not be dropped, nor be given the answer of the first, which may hold a token.
func operationKey(op control.Operation) string {
	op.Operator = ""
	b, _ := json.Marshal(op) // strings and numbers
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:16])
}

// resolveDuplicate returns an outcome, unless the log has the operation from another time that it was sent. That may have been
// committed meanwhile, and be the very reason for a refusal.
func (r *Operations) resolveDuplicate(op control.Operation, a control.Answer, err error) (control.Answer, error) {
	s := r.State()
	if at := s.IndexOfCommand(op.ID); at != 0 && (err != nil || a.Index != at) {
		return duplicateAnswer(op, at), nil
	}
	return a, err
}

// duplicateAnswer answers a repeat from the log. It does not say what is so now: somebody may have undone it.
func duplicateAnswer(op control.Operation, index uint64) control.Answer {
	a := control.Answer{Text: fmt.Sprintf("this command was already carried out, as Raft log entry %d", index), Index: index}
	if op.Kind == Apply || op.Kind == Rollback {
		a.Revision, a.Examined = index, true
	}
	return a
}

// answerCache answers a repeated operation with the first answer. If the first one is still running, the repeated
// one waits for it.
type answerCache struct {
	mu       sync.Mutex
	order    []string
	answers  map[string]control.Answer
	inFlight map[string]chan struct{} // closed when the operation has ended
}

const maxCachedAnswers = 256

// begin returns the remembered answer, or nil. After nil, end must follow the operation.
func (o *answerCache) begin(ctx context.Context, id string) (*control.Answer, error) {
	for {
		o.mu.Lock()
		if a, ok := o.answers[id]; ok {
			o.mu.Unlock()
			return &a, nil
		}
		done := o.inFlight[id]
		if done == nil {
			if o.inFlight == nil {
				o.inFlight = map[string]chan struct{}{}
			}
			o.inFlight[id] = make(chan struct{})
		}
		o.mu.Unlock()
		if done == nil {
			return nil, nil
		}
		select {
		case <-done: // if it failed, this one is carried out instead
		case <-ctx.Done():
			return nil, cluster.ProposalError(ctx.Err())
		}
	}
}

func (o *answerCache) end(id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	close(o.inFlight[id])
	delete(o.inFlight, id)
}

func (o *answerCache) put(id string, a control.Answer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.answers == nil {
		o.answers = map[string]control.Answer{}
	}
	if _, ok := o.answers[id]; !ok {
		o.order = append(o.order, id)
	}
	o.answers[id] = a
	if len(o.order) > maxCachedAnswers {
		delete(o.answers, o.order[0])
		o.order = o.order[1:]
	}
}
