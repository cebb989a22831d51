package status

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/ip"
)

// reportInterval is how often the leader asks every node for its report, and reportTimeout how long it waits.
const (
	reportInterval = 5 * time.Second
	reportTimeout  = time.Second
)

// minSkewedReports is how many reports in a row must have a wrong clock: a machine that has just booted corrects its
// own.
const minSkewedReports = 3

// Report is what a node tells the leader of itself, beyond what the log and the heartbeats say.
type Report struct {
	// Keys are the ids of the heartbeat keys that this node can open, and Seals is the one that it seals with.
	Keys  []uint32 `json:"keys"`
	Seals uint32   `json:"seals"`
	// Conditions are those of this node.
	Conditions []plan.Condition `json:"conditions,omitempty"`
	// AgesMS says how long this node has seen each of the conditions that it knows, by their keys: a new leader was not there
	// when they began.
	AgesMS map[string]int64 `json:"ages_ms,omitempty"`
	// WallMS is the node's wall clock when it answered, in ms since 1970. MTU is that of its interfaces, in
	// bytes. Passwords are the BMC passwords that it may need and cannot use.
	WallMS    int64                   `json:"wall_ms,omitempty"`
	MTU       map[string]int          `json:"mtu,omitempty"`
	Passwords []control.LocalPassword `json:"passwords,omitempty"`
	// DrilledMS is when its watchdog was last drilled, by its own clock, in ms since 1970; 0 if unknown.
	DrilledMS int64 `json:"drilled_ms,omitempty"`
	// Shut are the nodes to which TCP passes on no link.
	Shut []ids.Node `json:"shut,omitempty"`

	// Sent and Got are when it was asked and when it had answered, by the clock of the node that asked.
	Sent time.Time `json:"-"`
	Got  time.Time `json:"-"`

	skew        time.Duration // of its clock against the leader's
	skewedCount int           // reports in a row with a clock that is far off
}

// ReportsOptions is what NewReports needs.
type ReportsOptions struct {
	cluster.Cluster
	Log *slog.Logger
	// Conditions is what this node knows of itself, Ring its heartbeat keys, NICs those that carry heartbeats.
	Conditions *Conditions
	Ring       func() pki.Ring
	NICs       []string
	// Drilled is when this node's watchdog was drilled last, in ms since 1970; 0: not known.
	Drilled func() int64
	// Ways is what the mesh knows of TCP.
	Ways func() []mesh.PathStatus
	// Skewed says that a node's clock is far from this one's, where it is.
	Skewed func(ids.Node, time.Duration) []plan.Condition
	// Now is the wall clock.
	Now func() time.Time
}

// Reports holds the newest report of each node while this node leads.
type Reports struct {
	ReportsOptions
	FailedStarts FailedStarts
	firstSeen    firstSeenTracker
	mu           sync.Mutex
	latest       map[ids.Node]Report
}

// Calls between nodes.
const (
	callReport      = "report"
	callFailedStart = "ailing" // + body: why the caller's daemon does not start
)

// NewReports also registers the answers to other nodes.
func NewReports(o ReportsOptions, calls cluster.CallMux) *Reports {
	r := &Reports{ReportsOptions: o}
	calls.Handle(callReport, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(r.localReport()) })
	calls.Handle(callFailedStart, func(_ context.Context, c cluster.Call) ([]byte, error) {
		r.FailedStarts.record(c.From, string(c.Body))
		return nil, nil
	})
	return r
}

// localReport is the report of this node.
func (r *Reports) localReport() Report {
	ring := r.Ring()
	out := Report{
		Seals:      ring.SealingKeyID(),
		Conditions: r.ReportsOptions.Conditions.All(),
		AgesMS:     r.firstSeen.ages(time.Now()),
		WallMS:     r.Now().UnixMilli(),
		Passwords:  UnusablePasswords(r.Self(), r.State(), r.Log),
		DrilledMS:  r.Drilled(),
		Shut:       TCPBlockedPeers(r.Ways()),
	}
	if ip.NetlinkStall() < ip.NetlinkStallLimit { // else the report would hang as well
		out.MTU = MTUs(r.NICs)
	}
	for _, k := range ring.Keys {
		out.Keys = append(out.Keys, k.ID)
	}
	return out
}

