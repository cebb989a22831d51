package postgresql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

const (
	// abandonedAfter is how long a slot that has been used on a standby may be idle before it is reported.
	abandonedAfter = 5 * time.Minute
	// workerTimeout is how long the synchronization worker may be absent. The server restarts it every 10 seconds.
	workerTimeout = 30 * time.Second
	// promptInterval is the time between two attempts to speed up the synchronization. They pause when a copy has been
	// temporary for promptPeriod, because the server logs each attempt that fails.
	promptInterval, promptPeriod = time.Second, time.Minute
)

// tendStandbySlots checks the copies of the primary's failover slots, and drops or reports the slots that are left over.
func (k *slotKeeper) tendStandbySlots(ctx context.Context, v resources.View, st serverStatus, observed bool) findings {
	ledger, found := k.readLedger(v), findings{}
	// Every server starts as a standby. Its slots are current until it has followed another primary.
	follows := v.Owner != "" && v.Owner != v.Self && k.rec.Epoch == v.Epoch
	if follows && observed && !v.Passive {
		k.dropObsoleteSlots(ctx, v, ledger)
	}
	if follows {
		found[reason.DatabaseSlotAbandoned] = k.trackAbandonedSlots(v, ledger, observed)
		found[reason.DatabaseSlotInvalid] = k.userSlots.names(func(s userSlot) bool { return s.invalid && !s.synced })
	}
	wanted := ledger.failoverSlots()
	// If the cluster configuration disables the synchronization, the primary reports the slots as being at risk.
	if len(wanted) == 0 || isAsync(v.Node(v.Self)) || k.rec.PrimaryEpoch == k.rec.Epoch || slotSyncDisabledBy(k.applied.Parameters) != "" {
		k.lacksCopies, k.workerSeenAt = false, time.Time{}
		return found
	}
	obstacle := k.slotSyncObstacle()
	if observed && obstacle == "" && k.has(failoverSlots) {
		obstacle = k.checkSyncWorker(ctx, follows && st.streaming && !v.Passive)
	}
	found[reason.DatabaseSlotNotSynced] = unsyncedSlots(wanted, k.userSlots, obstacle)
	k.lacksCopies = len(found[reason.DatabaseSlotNotSynced]) > 0
	return found
}

// unsyncedSlots describes the wanted slots of which a standby has no current copy. obstacle says why it is not
// synchronizing at all, or is "".
func unsyncedSlots(wanted []string, local userSlots, obstacle string) (list []string) {
	for _, name := range wanted {
		why := obstacle
		switch s, present := local.find(name); {
		case present && !s.synced:
			why = "another slot with this name is in the way"
		case why != "":
		case !present || s.invalid:
			why = "not copied yet"
		case s.temporary:
			why = "its consumer must advance first"
		default:
			continue
		}
		list = append(list, name+" ("+why+")")
	}
	return list
}

// checkSyncWorker returns why the server is not synchronizing slots, or "". It also wakes the worker, which otherwise sleeps
// for up to 30 seconds after an idle period, so that a failover would miss a new slot or repeat that many seconds of changes.
func (k *slotKeeper) checkSyncWorker(ctx context.Context, expected bool) string {
	pid, level := k.querySyncWorker(ctx)
	now := time.Now()
	if pid != 0 || !expected || k.workerSeenAt.IsZero() {
		k.workerSeenAt = now
	}
	if k.pendingSince.IsZero() || !slices.ContainsFunc(k.userSlots, func(s userSlot) bool { return s.synced && s.temporary }) {
		k.pendingSince = now
	}
	switch {
	case pid == 0 && level == "replica" && !k.has(decodingOnDemand):
		return "the standby must be restarted with wal_level = logical"
	case now.Sub(k.workerSeenAt) > workerTimeout:
		return "the synchronization worker keeps failing, see the server's log"
	case pid != 0 && expected && now.Sub(k.promptedAt) >= promptInterval && now.Sub(k.pendingSince) < promptPeriod:
		k.promptedAt = now
		k.signalProcesses(unix.SIGUSR1, pid) // Without a pending request, the signal only sets the process's latch.
	}
	return ""
}

