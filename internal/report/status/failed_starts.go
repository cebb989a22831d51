package status

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	// failedStartTTL is how long a report of a failed start remains valid. A daemon that fails to start is
	// restarted every few seconds, and so renews its report.
	failedStartTTL = time.Minute
	// failedStartTimeout bounds how long such a daemon tries to notify the other nodes.
	failedStartTimeout = 2 * time.Second
)

// FailedStarts tracks the nodes that have reported that their daemon fails to start. Without such a report, the
// other nodes would see only that the node is unreachable.
type FailedStarts struct {
	mu     sync.Mutex
	byNode map[ids.Node]failedStart
}

type failedStart struct {
	why string
	at  time.Time
}

// record stores a node's report. The map stays small because only cluster nodes can make the call.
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

// StartError returns why the daemon of node n fails to start, if the node has reported that within
// failedStartTTL. Otherwise it returns "".
func (a *FailedStarts) StartError(n ids.Node) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if x := a.byNode[n]; time.Since(x.at) <= failedStartTTL {
		return x.why
	}
	return ""
}

// Conditions returns a condition for each node that has not come up since it reported a failed start. It
// discards the reports of nodes that are up, and those that have expired.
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

// reason returns the reported failure of node n, or the zero Reason.
func (a *FailedStarts) reason(n ids.Node) reason.Reason {
	if why := a.StartError(n); why != "" {
		return reason.New(reason.DaemonFails, "node", string(n), "why", why)
	}
	return reason.Reason{}
}

// failedStartSymptoms lists what other nodes observe of a daemon that fails to start.
var failedStartSymptoms = []reason.Code{reason.LostDaemon, reason.LostSilent, reason.NodeLeft}

// explain returns p with each symptom of a failed start replaced by the error that the node has reported.
func (a *FailedStarts) explain(p reason.Problem) reason.Problem {
	p.Causes = slices.Clone(p.Causes)
	for i, c := range p.Causes {
		if failure := a.reason(ids.Node(c.Get("node"))); !failure.IsZero() && slices.Contains(failedStartSymptoms, c.Code) {
			p.Causes[i], p.Remedy = failure.Cause(), failure.Remedy()
		}
	}
	return p
}

// ReportFailedStart notifies the other nodes of why this node's daemon failed to start. It may block for up to
// failedStartTimeout, which is harmless because nothing runs on this node and nothing waits for it.
func ReportFailedStart(call cluster.CallFunc, others []ids.Node, startErr error) {
	ctx, cancel := context.WithTimeout(context.Background(), failedStartTimeout)
	defer cancel()
	cluster.CallAll(ctx, others, call, callFailedStart, []byte(startErr.Error()))
}
