package linear

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// A record is one call with its response, and the interval in which the call took effect. The interval of a
// call with an unknown outcome has no end.
type record struct {
	client   int
	node     string // the node that responded
	from, to int64
	call     call
	response response
}

// A checkResult is porcupine's result for the history of one object.
type checkResult struct {
	object string
	result porcupine.CheckResult
	model  porcupine.Model
	info   porcupine.LinearizationInfo
}

// findNonLinearizable checks a history that began with the given cluster configuration. It returns a result for each
// object that was not shown to be linearizable, including those whose check timed out.
func findNonLinearizable(file objectState, history []record, timeout time.Duration) (bad []checkResult) {
	var end int64
	for _, r := range history {
		end = max(end, r.from+1, r.to+1)
	}
	objects := map[string][]porcupine.Operation{}
	for _, r := range history {
		if r.response.unknown {
			r.to = end + 1
		}
		o := r.call.object()
		objects[o] = append(objects[o],
			porcupine.Operation{ClientId: r.client, Input: r.call, Call: r.from, Output: r.response, Return: r.to, Metadata: r.node})
	}
	for _, o := range slices.Sorted(maps.Keys(objects)) {
		v := checkResult{object: o, model: newModel(objectState{})}
		if o == "file" {
			v.model = newModel(file)
		}
		last := porcupine.Operation{Input: call{kind: endOfHistory}, Call: end, Output: response{}, Return: end}
		if v.result, v.info = porcupine.CheckOperationsVerbose(v.model, append(objects[o], last), timeout); v.result != porcupine.Ok {
			bad = append(bad, v)
		}
	}
	return bad
}

// newModel returns the porcupine model of one object with the given initial state.
func newModel(initial objectState) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return initial },
		Step: func(v, c, a any) (bool, any) {
			next, ok := stepModel(v.(objectState), c.(call), a.(response))
			return ok, next
		},
		DescribeOperation: func(c, a any) string { return describe(c.(call), a.(response)) },
		DescribeState:     func(v any) string { return fmt.Sprintf("%+v", v) },
	}
}

// firstUnplacedCall describes the earliest call that does not fit after the longest partial linearization that
// porcupine found. It returns "" if there is none.
func (v checkResult) firstUnplacedCall(history []record) string {
	placed := map[[2]int64]bool{}
	for _, orders := range v.info.PartialLinearizationsOperations() {
		if len(orders) == 0 {
			continue
		}
		for _, op := range slices.MaxFunc(orders, func(a, b []porcupine.Operation) int { return len(a) - len(b) }) {
			placed[[2]int64{int64(op.ClientId), op.Call}] = true
		}
	}
	var first *record
	for i, r := range history {
		if r.call.object() == v.object && !r.response.unknown && !placed[[2]int64{int64(r.client), r.from}] && (first == nil || r.to < first.to) {
			first = &history[i]
		}
	}
	if first == nil {
		return ""
	}
	return fmt.Sprintf("%q on %s", describe(first.call, first.response), first.node)
}
