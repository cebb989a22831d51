package status

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources/ip"
)

// reportInterval is how often the leader requests every node's report, and reportTimeout is how long it waits
// for the responses.
const (
	reportInterval = 5 * time.Second
	reportTimeout  = time.Second
)

// minSkewedReports is how many consecutive reports must show clock skew before it becomes a condition. A
// machine that has just booted needs time to correct its clock.
const minSkewedReports = 3

// Report holds the information that a node gives the leader about itself in addition to the Raft log and its
// heartbeats.
type Report struct {
	// Keys lists the IDs of the heartbeat keys that the node accepts, and Seals is the ID of the key with which
	// it seals its own heartbeats.
	Keys  []uint32 `json:"keys"`
	Seals uint32   `json:"seals"`
	// Conditions lists the conditions that the node reports about itself.
	Conditions []plan.Condition `json:"conditions,omitempty"`
	// AgesMS gives the age of each condition that the node knows of, in milliseconds, by condition key. A new
	// leader needs the ages because it did not see the conditions begin.
	AgesMS map[string]int64 `json:"ages_ms,omitempty"`
	// WallMS is the node's wall clock when it responded, in Unix milliseconds. MTU gives the MTU of each of its
	// interfaces, in bytes. Passwords lists the fence device passwords that it may need but cannot use.
	WallMS    int64                   `json:"wall_ms,omitempty"`
	MTU       map[string]int          `json:"mtu,omitempty"`
	Passwords []control.LocalPassword `json:"passwords,omitempty"`
	// DrilledMS is the time of the node's last watchdog drill, in Unix milliseconds on its own clock, or 0 if
	// it is unknown.
	DrilledMS int64 `json:"drilled_ms,omitempty"`
	// Shut lists the nodes to which TCP is blocked on every link.
	Shut []ids.Node `json:"shut,omitempty"`
	// FinalizeDue is the time from which the node agrees to finalizing the upgrade, or zero if it does not.
	FinalizeDue time.Time `json:"finalize_due,omitzero"`
	// Monitored is set if something may be reading the node's metrics.
	Monitored bool `json:"monitored,omitempty"`

	// Sent and Got are the times of the request and of the response, on the requesting node's clock.
	Sent time.Time `json:"-"`
	Got  time.Time `json:"-"`

	skew        time.Duration // offset of the node's clock from the leader's
	skewedCount int           // number of consecutive reports with excessive skew
}

// ReportsOptions holds the dependencies of a Reports.
type ReportsOptions struct {
	cluster.Cluster
	Log *slog.Logger
	// Conditions provides this node's own conditions, Ring returns its heartbeat keys, and NICs lists the
	// interfaces that carry heartbeats.
	Conditions *Conditions
	Ring       func() pki.Ring
	NICs       []string
	// Drilled returns the time of this node's last watchdog drill, in Unix milliseconds, or 0 if it is unknown.
	Drilled func() int64
	// FinalizeDue returns Report.FinalizeDue. It may be nil.
	FinalizeDue func() time.Time
	// Monitored reports whether something may be reading this node's metrics. It may be nil.
	Monitored func() bool
	// Mesh has the state of TCP on each path to a peer.
	Mesh Mesh
	// Skewed returns a condition if the given offset of a node's clock from this node's clock is excessive.
	Skewed func(ids.Node, time.Duration) []plan.Condition
	// Now returns the wall clock time.
	Now func() time.Time
}

// Reports serves this node's Report and, while this node is the leader, holds the latest report of every node.
type Reports struct {
	ReportsOptions
	FailedStarts FailedStarts
	firstSeen    firstSeenTracker
	mu           sync.Mutex
	latest       map[ids.Node]Report
	// lastAnswered also has the recent reports of the nodes that are missing from latest.
	lastAnswered map[ids.Node]Report
}

// RPC methods.
const (
	callReport      = "report"
	callFailedStart = "ailing" // The body states why the caller's daemon fails to start.
)

// NewReports returns a Reports and registers its RPC handlers with calls.
func NewReports(o ReportsOptions, calls cluster.CallMux) *Reports {
	r := &Reports{ReportsOptions: o}
	calls.Handle(callReport, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(r.localReport()) })
	calls.Handle(callFailedStart, func(_ context.Context, c cluster.Call) ([]byte, error) {
		r.FailedStarts.record(c.From, string(c.Body))
		return nil, nil
	})
	return r
}

// localReport returns this node's report.
func (r *Reports) localReport() Report {
	ring := r.Ring()
	out := Report{
		Seals:      ring.SealingKeyID(),
		Conditions: r.ReportsOptions.Conditions.All(),
		AgesMS:     r.firstSeen.ages(time.Now()),
		WallMS:     r.Now().UnixMilli(),
		Passwords:  UnusableFencePasswords(r.Self(), r.State(), r.Log),
		DrilledMS:  r.Drilled(),
		Shut:       TCPBlockedPeers(r.Mesh.Ways()),
		Monitored:  r.Monitored != nil && r.Monitored(),
	}
	if ip.NetlinkStall() < ip.NetlinkStallLimit { // While netlink is stalled, reading the MTUs would block the report.
		out.MTU = MTUs(r.NICs)
	}
	if r.FinalizeDue != nil {
		out.FinalizeDue = r.FinalizeDue()
	}
	for _, k := range ring.Keys {
		out.Keys = append(out.Keys, k.ID)
	}
	return out
}

