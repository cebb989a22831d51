package postgresql

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// This file decides whether and how a replica's data is overwritten. Like standby_machine.go, it is pure.

// resyncRetryDelay is the delay after a failed rewind or reinitialization.
const resyncRetryDelay = 30 * time.Second

// resyncCause is the reason why a replica cannot follow its primary with the data that it has.
type resyncCause uint8

const (
	causeNone resyncCause = iota
	causeAhead
	causeDiverged
	causeOrdered
	causeWALRemoved
	causeCheckpointLost
	causeRewindFailed
	causeUninitialized
	causeDataLost
)

var causeTexts = map[resyncCause]string{
	causeAhead:          "it has writes that the primary has not got",
	causeDiverged:       "it is on a timeline that the primary does not come from",
	causeOrdered:        "an operator has requested its reinitialization",
	causeWALRemoved:     "the primary no longer has the WAL that the standby needs",
	causeCheckpointLost: "the server does not start because the WAL of its last checkpoint is missing or damaged",
	causeRewindFailed:   "the server does not start after pg_rewind",
	causeUninitialized:  "the replica has not been initialized yet",
}

// resyncPlan describes a resyncJob.
type resyncPlan struct {
	cause   resyncCause
	ahead   int64         // with causeAhead, the number of WAL bytes that the primary lacks, if that is known
	detail  string        // with causeDataLost, the description
	request ReinitOptions // with causeOrdered
	// rewind makes the job try pg_rewind before a base backup.
	rewind bool
}

func (p resyncPlan) status() resources.ReplicaStatus {
	return resources.ReplicaStatus{Is: state.CopyBusy, Cause: state.CauseResync, Why: cmp.Or(p.detail, causeTexts[p.cause])}
}

// repairHistory keeps a standby from repeating a repair that has not helped.
type repairHistory struct {
	rewound     bool // A rewind was tried, and the standby has not streamed since.
	replacedWAL bool // It was reinitialized for causeCheckpointLost, and has not responded since.
	// err is the failure of the latest resync, which ended at endedAt.
	err     error
	endedAt time.Time
}

// lostData describes a data directory that does not contain the expected replica.
type lostData struct {
	why string
	// dir and system are "" if the node has no such PostgreSQL cluster, and no database in it.
	dir, system  string
	isUnfinished bool
	// restored is the replica's status if someone has restored data into the directory.
	restored *resources.ReplicaStatus
	// The following fields are determined only if picket may replace the data.
	hasUserData, isStandby, isForeign bool
}

// reinitOrder is an operator's request that is still valid.
type reinitOrder struct {
	ReinitOptions
	lacksCluster bool
}

// decideResync begins a resync that no operator has requested, as soon as the primary has removed the node from the in-sync set.
func (m *standbyMachine) decideResync(f standbyFacts, p resyncPlan, now time.Time) decision {
	switch {
	case f.isInSync():
		return decision{phase: phaseAwaitingResync, status: p.status()}
	case !f.reachesPrimary():
		return decision{phase: phaseAwaitingResync, status: f.notStreamingStatus()}
	case m.repairs.err != nil && now.Sub(m.repairs.endedAt) < resyncRetryDelay:
		return decision{phase: phaseAwaitingResync, status: failedStatus(m.repairs.err)}
	}
	return m.beginResync(p)
}

// beginResync chooses the method. Only surplus writes can be rewound, and that is not tried twice in a row.
func (m *standbyMachine) beginResync(p resyncPlan) decision {
	p.rewind = p.cause == causeAhead && !m.repairs.rewound
	m.repairs.rewound = p.rewind
	m.repairs.replacedWAL = m.repairs.replacedWAL || p.cause == causeCheckpointLost
	next := decision{phase: phaseReinitializing, action: actResync, resync: p, status: p.status()}
	if p.rewind {
		next.phase = phaseRewinding
	}
	return next
}

// afterResync returns the machine's state after a resync has ended with err. One that picket has canceled may be repeated at once.
// A rewind that has not begun to overwrite the data does not count as tried.
func (m standbyMachine) afterResync(err error, canceled, hasOverwritten bool, now time.Time) standbyMachine {
	repairs := repairHistory{rewound: m.phase == phaseRewinding && hasOverwritten, replacedWAL: m.repairs.replacedWAL && err == nil, endedAt: now}
	if !canceled {
		repairs.err = err
	}
	return standbyMachine{repairs: repairs}
}

