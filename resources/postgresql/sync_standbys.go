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

// walSender is the primary's status of one standby. If the standby is not connected, flushed is the position of
// its slot.
type walSender struct {
	connected, streaming bool
	flushed, replayed    int64
	pid                  int
}

// standbyTracker tracks the progress of one standby across calls of Tend.
type standbyTracker struct {
	// target is the primary's WAL position at the time since. The standby must reach it within ackTimeout.
	target int64
	since  time.Time
	// flushed and replayed are where it was when it was last connected.
	flushed, replayed int64
	// flushedAtSilence is what the standby had confirmed when its node became silent, or 0.
	flushedAtSilence int64
	// stuckSince is when the standby was first seen to lack WAL at its current position, or zero.
	stuckSince time.Time
	// notBefore is the end of the standby's probation.
	notBefore time.Time
	// barrier determines a WAL position after which all commits wait for the standby.
	barrier *task[int64]
}

// unavailableReason explains why a node cannot be expected to acknowledge WAL soon. It returns "" if it can.
func unavailableReason(p resources.Peer) string {
	switch {
	case p.Async:
		return "it is an asynchronous node"
	case !p.Up:
		return "the node is not sending heartbeats"
	case p.Copy.Is == state.CopyStopped:
		return "the replica is stopped"
	case p.Copy.Is == state.CopyFailed, p.Copy.Is == state.CopyLost, p.Copy.Cause == state.CauseResync:
		return p.Copy.Why
	}
	return ""
}

// worksWhileSilent reports whether a standby still counts as working although the heartbeats of its node have stopped, as they do if a
// firewall drops only those. needsWAL is set if that remains open because the standby has nothing to confirm. It must be called
// before evaluate.
func (w *standbyTracker) worksWhileSilent(p resources.Peer, s walSender, position int64, now time.Time) (works, needsWAL bool) {
	switch {
	case s.flushed >= position:
		w.stuckSince = time.Time{}
	case s.flushed != w.flushed || w.stuckSince.IsZero():
		w.stuckSince = now
	}
	if !p.Silent || !s.streaming {
		w.flushedAtSilence = 0
		return false, false
	}
	if w.flushedAtSilence = cmp.Or(w.flushedAtSilence, s.flushed); s.flushed > w.flushedAtSilence {
		return true, false // ackTimeout detects a later failure.
	}
	isIdle := w.stuckSince.IsZero()
	return p.Complete && (isIdle || now.Sub(w.stuckSince) <= silentAckTimeout), isIdle && !p.Async
}

// knownFlush returns how far the standby has received WAL, or 0. The slot of a disconnected standby is further ahead if it was lost and
// has been created again.
func (w *standbyTracker) knownFlush(s walSender) int64 {
	if s.connected || w.flushed == 0 {
		return s.flushed
	}
	return w.flushed
}

// evaluate updates the tracker with the primary's current WAL position. It returns the reason why the standby
// cannot be in the in-sync set, if there is one, and whether the standby has caught up far enough to begin
// joining the set.
func (w *standbyTracker) evaluate(p resources.Peer, s walSender, position, maxLoss int64, now time.Time) (why string, caughtUp bool) {
	if s.connected {
		w.flushed, w.replayed = s.flushed, s.replayed
	}
	lag := position - s.flushed
	if reached := s.connected && (s.flushed >= w.target || maxLoss > 0); reached || w.since.IsZero() {
		caughtUp = reached && (lag == 0 || !w.since.IsZero() && now.Sub(w.since) < ackTimeout/2)
		w.target, w.since = position, now
	}
	switch why = unavailableReason(p); {
	case why != "":
	case now.Sub(w.since) > ackTimeout && !s.connected:
		why = "the standby's replication connection is down"
	case now.Sub(w.since) > ackTimeout:
		why = "the standby has stalled, or is not keeping up with the primary"
	case maxLoss > 0 && s.flushed > 0 && lag > maxLoss:
		why = "the standby lags by more than max_loss"
	}
	if maxLoss > 0 {
		caughtUp = lag <= maxLoss/2
	}
	if p.Stalled && !(caughtUp && s.streaming) { // A new tracker has not seen the stall.
		why = cmp.Or(why, "the standby has not caught up after a stall")
	}
	return why, why == "" && caughtUp && s.streaming && p.Copy.Is == state.CopyReady && !now.Before(w.notBefore)
}

