package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/insync"
)

const (
	// ackTimeout is how long commits wait for a standby before it is removed from the in-sync set.
	ackTimeout = 3 * time.Second
	// probation is how long a standby stays out of the in-sync set after it was removed for being too slow
	// while connected.
	probation = 5 * time.Second
	// silentAckTimeout replaces ackTimeout while a standby has confirmed nothing since the heartbeats of its node stopped.
	silentAckTimeout = 400 * time.Millisecond
	// commitTimeout limits a wait for the Raft log. The next Tend tries again.
	commitTimeout = 2 * time.Second

	// writeEmptyCommit adds one record to the WAL, and waits for no standby.
	writeEmptyCommit = "set local synchronous_commit = local; select pg_current_xact_id()"

	ownSlotsCondition = `slot_name like 'picket\_%' and slot_type = 'physical'`
)

// inSyncKeeper maintains the in-sync set while the server is the primary.
type inSyncKeeper struct {
	*dbServer
	commits  *commitHolder
	trackers map[ids.Node]*standbyTracker
	snapshot atomic.Pointer[primarySnapshot]
	// awaitsInVain is set while commits wait for a standby that will not answer, because the server has not accepted a new list.
	awaitsInVain bool
	confirmedAt  time.Time // when confirmPosition last returned a position
}

// reset forgets the standbys, and stops the background tasks.
func (k *inSyncKeeper) reset() {
	k.snapshot.Store(nil)
	k.awaitsInVain = false
	for _, w := range k.trackers {
		w.barrier.stop()
	}
	clear(k.trackers)
}

// tendPrimary maintains the in-sync set, and makes commits wait for the standbys that package insync selects.
func (k *inSyncKeeper) tendPrimary(ctx context.Context, v resources.View) resources.ReplicaStatus {
	peers := otherNodes(v)
	r, err := k.readReplication(ctx, peers)
	if err != nil {
		return failedStatus(err)
	}
	k.snapshot.Store(&primarySnapshot{k.diskState, v.Epoch, r.senders, walMark{r.position, r.askedAt.UnixMilli()}, k.slotErr, k.listener.listenPlan})
	isResyncing := func(p resources.Peer) bool { return p.Up && !p.Async && p.Copy.Cause == state.CauseResync }
	if r.blocksCommits() && slices.ContainsFunc(peers, isResyncing) {
		_, _ = k.query(ctx, fmt.Sprintf(freeConnectionsForRewind, k.commits.waitingCondition())) // The next call tries again.
	}
	c := readyStatus()
	c.Lag, c.Synchronous = map[ids.Node]int64{}, k.MaxLoss == 0
	verdicts := insync.Judge(v, k.trackStandbys(ctx, peers, r, c.Lag), c.Synchronous)
	joining := k.findJoining(verdicts, r, v.Stop.Offset)
	names, stalled := insync.Awaited(verdicts, k.excludeStandbys(ctx, verdicts, r, c.Lag))
	names, c.Stalled = append(names, k.excludeRemovedNodes(ctx, v, r.active)...), stalled
	// An Include with an unknown outcome may have raised the minimum before an Exclude of this call.
	v.Config.MinStandbys = max(v.Config.MinStandbys, k.cluster.View().Config.MinStandbys)
	if err := k.configureStandbys(ctx, v, r, names, stalled); err != nil {
		c.Is, c.Why = state.CopyFailed, err.Error()
	}
	c.Confirmed = k.confirmPosition(v, r.senders, r.askedAt)
	if len(joining) > 0 { // Include one node at a time, because each Include invalidates the view.
		ctx, cancel := context.WithTimeout(ctx, commitTimeout)
		defer cancel()
		_ = k.cluster.Include(ctx, joining[0], v) // The next Tend retries.
	}
	return c
}

// replication is what the server reports about its standbys at one time.
type replication struct {
	senders map[ids.Node]walSender
	// active is the value of synchronous_standby_names, and awaited lists the standbys that count as awaited.
	active, awaited []ids.Node
	// waits is false if commits wait for no standby, so that one can join the set without a barrier.
	waits    bool
	position int64
	askedAt  time.Time
}

