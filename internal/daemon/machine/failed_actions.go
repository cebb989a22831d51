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
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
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
	// slowCheckStart is when the latest failed probe of a start is recorded, because the start may wait for minutes.
	slowCheckStart = 8 * time.Second
	// opReplica stands for the work that keeps a replica or a clone running.
	opReplica resources.Op = "replica"
)

// FailedActions keeps the output of the latest failure of each action of each resource. It reads logs and writes files in
// its own goroutine, so that it never delays a recovery. The methods accept a nil receiver.
type FailedActions struct {
	inspector *Inspector
	queue     chan actionResult
	kindOf    func(state.ResourceConfig) kind.Kind
	// reading holds the IDs of the resources whose logs are being read.
	reading sync.Map

	mu      sync.Mutex
	records []failureRecord // oldest first
}

type failureRecord struct {
	control.FailedAction
	loggedAt time.Time
}

type actionResult struct {
	config        state.ResourceConfig
	op            resources.Op
	began, ended  time.Time
	failed        bool
	output, reply string
}

func newFailedActions(inspector *Inspector) *FailedActions {
	kindOf := func(c state.ResourceConfig) kind.Kind {
		k, _ := kinds.Lookup(c.Kind())
		return k
	}
	return &FailedActions{inspector: inspector, kindOf: kindOf, queue: make(chan actionResult, maxFailedActions)}
}

// watch returns the context for an action, and a function that must receive its result.
func (f *FailedActions) watch(ctx context.Context, c state.ResourceConfig, op resources.Op) (context.Context, func(failed bool)) {
	if f == nil {
		return ctx, func(bool) {}
	}
	began := time.Now()
	ctx, transcript := process.WithTranscript(ctx)
	report := func(op resources.Op, failed bool) {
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
		case f.queue <- actionResult{c, op, began, time.Now(), failed, transcript.Text(), transcript.Reply()}:
		default: // The error itself is still reported.
		}
	}
	if !c.IsCheck() || op != resources.OpStart {
		return ctx, func(failed bool) { report(op, failed) }
	}
	interim := time.AfterFunc(slowCheckStart, func() {
		if transcript.Text()+transcript.Reply() != "" {
			report(resources.OpMonitor, true)
		}
	})
	return ctx, func(failed bool) {
		interim.Stop()
		report(op, failed)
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

// Run records the results of actions until ctx ends. It ignores errors of its file, because the failures themselves are reported elsewhere.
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
	isReminder := a.op == opReplica && a.output+a.reply == "" && !previous.Recovered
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
		// More users can read the daemon's log than a service's own log or its replies.
		f.inspector.opts.Log.Warn("output of a failed action", "code", reason.ResourceTrouble, "resource", next.Resource, "action", next.Action,
			"output", strings.Join(lastScreen(a.config, a.output), "\n"), "see", "picket why GROUP")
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

// readOutput returns the last lines that a failed action has printed, followed by those that its service has logged or replied.
func (f *FailedActions) readOutput(ctx context.Context, a actionResult) []string {
	k := f.kindOf(a.config)
	if k.ReadLog != nil {
		since := a.began
		if a.op == resources.OpMonitor || a.op == opReplica {
			since = since.Add(-a.config.Monitor - logLookback)
		}
		a.output += "\n" + f.readLog(ctx, a.config.ID, func(ctx context.Context) string {
			return k.ReadLog(ctx, a.config, f.inspector.nodeEnv(), since)
		})
	}
	return lastScreen(a.config, a.output+"\n"+a.reply)
}

// readLog returns the result of read, or "" if it takes too long. A read from a hung disk cannot be interrupted, so it is
// left behind, and the resource's log is skipped until it returns.
func (f *FailedActions) readLog(ctx context.Context, id ids.Resource, read func(context.Context) string) string {
	_, isHung := f.reading.LoadOrStore(id, true)
	if isHung {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, readLogTimeout)
	defer cancel()
	result := make(chan string, 1)
	go func() {
		text := read(ctx)
		f.reading.Delete(id)
		result <- text
	}()
	select {
	case text := <-result:
		return text
	case <-ctx.Done():
		return ""
	}
}

func lastScreen(c state.ResourceConfig, output string) []string {
	var params []state.Param
	if c.OCF != nil {
		params = c.OCF.Params
	}
	if c.Script != nil {
		output = process.MaskArguments(output, c.Script.Args)
	}
	return process.LastScreen(output, params)
}
