package postgresql

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// standbySlotsParameter lists the physical slots that must have received a change before a failover slot may send it.
const standbySlotsParameter = "synchronized_standby_slots"

// consumerGrace is how long a shutdown of the primary waits for the consumers of logical slots.
const consumerGrace = 500 * time.Millisecond

// hasLogicalWAL reports whether a server with the given settings of its own can have logical slots.
func (s *diskState) hasLogicalWAL(own settings) bool {
	return s.has(decodingOnDemand) || strings.EqualFold(cmp.Or(own["wal_level"], s.rec.Settings["wal_level"]), "logical")
}

func (d *dbServer) hasFailoverSlots() bool {
	return d.has(failoverSlots) && slices.ContainsFunc(d.userSlots, func(s userSlot) bool { return s.failover })
}

// allowsFailoverSlots reports whether the server has failover slots, or a client could create one at any time.
func (d *dbServer) allowsFailoverSlots() bool {
	return d.has(failoverSlots) && d.hasLogicalWAL(d.localSettings) || d.hasFailoverSlots()
}

// slotSyncDisabledBy returns the parameter with which the user has ruled out the synchronization of slots, or "".
func slotSyncDisabledBy(own settings) string {
	for _, name := range []string{"sync_replication_slots", "hot_standby_feedback"} {
		if canonicalValue(own[name]) == "off" || own[name] == "0" {
			return name
		}
	}
	return ""
}

func (s *diskState) slotSyncObstacle() string {
	if name := slotSyncDisabledBy(s.localSettings); name != "" {
		return name + " is set to off"
	}
	return ""
}

// addLogicalSettings adjusts the managed settings for logical replication.
func (d *dbServer) addLogicalSettings(set settings, v resources.View, r roleConfig) {
	if _, own := d.localSettings["wal_receiver_timeout"]; !own && r.upstream == "" {
		delete(set, "wal_receiver_timeout") // On a primary it applies only to subscriptions, for which picket's default is too short.
	}
	if !d.allowsFailoverSlots() {
		return
	}
	if r.upstream != "" && !strings.Contains(r.upstream, " dbname=") {
		set["primary_conninfo"] += " dbname=postgres"
	}
	names := splitList(d.localSettings[standbySlotsParameter])
	for _, n := range r.slotStandbys {
		names = append(names, slotName(n))
	}
	if slices.Sort(names); len(r.slotStandbys) > 0 {
		set[standbySlotsParameter] = strings.Join(slices.Compact(names), ",")
	}
	// Only the worker can drop a copy, so it keeps running until the last one is gone.
	ledger, hasCopies := d.readLedger(v), slices.ContainsFunc(d.userSlots, func(s userSlot) bool { return s.synced && s.failover })
	if len(ledger.failoverSlots()) == 0 && !hasCopies || d.slotSyncObstacle() != "" || isAsync(v.Node(v.Self)) {
		return
	}
	set["hot_standby_feedback"] = cmp.Or(d.localSettings["hot_standby_feedback"], "on")
	// A worker that fails on a superseded slot is not restarted for 10 seconds.
	if r.upstream != "" && !slices.ContainsFunc(d.userSlots, ledger.isSuperseded) {
		set["sync_replication_slots"] = cmp.Or(d.localSettings["sync_replication_slots"], "on")
	}
}

// queryAwaitedStandbys returns the standbys that the primary waits for, and whether it must wait for a standby before that
// may join the in-sync set. With max_loss 0, these are the syncStandbys. Otherwise only failover slots wait.
func (d *dbServer) queryAwaitedStandbys(ctx context.Context, peers []resources.Peer, syncStandbys []ids.Node) (nodes []ids.Node, waits bool, err error) {
	if d.MaxLoss == 0 || !d.hasFailoverSlots() {
		return syncStandbys, d.MaxLoss == 0, nil
	}
	r, err := d.query(ctx, "show "+standbySlotsParameter)
	for _, p := range peers {
		if err == nil && slices.Contains(splitList(r[0][0]), slotName(p.Name)) {
			nodes = append(nodes, p.Name)
		}
	}
	return nodes, true, err
}

// withInSyncStandbys returns nodes together with the other members of the in-sync set.
func withInSyncStandbys(nodes []ids.Node, v resources.View) []ids.Node {
	nodes = slices.Clone(nodes)
	for _, p := range otherNodes(v) {
		if p.Complete && !slices.Contains(nodes, p.Name) {
			nodes = append(nodes, p.Name)
		}
	}
	return nodes
}

// prepareSlotsForPromotion runs before the settings of a primary are written.
func (k *slotKeeper) prepareSlotsForPromotion(ctx context.Context, v resources.View, st serverStatus) {
	if !st.isResponsive() || !k.allowsFailoverSlots() {
		return
	}
	// Some minor versions reject a standbySlotsParameter that names a missing slot (validate_sync_standby_slots in slot.c).
	_, _ = k.reconcileSlots(ctx, otherNodes(v))
	// The promotion waits for the worker, which may itself be waiting for a response from the dead primary.
	if pid, _ := k.querySyncWorker(ctx); pid != 0 {
		k.signalProcesses(unix.SIGTERM, pid)
	}
}

// promptSlotAdvance helps a standby whose copies are still temporary. A copy becomes usable when the primary's slot has passed
// a newer record of the running transactions. A busy server writes one every 15 seconds, and an idle one writes none.
func (k *slotKeeper) promptSlotAdvance(ctx context.Context, v resources.View) {
	if k.hasFailoverSlots() && time.Since(k.promptedAt) >= promptInterval &&
		slices.ContainsFunc(otherNodes(v), func(p resources.Peer) bool { return p.Up && p.Copy.Cause == state.CauseMissingSlots }) {
		k.promptedAt = time.Now()
		_, _ = k.query(ctx, "select pg_log_standby_snapshot()") // The next Tend tries again.
	}
}

// dismissConsumers terminates the WAL senders of logical slots after consumerGrace, unless the returned task is stopped first.
// The shutdown checkpoint waits until each consumer has confirmed all WAL (WalSndDone in walsender.c), which some never do.
func (k *slotKeeper) dismissConsumers(ctx context.Context) *task[struct{}] {
	if k.conn != nil && len(k.userSlots) > 0 {
		ctx, cancel := context.WithTimeout(ctx, consumerGrace)
		defer cancel()
		k.observeSlots(ctx, serverStatus{server: serverResponsive})
	}
	var pids []int
	for _, s := range k.userSlots {
		if s.logical && s.pid != 0 {
			pids = append(pids, s.pid)
		}
	}
	return k.dismissSenders(consumerGrace, pids)
}

// dismissSenders terminates WAL senders after a grace period, unless the returned task is stopped first.
func (d *dbServer) dismissSenders(grace time.Duration, pids []int) *task[struct{}] {
	if len(pids) == 0 {
		return nil
	}
	disk := d.diskState
	return startTask(d.cluster, func(ctx context.Context) (struct{}, error) {
		// A sender whose socket is full blocks while it reports the first signal to its client, and exits at the second.
		for delay := grace; ; delay = grace / 5 {
			select {
			case <-ctx.Done():
				return struct{}{}, nil
			case <-time.After(delay):
				disk.signalProcesses(unix.SIGTERM, pids...)
			}
		}
	})
}

// signalProcesses sends a signal to those of the given processes that are children of this server.
func (s *diskState) signalProcesses(sig unix.Signal, pids ...int) {
	for _, p := range s.processes() {
		if p.child && slices.Contains(pids, p.pid) {
			_ = unix.Kill(p.pid, sig) // The process may just have exited.
		}
	}
}
