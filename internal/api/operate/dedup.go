package operate

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// runDeduplicated runs an operation that has an ID, unless it has already been run. Duplicates are detected in two
// places. The state records the IDs of log entries, which survives a change of leader. This leader also caches
// its own answers, which are more detailed and cover operations that create no entry.
func (r *Operations) runDeduplicated(ctx context.Context, op control.Operation) (control.Answer, error) {
	op.ID = operationKey(op)
	cached, err := r.answers.getOrMarkInFlight(ctx, op.ID)
	if err != nil {
		return control.Answer{}, err
	}
	if cached != nil {
		return r.resolveDuplicate(op, *cached, nil)
	}
	defer r.answers.clearInFlight(op.ID)
	if s := r.State(); s.IndexOfCommand(op.ID) != 0 {
		return duplicateAnswer(op, s.IndexOfCommand(op.ID)), nil
	}
	a, err := r.runVerb(ctx, op)
	if a, err = r.resolveDuplicate(op, a, err); err == nil {
		r.answers.put(op.ID, a)
	}
	return a, err
}

// operationKey returns a hash of an operation's ID and all of its arguments. It leaves out the operator, which
// depends on the node that received the operation. A different operation with the same ID is not a duplicate:
// it must not be dropped, and it must not receive the first one's answer, which may contain a token.
func operationKey(op control.Operation) string {
	op.Operator = ""
	b, _ := json.Marshal(op) // strings and numbers always encode
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:16])
}

// resolveDuplicate returns a and err unchanged, unless the Raft log contains the operation from a different
// attempt. That attempt may have been committed in the meantime, and may be the very reason why this one was
// refused.
func (r *Operations) resolveDuplicate(op control.Operation, a control.Answer, err error) (control.Answer, error) {
	s := r.State()
	if at := s.IndexOfCommand(op.ID); at != 0 && (err != nil || !a.Changed || a.Index != at) {
		return duplicateAnswer(op, at), nil
	}
	return a, err
}

// duplicateAnswer returns the answer for an operation that is already in the Raft log at index. It does not
// describe the current state, because someone may have undone the operation since. It reports a change, because
// the client that retries has not seen the answer of the attempt that made it.
func duplicateAnswer(op control.Operation, index uint64) control.Answer {
	a := control.Answer{Changed: true, Text: fmt.Sprintf("this command was already carried out, as Raft log entry %d", index), Index: index}
	if op.Kind == Apply || op.Kind == Rollback || op.Kind == ApplyUnconfirmed || op.Kind == ConfigCancel {
		a.Revision, a.Examined = index, true
	}
	return a
}

// answerCache gives a repeated operation the answer of the first attempt. If that attempt is still running, the
// repeated one waits for it. The zero value is ready to use.
type answerCache struct {
	mu       sync.Mutex
	order    []string
	answers  map[string]control.Answer
	inFlight map[string]chan struct{} // each channel is closed when its operation finishes
}

// maxCachedAnswers is the capacity of an answerCache, which evicts its oldest answer first.
const maxCachedAnswers = 256

// getOrMarkInFlight returns the cached answer for id. If there is none, it marks the operation as in flight and returns
// nil; unless there was an error, the caller must then run the operation and call end.
func (o *answerCache) getOrMarkInFlight(ctx context.Context, id string) (*control.Answer, error) {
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
		case <-done: // if the first attempt failed, this one runs instead
		case <-ctx.Done():
			return nil, cluster.ProposalError(ctx.Err())
		}
	}
}

func (o *answerCache) clearInFlight(id string) {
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