// querySyncWorker returns the PID of the slot synchronization worker, or 0, and the server's wal_level.
func (d *dbServer) querySyncWorker(ctx context.Context) (pid int, level string) {
	r, err := d.query(ctx, "select max(pid), current_setting('wal_level') from pg_stat_activity where backend_type = 'slotsync worker'")
	if err != nil {
		return 0, ""
	}
	return int(parseInt(r[0][0])), r[0][1]
}

// isSuperseded reports whether s is a former primary's original of a failover slot. While it exists, PostgreSQL refuses
// to synchronize slots (synchronize_one_slot in slotsync.c).
func (l slotLedger) isSuperseded(s userSlot) bool {
	return s.failover && !s.synced && (l[slotKey+s.name].Failover || !s.isLasting())
}

// dropObsoleteSlots drops the logical slots that can only do harm on a standby that follows another primary.
func (k *slotKeeper) dropObsoleteSlots(ctx context.Context, v resources.View, ledger slotLedger) {
	k.userSlots = slices.DeleteFunc(k.userSlots, func(s userSlot) bool {
		var why string
		switch {
		case !s.logical || s.synced || s.pid != 0:
			return false
		case !k.has(decodingOnStandby):
			why = "a standby cannot read it, and it could return wrong data after another promotion"
		case s.invalid && (ledger[noticeKey+s.name].Node == v.Self || slices.Contains(k.rec.AbandonedSlots, s.name)):
			why = "it was abandoned, and PostgreSQL has invalidated it"
		case ledger.isSuperseded(s) && (ledger[slotKey+s.name].Epoch == v.Epoch || !s.isLasting()):
			why = "it would keep the standby from copying the slots of " + string(v.Owner)
		default:
			return false
		}
		if _, err := k.query(ctx, "select pg_drop_replication_slot('"+s.name+"')"); err != nil {
			return false // The slot is reported, and the next Tend tries again.
		}
		k.reportRemovedSlot(k.cluster, fmt.Sprintf("%s (database %q, plugin %q, confirmed up to %s)", s.name, s.database, s.plugin, s.position), why)
		return true
	})
}

// reportRemovedSlot emits an event, and keeps the description of the slot in replacedFile.
func (p instanceConfig) reportRemovedSlot(c resources.Cluster, slot, why string) {
	// The event has the same information.
	_ = appendFileIn(p.picketDir, replacedFile, fmt.Sprintf("# Removed the replication slot %s at %s.\n", slot, time.Now().UTC().Format(time.RFC3339)))
	c.Tell(p.newReason(c.View(), reason.DatabaseSlotRemoved, "slot", slot, "why", why))
}

// reportOverwrittenSlots reports the slots in before that a resynchronization has removed.
func (m *resyncJob) reportOverwrittenSlots(before userSlots) {
	after := m.slotsOnDisk()
	for _, s := range before {
		if _, kept := after.find(s.name); !kept {
			m.reportRemovedSlot(m.cluster, s.name, "no slot survives the resynchronization of a replica")
		}
	}
}

// trackAbandonedSlots returns the slots that retain WAL on a standby although nobody uses them. It saves them in the
// record, so that they are recognized after a promotion, together with the copies of slots that the primary has dropped.
func (k *slotKeeper) trackAbandonedSlots(v resources.View, ledger slotLedger, observed bool) []string {
	if k.usedAt == nil {
		k.usedAt = map[string]time.Time{}
	}
	maps.DeleteFunc(k.usedAt, func(_ string, t time.Time) bool { return time.Since(t) > abandonedAfter })
	isIdle := func(s userSlot) bool {
		return s.pid == 0 && s.position != "" && !s.invalid && !s.temporary && !ledger.isSuperseded(s) && k.usedAt[s.name].IsZero()
	}
	if observed {
		stale := k.userSlots.names(func(s userSlot) bool {
			if _, listed := ledger[slotKey+s.name]; s.synced {
				return !listed && s.isLasting()
			}
			return isIdle(s)
		})
		_ = k.updateRecord(func(r *replicaRecord) { r.AbandonedSlots = stale }) // The next Tend tries again.
	}
	return k.userSlots.names(func(s userSlot) bool { return !s.synced && isIdle(s) })
}
