package status

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
)

// Follow is the former name of [Status.Run].
//
// Deprecated: Use [Status.Run] instead.
func (r *Status) Follow(ctx context.Context) error { return r.Run(ctx) }

// Remembered is the former name of [StoredRevision].
//
// Deprecated: Use [StoredRevision] instead.
func Remembered(s state.State, revision uint64) (state.Revision, error) {
	return StoredRevision(s, revision)
}

// Looks is the former name of [ReplicaProgressByNode].
//
// Deprecated: Use [ReplicaProgressByNode] instead.
type Looks = ReplicaProgressByNode

// Away is the former name of [EventsFile.DaemonDowntime].
//
// Deprecated: Use [EventsFile.DaemonDowntime] instead.
func (c *EventsFile) Away() time.Duration { return c.DaemonDowntime() }

// Skipped is the former name of [MissedEvents.RecordGap].
//
// Deprecated: Use [MissedEvents.RecordGap] instead.
func (m *MissedEvents) Skipped(after uint64, to uint64) { m.RecordGap(after, to) }

// Follow is the former name of [MissedEvents.Run].
//
// Deprecated: Use [MissedEvents.Run] instead.
func (m *MissedEvents) Follow(ctx context.Context, c cluster.Cluster) error { return m.Run(ctx, c) }

// FencedAlready is the former name of [DescribeExistingFence].
//
// Deprecated: Use [DescribeExistingFence] instead.
func FencedAlready(s state.State, x *state.Node) string { return DescribeExistingFence(s, x) }

// Steps is the former name of [ForecastSteps].
//
// Deprecated: Use [ForecastSteps] instead.
func Steps(r plan.Forecast) []control.Step { return ForecastSteps(r) }

// StallReported is the former name of [StoreStallThreshold].
//
// Deprecated: Use [StoreStallThreshold] instead.
const StallReported = StoreStallThreshold

// JustLost is the former name of [Leaderless.HadLeaderRecently].
//
// Deprecated: Use [Leaderless.HadLeaderRecently] instead.
func (l *Leaderless) JustLost() bool { return l.HadLeaderRecently() }

// Missed is the former name of [Leaderless.WasLeaderlessAt].
//
// Deprecated: Use [Leaderless.WasLeaderlessAt] instead.
func (l *Leaderless) Missed(at time.Time) bool { return l.WasLeaderlessAt(at) }

// Faulty is the former name of [Leaderless.IsAtFault].
//
// Deprecated: Use [Leaderless.IsAtFault] instead.
func (l *Leaderless) Faulty(n ids.Node) bool { return l.IsAtFault(n) }

// Follow is the former name of [Leaderless.Run].
//
// Deprecated: Use [Leaderless.Run] instead.
func (l *Leaderless) Follow(ctx context.Context) error { return l.Run(ctx) }

// Passwords is the former name of [UnusableFencePasswords].
//
// Deprecated: Use [UnusableFencePasswords] instead.
func Passwords(self ids.Node, s state.State, log *slog.Logger) []control.LocalPassword {
	return UnusableFencePasswords(self, s, log)
}

// LoopLate is the former name of [Meters.LatenessObserver].
//
// Deprecated: Use [Meters.LatenessObserver] instead.
func (m *Meters) LoopLate(loop string) func(time.Duration) { return m.LatenessObserver(loop) }

// Beat is the former name of [Meters.ObserveHeartbeat].
//
// Deprecated: Use [Meters.ObserveHeartbeat] instead.
func (m *Meters) Beat(now time.Duration, interval time.Duration, iface string, b heartbeat.Beat) {
	m.ObserveHeartbeat(now, interval, iface, b)
}

// Keep is the former name of [Meters.RetainPaths].
//
// Deprecated: Use [Meters.RetainPaths] instead.
func (m *Meters) Keep(paths []heartbeat.Path) { m.RetainPaths(paths) }

// Fenced is the former name of [Meters.CountFenceAttempt].
//
// Deprecated: Use [Meters.CountFenceAttempt] instead.
func (m *Meters) Fenced(node ids.Node, device string, r fencing.Report) {
	m.CountFenceAttempt(node, device, r)
}

// Read is the former name of [Meters.RegisterSource].
//
// Deprecated: Use [Meters.RegisterSource] instead.
func (m *Meters) Read(s MetricsSource) { m.RegisterSource(s) }

// Stores is the former name of [Status.CanStoreEntries].
//
// Deprecated: Use [Status.CanStoreEntries] instead.
func (r *Status) Stores(v core.View, name ids.Node) bool { return r.CanStoreEntries(v, name) }