// Refresh is Ask, and keeps the reports for status.
func (r *Reports) Refresh(ctx context.Context) map[ids.Node]Report {
	out := r.Collect(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, x := range out {
		if len(r.Skewed(name, x.skew)) > 0 {
			x.skewedCount = r.latest[name].skewedCount + 1
			out[name] = x
		}
	}
	r.latest = out
	for _, x := range out {
		r.firstSeen.mergeRemoteAges(x.Got, x.AgesMS)
	}
	return out
}

// Collect asks all other nodes for their reports at once. It returns those that answered, and this node's own.
func (r *Reports) Collect(ctx context.Context) map[ids.Node]Report {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	out := map[ids.Node]Report{r.Self(): r.localReport()}
	began, wallStart := time.Now(), r.Now()
	for _, a := range cluster.CallAll(ctx, cluster.OtherNodes(r.State(), r.Self()), r.CallIdempotent, callReport, nil) {
		x := Report{Sent: began, Got: a.At}
		if a.Err != nil || json.Unmarshal(a.Body, &x) != nil {
			continue
		}
		x.skew = time.UnixMilli(x.WallMS).Sub(wallStart.Add(a.At.Sub(began) / 2))
		out[a.From] = x
	}
	return out
}

// Run asks for the reports while this node leads.
func (r *Reports) Run(ctx context.Context) error {
	return cluster.Every(ctx, reportInterval, func() {
		if r.Leads() {
			r.Refresh(ctx)
		}
	})
}

// Latest returns the newest report of another node; a zero one if there is none.
func (r *Reports) Latest(name ids.Node) Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.latest[name]
}

// Conditions lists the conditions that the other nodes report, and their wrong clocks.
func (r *Reports) Conditions() []plan.Condition {
	var out []plan.Condition
	for _, x := range r.State().Nodes {
		if x.Name == r.Self() {
			continue
		}
		a := r.Latest(x.Name)
		if out = append(out, a.Conditions...); a.skewedCount >= minSkewedReports {
			out = append(out, r.Skewed(x.Name, a.skew)...)
		}
	}
	return out
}

const (
	// failedStartTTL is how long a report counts: a daemon that does not start is started again every few
	// seconds.
	failedStartTTL = time.Minute
	// failedStartTimeout bounds how long such a daemon tries to tell the others.
	failedStartTimeout = 2 * time.Second
)

// FailedStarts are the nodes that report that their daemon does not start. The others only see that it is gone.
type FailedStarts struct {
	mu     sync.Mutex
	byNode map[ids.Node]failedStart
}

type failedStart struct {
	why string
	at  time.Time
}

// record stores a report. Only nodes of the cluster can call.
func (a *FailedStarts) record(from ids.Node, why string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byNode == nil {
		a.byNode = map[ids.Node]failedStart{}
	}
	if len(why) > state.MaxReason {
		why = why[:state.MaxReason]
	}
	a.byNode[from] = failedStart{strings.ToValidUTF8(why, "?"), time.Now()}
}

// StartError returns why a node's daemon does not start, as reported within the last minute, or "".
func (a *FailedStarts) StartError(n ids.Node) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if x := a.byNode[n]; time.Since(x.at) <= failedStartTTL {
		return x.why
	}
	return ""
}

// Conditions lists the nodes that have not come up since their report.
func (a *FailedStarts) Conditions(isUp func(ids.Node) bool) []plan.Condition {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.byNode, func(n ids.Node, x failedStart) bool { return isUp(n) || time.Since(x.at) > failedStartTTL })
	var out []plan.Condition
	for _, n := range slices.Sorted(maps.Keys(a.byNode)) {
		out = append(out,
			plan.Condition{Subject: string(n), Reason: reason.New(reason.DaemonFails, "node", string(n), "why", a.byNode[n].why)})
	}
	return out
}

// ReplaceSymptoms replaces, in a text, what others see of such a node by its own report, and then returns the action for
// that.
func (a *FailedStarts) ReplaceSymptoms(text, action string) (string, string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for n, x := range a.byNode {
		reported := reason.New(reason.DaemonFails, "node", string(n), "why", x.why)
		for _, symptom := range []reason.Code{reason.LostDaemon, reason.LostSilent, reason.NodeLeft} {
			if s := reason.New(symptom, "node", string(n)).Brief(string(n)); strings.Contains(text, s) {
				text, action = strings.ReplaceAll(text, s, reported.Text()), reported.Action()
			}
		}
	}
	return text, action
}

// ReportFailedStart tells the other nodes why this one does not start. Nothing runs here, and nobody waits for
// it.
func ReportFailedStart(call cluster.CallFunc, others []ids.Node, startErr error) {
	ctx, cancel := context.WithTimeout(context.Background(), failedStartTimeout)
	defer cancel()
	cluster.CallAll(ctx, others, call, callFailedStart, []byte(startErr.Error())) // older nodes do not know the call
}
