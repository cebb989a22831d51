package postgresql

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// An apply worker ignores the server's synchronous_commit. With its own default, which is off, it confirms a change to its publisher
// before the standbys have it. A running worker adopts a new value (maybe_reread_subscription in worker.c).

// subscriptionInterval is the time between two searches for such subscriptions.
const subscriptionInterval = time.Second

// asyncSubscriptionsQuery lists those subscriptions with their databases. It includes the disabled ones, so that they are safe from the
// moment at which they are enabled.
const asyncSubscriptionsQuery = `set local lock_timeout = 50; select quote_ident(subname), datname
	from pg_subscription join pg_database d on d.oid = subdbid where subsynccommit !~* '^(on|true|yes|1|remote_apply)$' order by 2, 1`

// subscriptionKeeper makes the subscriptions of a primary wait for the standbys.
type subscriptionKeeper struct {
	searchedAt time.Time
	// change alters the subscriptions of the latest search, and returns those that it could not alter.
	change *task[[]string]
	// async lists the subscriptions that picket has failed to alter, or may not alter.
	async []string
}

func (k *subscriptionKeeper) reset() {
	k.change.stop()
	*k = subscriptionKeeper{}
}

// tendSubscriptions returns a condition for the subscriptions that remain asynchronous.
func (d *Database) tendSubscriptions(ctx context.Context, v resources.View, st serverStatus) []reason.Reason {
	k := &d.subscriptions
	if !st.primary || v.Owner != v.Self || d.MaxLoss > 0 || d.node.Shadow || len(withoutAsyncNodes(v).Nodes) < 2 {
		k.reset()
		return nil
	}
	if k.change != nil && k.change.isDone() {
		k.async, k.change = k.change.value, nil
	}
	if k.change == nil && st.isResponsive() && time.Since(k.searchedAt) >= subscriptionInterval {
		k.searchedAt = time.Now()
		switch rows, err := d.query(ctx, asyncSubscriptionsQuery); {
		case err != nil:
		case len(rows) == 0 || rows[0][0] == "":
			k.async = nil
		default:
			disk := d.diskState
			k.change = startTask(d.cluster, func(ctx context.Context) ([]string, error) {
				return disk.synchronizeSubscriptions(ctx, d.cluster, v, rows), nil
			})
		}
	}
	if len(k.async) == 0 {
		return nil
	}
	return []reason.Reason{d.newReason(v, reason.DatabaseSubscriptionAsync, "subscriptions", summarize(k.async))}
}

// synchronizeSubscriptions alters the subscriptions in rows of asyncSubscriptionsQuery, and describes those that remain as they were.
func (s *diskState) synchronizeSubscriptions(ctx context.Context, c resources.Cluster, v resources.View, rows [][]string) (left []string) {
	for _, r := range rows {
		name := r[0] + " in database " + r[1]
		if v.Passive {
			left = append(left, name)
		} else if err := s.alterSubscription(ctx, r[0], r[1]); err != nil {
			left = append(left, name+" ("+err.Error()+")")
		} else {
			c.Tell(s.newReason(v, reason.DatabaseSubscriptionAltered, "subscription", name))
		}
	}
	return left
}

// alterSubscription does not wait for the standbys. If a failover loses the change, the next primary repeats it.
func (s *diskState) alterSubscription(ctx context.Context, quotedName, database string) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c, err := s.connectTo(ctx, database, sessionOptions)
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	_, err = execSQL(ctx, c, "set local synchronous_commit = local; alter subscription "+quotedName+" set (synchronous_commit = on)")
	return err
}
