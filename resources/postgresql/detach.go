package postgresql

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources"
)

// This file implements a replica's part of fencing by replication (rule 28 of consensus/DESIGN.md).

// detachTimeout limits how long one Tend waits for the WAL receiver to exit. The next Tend tries again.
const detachTimeout = time.Second

// errOwnershipEnded means that a promotion was delayed until after its epoch. The in-sync set may then lack the standby
// that has fenced this node.
var errOwnershipEnded = errors.New("the group is no longer assigned to this node")

// tendNonPrimary tends a server that does not appear to be a primary. If the owner has been deposed, it detaches the
// standby from it.
func (sb *standby) tendNonPrimary(ctx context.Context, v resources.View, st serverStatus) resources.ReplicaStatus {
	if v.Passive || v.Owner == v.Self {
		return sb.tendStandby(ctx, v, st)
	}
	if sb.rec.Promoted && st.server == serverUnresponsive {
		// This may be a former primary that is shutting down. The settings of a standby could release its waiting commits.
		if err := sb.stopServerWith(ctx, shutdownMode(sb.rec, v, false)); err != nil {
			return failedStatus(err)
		}
		st = serverStatus{}
	}
	if !v.Deposed {
		return sb.tendStandby(ctx, v, st)
	}
	v.Owner, v.Epoch = "", 0 // A standby has no upstream server while the group has no owner.
	if err := sb.configureStandby(v, nil); err != nil {
		return failedStatus(err)
	}
	c := sb.tendStandby(ctx, v, st)
	c.Detached = st.isResponsive() && sb.stopWALReceiver(ctx)
	return c
}

// stopWALReceiver reports whether the server has loaded an empty primary_conninfo and has no WAL receiver. It terminates
// the receiver, because the server does that only when replay has caught up and is not paused.
func (sb *standby) stopWALReceiver(ctx context.Context) bool {
	polling, cancel := context.WithTimeout(ctx, detachTimeout)
	defer cancel()
	return pollUntil(polling, func() bool {
		r, err := sb.query(ctx, `select current_setting('primary_conninfo') = '',
			(select max(pid) from pg_stat_activity where backend_type = 'walreceiver')`)
		if err != nil || r[0][0] != "t" {
			return false
		}
		pid := int(parseInt(r[0][1]))
		for _, p := range sb.processes() {
			if p.pid == pid {
				_ = unix.Kill(pid, unix.SIGTERM) // The next poll shows whether it has exited.
			}
		}
		return pid == 0
	})
}
