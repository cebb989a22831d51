package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const (
	// replayPollDelay is the delay between two polls of a standby that is replaying its local WAL. It is short
	// because commits may be waiting for that standby.
	replayPollDelay = 50 * time.Millisecond
)

// standby looks after the server while that is not the primary. It collects facts and performs actions, and leaves the
// decisions to its standbyMachine.
type standby struct {
	*dbServer
	monitors *monitors
	machine  standbyMachine
	link     primaryLink
	history  *historyCheck
	resync   *runningResync
	creation *task[struct{}] // never canceled; see createPostgresCluster
	async    asyncTracker
	// receivingAt is when an asynchronous replica was last found to be supplied with WAL.
	receivingAt time.Time

	hadInvalidConfig bool
	// refusedSettings holds the last inherited settings that this node's PostgreSQL has rejected.
	refusedSettings rejection
	// primaryExitErr records why the primary was found to have exited. Monitor needs it because the server may
	// be running again by then, as a standby.
	primaryExitErr error

	// The following fields are shared with Answer. snapshot is a copy of the diskState at the last Tend.
	snapshot    atomic.Pointer[diskState]
	reinitOrder order[ReinitOptions]
	// restartInEpoch is the epoch in which an operator has requested a restart, or 0.
	restartInEpoch atomic.Uint64
}

// reset stops the background work, and forgets everything that has been observed.
func (sb *standby) reset() {
	sb.link.request.stop()
	if sb.resync != nil {
		sb.resync.stop()
	}
	sb.reinitOrder.finish("", errInterrupted)
	if sb.history != nil {
		sb.history.stop()
	}
	sb.machine, sb.link, sb.history, sb.resync = standbyMachine{}, primaryLink{}, nil, nil
	sb.receivingAt = time.Time{}
	sb.hadInvalidConfig, sb.refusedSettings, sb.primaryExitErr, sb.startFailed = false, rejection{}, nil, false
}

// facts returns the facts that every decision needs.
func (sb *standby) facts(v resources.View) standbyFacts {
	return standbyFacts{view: v, primary: sb.link.info, primaryErr: sb.link.err, record: sb.rec}
}

// advance performs the machine's decisions, and adds their outcomes to f, until one of them yields the replica's status.
func (sb *standby) advance(ctx context.Context, f *standbyFacts) resources.ReplicaStatus {
	for {
		var next decision
		sb.machine, next = sb.machine.decide(*f, time.Now())
		sb.startFailed = sb.machine.lastStart.err != nil
		if err := sb.perform(ctx, next, f); err != nil {
			return failedStatus(err)
		}
		if next.isFinal() {
			return next.status
		}
	}
}

func (sb *standby) perform(ctx context.Context, next decision, f *standbyFacts) error {
	v, o := f.view, f.primary
	switch next.action {
	case actNone:
	case actStart:
		return sb.performStart(ctx, next.isRetry, f)
	case actPollSoon:
		time.AfterFunc(replayPollDelay, sb.cluster.Wake)
	case actCompareWAL:
		f.comparison = sb.pollWALDivergence(v, f.server.replayed)
	case actAttach:
		if err := sb.updateRecord(func(r *replicaRecord) { r.Epoch, r.Made = o.Epoch, o.Made }); err != nil {
			return err
		}
		return sb.configureStandby(v, o)
	case actCreateCluster:
		if err := sb.createPostgresCluster(ctx, o.Port); err != nil {
			return err
		}
		if sb.dataDir == "" {
			return fmt.Errorf("the new cluster in %s has no data directory", sb.configDir)
		}
		sb.cluster.Wake()
	case actInherit:
		f.hasInherited = true
		return sb.applyPrimaryInfo(v, o)
	case actAdopt:
		return sb.updateRecord(func(r *replicaRecord) { r.System = o.System })
	case actTrimWAL:
		defer sb.cluster.Wake()
		return sb.trimWAL(ctx, f.timeline, o.Ends[f.timeline])
	case actResync:
		sb.launchResync(v, o, next.resync)
	}
	return nil
}

