package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const (
	// primaryInfoInterval is how often a standby that streams asks for the primary's settings.
	primaryInfoInterval = 5 * time.Second
	// startRetryDelay is the pause after a server did not start, and stalledRecoveryAfter how long one may sleep without taking connections
	// before it is held to have replayed all.
	startRetryDelay      = 5 * time.Second
	stalledRecoveryAfter = 5 * time.Second
	// noWALTimeout is how long a standby may get nothing from a primary that it reaches before it is copied anew.
	noWALTimeout = 15 * time.Second
	// replayPollDelay is the pause between two looks at a standby that commits may be waiting for.
	replayPollDelay = 50 * time.Millisecond
)

// standbyState is what a standby keeps from one look to the next.
type standbyState struct {
	infoTask        *task[*primaryInfo]
	infoRequestedAt time.Time
	info            *primaryInfo // the newest answer
	infoErr         error        // why there is none, if the primary was asked
	history         *historyCheck

	startedAt      time.Time // of a server that has not answered since
	startErr       error
	lastBusyAt     time.Time // when that was last seen at work
	lastProgressAt time.Time // when there was last a reason to hope for WAL
	lastReplayed   int64

	resync         *task[struct{}]
	resyncEpoch    ids.Epoch
	resyncReason   string
	resyncProgress *atomic.Pointer[string]
	resyncErr      error
	resyncEndedAt  time.Time
	rewound        bool // and has not streamed since
	reinitialized  bool // since it did not start, and it has not answered since

	// primaryExitErr is why the primary was found gone, for the monitor: by then it may run again, as a standby.
	primaryExitErr error
}

// pollPrimaryInfo returns the newest offer of the owner, or nil, and whether it is new. It never waits: the owner may be dead.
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

// tendStandby keeps a standby running. It gets WAL only from a promoted owner whose history it was found to share.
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
	if !st.isRunning() || (st.isResponsive() && fresh && d.needsRestart(ctx)) {
		if d.rec.Promoted && v.Owner == v.Self {
			d.primaryExitErr = cmp.Or(d.primaryExitErr, d.exitError())
		}
		if st = d.restartStandby(ctx); !st.isRunning() && d.rewound {
			return d.startResync(v, o, "the server does not start after pg_rewind", 0)
		}
	}
	if st.isResponsive() {
		d.startedAt, d.startErr, d.reinitialized = time.Time{}, nil, false
	} else if d.lastBusyAt.IsZero() || anyBusy(d.processes()) {
		d.lastBusyAt = time.Now()
	}
	// A standby takes no connections while it lacks WAL that only a primary can give.
	recoveryStalled := st.server == serverUnresponsive && time.Since(d.lastBusyAt) > stalledRecoveryAfter
	switch {
	case !st.isResponsive() && !recoveryStalled && d.startErr != nil:
		return d.handleStartFailure(v, o)
	case !st.isResponsive() && !recoveryStalled:
		return busyStatus("the standby is replaying WAL")
	case st.hasSlots && v.Owner != v.Self:
		_, _ = d.reconcileSlots(ctx, nil) // nobody uses them, and they would hold WAL
	}
	c := d.attachStandby(v, o, st, recoveryStalled)
	c.Score = cmp.Or(st.received, d.control.minRecoveryEnd)
	if c.Score != 0 {
		newest, ends := d.readTimelineHistory()
		// The first timeline of a database has no epoch.
		c.Position = state.Position{Epoch: d.rec.Made[timelineAt(c.Score, newest, ends)], Offset: c.Score}
	}
	return c
}

// handleStartFailure is a standby that does not start. One that lacks the WAL of its own checkpoint never will, and is copied
// anew, once. For any other cause, such as a wrong setting, a copy would cost hours and mend nothing.
func (d *Database) handleStartFailure(v resources.View, o *primaryInfo) resources.ReplicaStatus {
	switch {
	case o == nil || o.host == "" || v.Node(v.Self).Complete:
		return failedStatus(d.startErr)
	case strings.Contains(d.startErr.Error(), "checkpoint record") && !d.reinitialized:
		c := d.startResync(v, o, "the server does not start because the WAL of its last checkpoint is missing or damaged", 0)
		d.reinitialized = d.resync != nil
		return c
	}
	return failedStatus(fmt.Errorf("%w; if the data files are damaged, picket reinitializes the replica after you run: mv %s %[2]s.old",
		d.startErr, d.dataDir))
}

