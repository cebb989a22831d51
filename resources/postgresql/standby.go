package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const (
	// primaryInfoInterval is how often a streaming standby requests the primary's settings.
	primaryInfoInterval = 5 * time.Second
	// startRetryDelay is the delay after a failed start of the server. stalledRecoveryAfter is how long a
	// server may be idle without accepting connections before it is assumed to have replayed all its WAL.
	startRetryDelay      = 5 * time.Second
	stalledRecoveryAfter = 5 * time.Second
	// noWALTimeout is how long a standby may receive nothing from a reachable primary before it is
	// reinitialized.
	noWALTimeout = 15 * time.Second
	// replayPollDelay is the delay between two polls of a standby that is replaying its local WAL. It is short
	// because commits may be waiting for that standby.
	replayPollDelay = 50 * time.Millisecond
)

// standbyState is the state that a standby keeps across calls of Tend.
type standbyState struct {
	infoTask        *task[*primaryInfo]
	infoRequestedAt time.Time
	info            *primaryInfo // the primary's latest response
	infoErr         error        // why the latest request failed
	history         *historyCheck

	startedAt        time.Time // zero once the server has responded after its start
	startErr         error
	lacksWAL         bool      // the result of lacksCheckpointWAL after the last failed start
	lastBusyAt       time.Time // when the unresponsive server was last seen busy
	lastProgressAt   time.Time // when there was last a reason to expect WAL
	hadInvalidConfig bool
	// refusedSettings holds the last inherited settings that this node's PostgreSQL has rejected.
	refusedSettings rejection
	lastReplayed    int64

	resync         *task[string] // Its result is the directory in which old data is kept.
	resyncOrdered  bool          // an operator has requested it
	resyncEpoch    ids.Epoch
	resyncReason   string
	resyncProgress *atomic.Pointer[string]
	resyncErr      error
	resyncEndedAt  time.Time
	rewound        bool // a rewind was tried, and the standby has not streamed since
	reinitialized  bool // reinitialized after a failed start, and has not responded since

	// primaryExitErr records why the primary was found to have exited. Monitor needs it because the server may
	// be running again by then, as a standby.
	primaryExitErr error
}

// pollPrimaryInfo returns the owner's latest primaryInfo, or nil, and whether it has arrived since the last
// call. It sends requests in the background and never blocks, because the owner may be dead.
func (d *Database) pollPrimaryInfo(v resources.View, streaming bool) (o *primaryInfo, fresh bool) {
	if d.infoTask != nil && d.infoTask.isDone() {
		if err := d.infoTask.err; err != nil && d.infoErr == nil {
			d.node.Log.Warn("the standby failed to query the primary", "code", reason.ReplicaActionFailed, "resource", d.id, "err", err)
		}
		d.info, d.infoErr, d.infoTask, fresh = d.infoTask.value, d.infoTask.err, nil, true
	}
	if d.info != nil && d.info.Epoch != v.Epoch {
		d.info = nil
	}
	owner, every := v.Node(v.Owner), defaultInterval
	if !owner.Up || !owner.Copy.Primary {
		d.infoErr = nil
	}
	if streaming && d.info != nil {
		every = primaryInfoInterval
	}
	if d.infoTask == nil && v.Owner != v.Self && owner.Up && owner.Copy.Primary && time.Since(d.infoRequestedAt) >= every*4/5 {
		d.infoRequestedAt = time.Now()
		d.infoTask = startTask(d.cluster, func(ctx context.Context) (*primaryInfo, error) {
			return fetchPrimaryInfo(ctx, d.cluster, v, !streaming)
		})
	}
	return d.info, fresh && d.info != nil
}