// performStart performs actStart, unless maintenance mode begins while a failed server is being stopped.
func (sb *standby) performStart(ctx context.Context, isRetry bool, f *standbyFacts) error {
	if sb.rec.Promoted && f.view.Owner == f.view.Self {
		sb.primaryExitErr = cmp.Or(sb.primaryExitErr, sb.notRunningError())
	}
	lacksWAL := isRetry && sb.lacksCheckpointWAL(ctx)
	var st serverStatus
	var err error
	if !f.server.isResponsive() { // The restart of a working standby is always completed, because commits may be waiting for it.
		sb.disconnect()
		err = sb.stopServer(ctx)
		if sb.cluster.View().Passive { // An administrator may be replacing the data by now.
			f.view.Passive, f.server, sb.machine.lastStart.at = true, st, time.Time{}
			return err
		}
	}
	if err == nil {
		st, err = sb.restart(ctx)
	}
	sb.observeServer(f, st)
	if errors.Is(ctx.Err(), context.Canceled) {
		// A demotion has interrupted the start, which does not count as an attempt.
		err, sb.machine.lastStart.at = nil, time.Time{}
	}
	f.started = &startOutcome{err: err, lacksWAL: lacksWAL}
	return nil
}

// observeServer adds the facts about the server to f.
func (sb *standby) observeServer(f *standbyFacts, st serverStatus) {
	f.server, f.reached, f.untried = st, sb.reachedPosition(st), sb.untriedSettings(f.view)
	f.timeline, _ = sb.readTimelineHistory()
	if !st.isResponsive() {
		f.isRecoveryBusy, f.exitErr, f.dataDirProblem = isRecoveryBusy(sb.processes()), sb.notRunningError(), sb.dataDirProblem()
	}
}

// tendStandby keeps a standby running. The standby receives WAL only from a promoted owner whose history it has
// been verified to share.
func (sb *standby) tendStandby(ctx context.Context, v resources.View, st serverStatus) resources.ReplicaStatus {
	if v.Passive {
		return sb.advance(ctx, &standbyFacts{view: v, server: st})
	}
	fresh := sb.link.poll(sb.dbServer, v, st.streaming && sb.hasCurrentTLSOptions())
	o := sb.link.info
	if o != nil {
		if err := sb.applyPrimaryInfo(v, o); err != nil {
			return failedStatus(err)
		}
		if o.System != sb.rec.System {
			return sb.tendLostReplica(ctx, v, sb.dataDir+" contains a different database")
		}
	}
	if err := sb.configureStandby(v, o); err != nil {
		return failedStatus(err)
	}
	sb.retainWALForAsyncNodes(ctx, v, st, fresh)
	if o != nil && sb.rec.Epoch != v.Epoch && !isAsync(v.Node(v.Self)) {
		sb.endReplayConflicts(ctx, st)
	}
	f := sb.facts(v)
	sb.observeServer(&f, st)
	moved := sb.rec.DataDir != "" && sb.rec.DataDir != sb.dataDir
	f.needsRestart = moved || st.isResponsive() && sb.needsRestart(ctx, v, st, fresh)
	f.lacksWALSpace = sb.walVolume().lacksRoomFor(sb.control.segmentSize)
	f.hasInvalidConfig = len(sb.monitors.configuration.result.own.ConfigErrors) > 0
	if sb.hadInvalidConfig && !f.hasInvalidConfig {
		sb.reloaded = false // The server has ignored every reload in the meantime.
	}
	sb.hadInvalidConfig = f.hasInvalidConfig

	c := sb.advance(ctx, &f)
	if f.server.isRunning() && sb.machine.phase != phaseStarting && sb.machine.phase != phaseStartFailed {
		c.Score = cmp.Or(f.server.received, sb.control.minRecoveryEnd)
		c.Position = sb.positionAt(c.Score)
	}
	return c
}

// positionAt returns the end of data whose WAL ends at offset, which is 0 if that is unknown.
func (s *diskState) positionAt(offset int64) state.Position {
	if offset == 0 {
		return state.Position{}
	}
	newest, ends := s.readTimelineHistory()
	return state.Position{Epoch: s.rec.Made[timelineAt(offset, newest, ends)], Offset: offset} // The first timeline has no epoch.
}

// tendLostReplica is the part of Tend that handles a data directory that does not contain the expected replica,
// for the reason why. It reinitializes the replica when that is safe.
func (sb *standby) tendLostReplica(ctx context.Context, v resources.View, why string) resources.ReplicaStatus {
	sb.async = asyncTracker{}
	lost := &lostData{why: why, dir: sb.dataDir, system: sb.control.system, isUnfinished: sb.hasUnfinishedResync()}
	if evidence := sb.restoreEvidence(); evidence != "" {
		lost.restored = new(sb.restoredStatus(v, evidence))
	} else if !v.Passive && !v.Node(v.Self).Complete {
		sb.link.poll(sb.dbServer, v, false)
		lost.hasUserData = !sb.hasNoUserData()
		lost.isStandby = sb.hasFile("standby.signal") && !sb.isRunningPrimary()
		lost.isForeign = sb.link.info != nil && sb.hasForeignData(sb.link.info)
	}
	f := sb.facts(v)
	f.lost = lost
	return sb.advance(ctx, &f)
}

