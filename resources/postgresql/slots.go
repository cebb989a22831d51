package postgresql

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
)

// userSlot is a replication slot that picket has not created.
type userSlot struct {
	name, database, plugin string
	// synced is set for a copy of a primary's slot, and stays set after a promotion. Such a copy is temporary until it is usable.
	logical, temporary, failover, synced bool
	// invalid is set if the WAL or the catalog rows that the slot needs have been removed.
	invalid bool
	// pid is the process that is using the slot, or 0.
	pid int
	// position is the LSN that the consumer has confirmed, or "" if the slot has never reserved WAL.
	position string
	// retained is the size of the WAL that the slot needs, and limit the size at which it is invalidated, or 0.
	retained, limit int64
}

// tableSyncSlot matches the slots that a subscription creates and drops by itself while it copies a table.
var tableSyncSlot = lazyregexp.New(`^pg_\d+_sync_\d+_\d+$`)

// conflictSlot is the slot that a primary keeps for its subscriptions with retain_dead_tuples. It creates the slot when it is missing.
const conflictSlot = "pg_conflict_detection"

// removeConflictSlot must run while the server is stopped. On a standby, nothing advances that slot and no command can drop it, so
// hot_standby_feedback would keep the primary from vacuuming.
func (s *diskState) removeConflictSlot(ctx context.Context) error {
	dir := filepath.Join(s.dataDir, "pg_replslot", conflictSlot)
	if !s.has(conflictDetection) || !exists(dir) {
		return nil
	}
	// The server ignores and removes a slot with this suffix, but does not start with one that is incomplete (StartupReplicationSlots).
	_, err := s.runAsPostgres(ctx, s.id, "/bin/sh", "-c", `rm -rf "$0.tmp" && mv "$0" "$0.tmp"`, dir)
	return err
}

// isLasting reports whether a consumer expects to find the slot when it reconnects.
func (s userSlot) isLasting() bool {
	return !s.temporary && !tableSyncSlot.MatchString(s.name) && s.name != conflictSlot
}

type userSlots []userSlot

func (l userSlots) find(name string) (userSlot, bool) {
	if i := slices.IndexFunc(l, func(s userSlot) bool { return s.name == name }); i >= 0 {
		return l[i], true
	}
	return userSlot{}, false
}

// names returns the names of the slots that satisfy match.
func (l userSlots) names(match func(userSlot) bool) (names []string) {
	for _, s := range l {
		if match(s) {
			names = append(names, s.name)
		}
	}
	return names
}

// queryFunc is dbServer.query or diskState.psql.
type queryFunc func(ctx context.Context, sql string) ([][]string, error)

func (o options) queryUserSlots(ctx context.Context, query queryFunc) (slots userSlots, err error) {
	// The extension pg_failover_slots maintains copies of logical slots, which must not be taken for abandoned ones.
	const extension = `slot_type = 'logical' and current_setting('shared_preload_libraries') ~ 'pg_failover_slots'`
	flags := extension + ", " + extension
	if o.has(failoverSlots) {
		flags = "failover, synced or " + extension
	}
	rows, err := query(ctx, `select slot_name, slot_type = 'logical', temporary, `+flags+`, wal_status = 'lost', active_pid,
		coalesce(confirmed_flush_lsn, restart_lsn), head - restart_lsn, head - restart_lsn + safe_wal_size, plugin, database
		from pg_replication_slots, (select case when not pg_is_in_recovery() then pg_current_wal_lsn() end) w (head)
		where not (`+ownSlotsCondition+`) order by 1`)
	for _, r := range rows {
		if len(r) >= 12 { // psql returns a short row for an empty result.
			slots = append(slots, userSlot{
				name: r[0], logical: r[1] == "t", temporary: r[2] == "t", failover: r[3] == "t", synced: r[4] == "t", invalid: r[5] == "t",
				pid: int(parseInt(r[6])), position: r[7], retained: parseInt(r[8]), limit: parseInt(r[9]), plugin: r[10], database: r[11],
			})
		}
	}
	return slots, err
}

// slotsOnDisk returns the name and the type of the user's persistent slots, without querying the server.
func (s *diskState) slotsOnDisk() (slots userSlots) {
	const database, persistency, end = 80, 84, 88 // offsets in ReplicationSlotOnDisk (slot.c)
	entries, _ := os.ReadDir(filepath.Join(s.dataDir, "pg_replslot"))
	for _, e := range entries {
		text, _ := readFileIn(s.dataDir, filepath.Join("pg_replslot", e.Name(), "state")) // The slot may just have been dropped.
		if b := []byte(text); len(b) >= end && binary.NativeEndian.Uint32(b[persistency:]) == 0 {
			if logical := binary.NativeEndian.Uint32(b[database:]) != 0; logical || !strings.HasPrefix(e.Name(), "picket_") {
				slots = append(slots, userSlot{name: e.Name(), logical: logical})
			}
		}
	}
	return slots
}

func (s *diskState) logicalSlotsOnDisk() []string {
	return s.slotsOnDisk().names(func(s userSlot) bool { return s.logical })
}