// CollectAndStore is like Collect, but also stores the reports for use in the status.
func (r *Reports) CollectAndStore(ctx context.Context) map[ids.Node]Report {
	out := r.Collect(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, x := range out {
		if len(r.Skewed(name, x.skew)) > 0 {
			x.skewedCount = r.latest[name].skewedCount + 1
			out[name] = x
		}
	}
	answered := maps.Clone(out)
	for name, x := range r.lastAnswered {
		if answered[name].Got.IsZero() && time.Since(x.Got) < denialRetention {
			answered[name] = x
		}
	}
	r.latest, r.lastAnswered = out, answered
	for _, x := range out {
		r.firstSeen.mergeRemoteAges(x.Got, x.AgesMS)
	}
	return out
}

// Collect requests the reports of all other nodes concurrently. It returns the reports that arrived within
// reportTimeout, together with this node's own.
func (r *Reports) Collect(ctx context.Context) map[ids.Node]Report {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	out := map[ids.Node]Report{r.Self(): r.localReport()}
	began, wallStart := time.Now(), r.Now()
	for _, a := range cluster.CallAll(ctx, cluster.AnnouncedNodesExcept(r.State(), r.Self()), r.CallIdempotent, callReport, nil) {
		x := Report{Sent: began, Got: a.At}
		if a.Err != nil || json.Unmarshal(a.Body, &x) != nil {
			continue
		}
		x.skew = time.UnixMilli(x.WallMS).Sub(wallStart.Add(a.At.Sub(began) / 2))
		out[a.From] = x
	}
	return out
}

// Run refreshes the reports periodically while this node is the leader, until ctx is done.
func (r *Reports) Run(ctx context.Context) error {
	return cluster.Every(ctx, reportInterval, func() {
		if r.Leads() {
			r.CollectAndStore(ctx)
		}
	})
}

// Latest returns the latest stored report of the named node, or the zero Report if there is none.
func (r *Reports) Latest(name ids.Node) Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.latest[name]
}

// FinalizeDueOn returns the FinalizeDue of another node, or the zero Time if its report is not recent.
func (r *Reports) FinalizeDueOn(name ids.Node) time.Time {
	if x := r.Latest(name); time.Since(x.Got) < 2*reportInterval {
		return x.FinalizeDue
	}
	return time.Time{}
}

// isMonitored reports whether something may be reading the metrics of the named node.
func (r *Reports) isMonitored(name ids.Node) bool {
	if name == r.Self() {
		return r.Monitored != nil && r.Monitored()
	}
	return r.Latest(name).Monitored
}

// Conditions returns the conditions that the other nodes have reported, and a condition for each node with
// persistent clock skew.
func (r *Reports) Conditions() []plan.Condition {
	var out []plan.Condition
	for _, x := range r.State().Nodes {
		if x.Name == r.Self() {
			continue
		}
		out = append(out, r.retainedDenials(x.Name)...)
		a := r.Latest(x.Name)
		if time.Since(a.Got) >= denialRetention { // The report is from an earlier term of this leader.
			a.Conditions = slices.DeleteFunc(slices.Clone(a.Conditions), func(c plan.Condition) bool { return c.Reason.Code.Has(reason.DeniesService) })
		}
		if out = append(out, a.Conditions...); a.skewedCount >= minSkewedReports {
			out = append(out, r.Skewed(x.Name, a.skew)...)
		}
	}
	return out
}

// retainedDenials returns the recent denials of a node that has missed the latest request for its report.
func (r *Reports) retainedDenials(name ids.Node) []plan.Condition {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, hasAnswered := r.latest[name]
	if hasAnswered || time.Since(r.lastAnswered[name].Got) >= denialRetention {
		return nil
	}
	return onlyDenials(r.lastAnswered[name].Conditions)
}

// A denial is a condition with the trait reason.DeniesService. It reaches the leader in a node's report, which plan.Decide never
// sees, so it cannot cause a restart or a failover.

// denialRetention is how long the denials of a node outlive its last report. An overloaded node may miss a report, which must not
// end the outage.
const denialRetention = 6 * reportInterval

func onlyDenials(list []plan.Condition) []plan.Condition {
	return slices.DeleteFunc(slices.Clone(list), func(c plan.Condition) bool { return !c.Reason.Code.Has(reason.DeniesService) })
}

// dropOutdatedDenials removes from list the denials of groups that are no longer running on the node that reported them.
func dropOutdatedDenials(s *state.State, list []plan.Condition) []plan.Condition {
	return slices.DeleteFunc(list, func(c plan.Condition) bool {
		if !c.Reason.Code.Has(reason.DeniesService) {
			return false
		}
		g := s.Group(ids.Group(c.Subject))
		return g == nil || !s.IsRunning(g) || string(g.Owner.Node) != c.Reason.Get("node")
	})
}

// findTroubles returns the troubles in a leader's view, including those that result from denials.
func (r *Status) findTroubles(v core.View, survivals []plan.Survival) []plan.Trouble {
	v.Plan.Conditions = slices.Concat(v.Plan.Conditions, onlyDenials(r.reportedConditions(v.State, true)))
	return plan.Troubles(v.State, v.Facts, v.Plan, survivals)
}