func (r replication) blocksCommits() bool { return slices.Contains(r.active, missingStandby) }

func (k *inSyncKeeper) readReplication(ctx context.Context, peers []resources.Peer) (r replication, err error) {
	if r.senders, err = k.reconcileSlots(ctx, peers); err != nil {
		return r, fmt.Errorf("cannot maintain the replication slots: %w", err)
	}
	r.askedAt = time.Now()
	if r.active, r.position, err = k.querySyncStandbys(ctx); err != nil {
		return r, err
	}
	r.awaited, r.waits, err = k.queryAwaitedStandbys(ctx, peers, r.active)
	return r, err
}

// trackStandbys updates the trackers, records the known lags in lag, and returns the facts about each peer.
func (k *inSyncKeeper) trackStandbys(ctx context.Context, peers []resources.Peer, r replication, lag map[ids.Node]int64) (standbys []insync.Standby) {
	for _, p := range peers {
		w, sender := cmp.Or(k.trackers[p.Name], &standbyTracker{}), r.senders[p.Name]
		k.trackers[p.Name] = w
		if flushed := w.knownFlush(sender); flushed > 0 {
			lag[p.Name] = max(r.position-flushed, 0)
		}
		if r.blocksCommits() {
			w.notBefore = time.Time{} // A slow standby is better than no commits.
		}
		works, needsWAL := w.worksWhileSilent(p, sender, r.position, r.askedAt)
		p.Up = p.Up || works
		if needsWAL {
			_, _ = k.query(ctx, writeEmptyCommit) // The next call tries again.
		}
		s := insync.Standby{Peer: p, IsAwaited: slices.Contains(r.awaited, p.Name), WasBypassed: slices.Contains(k.rec.Unawaited, p.Name)}
		s.Failure, s.HasCaughtUp = w.evaluate(p, sender, r.position, k.MaxLoss, time.Now())
		if !s.IsAwaited {
			w.barrier.stop()
			w.barrier = nil
		}
		standbys = append(standbys, s)
	}
	return standbys
}

// findJoining returns the standbys that have every acknowledged commit, and are not yet in the in-sync set. stoppedAt is
// the position at which the previous primary stopped.
func (k *inSyncKeeper) findJoining(verdicts []insync.Verdict, r replication, stoppedAt int64) (joining []ids.Node) {
	for _, x := range verdicts {
		sender := r.senders[x.Name]
		if x.Action != insync.Await || x.Complete || sender.flushed < stoppedAt {
			continue
		}
		if !r.waits && x.HasCaughtUp || x.IsAwaited && k.hasAllEarlierCommits(k.trackers[x.Name], sender) {
			joining = append(joining, x.Name)
		}
	}
	return joining
}

// excludeStandbys proposes the removals that the verdicts require, and returns their outcomes.
func (k *inSyncKeeper) excludeStandbys(ctx context.Context, verdicts []insync.Verdict, r replication, lag map[ids.Node]int64) map[ids.Node]insync.Removal {
	removals := map[ids.Node]insync.Removal{}
	for _, x := range verdicts {
		if x.Action != insync.Exclude {
			continue
		}
		if k.tryExcludeFromInSyncSet(ctx, x.Name, x.Why, lag[x.Name], !x.LacksCommits) {
			removals[x.Name] = insync.Committed
			if wasTooSlow := r.senders[x.Name].connected && x.IsAwaited && unavailableReason(x.Peer) == ""; wasTooSlow {
				k.trackers[x.Name].notBefore = time.Now().Add(probation)
			}
		} else if x.LacksCommits && !x.IsAwaited && k.recordUnawaited(x.Name, true) == nil {
			removals[x.Name] = insync.PendingAndRecorded
		}
	}
	return removals
}