// slotKeeper looks after the user's replication slots.
type slotKeeper struct {
	*dbServer
	// promptedAt is when picket last acted to speed up the synchronization.
	promptedAt time.Time

	// The following fields are used on a primary.
	lagging     []string
	ledgerWrite *task[struct{}]
	writtenAt   time.Time

	// The following fields are used on a standby. usedAt is nil unless it follows another node.
	usedAt       map[string]time.Time
	workerSeenAt time.Time // when the synchronization worker was last running or not expected to run
	pendingSince time.Time // since when a copy has been temporary
	lacksCopies  bool
}

// observeSlots updates k.userSlots. Tend calls it before it writes the configuration, which depends on the result.
func (k *slotKeeper) observeSlots(ctx context.Context, st serverStatus) (ok bool) {
	if !st.isResponsive() || k.node.Shadow {
		return false
	}
	slots, err := k.queryUserSlots(ctx, k.query)
	if err != nil {
		return false
	}
	for _, s := range slots {
		if old, _ := k.userSlots.find(s.name); k.usedAt != nil && (s.pid != 0 || s.position != old.position) {
			k.usedAt[s.name] = time.Now()
		}
	}
	k.userSlots = slots
	return true
}

// findings maps the code of a condition to the items that it lists.
type findings map[reason.Code][]string

// tendSlots looks after the user's slots, and returns the conditions that concern them. observed is the result of observeSlots.
func (k *slotKeeper) tendSlots(ctx context.Context, v resources.View, st serverStatus, observed bool) (out []reason.Reason) {
	var found findings
	switch {
	case k.node.Shadow:
	case !st.primary:
		found = k.tendStandbySlots(ctx, v, st, observed)
	case v.Owner == v.Self && k.rec.Epoch == v.Epoch:
		k.usedAt, k.lacksCopies = nil, false
		if observed {
			k.updateLedger(v.Epoch)
			k.promptSlotAdvance(ctx, v)
		}
		k.lagging = laggingSlots(k.userSlots, k.lagging)
		found = k.primarySlotFindings(v)
	}
	for _, code := range []reason.Code{reason.DatabaseSlotLost, reason.DatabaseSlotStale, reason.DatabaseSlotInvalid, reason.DatabaseSlotLags,
		reason.DatabaseSlotNotSynced, reason.DatabaseSlotAbandoned, reason.DatabaseSlotAtRisk} {
		if len(found[code]) > 0 {
			out = append(out, k.newReason(v, code, "slots", strings.Join(found[code], ", ")))
		}
	}
	return out
}

func (k *slotKeeper) primarySlotFindings(v resources.View) findings {
	found, obstacle := k.readLedger(v).findings(), k.slotSyncObstacle()
	found[reason.DatabaseSlotInvalid] = k.userSlots.names(func(s userSlot) bool { return s.invalid })
	if len(v.Nodes) > 1 {
		found[reason.DatabaseSlotAtRisk] = k.slotsAtRisk(k.userSlots, obstacle)
	}
	for _, name := range k.lagging {
		s, _ := k.userSlots.find(name)
		found[reason.DatabaseSlotLags] = append(found[reason.DatabaseSlotLags],
			fmt.Sprintf("%s (%s of %s)", name, state.FormatBytes(s.retained), state.FormatBytes(s.limit)))
	}
	return found
}

// slotsAtRisk lists the slots of a primary that no standby copies, grouped by the cause. obstacle says why failover slots
// are not copied either, or is "".
func (o options) slotsAtRisk(slots userSlots, obstacle string) (list []string) {
	add := func(why string, match func(userSlot) bool) {
		if names := slots.names(func(s userSlot) bool { return s.isLasting() && !s.invalid && match(s) }); len(names) > 0 && why != "" {
			list = append(list, strings.Join(names, ", ")+" ("+why+")")
		}
	}
	why := "created without the failover option"
	if !o.has(failoverSlots) {
		why = fmt.Sprintf("PostgreSQL %d cannot synchronize logical slots", o.Version)
	}
	add(why, func(s userSlot) bool { return s.logical && !s.failover })
	add(obstacle, func(s userSlot) bool { return s.failover })
	add("physical slots are not synchronized", func(s userSlot) bool { return !s.logical })
	return list
}

// laggingSlots lists the slots that have used three quarters of max_slot_wal_keep_size. A slot in previous stays listed
// until it is down to half.
func laggingSlots(slots userSlots, previous []string) []string {
	return slots.names(func(s userSlot) bool {
		return !s.invalid && !s.temporary && s.limit > 0 && (s.retained > s.limit/4*3 || s.retained > s.limit/2 && slices.Contains(previous, s.name))
	})
}

// slotAdoptionNotes describes what taking over the running primary means for its slots.
func (d *dbServer) slotAdoptionNotes(ctx context.Context) (notes []string) {
	slots, _ := d.queryUserSlots(ctx, d.psql) // The caller has reported a failure to log in.
	if list := d.slotsAtRisk(slots, d.slotSyncObstacle()); len(list) > 0 {
		notes = append(notes, "a switchover or failover would lose the replication slots "+strings.Join(list, ", "))
	}
	limit := requiredSettings(d.localSettings, nil, d.MaxLoss, d.walVolume().retentionLimit())["max_slot_wal_keep_size"]
	if names := slots.names(userSlot.isLasting); len(names) > 0 && limit != "" && d.declared.Parameters["max_slot_wal_keep_size"] == "" {
		notes = append(notes, fmt.Sprintf("unless you set max_slot_wal_keep_size, the slots %s will be invalidated if they lag by more than %s",
			strings.Join(names, ", "), limit))
	}
	return notes
}