// tendStandby keeps a standby running. The standby receives WAL only from a promoted owner whose history it has
// been verified to share.
func (d *Database) tendStandby(ctx context.Context, v resources.View, st serverStatus) resources.ReplicaStatus {
	if v.Passive {
		if !st.isResponsive() {
			return busyStatus("the server is not running, and picket may not start it")
		}
		return resources.ReplicaStatus{Is: state.CopyReady, Score: st.received}
	}
	o, fresh := d.pollPrimaryInfo(v, st.streaming)
	if o != nil {
		if err := d.applyPrimaryInfo(v, o); err != nil {
			return failedStatus(err)
		}
		if o.System != d.rec.System {
			return d.tendLostReplica(ctx, v, d.dataDir+" contains a different database")
		}
	}
	if err := d.configureStandby(v, o); err != nil {
		return failedStatus(err)
	}
	if st.isResponsive() {
		d.startedAt = time.Time{} // A restart that follows is not the retry of a failed start.
	}
	moved := d.rec.DataDir != "" && d.rec.DataDir != d.dataDir
	// A running server does not notice that a missing locale has been installed.
	retry := st.refusal != nil && time.Since(d.startedAt) > 2*startRetryDelay
	if !st.isRunning() || moved || retry || st.isResponsive() && d.needsRestart(ctx, v, st, fresh) {
		if d.rec.Promoted && v.Owner == v.Self {
			d.primaryExitErr = cmp.Or(d.primaryExitErr, d.notRunningError())
		}
		if st = d.restartStandby(ctx); !st.isRunning() && d.rewound {
			return d.startResync(v, o, "the server does not start after pg_rewind", 0)
		}
	}
	if st.isResponsive() {
		d.startedAt, d.startErr, d.reinitialized, d.lacksWAL = time.Time{}, nil, false, false
	} else if d.lastBusyAt.IsZero() || isRecoveryBusy(d.processes()) {
		d.lastBusyAt = time.Now()
	}
	// A standby accepts no connections while it lacks WAL that only a primary can supply.
	recoveryStalled := st.server == serverUnresponsive && time.Since(d.lastBusyAt) > stalledRecoveryAfter
	switch {
	case st.refusal != nil:
		d.startErr = nil
		return failedStatus(st.refusal)
	case !st.isResponsive() && !recoveryStalled && d.startErr != nil:
		return d.handleStandbyStartFailure(v, o)
	case !st.isResponsive() && !recoveryStalled:
		return busyStatus("the standby is replaying WAL")
	case st.hasSlots && v.Owner != v.Self:
		_, _ = d.reconcileSlots(ctx, nil) // Slots left from a time as the primary are unused, and would retain WAL.
	}
	if o != nil && d.rec.Epoch != v.Epoch {
		d.endReplayConflicts(ctx, st)
	}
	c := d.streamOrResyncStandby(v, o, st, recoveryStalled)
	c.Score = cmp.Or(st.received, d.control.minRecoveryEnd)
	if c.Score != 0 {
		newest, ends := d.readTimelineHistory()
		// The first timeline of a database has no epoch.
		c.Position = state.Position{Epoch: d.rec.Made[timelineAt(c.Score, newest, ends)], Offset: c.Score}
	}
	return c
}

// handleStandbyStartFailure handles a standby that does not start. A standby that lacks the WAL of its own checkpoint
// can never start, so it is reinitialized, once. For any other cause, such as a wrong setting, a
// reinitialization could take hours and would fix nothing.
func (d *Database) handleStandbyStartFailure(v resources.View, o *primaryInfo) resources.ReplicaStatus {
	switch problem := d.dataDirProblem(); {
	case problem != "":
		return failedStatus(errors.New(problem))
	case o == nil || o.host == "" || v.Node(v.Self).Complete:
		return failedStatus(d.startErr)
	case d.lacksWAL && !d.reinitialized:
		c := d.startResync(v, o, "the server does not start because the WAL of its last checkpoint is missing or damaged", 0)
		d.reinitialized = d.resync != nil
		return c
	}
	return failedStatus(fmt.Errorf("%w; if the data files are damaged, run: %s", d.startErr, reinitAdvice(v)))
}

// applyPrimaryInfo saves the password and settings that a standby needs from its primary. It fails if the two
// use different ports, unless this node is in the in-sync set or the primary changes to the same port at its next restart.
func (d *Database) applyPrimaryInfo(v resources.View, o *primaryInfo) error {
	if port := cmp.Or(d.localSettings["port"], o.Settings["port"], "5432"); o.Port != port && o.NextPort != port && !v.Node(v.Self).Complete {
		return fmt.Errorf("the standby uses port %s, but the primary uses port %s: set port = %[2]s in %s",
			port, o.Port, cmp.Or(d.files.last("port").file, d.configDir+"/postgresql.conf"))
	}
	d.dropUnusableSettings(o.Settings)
	return errors.Join(d.writePassword(o.Password), d.updateRecord(func(r *replicaRecord) {
		if r.Settings = o.Settings; r.Epoch == o.Epoch {
			r.Made = o.Made
		}
	}))
}

