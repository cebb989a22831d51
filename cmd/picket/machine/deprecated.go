package machine

import (
	"context"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/resources/process"
)

// Walled is the former name of [ClientNetwork.SetHeartbeatBlockedNICs].
//
// Deprecated: Use [ClientNetwork.SetHeartbeatBlockedNICs] instead.
func (c *ClientNetwork) Walled(nics []string) { c.SetHeartbeatBlockedNICs(nics) }

// LinkBack is the former name of [FenceDevices.RecheckFailedDevices].
//
// Deprecated: Use [FenceDevices.RecheckFailedDevices] instead.
func (d *FenceDevices) LinkBack() { d.RecheckFailedDevices() }

// Alive is the former name of [LifeSigns.FindLifeSigns].
//
// Deprecated: Use [LifeSigns.FindLifeSigns] instead.
func (ls *LifeSigns) Alive(ctx context.Context, name ids.Node) string {
	return ls.FindLifeSigns(ctx, name)
}

// Outlived is the former name of [LifeSigns.FindKernelResponses].
//
// Deprecated: Use [LifeSigns.FindKernelResponses] instead.
func (ls *LifeSigns) Outlived(ctx context.Context, name ids.Node) string {
	return ls.FindKernelResponses(ctx, name)
}

// NIC is the former name of [Links.RecordNICEvent].
//
// Deprecated: Use [Links.RecordNICEvent] instead.
func (ls *Links) NIC(e linkmon.Event) { ls.RecordNICEvent(e) }

// Beat is the former name of [Links.RecordHeartbeat].
//
// Deprecated: Use [Links.RecordHeartbeat] instead.
func (ls *Links) Beat(now time.Duration, b heartbeat.Beat) { ls.RecordHeartbeat(now, b) }

// Clashes is the former name of [Links.WatchAddressConflicts].
//
// Deprecated: Use [Links.WatchAddressConflicts] instead.
func (ls *Links) Clashes(ctx context.Context, nic string) error {
	return ls.WatchAddressConflicts(ctx, nic)
}

// AddressTaken is the former name of [Links.ReportDuplicateAddress].
//
// Deprecated: Use [Links.ReportDuplicateAddress] instead.
func (ls *Links) AddressTaken(e linkmon.Event) { ls.ReportDuplicateAddress(e) }

// NoteChange is the former name of [Links.RecordChange].
//
// Deprecated: Use [Links.RecordChange] instead.
func (ls *Links) NoteChange(p heartbeat.Path) (bool, bool) { return ls.RecordChange(p) }

// FollowFrames is the former name of [Links.MonitorMTU].
//
// Deprecated: Use [Links.MonitorMTU] instead.
func (ls *Links) FollowFrames(ctx context.Context) error { return ls.MonitorMTU(ctx) }

// Keeper is the former name of [RunKeeperIfRequested].
//
// Deprecated: Use [RunKeeperIfRequested] instead.
func Keeper(args []string) (int, bool) { return RunKeeperIfRequested(args) }

// Program is the former name of [Resources.RunProgram].
//
// Deprecated: Use [Resources.RunProgram] instead.
func (r *Resources) Program(ctx context.Context, j process.Job) (process.Outcome, error) {
	return r.RunProgram(ctx, j)
}

// SchedulingOf is the former name of [ReadScheduling].
//
// Deprecated: Use [ReadScheduling] instead.
func SchedulingOf(pid int) (Scheduling, error) { return ReadScheduling(pid) }

// SecondCopies is the former name of [DuplicateDetector].
//
// Deprecated: Use [DuplicateDetector] instead.
type SecondCopies = DuplicateDetector

// Order is the former name of [WatchdogDrills.RequestDrill].
//
// Deprecated: Use [WatchdogDrills.RequestDrill] instead.
func (d *WatchdogDrills) Order(ctx context.Context, op control.Operation) (control.Answer, error) {
	return d.RequestDrill(ctx, op)
}

// DrilledAt is the former name of [WatchdogGuard.LastDrillTime].
//
// Deprecated: Use [WatchdogGuard.LastDrillTime] instead.
func (g *WatchdogGuard) DrilledAt() int64 { return g.LastDrillTime() }

// Local is the former name of [WatchdogGuard.LocalStatus].
//
// Deprecated: Use [WatchdogGuard.LocalStatus] instead.
func (g *WatchdogGuard) Local(s state.State) control.LocalWatchdog { return g.LocalStatus(s) }

// Changed is the former name of [ClientNetwork.NotifyConfigChanged].
//
// Deprecated: Use [ClientNetwork.NotifyConfigChanged] instead.
func (c *ClientNetwork) Changed() { c.NotifyConfigChanged() }

// Follow is the former name of [ClientNetwork.MonitorConnectivity].
//
// Deprecated: Use [ClientNetwork.MonitorConnectivity] instead.
func (c *ClientNetwork) Follow(ctx context.Context) error { return c.MonitorConnectivity(ctx) }

// Follow is the former name of [DuplicateDetector.RunChecks].
//
// Deprecated: Use [DuplicateDetector.RunChecks] instead.
func (d *DuplicateDetector) Follow(ctx context.Context) error { return d.RunChecks(ctx) }

// Reported is the former name of [DuplicateDetector.ActiveFindings].
//
// Deprecated: Use [DuplicateDetector.ActiveFindings] instead.
func (d *DuplicateDetector) Reported() []reason.Reason { return d.ActiveFindings() }

// Follow is the former name of [FenceDevices.RunHealthChecks].
//
// Deprecated: Use [FenceDevices.RunHealthChecks] instead.
func (d *FenceDevices) Follow(ctx context.Context) error { return d.RunHealthChecks(ctx) }

// Wait is the former name of [FenceDevices.WaitForSessionsClosed].
//
// Deprecated: Use [FenceDevices.WaitForSessionsClosed] instead.
func (d *FenceDevices) Wait() error { return d.WaitForSessionsClosed() }

// Follow is the former name of [Links.RunDiagnostics].
//
// Deprecated: Use [Links.RunDiagnostics] instead.
func (ls *Links) Follow(ctx context.Context) error { return ls.RunDiagnostics(ctx) }

// ForgetRemoved is the former name of [Resources.RunRemovedResourceCleanup].
//
// Deprecated: Use [Resources.RunRemovedResourceCleanup] instead.
func (r *Resources) ForgetRemoved(ctx context.Context) error { return r.RunRemovedResourceCleanup(ctx) }

// Examine is the former name of [WatchdogGuard.CheckUsable].
//
// Deprecated: Use [WatchdogGuard.CheckUsable] instead.
func (g *WatchdogGuard) Examine(c state.WatchdogConfig) error { return g.CheckUsable(c) }

// Changed is the former name of [WatchdogGuard.NotifyConfigChanged].
//
// Deprecated: Use [WatchdogGuard.NotifyConfigChanged] instead.
func (g *WatchdogGuard) Changed() { g.NotifyConfigChanged() }

// Follow is the former name of [WatchdogGuard.RunInspections].
//
// Deprecated: Use [WatchdogGuard.RunInspections] instead.
func (g *WatchdogGuard) Follow(ctx context.Context, f WatchdogFeeder) error {
	return g.RunInspections(ctx, f)
}
