package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
)

// A disk snapshot contains picket's stamp, and may contain the latest checkpoint, so only the Raft log can show that it is old.

// stopQueryTimeout limits how long a synchronous primary that has stopped waits for its standbys' positions.
const stopQueryTimeout = 300 * time.Millisecond

// confirmInterval is the shortest time between two positions that a running primary records.
const confirmInterval = 5 * time.Second

var _ resources.StopReporter = (*Database)(nil)

// StopPosition implements resources.StopReporter.
func (d *Database) StopPosition() state.Position { return d.stoppedAt }

// replayedByStandbys returns how far each standby that is in the in-sync set, or is joining it, was last seen to have replayed.
// It returns nil unless the server has been tended as the primary of the current epoch.
func (k *inSyncKeeper) replayedByStandbys(v resources.View) map[ids.Node]int64 {
	if s := k.snapshot.Load(); s == nil || s.epoch != v.Epoch {
		return nil
	}
	replayed := map[ids.Node]int64{}
	for _, p := range otherNodes(v) {
		if w := cmp.Or(k.trackers[p.Name], &standbyTracker{}); p.Complete || w.barrier != nil {
			replayed[p.Name] = w.replayed
		}
	}
	return replayed
}

// confirmPosition returns ReplicaStatus.Confirmed. A crash records no stop position, so this one reveals a snapshot afterward. It is
// zero while an in-sync standby is disconnected, and while the position has not advanced.
func (k *inSyncKeeper) confirmPosition(v resources.View, senders map[ids.Node]walSender, now time.Time) state.Position {
	replayed := map[ids.Node]int64{}
	for _, p := range otherNodes(v) {
		if s := senders[p.Name]; p.Complete && !s.streaming {
			return state.Position{}
		} else if p.Complete {
			replayed[p.Name] = s.replayed
		}
	}
	offset := commonOffset(k.control, nil, replayed)
	if offset <= v.Stop.Offset || now.Sub(k.confirmedAt) < confirmInterval {
		return state.Position{}
	}
	k.confirmedAt = now
	return k.positionAt(offset)
}

// findStopPosition determines the StopPosition of a primary that has just stopped. replayed is the result of replayedByStandbys.
func (d *Database) findStopPosition(ctx context.Context, v resources.View, replayed map[ids.Node]int64) state.Position {
	ctx, cancel := withSpareTime(ctx, queryTimeout)
	defer cancel()
	if replayed == nil || d.refreshControlData(ctx) != nil || d.dataLossReason() != "" {
		return state.Position{}
	}
	var received map[ids.Node]int64
	if d.control.isShutDown() {
		asking, cancel := context.WithTimeout(ctx, stopQueryTimeout)
		defer cancel()
		received = d.askReceived(asking, v)
	}
	return d.positionAt(commonOffset(d.control, received, replayed))
}

// commonOffset returns the latest known end of a record that the primary and the standbys in replayed all have. received is empty
// unless the shutdown was clean. A received position is itself unsuitable, because it may lie within a record, which
// the standby would not find again after a restart.
func commonOffset(c controlData, received, replayed map[ids.Node]int64) int64 {
	const longestPageHeader = 40
	beforeCheckpoint := c.checkpoint
	if inPage := c.checkpoint % max(c.walPageSize, 1); inPage <= longestPageHeader { // The previous record ends with the previous page.
		beforeCheckpoint -= inPage
	}
	if len(replayed) == 0 {
		return beforeCheckpoint
	}
	common := int64(math.MaxInt64)
	for n, offset := range replayed {
		if received[n] >= c.checkpoint {
			offset = beforeCheckpoint
		}
		common = min(common, offset)
	}
	return common
}

// reachedPosition returns a position that the standby's data is known to reach. It is the end once the replay is drained.
func (s *diskState) reachedPosition(st serverStatus) state.Position {
	return s.positionAt(max(st.received, s.control.minRecoveryEnd, s.control.checkpoint))
}

func behindStopStatus(v resources.View, end state.Position) resources.ReplicaStatus {
	why := fmt.Sprintf("its data seems to have been restored, because it ends at %s and the in-sync replicas had reached %s",
		formatLSN(end.Offset), formatLSN(v.Stop.Offset))
	if !slices.ContainsFunc(otherNodes(v), func(p resources.Peer) bool { return p.Complete }) {
		why += fmt.Sprintf("; put the newer data back, or run 'picket why %s' to see which node would lose the least with accept-loss", v.Group)
	}
	return resources.ReplicaStatus{Is: state.CopyLost, Cause: state.CauseBehindStop, Why: why}
}

// checkStopPosition fails unless the data reaches View.Stop. The data may have been replaced since the replica's last report. A
// standby may first have to replay its WAL, which its promotion would require anyway.
func (d *Database) checkStopPosition(ctx context.Context, v resources.View) error {
	defer d.standby.reset()
	restarted := false
	for d.reachedPosition(serverStatus{}).Precedes(v.Stop) {
		st := d.queryStatus(ctx)
		if st.primary {
			return d.checkPrimaryPosition(ctx, v)
		}
		if !d.reachedPosition(st).Precedes(v.Stop) {
			return nil
		}
		if c := d.standby.tendStandby(ctx, v, st); c.Is == state.CopyLost || c.Is == state.CopyFailed {
			return errors.New(c.Why)
		}
		// A server that is idle and does not respond would be restarted for its promotion too.
		if st.server == serverUnresponsive && d.standby.machine.phase == phaseIdle && !restarted {
			restarted = true
			if _, err := d.standby.restart(ctx); err != nil {
				return err
			}
		}
		d.endReplayConflicts(ctx, st)
		if st.paused {
			_, _ = d.query(ctx, "select pg_wal_replay_resume()") // The next round tries again.
		}
		if !bounded.Sleep(ctx, replayPollDelay) {
			return fmt.Errorf("the replay has not reached %s, which every in-sync replica had: %w", formatLSN(v.Stop.Offset), errRecoveryTimeout)
		}
		if err := d.refreshControlData(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkPrimaryPosition is checkStopPosition for a server that already runs as a primary.
func (d *Database) checkPrimaryPosition(ctx context.Context, v resources.View) error {
	_, flushed, err := d.inSync.querySyncStandbys(ctx)
	if end := d.positionAt(flushed); err == nil && end.Precedes(v.Stop) {
		return errors.New(behindStopStatus(v, end).Why)
	}
	return err
}