// tendPrimary maintains the in-sync set and makes commits wait for all its members. A node's name is active in
// synchronous_standby_names before the node joins the set. The name stays there until an Exclude has been
// committed, even if the node seems never to have joined, because an Include with an unknown outcome may still
// be committed.
func (k *inSyncKeeper) tendPrimary(ctx context.Context, v resources.View) resources.ReplicaStatus {
	peers := otherNodes(v)
	senders, err := k.reconcileSlots(ctx, peers)
	if err != nil {
		return failedStatus(fmt.Errorf("cannot maintain the replication slots: %w", err))
	}
	askedAt := time.Now()
	active, position, err := k.querySyncStandbys(ctx)
	if err != nil {
		return failedStatus(err)
	}
	awaited, waits, err := k.queryAwaitedStandbys(ctx, peers, active)
	if err != nil {
		return failedStatus(err)
	}
	k.snapshot.Store(&primarySnapshot{k.diskState, v.Epoch, senders, walMark{position, askedAt.UnixMilli()}, k.slotErr, k.listener.listenPlan})
	if slices.Contains(active, missingStandby) && slices.ContainsFunc(peers, func(p resources.Peer) bool { return p.Up && !p.Async && p.Copy.Cause == state.CauseResync }) {
		_, _ = k.query(ctx, fmt.Sprintf(freeConnectionsForRewind, k.commits.waitingCondition())) // The next call tries again.
	}
	c := readyStatus()
	c.Lag, c.Synchronous = map[ids.Node]int64{}, k.MaxLoss == 0
	var names, toInclude []ids.Node
	failures, hasCaughtUp, working := make([]string, len(peers)), make([]bool, len(peers)), 0
	for i := range peers {
		p := &peers[i]
		w, s := cmp.Or(k.trackers[p.Name], &standbyTracker{}), senders[p.Name]
		k.trackers[p.Name] = w
		if flushed := w.knownFlush(s); flushed > 0 {
			c.Lag[p.Name] = max(position-flushed, 0)
		}
		if slices.Contains(active, missingStandby) {
			w.notBefore = time.Time{} // A slow standby is better than no commits.
		}
		works, needsWAL := w.worksWhileSilent(*p, s, position, askedAt)
		if p.Up = p.Up || works; needsWAL {
			_, _ = k.query(ctx, writeEmptyCommit) // The next call tries again.
		}
		failures[i], hasCaughtUp[i] = w.evaluate(*p, s, position, k.MaxLoss, time.Now())
		if failures[i] == "" && p.Complete && slices.Contains(awaited, p.Name) {
			working++
		}
	}
	for i, p := range peers {
		w, s, why, caughtUp := k.trackers[p.Name], senders[p.Name], failures[i], hasCaughtUp[i]
		named := slices.Contains(awaited, p.Name)
		if !named {
			w.barrier.stop()
			w.barrier = nil
		}
		unawaited := p.Complete && !named && k.MaxLoss == 0 || slices.Contains(k.rec.Unawaited, p.Name)
		if unawaited {
			why = cmp.Or(why, "commits were not configured to wait for this standby")
		}
		switch counts := p.Complete || named || unawaited; {
		case why != "" && named && !unawaited && v.KeepsStalled(p, working):
			names, c.Stalled = append(names, p.Name), append(c.Stalled, p.Name)
		case counts && why != "":
			if !k.tryExcludeFromInSyncSet(ctx, p.Name, why, c.Lag[p.Name], !unawaited) {
				// Omitting the name would release the waiting commits. Without the record, though, the name would hide
				// that other commits have not waited for the node.
				if named || unawaited && k.recordUnawaited(p.Name, true) == nil {
					names = append(names, p.Name)
				}
			} else if s.connected && named && unavailableReason(p) == "" {
				w.notBefore = time.Now().Add(probation)
			}
		case counts || caughtUp:
			names = append(names, p.Name)
			if !p.Complete && s.flushed >= v.Stop.Offset && (!waits && caughtUp || named && k.hasAllEarlierCommits(w, s)) {
				toInclude = append(toInclude, p.Name)
			}
		}
	}
	for _, n := range active {
		// Such a node is not in the set, but its addition may still be committed until a removal has been.
		if n != missingStandby && v.Node(n).Name == "" && !k.tryExcludeFromInSyncSet(ctx, n, "the node was removed from the group", 0, false) {
			names = append(names, n)
		}
	}
	slotStandbys := withInSyncStandbys(names, k.cluster.View())
	if k.MaxLoss > 0 {
		names = nil
	}
	// An Include with an unknown outcome may have raised the minimum before an Exclude of this call.
	v.Config.MinStandbys = max(v.Config.MinStandbys, k.cluster.View().Config.MinStandbys)
	names = withMinStandbys(names, v, c.Stalled...)
	if err = k.configure(v, roleConfig{syncStandbys: names, slotStandbys: slotStandbys}); err == nil && formatStandbyNames(names) != formatStandbyNames(active) {
		if err = k.awaitSyncStandbyConfig(ctx, names); err == nil {
			k.cluster.Wake()
		}
	}
	k.awaitsInVain = err != nil && slices.ContainsFunc(active, func(n ids.Node) bool { return !slices.Contains(names, n) && !senders[n].streaming })
	if err != nil {
		c.Is, c.Why = state.CopyFailed, err.Error()
	}
	c.Confirmed = k.confirmPosition(v, senders, askedAt)
	if len(toInclude) > 0 { // Include one node at a time, because each Include invalidates the view.
		ctx, cancel := context.WithTimeout(ctx, commitTimeout)
		defer cancel()
		_ = k.cluster.Include(ctx, toInclude[0], v) // The next Tend retries.
	}
	return c
}

// missingStandby is not a valid name of a node, so commits wait for as long as synchronous_standby_names lists it.
const missingStandby ids.Node = "picket: too few standbys"

// withMinStandbys adds missingStandby to the nodes that commits wait for, if too few of them are in the in-sync set and have not
// stalled. One value therefore both ends the wait for a failed standby and blocks the commits.
func withMinStandbys(names []ids.Node, v resources.View, stalled ...ids.Node) []ids.Node {
	inSync := slices.DeleteFunc(slices.Clone(names), func(n ids.Node) bool { return !v.Node(n).Complete || slices.Contains(stalled, n) })
	if state.BlocksWrites(len(inSync), v.Config.MinStandbys) {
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