// excludeRemovedNodes returns the active names that the group no longer lists, and whose removal is not yet committed.
// Such a node is not in the set, but its addition may still be committed until a removal has been.
func (k *inSyncKeeper) excludeRemovedNodes(ctx context.Context, v resources.View, active []ids.Node) (pending []ids.Node) {
	for _, n := range active {
		if n != missingStandby && v.Node(n).Name == "" && !k.tryExcludeFromInSyncSet(ctx, n, "the node was removed from the group", 0, false) {
			pending = append(pending, n)
		}
	}
	return pending
}

// configureStandbys makes commits and logical slots wait for the given standbys.
func (k *inSyncKeeper) configureStandbys(ctx context.Context, v resources.View, r replication, names, stalled []ids.Node) error {
	slotStandbys := withInSyncStandbys(names, k.cluster.View())
	if k.MaxLoss > 0 {
		names = nil
	}
	names = withMinStandbys(names, v, stalled...)
	err := k.configure(v, roleConfig{syncStandbys: names, slotStandbys: slotStandbys})
	if err == nil && formatStandbyNames(names) != formatStandbyNames(r.active) {
		if err = k.awaitSyncStandbyConfig(ctx, names); err == nil {
			k.cluster.Wake()
		}
	}
	isAwaitedInVain := func(n ids.Node) bool { return !slices.Contains(names, n) && !r.senders[n].streaming }
	k.awaitsInVain = err != nil && slices.ContainsFunc(r.active, isAwaitedInVain)
	return err
}

// missingStandby is not a valid name of a node, so commits wait for as long as synchronous_standby_names lists it.
const missingStandby ids.Node = "picket: too few standbys"

// withMinStandbys adds missingStandby to the nodes that commits wait for, if too few of them are in the in-sync set and have not
// stalled. One value therefore both ends the wait for a failed standby and blocks the commits.
func withMinStandbys(names []ids.Node, v resources.View, stalled ...ids.Node) []ids.Node {
	if insync.BlocksCommits(v, names, stalled) {
		return append(slices.Clone(names), missingStandby)
	}
	return names
}

// hasAllEarlierCommits reports whether a standby has all commits that were acknowledged without it. It is the
// checkpointer that tells backends to wait for standbys, so a new name is known to apply to all backends only
// after a checkpoint that was requested later.
func (k *inSyncKeeper) hasAllEarlierCommits(w *standbyTracker, s walSender) bool {
	if w.barrier == nil {
		disk := k.diskState
		w.barrier = startTask(k.cluster, func(ctx context.Context) (int64, error) {
			return disk.checkpointAndSelect(ctx, "pg_current_wal_flush_lsn() - '0/0'")
		})
	}
	if !w.barrier.isDone() {
		return false
	}
	if w.barrier.err != nil {
		w.barrier = nil
		return false
	}
	return s.streaming && s.flushed >= w.barrier.value
}

// tryExcludeFromInSyncSet removes a node from the in-sync set, and reports whether the entry was committed. awaited
// says that synchronous commits wait for the node unless it is removed.
func (k *inSyncKeeper) tryExcludeFromInSyncSet(ctx context.Context, n ids.Node, why string, lacks int64, awaited bool) bool {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	exclude := k.cluster.Exclude
	if c, ok := k.cluster.(resources.AwaitedExcluder); ok && awaited && k.MaxLoss == 0 && !slices.Contains(k.rec.Unawaited, n) {
		exclude = c.ExcludeAwaited
	}
	if exclude(ctx, n, why, lacks) != nil {
		return false
	}
	_ = k.recordUnawaited(n, false) // If this fails, the node is excluded once more.
	return true
}

// recordUnawaited adds a node to replicaRecord.Unawaited, or removes it.
func (k *inSyncKeeper) recordUnawaited(n ids.Node, unawaited bool) error {
	if slices.Contains(k.rec.Unawaited, n) == unawaited {
		return nil
	}
	return k.updateRecord(func(r *replicaRecord) {
		if r.Unawaited = slices.DeleteFunc(slices.Clone(r.Unawaited), func(o ids.Node) bool { return o == n }); unawaited {
			r.Unawaited = append(r.Unawaited, n)
		}
	})
}

