package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

// A recovery replays WAL into restored data while the group is stopped. The server is isolated from clients, standbys and
// the archive, so a recovery that fails or is abandoned affects nothing else. Only the acceptance of the loss in the Raft
// log makes its result the group's data (see needsInitialAdoption).

const (
	// RequestRecover takes RecoveryOptions, and returns a RecoveryPlan.
	RequestRecover = "recover"
	// RequestRecoveryStatus returns an OrderStatus.
	RequestRecoveryStatus = "recovery-status"

	// replayWatchInterval is the delay between two checks of a server that replays WAL from the archive.
	replayWatchInterval = 250 * time.Millisecond
)

// recoveryRunner carries out the recovery that an operator has ordered.
type recoveryRunner struct {
	*dbServer
	order order[RecoveryPlan]
	task  *task[string]
	// halted is set while the group is stopped.
	halted atomic.Bool
}

var errInterrupted = errors.New("it was interrupted, because the group was started, stopped, moved or made unmanaged")

func (d *Database) requestRecovery(ctx context.Context, r request) (any, error) {
	o, err := decodeJSON[RecoveryOptions]([]byte(r.args[0]))
	if err != nil {
		return nil, err
	}
	if err := checkOrderAllowed(r.view); err != nil {
		return nil, err
	}
	if err := r.disk.load(ctx); err != nil {
		return nil, err
	}
	plan, err := r.disk.planRecovery(r.view, o)
	switch running, status := d.recovery.order.get(); {
	case err != nil:
		return nil, err
	case status.Running && running.Target != plan.Target:
		return nil, fmt.Errorf("a recovery to %s is running; to cancel it, run on %s: %s", running.Target, r.view.Self, r.disk.stopAdvice())
	case status.Running:
		plan.Running = status.ID
	case o.ID == "":
	case r.view.Owner != "":
		return nil, errors.New("the group has not stopped")
	case d.recovery.order.place(o.ID, plan):
		d.cluster.Wake()
	}
	return plan, nil
}

func (d *Database) recoveryStatus(context.Context, request) (any, error) {
	_, status := d.recovery.order.get()
	status.Halted = d.recovery.halted.Load()
	return status, nil
}

// checkOrderAllowed fails if this node can neither recover nor reinitialize its replica on request.
func checkOrderAllowed(v resources.View) error {
	switch {
	case v.Passive:
		return errors.New("the group is unmanaged or has never been started, or the node is in maintenance mode")
	}
	return nil
}

// poll starts a requested recovery. It returns the replica's status and true while one is in progress.
func (r *recoveryRunner) poll(v resources.View) (resources.ReplicaStatus, bool) {
	plan, status := r.order.get()
	switch {
	case !status.Running:
		return resources.ReplicaStatus{}, false
	case v.Passive || v.Owner != "":
		r.cancel()
		return resources.ReplicaStatus{}, false
	case r.task == nil:
		worker := &dbServer{diskState: r.diskState, cluster: r.cluster}
		r.task = startTask(r.cluster, func(ctx context.Context) (string, error) {
			return worker.recoverData(ctx, v, plan, r.order.setProgress)
		})
	case r.task.isDone():
		r.order.finish(r.task.value, r.task.err)
		r.task = nil
		return resources.ReplicaStatus{}, false
	}
	c := busyStatus("the restored data is being recovered to " + plan.Target)
	if !v.Founded {
		c = failedStatus(errors.New(c.Why)) // See restoredStatus.
	}
	c.Progress, c.RefusesClients = status.Progress, true
	return c, true
}

func (r *recoveryRunner) cancel() {
	r.task.stop()
	r.task = nil
	r.order.finish("", errInterrupted)
}

// recoverData carries out a plan, leaves the server stopped, and describes where the recovery has ended.
func (d *dbServer) recoverData(ctx context.Context, v resources.View, plan RecoveryPlan, progress func(string)) (string, error) {
	if err := d.stopServer(ctx); err != nil {
		return "", err
	}
	if err := d.load(ctx); err != nil {
		return "", err
	}
	if plan.lines != "" {
		if err := d.prepareRecovery(ctx, v, plan); err != nil {
			return "", err
		}
		err := d.startServerWith(ctx, d.isolatedRecoverySettings())
		if err == nil {
			err = d.watchReplay(ctx, progress, func() bool { return !d.hasFile(recoverySignal) && d.isRunningPrimary() })
		}
		stopErr := d.stopAfterReplay(ctx, err)
		if errors.Is(err, meter.ErrStalled) {
			return "", errors.Join(fmt.Errorf("the replay %w; check restore_command and the archive, and to continue, run: %s", err, recoverAdvice(v)), stopErr)
		}
		if err := cmp.Or(err, stopErr); err != nil {
			return "", err
		}
	}
	timeline, _ := d.readTimelineHistory()
	list := slices.DeleteFunc(readAttribute[[]abandonedTimeline](d.cluster.View(), d.id, abandonedAttribute),
		func(a abandonedTimeline) bool { return a.Timeline == timeline-1 })
	list = append(list, abandonedTimeline{d.control.system, timeline - 1, time.Now().UTC().Format(time.DateTime + " UTC")})
	if err := writeAttribute(ctx, d.cluster, d.id, abandonedAttribute, list[max(0, len(list)-maxAbandoned):]); err != nil {
		return "", err
	}
	result := fmt.Sprintf("timeline %d begins", timeline)
	history, _ := readFileIn(d.walDir(), historyFileName(timeline))
	if f := strings.Split(strings.TrimSpace(history), "\t"); len(f) >= 3 {
		result += fmt.Sprintf(" at %s (%s)", f[len(f)-2], f[len(f)-1])
	}
	d.tell(reason.DatabaseRecovered, "what", result)
	return result, nil
}