// applyPrimaryInfo saves the password and settings that a standby needs from its primary. It fails if the two
// use different ports, unless this node is in the in-sync set or the primary changes to the same port at its next restart.
func (sb *standby) applyPrimaryInfo(v resources.View, o *primaryInfo) error {
	if port := cmp.Or(sb.localSettings["port"], o.Settings["port"], "5432"); o.Port != port && o.NextPort != port && !v.Node(v.Self).Complete {
		return fmt.Errorf("the standby uses port %s, but the primary uses port %s: set port = %[2]s in %s",
			port, o.Port, cmp.Or(sb.files.last("port").file, sb.configDir+"/postgresql.conf"))
	}
	sb.dropUnusableSettings(o.Settings)
	return errors.Join(sb.writePassword(o.Password), sb.updateRecord(func(r *replicaRecord) {
		if r.Settings = o.Settings; r.Epoch == o.Epoch {
			r.Made = o.Made
		}
	}))
}

// configureStandby writes the configuration of a standby. It makes commits wait for all synchronous nodes, so that no
// commit is acknowledged without them just after a promotion.
func (sb *standby) configureStandby(v resources.View, o *primaryInfo) error {
	var r roleConfig
	for _, p := range otherNodes(withoutAsyncNodes(v)) {
		r.syncStandbys = append(r.syncStandbys, p.Name)
	}
	if sb.rec.Promoted { // The server may be a primary that is shutting down.
		r.slotStandbys = r.syncStandbys
	}
	if o != nil {
		r.primaryRules = maps.Clone(o.Rules)
		if rules := o.Rules[hbaFile]; rules != nil && wildcardAddress.MatchString(sb.chosenAddresses()) {
			r.primaryRules[hbaFile] = narrowRules(rules, o.Networks)
		}
	}
	switch {
	case v.Owner == "" || v.Owner == v.Self || sb.rec.Epoch != v.Epoch:
	case o != nil && o.host != "":
		r.upstream = o.connString(sb.picketDir, standbyOptions, "application_name="+string(v.Self))
	default:
		r.upstream = sb.configuredUpstream()
	}
	signalErr := sb.createStandbySignal()
	configureErr := sb.configure(v, r) // The former upstream must be replaced even if the file cannot be created.
	return cmp.Or(signalErr, configureErr)
}

// configuredUpstream returns the primary_conninfo in confFile.
func (sb *standby) configuredUpstream() string {
	text, _ := readFileIn(sb.picketDir, confFile) // configure reports an error.
	return settings{}.addFromText(text)["primary_conninfo"]
}

// restart starts or restarts the server, and waits up to a second for it to respond. It fails if the server is not running then.
func (sb *standby) restart(ctx context.Context) (serverStatus, error) {
	sb.disconnect()
	if err := sb.startServer(ctx); err != nil {
		return serverStatus{}, err
	}
	_ = sb.updateRecord(func(r *replicaRecord) { r.Promoted = false }) // If this fails, a standby is at worst stopped once more.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	st, err := sb.awaitStatus(ctx, serverStatus.isResponsive)
	if st.isRunning() {
		return st, nil
	}
	return st, err
}

// needsRestart reports whether a responsive standby must be restarted now, and emits an event if so. Other changes wait for
// an operator, because a restart ends the standby's sessions and delays commits. checkSettings enables a costlier check.
func (sb *standby) needsRestart(ctx context.Context, v resources.View, st serverStatus, checkSettings bool) bool {
	var why string
	switch epoch := sb.restartInEpoch.Swap(0); {
	case epoch != 0 && epoch == uint64(v.Epoch):
		why = "an operator has requested it"
	case sb.hasInsufficientLimits(ctx, st):
		why = "the primary has raised max_connections or a similar limit"
	case v.Owner != "" && v.Owner != v.Self && sb.rec.Epoch != v.Epoch && !st.streaming && sb.mayHavePartialSegments():
		why = "it may have received only part of the first WAL segment of a timeline"
	case checkSettings && sb.hasUnsafeOptions(ctx):
		why = "it was started with options that can lose commits"
	case checkSettings:
		rows, _ := sb.query(ctx, "select min(name) from pg_settings where pending_restart and name in ('listen_addresses', 'port')")
		if len(rows) > 0 && rows[0][0] != "" {
			why = rows[0][0] + " has changed"
		}
	}
	if why != "" {
		sb.tell(reason.DatabaseStandbyRestart, "why", why)
	}
	return why != ""
}
