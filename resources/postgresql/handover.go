package postgresql

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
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
	return d.MaxLoss > 0 && !d.monitorFailed && v.Has(state.RuleWALRequests) && v.Owner == v.Self && d.rec.Epoch == v.Epoch &&
		(d.rec.HandingOver || d.rec.Promoted && d.isRunningPrimary())
}

// excludeStandbysLackingWAL removes the standbys that lack WAL from the in-sync set, after the server has stopped. It cannot
// fail, because the cluster does not release the group until a requested removal has been committed. It uses at
// most half of the remaining time, because a late stop gets the node fenced.
func (d *Database) excludeStandbysLackingWAL(ctx context.Context, v resources.View) {
	limit := 2 * queryTimeout
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	// Only a shutdown checkpoint shows where the WAL ends. All commits precede it.
	clean := d.refreshControlData(ctx) == nil && d.control.state == "shut down"
	answers := map[ids.Node]chan int64{}
	for _, p := range otherNodes(v) {
		if p.Complete {
			answer := make(chan int64, 1)
			answers[p.Name] = answer
			go func() {
				out, _ := d.cluster.Ask(ctx, p.Name, requestReceived) // A missing response counts as position zero.
				answer <- parseInt(out)
			}()
		}
	}
	for _, p := range otherNodes(v) {
		if !p.Complete {
			continue
		}
		if received := <-answers[p.Name]; !clean || received < d.control.checkpoint {
			_ = d.cluster.Exclude(ctx, p.Name, "the standby had not confirmed all commits when the primary stopped", 0)
		}
	}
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
