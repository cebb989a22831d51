package postgresql

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// With max_loss above 0, a standby in the in-sync set may lack acknowledged commits. That is accepted for a failover, but a
// switchover must lose nothing. So the demotion of a running primary removes from the set every standby that has not received
// all of its WAL.

// requestReceived asks a standby for the position up to which it has WAL on disk.
const requestReceived = "received"

// isHealthyAsyncPrimary reports whether the server that is about to be demoted is a healthy asynchronous primary. After
// a failed health check, the demotion is the beginning of a failover, which needs the standbys to stay in the
// in-sync set.
func (d *Database) isHealthyAsyncPrimary(v resources.View) bool {
	return d.MaxLoss > 0 && !d.monitorFailed && v.Owner == v.Self && d.rec.Epoch == v.Epoch &&
		(d.rec.HandingOver || d.rec.Promoted && d.isRunningPrimary())
}

// excludeStandbysLackingWAL removes the standbys that lack WAL from the in-sync set, after the server has stopped. It cannot
// fail, because the cluster does not release the group until a requested removal has been committed.
func (d *Database) excludeStandbysLackingWAL(ctx context.Context, v resources.View) (excluded []ids.Node) {
	ctx, cancel := withSpareTime(ctx, 2*queryTimeout)
	defer cancel()
	clean := d.refreshControlData(ctx) == nil && d.control.isShutDown()
	received := d.askReceived(ctx, v)
	for _, p := range otherNodes(v) {
		if p.Complete && (!clean || received[p.Name] < d.control.checkpoint) {
			_ = d.cluster.Exclude(ctx, p.Name, "the standby had not confirmed all commits when the primary stopped", 0)
			excluded = append(excluded, p.Name)
		}
	}
	return excluded
}

// withSpareTime limits a step of a stop to at most half of the remaining time, because a late stop gets the node fenced.
func withSpareTime(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/2)
	}
	return context.WithTimeout(ctx, limit)
}

// askReceived sends requestReceived to the in-sync standbys. A missing response counts as position zero.
func (d *dbServer) askReceived(ctx context.Context, v resources.View) map[ids.Node]int64 {
	v.Nodes = slices.DeleteFunc(otherNodes(v), func(p resources.Peer) bool { return !p.Complete })
	received := map[ids.Node]int64{}
	for i, position := range askOtherNodes[int64](ctx, d.cluster, v, requestReceived) {
		received[v.Nodes[i].Name] = position
	}
	return received
}

// answerReceivedWALRequest handles requestReceived from the owner.
func (d *Database) answerReceivedWALRequest(ctx context.Context, from ids.Node, v resources.View) (string, error) {
	s := d.standby.snapshot.Load()
	if s == nil || from != v.Owner || s.rec.Epoch != v.Epoch {
		return "", errors.New("the server is not a standby of that primary")
	}
	c, err := s.connect(ctx)
	if err != nil {
		return "", err
	}
	defer c.Close(ctx)
	rows, err := execSQL(ctx, c, "select greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0'")
	if err != nil {
		return "", err
	}
	return strconv.FormatInt(parseInt(rows[0][0]), 10), nil
}