// applyPrimaryInfo takes over what a standby needs of its primary.
func (d *Database) applyPrimaryInfo(v resources.View, o *primaryInfo) error {
	if o.Port != d.port() && !v.Node(v.Self).Complete {
		return fmt.Errorf("the standby uses port %s, but the primary uses port %s: run 'pg_conftool %d %s set port %[2]s'",
			d.port(), o.Port, d.Version, d.Name)
	}
	return errors.Join(d.writePassword(o.Password), d.updateRecord(func(r *replicaRecord) {
		if r.Settings = o.Settings; r.Epoch == o.Epoch {
			r.Made = o.Made
		}
	}))
}

// configureStandby writes the files of a standby. Its commits are set to wait for everybody, so that none is let through
// right after a promotion.
func (d *Database) configureStandby(v resources.View, o *primaryInfo) error {
	var r roleConfig
	for _, p := range otherNodes(v) {
		r.syncStandbys = append(r.syncStandbys, p.Name)
	}
	if o != nil {
		r.primaryRules = o.Rules
	}
	switch {
	case v.Owner == "" || v.Owner == v.Self || d.rec.Epoch != v.Epoch:
	case o != nil && o.host != "":
		r.upstream = o.connString(d.configDir, standbyOptions, "application_name="+string(v.Self))
	default:
		text, _ := readFileIn(d.configDir, confFile)
		r.upstream = settings{}.parse(text)["primary_conninfo"]
	}
	return cmp.Or(d.markStandby(), d.configure(v, r))
}

// needsRestart reports whether a setting that a standby needs waits for one.
func (d *Database) needsRestart(ctx context.Context) bool {
	rows, _ := d.query(ctx, "select name from pg_settings where pending_restart")
	for _, r := range rows {
		if _, is := limitDefaults[r[0]]; is || r[0] == "listen_addresses" || r[0] == "port" {
			return true
		}
	}
	return false
}

// restartStandby starts the standby, and waits a moment for it.
func (d *Database) restartStandby(ctx context.Context) serverStatus {
	if !d.startedAt.IsZero() {
		if d.startErr = cmp.Or(d.startErr, d.exitError()); time.Since(d.startedAt) < startRetryDelay {
			return serverStatus{}
		}
	}
	d.disconnect()
	d.startedAt = time.Now()
	if err := d.startServer(ctx); err != nil {
		d.startErr = err
		return serverStatus{}
	}
	_ = d.updateRecord(func(r *replicaRecord) { r.Promoted = false }) // at worst a standby is stopped once more
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	st, err := d.awaitStatus(ctx, serverStatus.isResponsive)
	if d.lastBusyAt = time.Now(); !st.isRunning() {
		d.startErr = err
	}
	return st
}

// attachStandby lets a standby stream from the owner, or has it mended.
func (d *Database) attachStandby(v resources.View, o *primaryInfo, st serverStatus, recoveryStalled bool) resources.ReplicaStatus {
	attached, complete := d.rec.Epoch == v.Epoch, v.Node(v.Self).Complete
	if !attached || o == nil || o.host == "" || o.Connected || st.replayed != d.lastReplayed || d.lastProgressAt.IsZero() {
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
	case attached || o == nil:
	case recoveryStalled:
		return d.startResync(v, o, whyAhead, 0)
	case st.paused && !complete: // it is attached only once it has replayed all
		return busyStatus(warnReplayPaused)
	case !st.drained:
		time.AfterFunc(replayPollDelay, d.cluster.Wake)
	default:
		timeline, _ := d.readTimelineHistory()
		if why, ahead := o.divergence(d.rec, timeline, st.replayed); why != "" {
			return d.startResync(v, o, why, ahead)
		}
		differs, done := d.compareHistory(v, st.replayed)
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
	if complete { // it has every write, and its primary may be dead
		return readyStatus()
	}
	return d.notStreamingStatus(o)
}

// notStreamingStatus is a copy outside of the set that gets no WAL.
func (d *Database) notStreamingStatus(o *primaryInfo) resources.ReplicaStatus {
	if o == nil && d.infoErr != nil {
		return busyStatus("the primary does not respond to the standby: " + d.infoErr.Error())
	}
	if o == nil {
		return busyStatus("the standby is waiting for a primary")
	}
	return busyStatus(cmp.Or(o.unreachableReason, "the standby is connecting to the primary"))
}
