package status

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/internal/report/history"
)

// Reset records that picket has reset a machine, or has ended only its daemon.
type Reset struct {
	Boot       ids.Boot    `json:"boot"`
	At         time.Time   `json:"at"`
	DaemonOnly bool        `json:"daemon_only,omitempty"`
	Cause      reason.Code `json:"cause"`
	Why        string      `json:"why"`
}

func (x Reset) event(node ids.Node) control.Event {
	why := reason.New(reason.NodeReset, "node", string(node), "cause", string(x.Cause), "why", display.Truncate(x.Why, state.MaxReason), "boot", string(x.Boot))
	if x.DaemonOnly {
		why.Code = reason.DaemonEnded
	}
	e := control.NewEvent("node", why)
	e.Node, e.Time = string(node), x.At
	return e
}

const (
	callResets         = "resets" // The body lists the caller's resets.
	resetRetryInterval = 2 * time.Second
)

// ResetEvents turns the resets of all nodes into events, from which the status derives them. They bypass the Raft log,
// because a node that has reset itself often has no quorum.
type ResetEvents struct {
	mu  sync.Mutex
	log *events.EventLog
}

// NewResetEvents returns a ResetEvents that appends to log, and registers its RPC handler with calls.
func NewResetEvents(log *events.EventLog, calls cluster.CallMux) *ResetEvents {
	r := &ResetEvents{log: log}
	calls.Handle(callResets, func(_ context.Context, c cluster.Call) ([]byte, error) {
		var list []Reset
		if err := json.Unmarshal(c.Body, &list); err != nil {
			return nil, err
		}
		r.add(c.From, list)
		return nil, nil
	})
	return r
}

// add appends an event for each reset that has none yet.
func (r *ResetEvents) add(node ids.Node, list []Reset) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.log.All()
	for _, x := range list {
		e := x.event(node)
		if !x.At.IsZero() && !slices.ContainsFunc(known, func(o *control.Event) bool { return o.Code == e.Code && o.Node == e.Node && o.Time.Equal(e.Time) }) {
			r.log.Append(e)
		}
	}
}

// Publish adds this node's recent resets to its own events, and sends them to the other nodes until each has responded.
func (r *ResetEvents) Publish(ctx context.Context, c cluster.Cluster, list []Reset) error {
	list = slices.DeleteFunc(list, func(x Reset) bool { return time.Since(x.At) > recentWindow })
	if len(list) == 0 {
		return nil
	}
	r.add(c.Self(), list)
	body, _ := json.Marshal(list) // The type always encodes.
	informed := map[ids.Node]bool{}
	ctx, cancel := context.WithTimeout(ctx, recentWindow)
	defer cancel()
	_ = cluster.Every(ctx, resetRetryInterval, func() { // It ends only with ctx.
		ctx, cancel := context.WithTimeout(ctx, reportTimeout)
		defer cancel()
		others := slices.DeleteFunc(cluster.AnnouncedNodesExcept(c.State(), c.Self()), func(n ids.Node) bool { return informed[n] })
		for _, reply := range cluster.CallAll(ctx, others, c.CallIdempotent, callResets, body) {
			informed[reply.From] = reply.Err == nil
		}
	})
	return nil
}

// recentResets returns the resets and daemon exits that picket has caused within recentWindow, newest first.
func recentResets(events []*control.Event, now time.Time) (out []control.Happening) {
	for _, e := range slices.Backward(events) {
		if (e.Code == string(reason.NodeReset) || e.Code == string(reason.DaemonEnded)) && isRecent(e.Time, now) {
			out = append(out, control.Happening{Time: e.Time, Node: e.Node, Text: e.Text, Code: e.Arg("cause"), Count: 1,
				Signature: history.Signature(reason.New(reason.Code(e.Code), "why", e.Arg("why")), "")})
		}
	}
	return mergeRepeats(out)
}

// resetCause returns why picket reset the given boot, or "" if it is not known to have done so.
func resetCause(events []*control.Event, boot ids.Boot) reason.Code {
	for _, e := range events {
		if e.Code == string(reason.NodeReset) && e.Arg("boot") == string(boot) {
			return reason.Code(e.Arg("cause"))
		}
	}
	return ""
}

// resetLines explains the recent resets of a node.
func resetLines(events []*control.Event, node string, now time.Time) []control.WhyLine {
	out := []control.WhyLine{}
	for _, h := range recentResets(events, now) {
		if h.Node == node {
			out = append(out, control.WhyLine{Name: "restart", Verdict: "by picket", Code: h.Code, Text: h.Text,
				Source: control.SourceLocal, AgeMS: max(0, now.Sub(h.Time).Milliseconds())})
		}
	}
	return out
}
