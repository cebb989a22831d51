package machine

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kinds"
	"github.com/picket-ha/picket/resources/process"
)

const (
	// failedActionsFile keeps the output across a restart, because a failed stop gets the node fenced.
	failedActionsFile = "failed-actions.json"
	maxFailedActions  = 64
	// outputInterval is how often the output of an action that keeps failing is logged and saved.
	outputInterval = time.Minute
	readLogTimeout = 2 * time.Second
	// logLookback is how far before a failed check a service's log is read, in addition to the interval of the check.
	logLookback = time.Minute
	// opReplica stands for the work that keeps a replica or a clone running.
	opReplica resources.Op = "replica"
)

// FailedActions keeps the output of the latest failure of each action of each resource. It reads logs and writes files in
// its own goroutine, so that it never delays a recovery. The methods accept a nil receiver.
type FailedActions struct {
	inspector *Inspector
	queue     chan actionResult

	mu      sync.Mutex
	records []failureRecord // oldest first
}

type failureRecord struct {
	control.FailedAction
	loggedAt time.Time
}

type actionResult struct {
	config       state.ResourceConfig
	op           resources.Op
	began, ended time.Time
	failed       bool
	output       string
}

func newFailedActions(inspector *Inspector) *FailedActions {
	return &FailedActions{inspector: inspector, queue: make(chan actionResult, maxFailedActions)}
}

// watch returns the context for an action, and a function that must receive its result.
func (f *FailedActions) watch(ctx context.Context, c state.ResourceConfig, op resources.Op) (context.Context, func(failed bool)) {
	if f == nil {
		return ctx, func(bool) {}
	}
	began := time.Now()
	ctx, transcript := process.WithTranscript(ctx)
	return ctx, func(failed bool) {
		if errors.Is(ctx.Err(), context.Canceled) {
			return
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		i := f.find(c.ID, op)
		if !failed && (i < 0 || f.records[i].Recovered) {
			return
		}
		select {
		case f.queue <- actionResult{c, op, began, time.Now(), failed, transcript.Text()}:
		default: // The error itself is still reported.
		}
	}
}

// WatchReplica returns the context for one step of a replica's upkeep, and a function that must receive its result.
func (f *FailedActions) WatchReplica(ctx context.Context, c state.ResourceConfig) (context.Context, func(failed bool)) {
	return f.watch(ctx, c, opReplica)
}

// find returns the index of a record, or -1. The caller must hold f.mu.
func (f *FailedActions) find(id ids.Resource, op resources.Op) int {
	return slices.IndexFunc(f.records, func(r failureRecord) bool { return r.Resource == string(id) && r.Action == string(op) })
}

// List returns the failed actions of this node.
func (f *FailedActions) List() (out []control.FailedAction) {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.records {
		out = append(out, r.FailedAction)
	}
	return out
}

// Run records the results of actions until ctx ends. It ignores errors of its file, because the log has the output too.
func (f *FailedActions) Run(ctx context.Context) error {
	if f == nil {
		return nil
	}
	path := filepath.Join(f.inspector.opts.Kept, failedActionsFile)
	saved, _ := os.ReadFile(path)
	f.mu.Lock()
	_ = json.Unmarshal(saved, &f.records)
	f.mu.Unlock()
	for changed := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case result := <-f.queue:
			changed = f.record(ctx, result) || changed
		}
		if changed && len(f.queue) == 0 {
			data, _ := json.Marshal(f.List())
			_ = atomicfile.Write(path, data, 0o600)
			changed = false
		}
	}
}

// record stores and logs a result, and reports whether the records should be saved.
func (f *FailedActions) record(ctx context.Context, a actionResult) bool {
	var previous failureRecord
	f.mu.Lock()
	i := f.find(a.config.ID, a.op)
	if i >= 0 {
		previous = f.records[i]
		f.records[i].Recovered = !a.failed
	}
	f.mu.Unlock()
	isDue := a.ended.Sub(previous.loggedAt) >= outputInterval
	// A failed replica reports its failure at every step, without running anything.
	isReminder := a.op == opReplica && a.output == "" && !previous.Recovered
	if !a.failed || isReminder && !isDue {
		return !a.failed
	}
	next := failureRecord{control.FailedAction{Resource: string(a.config.ID), Action: string(a.op), Time: a.ended, Output: f.readOutput(ctx, a)}, previous.loggedAt}
	if isReminder && len(next.Output) == 0 {
		next.Output = previous.Output
	}
	if isDue {
		next.loggedAt = a.ended
	}
	if isDue && len(next.Output) > 0 {
		f.inspector.opts.Log.Warn("output of a failed action", "code", reason.ResourceTrouble, "resource", next.Resource, "action", next.Action,
			"output", strings.Join(next.Output, "\n"))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if i >= 0 { // Only this goroutine changes the records.
		f.records = slices.Delete(f.records, i, i+1)
	}
	if len(next.Output) > 0 || isReminder {
		f.records = append(f.records[max(0, len(f.records)+1-maxFailedActions):], next)
	}
	return isDue && len(next.Output)+len(previous.Output) > 0
}

// readOutput returns the last lines that a failed action has printed, followed by those that its service has logged.
func (f *FailedActions) readOutput(ctx context.Context, a actionResult) []string {
	if k, _ := kinds.Lookup(a.config.Kind()); k.ReadLog != nil {
		ctx, cancel := context.WithTimeout(ctx, readLogTimeout)
		defer cancel()
		since := a.began
		if a.op == resources.OpMonitor || a.op == opReplica {
			since = since.Add(-a.config.Monitor - logLookback)
		}
		a.output += "\n" + k.ReadLog(ctx, a.config, f.inspector.nodeEnv(), since)
	}
	var params []state.Param
	if a.config.OCF != nil {
		params = a.config.OCF.Params
	}
	return process.LastScreen(a.output, params)
}
