package postgresql

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// asyncSubscriptionsQuery lists, in one value, the subscriptions that confirm a change to their publisher before the standbys
// have it on disk. An apply worker ignores the server's synchronous_commit, and its own default is off.
const asyncSubscriptionsQuery = `select translate(string_agg(format('%I in database %I', subname, datname), ', ' order by datname, subname), e'|\n', '??')
	from pg_subscription join pg_database d on d.oid = subdbid where subenabled and subsynccommit !~* '^(on|true|yes|1|remote_apply)$'`

// subscriptionCheck is the latest result of asyncSubscriptionsQuery.
type subscriptionCheck struct {
	async string
	at    time.Time
}

func (d *Database) subscriptionConditions(ctx context.Context, v resources.View, st serverStatus) []reason.Reason {
	if !st.primary || d.MaxLoss > 0 || d.node.Shadow {
		return nil
	}
	if st.isResponsive() && time.Since(d.subscriptions.at) >= inspectionInterval {
		d.subscriptions.at = time.Now()
		if r, err := d.query(ctx, "set local lock_timeout = 50; "+asyncSubscriptionsQuery); err == nil {
			d.subscriptions.async = r[0][0]
		}
	}
	if d.subscriptions.async == "" {
		return nil
	}
	return []reason.Reason{d.newReason(v, reason.DatabaseSubscriptionAsync, "subscriptions", d.subscriptions.async)}
}

// subscriptionNotes returns the warning for Examine about the subscriptions of a running primary, if there is one.
func (d *Database) subscriptionNotes(ctx context.Context) []string {
	if d.MaxLoss > 0 || !d.isRunningPrimary() {
		return nil
	}
	r, err := d.psql(ctx, asyncSubscriptionsQuery)
	if err != nil || r[0][0] == "" {
		return nil
	}
	return []string{"a failover could lose rows of the subscriptions " + r[0][0] +
		", unless you run for each: ALTER SUBSCRIPTION name SET (synchronous_commit = on)"}
}