// isObsolete reports whether a resync that began in an epoch must be canceled. hasOrder is set if an operator has requested one.
func (p resyncPlan) isObsolete(began ids.Epoch, v resources.View, hasOrder bool) bool {
	return v.Epoch != began || v.Passive || v.Node(v.Self).Complete || hasOrder && p.cause != causeOrdered
}

// decideStartFailure handles a standby that does not start. A standby that lacks the WAL of its own checkpoint
// can never start, so it is reinitialized, once. For any other cause, such as a wrong setting, a
// reinitialization could take hours and would fix nothing.
func (m *standbyMachine) decideStartFailure(f standbyFacts, now time.Time) decision {
	err := m.lastStart.err
	switch {
	case f.dataDirProblem != "":
		err = errors.New(f.dataDirProblem)
	case len(f.untried.Values) > 0 && !m.lastStart.lacksWAL:
		if f.reachesPrimary() && !f.isInSync() {
			err = fmt.Errorf("%w; if the data files are damaged instead, run: %s", err, reinitAdvice(f.view))
		}
		return decision{phase: phaseStartFailed, status: f.untried.failedStatus(err)}
	case !f.reachesPrimary() || f.isInSync():
	case m.lastStart.lacksWAL && !m.repairs.replacedWAL:
		return m.decideResync(f, resyncPlan{cause: causeCheckpointLost}, now)
	default:
		err = fmt.Errorf("%w; if the data files are damaged, run: %s", err, reinitAdvice(f.view))
	}
	return decision{phase: phaseStartFailed, status: failedStatus(err)}
}

// decideLost replaces missing data, but no data that someone may still want.
func (m *standbyMachine) decideLost(f standbyFacts, now time.Time) decision {
	v, data, isNew := f.view, f.lost, f.record.System == ""
	next := decision{phase: phaseLost, status: resources.ReplicaStatus{Is: state.CopyLost, Why: data.why}}
	switch {
	case data.restored != nil:
		next.status = *data.restored
	case f.isInSync() && data.isUnfinished:
	case f.isInSync() && data.system == "":
		// A volume that is not mounted yet looks the same as lost data, so do not report a loss. A running
		// primary removes the node from the in-sync set anyway.
		next.status = failedStatus(fmt.Errorf("%s; if the data directory is on a separate volume, mount that volume", data.why))
	case f.isInSync():
		next.status.Why += "; to use this data on all nodes, run: " + recoverAdvice(v)
	case v.Passive:
		next.status = busyStatus(data.why)
	case f.primary == nil && v.Owner != "":
		next.status = f.notStreamingStatus()
	case f.primary == nil && isNew && data.hasUserData && !data.isUnfinished:
		next.status = readyStatus() // The node may have rejoined with its old data, which an operator can choose.
	case f.primary == nil: // An operator can choose this replica too, but the status suggests any other one first.
	case data.dir == "":
		next.action, next.status = actCreateCluster, resyncPlan{cause: causeUninitialized}.status()
	case data.isForeign && v.Accepted < v.Node(v.Self).Behind.Since:
		next.status = failedStatus(fmt.Errorf("%s contains other data, which picket does not overwrite; to move it aside, run: %s",
			data.dir, reinitAdvice(v)))
	case !f.hasInherited:
		return decision{phase: phaseLost, action: actInherit}
	case isNew && data.system == f.primary.System && data.isStandby && !data.isUnfinished:
		next.action, next.status = actAdopt, f.notStreamingStatus()
	case isNew:
		return m.decideResync(f, resyncPlan{cause: causeUninitialized}, now)
	default:
		return m.decideResync(f, resyncPlan{cause: causeDataLost, detail: data.why}, now)
	}
	return next
}

// decideOrdered begins the reinitialization that an operator has requested. It is the primary that removes the node from the
// in-sync set, so a standby whose primary has just died stays eligible for the failover.
func (m *standbyMachine) decideOrdered(f standbyFacts) decision {
	p := resyncPlan{cause: causeOrdered, request: f.order.ReinitOptions}
	switch {
	case f.isInSync() || !f.reachesPrimary():
		return decision{phase: phaseAwaitingResync, status: p.status()}
	case f.order.lacksCluster:
		return decision{phase: phaseAwaitingResync, action: actCreateCluster, status: p.status()}
	case !f.hasInherited:
		return decision{phase: phaseAwaitingResync, action: actInherit}
	}
	return m.beginResync(p)
}