// querySyncStandbys returns the nodes that commits wait for, according to the server. On a primary, it also
// returns the position up to which WAL has been flushed. A synchronous_commit that picket's session has from a role or
// a database says nothing about the server's, which confFile determines.
func (k *inSyncKeeper) querySyncStandbys(ctx context.Context) (nodes []ids.Node, position int64, err error) {
	r, err := k.query(ctx, `select current_setting('synchronous_standby_names'),
		case when current_setting('synchronous_commit') in ('on', 'remote_apply') then true else
			(select source in ('global', 'database', 'user', 'database user') from pg_settings where name = 'synchronous_commit') end,
		case when not pg_is_in_recovery() then pg_current_wal_flush_lsn() - '0/0' end`)
	if err != nil {
		return nil, 0, err
	}
	if r[0][1] == "t" {
		nodes = parseStandbyNames(r[0][0])
	}
	return nodes, parseInt(r[0][2]), nil
}

// reconcileSlots ensures that the given peers, and no other nodes, have a replication slot that retains WAL. It
// returns the status of the peers that already had one.
func (d *dbServer) reconcileSlots(ctx context.Context, peers []resources.Peer) (map[ids.Node]walSender, error) {
	confirmed := "flush_lsn"
	if d.MaxLoss == 0 && d.localSettings["synchronous_commit"] == "remote_apply" {
		// Commits wait for the replay. While none is waiting, the replay may rightly stop before an incomplete record.
		confirmed = `case when sync_state <> 'sync' or exists (select from pg_stat_activity where wait_event = 'SyncRep')
			then least(flush_lsn, replay_lsn) else flush_lsn end`
	}
	rows, err := d.query(ctx, `select slot_name, active, wal_status = 'lost' or restart_lsn is null, application_name, state,
		coalesce(`+confirmed+`, restart_lsn) - '0/0', flush_lsn is not null, replay_lsn - '0/0', active_pid
		from pg_replication_slots left join pg_stat_replication on pid = active_pid where `+ownSlotsCondition)
	if err != nil {
		return nil, err
	}
	senders := map[ids.Node]walSender{}
	for _, r := range rows {
		i := slices.IndexFunc(peers, func(p resources.Peer) bool { return slotName(p.Name) == r[0] })
		switch {
		case r[1] == "f" && (i < 0 || r[2] == "t"):
			_, err = d.query(ctx, "select pg_drop_replication_slot('"+r[0]+"')")
		case i >= 0:
			connected := r[3] == string(peers[i].Name) && r[6] == "t"
			senders[peers[i].Name] = walSender{connected, connected && r[4] == "streaming", parseInt(r[5]), parseInt(r[7]), int(parseInt(r[8]))}
		}
	}
	for _, p := range peers {
		if _, has := senders[p.Name]; !has && err == nil {
			_, err = d.query(ctx, "select pg_create_physical_replication_slot('"+slotName(p.Name)+"', true)")
		}
	}
	d.slotErr = err
	if err != nil { // The in-sync set can still be maintained, because a standby without a slot does not connect.
		d.node.Log.Warn("failed to create or drop a replication slot", "code", reason.ReplicaActionFailed, "resource", d.id, "err", err)
	}
	return senders, nil
}

// awaitSyncStandbyConfig waits until the server has loaded a configuration in which commits wait for exactly the
// given nodes.
func (k *inSyncKeeper) awaitSyncStandbyConfig(ctx context.Context, names []ids.Node) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if !pollUntil(ctx, func() bool {
		active, _, err := k.querySyncStandbys(ctx)
		return err == nil && formatStandbyNames(active) == formatStandbyNames(names)
	}) {
		k.reloaded = false // A mistake in any file makes the server ignore a reload, so repeat it until that is corrected.
		return fmt.Errorf("the server has not applied %s/%s: run 'select * from pg_file_settings' and look for an error or for a "+
			"later file that overrides it", k.picketDir, confFile)
	}
	return nil
}