// prepareRecovery writes the plan into the data directory, so that an interrupted recovery continues to the same target.
func (d *dbServer) prepareRecovery(ctx context.Context, v resources.View, plan RecoveryPlan) error {
	d.applyDeclared(ctx, v, serverStatus{})
	set, w := d.managedSettings(v, roleConfig{}), configWriter{dbServer: d}
	w.writeManagedSettings(set)
	w.includeManagedSettings(set)
	if w.err != nil || !w.ok(appendFileIn(d.dataDir, autoConfFile, "\n"+plan.lines)) ||
		!w.write(d.dataDir, recoverySignal, "", 0o600) || !w.write(d.dataDir, stampFile, recoveryStamp+plan.Target, 0o600) {
		return w.err
	}
	// Base backups contain standby.signal, with which the server would wait at the end of the archive forever.
	if err := removeIfPresent(d.dataDir, "standby.signal"); err != nil {
		return err
	}
	return removeIfPresent(d.picketDir, unfinishedFile)
}

func removeIfPresent(dir, name string) error {
	if !exists(filepath.Join(dir, name)) {
		return nil
	}
	return removeFileIn(dir, name)
}

// isolatedRecoverySettings returns the command-line settings of a recovery. With an empty archive_command, the files of
// the new timeline wait until the server runs as the group's primary.
func (s *diskState) isolatedRecoverySettings() settings {
	set := settings{
		"listen_addresses": "", "hot_standby": "off", "recovery_target_action": "promote",
		"archive_command": "", "archive_cleanup_command": "", "max_logical_replication_workers": "0",
		"recovery_min_apply_delay": "0", // A delay would look like a stall.
	}
	if s.has(archiveLibrary) {
		set["archive_library"] = ""
	}
	if s.localSettings["archive_mode"] == "always" { // It would archive the fetched files again.
		set["archive_mode"] = "on"
	}
	maps.Copy(set, s.limitOptions(s.standbyLimits()))
	return set
}

// watchReplay reports the progress of the server's replay until done returns true. It fails if the server exits, and
// with meter.ErrStalled if the replay makes no progress.
func (s *diskState) watchReplay(ctx context.Context, progress func(string), done func() bool) error {
	poll := func(ctx context.Context) error { return s.pollReplay(ctx, progress, done) }
	return meter.RunUntilStalled(ctx, restoreStallLimit, poll, s.serverProgress(), fileProgress(s.walDir()))
}

// stopAfterReplay stops the server after watchReplay has returned replayErr. Whatever has stalled a replay may also block the stop.
func (s *diskState) stopAfterReplay(ctx context.Context, replayErr error) error {
	cancel := func() {}
	switch {
	case ctx.Err() != nil: // An interrupted start must still be ended, within the time for which task.stop waits.
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), idleTimeout/2)
	case errors.Is(replayErr, meter.ErrStalled):
		ctx, cancel = context.WithTimeout(ctx, stalledStopTimeout)
	}
	defer cancel()
	return s.stopServer(ctx)
}

func (s *diskState) pollReplay(ctx context.Context, progress func(string), done func() bool) error {
	for {
		_ = s.refreshControlData(ctx) // The next round tries again.
		if done() {
			return nil
		}
		if list, err := s.scanProcesses("/proc"); err == nil && len(list) == 0 {
			return s.notRunningError()
		}
		progress("WAL replayed up to " + formatLSN(max(s.control.minRecoveryEnd, s.control.checkpoint)))
		if !bounded.Sleep(ctx, replayWatchInterval) {
			return ctx.Err()
		}
	}
}

// readAttribute returns a value that writeAttribute has stored, or the zero value.
func readAttribute[T any](v resources.View, id ids.Resource, name string) (zero T) {
	for _, a := range v.Attributes {
		if a.Node == "" && a.Name == string(id)+"/"+name {
			if value, err := decodeJSON[T]([]byte(a.Value)); err == nil {
				return value
			}
		}
	}
	return zero
}

// writeAttribute stores a small value in the Raft log, for all replicas of a resource. An unchanged value causes no entry.
func writeAttribute(ctx context.Context, c resources.Cluster, id ids.Resource, name string, value any) error {
	b, err := json.Marshal(value)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	return c.SetAttribute(ctx, "", string(id)+"/"+name, true, new(string(b)))
}