// configureStandby writes the configuration of a standby. It makes commits wait for all other nodes, so that no
// commit is acknowledged without them just after a promotion.
func (d *Database) configureStandby(v resources.View, o *primaryInfo) error {
	var r roleConfig
	for _, p := range otherNodes(v) {
		r.syncStandbys = append(r.syncStandbys, p.Name)
	}
	if d.rec.Promoted { // The server may be a primary that is shutting down.
		r.slotStandbys = r.syncStandbys
	}
	if o != nil {
		r.primaryRules = o.Rules
	}
	switch {
	case v.Owner == "" || v.Owner == v.Self || d.rec.Epoch != v.Epoch:
	case o != nil && o.host != "":
		r.upstream = o.connString(d.picketDir, standbyOptions, "application_name="+string(v.Self))
	default:
		text, _ := readFileIn(d.picketDir, confFile)
		r.upstream = settings{}.addFromText(text)["primary_conninfo"]
	}
	signalErr := d.createStandbySignal()
	configureErr := d.configure(v, r) // The former upstream must be replaced even if the file cannot be created.
	return cmp.Or(signalErr, configureErr)
}

// restartStandby starts or restarts the standby, and waits up to a second for it to respond. After a failed
// start, it does nothing until startRetryDelay has passed.
func (d *Database) restartStandby(ctx context.Context) serverStatus {
	if !d.startedAt.IsZero() {
		if d.startErr = cmp.Or(d.startErr, d.notRunningError()); time.Since(d.startedAt) < startRetryDelay {
			return serverStatus{}
		}
		d.lacksWAL = d.lacksCheckpointWAL(ctx)
	}
	d.disconnect()
	d.startedAt = time.Now()
	if err := d.startServer(ctx); err != nil {
		d.startErr = err
		return serverStatus{}
	}
	_ = d.updateRecord(func(r *replicaRecord) { r.Promoted = false }) // If this fails, a standby is at worst stopped once more.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	st, err := d.awaitStatus(ctx, serverStatus.isResponsive)
	if d.lastBusyAt = time.Now(); !st.isRunning() {
		d.startErr = err
	}
	return st
}

// streamOrResyncStandby lets the standby stream from the owner once their histories are known to match. It starts a
// resync if the standby cannot follow.
func (d *Database) streamOrResyncStandby(v resources.View, o *primaryInfo, st serverStatus, recoveryStalled bool) resources.ReplicaStatus {
	attached, complete := d.rec.Epoch == v.Epoch, v.Node(v.Self).Complete
	// A standby does not reconnect while its replay waits, or while it cannot load its configuration.
	invalidConfig := len(d.monitors.configuration.result.own.ConfigErrors) > 0
	if d.hadInvalidConfig && !invalidConfig {
		d.reloaded = false
	}
	d.hadInvalidConfig = invalidConfig
	hindered := st.paused || st.blocked || invalidConfig
	if !attached || hindered || o == nil || o.host == "" || o.Connected || st.replayed != d.lastReplayed || d.lastProgressAt.IsZero() {
		d.lastProgressAt, d.lastReplayed = time.Now(), st.replayed
	}
	switch {
	case v.Owner == "" || v.Owner == v.Self:
		return readyStatus()
	case attached && st.streaming:
		d.rewound = d.rewound && (o == nil || !o.Connected)
		return readyStatus()
	case attached && time.Since(d.lastProgressAt) > noWALTimeout:
		return d.startResync(v, o, "the primary no longer has the WAL that the standby needs", 0)
	case attached && st.paused && !complete:
		return busyStatus(warnReplayPaused)
	case attached || o == nil:
	case recoveryStalled:
		return d.startResync(v, o, whyAhead, 0)
	case st.paused && !complete: // The standby is attached only after it has replayed all its WAL.
		return busyStatus(warnReplayPaused)
	case !st.drained:
		time.AfterFunc(replayPollDelay, d.cluster.Wake)
	default:
		timeline, _ := d.readTimelineHistory()
		if why, ahead := o.divergence(d.rec, timeline, st.replayed); why != "" {
			return d.startResync(v, o, why, ahead)
		}
		differs, done := d.pollWALDivergence(v, st.replayed)
		if !done {
			break
		}
		if differs {
			return d.startResync(v, o, whyDiverged, 0)
		}
		if err := d.updateRecord(func(r *replicaRecord) { r.Epoch, r.Made = o.Epoch, o.Made }); err != nil {
			return failedStatus(err)
		}
		if err := d.configureStandby(v, o); err != nil {
			return failedStatus(err)
		}
	}
	if complete { // The standby has every write, and must stay promotable because its primary may be dead.
		return readyStatus()
	}
	return d.notStreamingStatus(o)
}

// notStreamingStatus returns the status of a replica that is outside the in-sync set and is not receiving WAL.
func (d *Database) notStreamingStatus(o *primaryInfo) resources.ReplicaStatus {
	if o == nil && d.infoErr != nil {
		return busyStatus("the primary does not respond to the standby: " + d.infoErr.Error())
	}
	if o == nil {
		return busyStatus("the standby is waiting for a primary")
	}
	return busyStatus(cmp.Or(o.unreachableReason, "the standby is connecting to the primary"))
}
