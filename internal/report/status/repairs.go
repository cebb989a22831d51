package status

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/events"
)

const (
	callRepairs = "repairs" // The body lists the caller's new events.
	// repairWarningTime is how long a repair is a warning, which is enough for the leader to send an alert.
	repairWarningTime = time.Minute
)

// Repairs informs the cluster of the virtual IPs that this node has restored. The Raft log has no entry for such a repair,
// because the group keeps running.
type Repairs struct {
	log  *events.EventLog
	wake chan struct{}

	mu             sync.Mutex
	latest, unsent map[string]control.Event // by group
}

// NewRepairs returns a Repairs that appends to log, and registers its RPC handler with calls.
func NewRepairs(log *events.EventLog, calls cluster.CallMux) *Repairs {
	r := &Repairs{log: log, wake: make(chan struct{}, 1), latest: map[string]control.Event{}, unsent: map[string]control.Event{}}
	calls.Handle(callRepairs, func(_ context.Context, c cluster.Call) ([]byte, error) {
		var events map[string]control.Event
		if err := json.Unmarshal(c.Body, &events); err != nil {
			return nil, err
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		for group, remote := range events {
			e := control.NewEvent("resource", repairReason(&remote))
			e.Node, e.Group, e.Time = string(c.From), group, time.Now()
			r.latest[group] = e
			log.Append(e)
		}
		return nil, nil
	})
	return r
}

// RecordEvent appends an event of a local resource to the log, and notes it if it is a repair.
func (r *Repairs) RecordEvent(e control.Event) {
	r.log.Append(e)
	if e.Code != string(reason.ResourcePutBack) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e.Time = time.Now()
	r.latest[e.Group], r.unsent[e.Group] = e, e
	cluster.Wake(r.wake)
}

// Run sends new repairs to the reachable nodes until ctx is done.
func (r *Repairs) Run(ctx context.Context, c cluster.Cluster) error {
	return cluster.RunLoop(ctx, r.wake, func(bool) time.Duration {
		r.mu.Lock()
		unsent := maps.Clone(r.unsent)
		clear(r.unsent)
		r.mu.Unlock()
		if len(unsent) > 0 {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			body, _ := json.Marshal(unsent) // The type always encodes.
			cluster.CallAll(ctx, cluster.AnnouncedNodesExcept(c.State(), c.Self()), c.Call, callRepairs, body)
		}
		return time.Hour
	})
}

// Warnings returns a reason for each group that any node has just repaired. They are only for alerts, because the cluster is
// healthy again.
func (r *Repairs) Warnings() (out []reason.Reason) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.latest, func(_ string, e control.Event) bool { return time.Since(e.Time) >= repairWarningTime })
	for _, group := range slices.Sorted(maps.Keys(r.latest)) {
		out = append(out, repairReason(new(r.latest[group])).With("group", group))
	}
	return out
}

func repairReason(e *control.Event) reason.Reason {
	why := reason.New(reason.ResourcePutBack)
	for _, a := range e.Args {
		why.Args = append(why.Args, reason.Arg{Key: a.Key, Value: a.Value})
	}
	return why
}

// recentRepairs returns the repairs within recentWindow, newest first.
func recentRepairs(events []*control.Event, now time.Time) (out []control.Happening) {
	for _, e := range slices.Backward(events) {
		if e.Code == string(reason.ResourcePutBack) && isRecent(e.Time, now) {
			text := e.Group + " briefly lost a virtual IP on " + e.Node + ": another program removed it, and picket restored it"
			out = append(out, control.Happening{Time: e.Time, Group: e.Group, Node: e.Node, Text: text, Code: e.Code, Count: 1, Signature: e.Code})
		}
	}
	return mergeRepeats(out)
}