// Heard is the former name of [HasHeartbeats].
//
// Deprecated: Use [HasHeartbeats] instead.
func Heard(v core.View, name ids.Node) bool { return HasHeartbeats(v, name) }

// ShutPeers is the former name of [TCPBlockedPeers].
//
// Deprecated: Use [TCPBlockedPeers] instead.
func ShutPeers(paths []mesh.PathStatus) []ids.Node { return TCPBlockedPeers(paths) }

// Shut is the former name of [IsTCPBlocked].
//
// Deprecated: Use [IsTCPBlocked] instead.
func Shut(paths []mesh.PathStatus, name ids.Node) bool { return IsTCPBlocked(paths, name) }

// At is the former name of [TimeFromLogMillis].
//
// Deprecated: Use [TimeFromLogMillis] instead.
func At(ms int64) time.Time { return TimeFromLogMillis(ms) }

// AskAll is the former name of [Reports.CollectAndStore].
//
// Deprecated: Use [Reports.CollectAndStore] instead.
func (r *Reports) AskAll(ctx context.Context) map[ids.Node]Report { return r.CollectAndStore(ctx) }

// Ask is the former name of [Reports.Collect].
//
// Deprecated: Use [Reports.Collect] instead.
func (r *Reports) Ask(ctx context.Context) map[ids.Node]Report { return r.Collect(ctx) }

// Follow is the former name of [Reports.Run].
//
// Deprecated: Use [Reports.Run] instead.
func (r *Reports) Follow(ctx context.Context) error { return r.Run(ctx) }

// Of is the former name of [Reports.Latest].
//
// Deprecated: Use [Reports.Latest] instead.
func (r *Reports) Of(name ids.Node) Report { return r.Latest(name) }

// Of is the former name of [FailedStarts.StartError].
//
// Deprecated: Use [FailedStarts.StartError] instead.
func (a *FailedStarts) Of(n ids.Node) string { return a.StartError(n) }

// Causes is the former name of [FailedStarts.ReplaceSymptomsWithCause].
//
// Deprecated: Use [FailedStarts.ReplaceSymptomsWithCause] instead.
func (a *FailedStarts) Causes(text string, action string) (string, string) {
	return a.ReplaceSymptomsWithCause(text, action)
}

// Return is the former name of [Recovery].
//
// Deprecated: Use [Recovery] instead.
type Return = Recovery

// Returns is the former name of [Status.Recoveries].
//
// Deprecated: Use [Status.Recoveries] instead.
func (r *Status) Returns(after uint64) ([]Recovery, uint64) { return r.Recoveries(after) }

// Lately is the former name of [Status.RecentIncidents].
//
// Deprecated: Use [Status.RecentIncidents] instead.
func (r *Status) Lately() []control.Happening { return r.RecentIncidents() }

// FitsDeclared is the former name of [CheckWatchdogTimeouts].
//
// Deprecated: Use [CheckWatchdogTimeouts] instead.
func FitsDeclared(c state.Config, s state.State) error { return CheckWatchdogTimeouts(c, s) }

// RunForecast is the former name of [RunForecastExclusively].
//
// Deprecated: Use [RunForecastExclusively] instead.
func RunForecast(ctx context.Context, work func(proceed func() bool)) error {
	return RunForecastExclusively(ctx, work)
}

// Explain is the former name of [Leaderless.AddCauseToExplanation].
//
// Deprecated: Use [Leaderless.AddCauseToExplanation] instead.
func (l *Leaderless) Explain(leader ids.Node, e control.Explanation) control.Explanation {
	return l.AddCauseToExplanation(leader, e)
}

// ReplaceSymptomsWithCause replaces, in text, the symptoms that other nodes observe of a failed start with the error
// that the affected node reported. It returns the new text and the matching action, or its arguments if nothing
// was replaced.
//
// Deprecated: The troubles in the status already have that error as their cause.
func (a *FailedStarts) ReplaceSymptomsWithCause(text, action string) (string, string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for n, x := range a.byNode {
		reported := reason.New(reason.DaemonFails, "node", string(n), "why", x.why)
		for _, symptom := range failedStartSymptoms {
			if s := reason.New(symptom, "node", string(n)).Brief(string(n)); strings.Contains(text, s) {
				text, action = strings.ReplaceAll(text, s, reported.Text()), reported.Advice()
			}
		}
	}
	return text, action
}
