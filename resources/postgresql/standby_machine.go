package postgresql

import (
	"cmp"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// This file and standby_repair.go make a standby's decisions. They are pure: standby.go collects the facts and performs the
// actions.

const (
	// startRetryDelay is the delay after a failed start of the server. stalledRecoveryAfter is how long a
	// server may be idle without accepting connections before it is assumed to have replayed all its WAL.
	startRetryDelay      = 5 * time.Second
	stalledRecoveryAfter = 5 * time.Second
	// noWALTimeout is how long a standby may receive nothing from a reachable primary before it is
	// reinitialized.
	noWALTimeout = 15 * time.Second
	// hungServerTimeout is how long a standby that is stalled or outside the in-sync set may have ceased to respond before it is restarted.
	hungServerTimeout = time.Minute
	// hangReportDelay is how long a standby must have ceased to respond before that is reported.
	hangReportDelay = 5 * time.Second
)

// standbyPhase says what a standby is doing. It normally passes from phaseStarting to phaseStreaming in the order below. A new
// primary takes it back to phaseReplaying, and the end of a resync to phaseUnknown.
type standbyPhase uint8

const (
	phaseUnknown    standbyPhase = iota // Nothing has been observed yet.
	phaseStarting                       // The server runs, but accepts no connections yet.
	phaseIdle                           // There is no primary to follow.
	phaseReplaying                      // The server replays its own WAL, so the end of its history is not known yet.
	phaseComparing                      // The end of its history is being compared with the primary's WAL.
	phaseConnecting                     // It is attached to the primary, but receives nothing.
	phaseStreaming                      // It receives WAL.

	phasePassive        // picket may only observe the server.
	phaseStartFailed    // The server does not start, or refuses every session.
	phaseLost           // The data directory does not contain the replica.
	phaseAwaitingResync // The data must be overwritten, which is not allowed or not possible yet.
	phaseRewinding      // A resyncJob is running, and tries pg_rewind first.
	phaseReinitializing // A resyncJob is replacing the data.
)

// standbyMachine is everything that a standby's decisions remember.
type standbyMachine struct {
	phase standbyPhase
	// lastStart is zero once the server has responded.
	lastStart startAttempt
	// busyAt is when the unresponsive server was last seen working.
	busyAt time.Time
	// starvedSince is the time since which the standby should have received WAL, but has stayed at the position replayed.
	starvedSince time.Time
	replayed     int64
	repairs      repairHistory
	// respondedAt is when the server last responded, or zero if it has not done so since it was started.
	respondedAt time.Time
	// trimmedIn is the epoch of the latest actTrimWAL.
	trimmedIn ids.Epoch
}

type startAttempt struct {
	at time.Time
	startOutcome
}

type startOutcome struct {
	err error
	// lacksWAL is the result of lacksCheckpointWAL, which is determined only before a retry.
	lacksWAL bool
}

// walComparison is the result of actCompareWAL.
type walComparison uint8

const (
	walNotCompared walComparison = iota
	walPending
	walMatches
	walDiffers
)

// standbyFacts is what one call of Tend has observed.
type standbyFacts struct {
	view   resources.View
	record replicaRecord
	// primary is nil unless the owner has responded in its current epoch. primaryErr is why the latest request failed.
	primary    *primaryInfo
	primaryErr error
	// order is an operator's request to rebuild the replica, and lost describes a directory that does not contain the replica. If
	// either is set, the server has not been observed.
	order *reinitOrder
	lost  *lostData

	server                         serverStatus
	timeline                       int64 // the newest one in the data directory
	needsRestart, hasInvalidConfig bool
	// lacksWALSpace is set if the file system of pg_wal does not have enough space for another segment.
	lacksWALSpace bool
	// reached is the result of reachedPosition.
	reached state.Position
	// untried lists the settings with which the server has never started.
	untried UntriedSettings
	// The following fields are set if the server does not respond. exitErr applies if it has exited.
	isRecoveryBusy bool
	exitErr        error
	dataDirProblem string

	// The following fields are the outcomes of this Tend's earlier actions, none of which is repeated.
	started      *startOutcome
	comparison   walComparison
	hasInherited bool
}

func (f standbyFacts) isInSync() bool       { return f.view.Node(f.view.Self).Complete }
func (f standbyFacts) isAttached() bool     { return f.record.Epoch == f.view.Epoch }
func (f standbyFacts) reachesPrimary() bool { return f.primary != nil && f.primary.host != "" }

// countsAsWorking reports whether the standby is in the in-sync set, and no primary has found it to be stalled.
func (f standbyFacts) countsAsWorking() bool {
	return f.isInSync() && !f.view.Node(f.view.Self).Stalled
}

// awaitsDelay reports whether a delayed standby still has WAL to replay. PostgreSQL connects to no primary before it needs more.
func (f standbyFacts) awaitsDelay() bool {
	return f.view.Node(f.view.Self).Delay > 0 && f.server.isResponsive() && !f.server.drained && !f.server.paused
}

// mayHaveSurplusWAL reports whether the standby has yet to replay up to where the primary has left its timeline, and may have
// received more. A restarted server does not know how much it has received.
func (f standbyFacts) mayHaveSurplusWAL() bool {
	end, isAncestor := f.primary.Ends[f.timeline]
	cause, _ := f.primary.divergence(f.record, f.timeline, f.server.replayed)
	return isAncestor && cause == causeNone && (f.server.received > end || f.server.received == f.server.replayed)
}

// notStreamingStatus returns the status of a replica that works, but is not receiving WAL.
func (f standbyFacts) notStreamingStatus() resources.ReplicaStatus {
	switch {
	case f.countsAsWorking(): // The standby has every write, and must stay promotable because its primary may be dead.
		return readyStatus()
	case f.awaitsDelay():
		return readyStatus()
	case f.primary != nil:
		return busyStatus(cmp.Or(f.primary.unreachableReason, "the standby is connecting to the primary"))
	case f.primaryErr != nil:
		return busyStatus("the primary does not respond to the standby: " + f.primaryErr.Error())
	}
	return busyStatus("the standby is waiting for a primary")
}

type standbyAction uint8

const (
	actNone          standbyAction = iota
	actStart                       // Start or restart the server.
	actPollSoon                    // Call Tend again after replayPollDelay.
	actCompareWAL                  // Begin or continue the comparison with the primary's WAL.
	actAttach                      // Let the server stream from the primary.
	actCreateCluster               // Create an empty PostgreSQL cluster, for its configuration files.
	actInherit                     // Save the primary's password and settings.
	actAdopt                       // Record an existing standby as this node's replica.
	actTrimWAL                     // Discard unreplayed WAL that the primary does not have.
	actResync                      // Overwrite the data.
)

// decision is the next phase, and the action that leads to it.
type decision struct {
	phase  standbyPhase
	action standbyAction
	// status is the result of Tend. It is empty if another decision must follow the action.
	status  resources.ReplicaStatus
	isRetry bool       // for actStart
	resync  resyncPlan // for actResync
}

func (d decision) isFinal() bool { return d.status.Is != "" }

// decide returns the machine's next state, and what to do. It must not be called while a resync is running.
func (m standbyMachine) decide(f standbyFacts, now time.Time) (standbyMachine, decision) {
	var next decision
	switch {
	case f.lost != nil:
		next = m.decideLost(f, now)
	case f.view.Passive && f.server.isResponsive():
		next = decision{phase: phasePassive, status: resources.ReplicaStatus{Is: state.CopyReady, Score: f.server.received}}
	case f.view.Passive:
		next = decision{phase: phasePassive, status: busyStatus("the server is not running, and picket may not start it")}
	case f.order != nil:
		next = m.decideOrdered(f)
	default:
		next = m.decideServer(f, now)
	}
	m.phase = next.phase
	if m.phase == phasePassive || m.phase == phaseStartFailed || m.phase == phaseLost {
		m.starvedSince = time.Time{} // The time in these phases does not show that the primary lacks WAL.
	}
	return m, next
}

// decideServer gets the server running.
func (m *standbyMachine) decideServer(f standbyFacts, now time.Time) decision {
	m.noteServer(f, now)
	isRetry, sinceStart := !m.lastStart.at.IsZero(), now.Sub(m.lastStart.at)
	// A running server does not notice that a missing locale has been installed.
	needsStart := !f.server.isRunning() || f.needsRestart || f.server.refusal != nil && sinceStart > 2*startRetryDelay
	isHung := !m.respondedAt.IsZero() && now.Sub(m.respondedAt) > hungServerTimeout && !f.isRecoveryBusy && !f.countsAsWorking() && f.reachesPrimary()
	if (needsStart || isHung) && f.started == nil {
		if isRetry {
			m.lastStart.err = cmp.Or(m.lastStart.err, f.exitErr)
		}
		if sinceStart >= startRetryDelay {
			m.lastStart.at = now
			return decision{phase: phaseStarting, action: actStart, isRetry: isRetry}
		}
		f.server = serverStatus{} // Whatever still runs is not the server that was to be started.
	}
	switch {
	case !f.server.isRunning() && m.repairs.rewound:
		return m.decideResync(f, resyncPlan{cause: causeRewindFailed}, now)
	case f.server.refusal != nil:
		m.lastStart.err = nil
		return decision{phase: phaseStartFailed, status: failedStatus(f.server.refusal)}
	// A standby accepts no connections while it lacks WAL that only a primary can supply.
	case f.server.isResponsive(), f.server.isRunning() && now.Sub(m.busyAt) > stalledRecoveryAfter:
		return m.decidePosition(f, now)
	case m.lastStart.err != nil:
		return m.decideStartFailure(f, now)
	}
	return decision{phase: phaseStarting, status: busyStatus("the standby is replaying WAL")}
}

func (m *standbyMachine) noteServer(f standbyFacts, now time.Time) {
	if f.started != nil {
		m.busyAt, m.respondedAt = now, time.Time{}
		m.lastStart.startOutcome = startOutcome{err: cmp.Or(f.started.err, m.lastStart.err), lacksWAL: f.started.lacksWAL}
	}
	if f.server.isResponsive() || f.server.connectionsFull {
		m.respondedAt = now
	}
	if f.server.isResponsive() {
		m.lastStart, m.repairs.replacedWAL = startAttempt{}, false
	} else if m.busyAt.IsZero() || f.isRecoveryBusy {
		m.busyAt = now
	}
}

// hangs reports whether a standby that has accepted connections has ceased to respond, without giving a reason.
func (m standbyMachine) hangs(st serverStatus, now time.Time) bool {
	isSilent := st.server == serverUnresponsive && !st.primary && !st.connectionsFull && st.refusal == nil
	return isSilent && !m.respondedAt.IsZero() && now.Sub(m.respondedAt) > hangReportDelay
}

// decidePosition keeps a replica of the in-sync set from being ready before its data has reached the position that a primary
// last recorded. Outside the set, it simply catches up.
func (m *standbyMachine) decidePosition(f standbyFacts, now time.Time) decision {
	st := f.server
	switch {
	case !f.isInSync() || !f.reached.Precedes(f.view.Stop) || st.streaming:
	case st.drained:
		return decision{phase: phaseLost, status: behindStopStatus(f.view, f.reached)}
	case st.isResponsive() && !st.paused && !st.blocked: // A promotion removes those obstacles, and makes the check itself.
		return decision{phase: phaseReplaying, action: actPollSoon, status: busyStatus("the standby is replaying WAL")}
	}
	return m.decideReplication(f, now)
}

// decideReplication lets a running server stream from the owner.
func (m *standbyMachine) decideReplication(f standbyFacts, now time.Time) decision {
	v, st := f.view, f.server
	// A server that has accepted connections does not lack WAL for its recovery, so its silence is no reason to overwrite its data.
	isSilenceHarmless := !st.isResponsive() && !m.respondedAt.IsZero()
	// A delay can begin before the server accepts connections, if a transaction had many subtransactions (recoveryApplyDelay).
	isSilenceHarmless = isSilenceHarmless || !st.isResponsive() && now.Sub(m.busyAt) < v.Node(v.Self).Delay+stalledRecoveryAfter
	// A standby does not reconnect while its replay waits, or while it cannot load its configuration or store WAL.
	isHindered := st.paused || st.blocked || st.delayed || f.hasInvalidConfig || f.lacksWALSpace || isSilenceHarmless
	isConnected := f.primary != nil && f.primary.Connected
	// No requests are sent to a lost owner, so its last response may predate the connection.
	isStarved := f.isAttached() && f.reachesPrimary() && v.Node(v.Owner).Up && !isHindered && !isConnected && st.replayed == m.replayed
	if !isStarved || m.starvedSince.IsZero() {
		m.starvedSince, m.replayed = now, st.replayed
	}
	switch {
	case v.Owner == "" || v.Owner == v.Self:
		return decision{phase: phaseIdle, status: readyStatus()}
	case !f.isAttached() && isSilenceHarmless:
		return decision{phase: phaseReplaying, status: f.notStreamingStatus()}
	case !f.isAttached():
		return m.decideAttachment(f, now)
	case st.streaming:
		m.repairs.rewound = m.repairs.rewound && !isConnected
		return decision{phase: phaseStreaming, status: readyStatus()}
	case now.Sub(m.starvedSince) > noWALTimeout && (st.drained || !st.isResponsive()): // The replay of one record can take minutes.
		return m.decideResync(f, resyncPlan{cause: causeWALRemoved}, now)
	case f.lacksWALSpace && !f.isInSync():
		return decision{phase: phaseConnecting, status: failedStatus(fmt.Errorf("the standby cannot receive WAL, because the file system "+
			"of pg_wal is full: free or add space, or replace the data with: %s", reinitAdvice(v)))}
	case st.paused && !f.countsAsWorking():
		return decision{phase: phaseConnecting, status: busyStatus(warnReplayPaused)}
	}
	return decision{phase: phaseConnecting, status: f.notStreamingStatus()}
}

// decideAttachment attaches the standby to a new primary, once it has replayed all its WAL and their histories match.
func (m *standbyMachine) decideAttachment(f standbyFacts, now time.Time) decision {
	switch {
	case f.primary == nil:
		return decision{phase: phaseIdle, status: f.notStreamingStatus()}
	case !f.server.isResponsive():
		return m.decideResync(f, resyncPlan{cause: causeAhead}, now)
	case f.server.paused && !f.countsAsWorking():
		return decision{phase: phaseReplaying, status: busyStatus(warnReplayPaused)}
	case f.awaitsDelay() && m.trimmedIn != f.view.Epoch && f.mayHaveSurplusWAL():
		m.trimmedIn = f.view.Epoch
		return decision{phase: phaseStarting, action: actTrimWAL, status: busyStatus("the standby is replaying WAL")}
	case f.awaitsDelay():
		return decision{phase: phaseReplaying, status: f.notStreamingStatus()}
	case !f.server.drained:
		return decision{phase: phaseReplaying, action: actPollSoon, status: f.notStreamingStatus()}
	}
	if cause, ahead := f.primary.divergence(f.record, f.timeline, f.server.replayed); cause != causeNone {
		return m.decideResync(f, resyncPlan{cause: cause, ahead: ahead}, now)
	}
	switch f.comparison {
	case walNotCompared:
		return decision{phase: phaseComparing, action: actCompareWAL}
	case walDiffers:
		return m.decideResync(f, resyncPlan{cause: causeDiverged}, now)
	case walMatches:
		return decision{phase: phaseConnecting, action: actAttach, status: f.notStreamingStatus()}
	case walPending:
	}
	return decision{phase: phaseComparing, status: f.notStreamingStatus()}
}
