package postgresql

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// Timelines do not show every divergence. A primary that was restored from a backup writes different WAL on its old timeline,
// and PostgreSQL lets a standby with the old WAL stream and acknowledge commits that it never replays. So before a standby
// attaches, the last WAL that it has replayed is compared with the primary's. Every record contains a CRC and the position of
// its predecessor, so equal bytes there show an equal history.

// requestWALDigest asks the primary for the result of walDigest. Its argument is a WAL position.
const requestWALDigest = "wal-digest"

// digestQuery hashes up to 8 kB of WAL before a position, using the file of the newest timeline that contains
// it. A segment that ends at the position may end in padding that a standby has not received, so for such a
// segment the query hashes the page header and the first two record headers instead. On a primary that has not
// reached the position, the result equals no hash.
const digestQuery = `select case when (case when pg_is_in_recovery() then false else pg_current_wal_flush_lsn() - '0/0' < %[1]d end)
		then 'not written yet' else encode(sha256(pg_read_binary_file('pg_wal/' || name,
		case when last = size - 1 then 0 else greatest(0, last - 8191) end,
		case when last = size - 1 then 88 else least(last + 1, 8192) end, true)), 'hex') end
	from (select setting::bigint as size, (%[1]d - 1) / setting::bigint as segment, (%[1]d - 1) %% setting::bigint as last
		from pg_settings where name = 'wal_segment_size') p,
	lateral (select max(name collate "C") as name from pg_ls_waldir() w where length(w.name) = 24 and lower(right(w.name, 16)) =
		lpad(to_hex(segment / (4294967296 / p.size)), 8, '0') || lpad(to_hex(segment %% (4294967296 / p.size)), 8, '0')) f`

// walDigest returns a hash of the server's WAL just before a position, or "" if the server no longer has that
// WAL file.
func (s *diskState) walDigest(ctx context.Context, position int64) (string, error) {
	rows, err := s.queryOnce(ctx, fmt.Sprintf(digestQuery, position))
	if err != nil {
		return "", err
	}
	return rows[0][0], nil
}

// historyCheck is a background comparison of the standby's WAL before position with that of the primary of
// epoch. Its result is true if they differ.
type historyCheck struct {
	*task[bool]
	epoch    ids.Epoch
	position int64
	began    time.Time
}

// pollWALDivergence compares this standby's WAL with the primary's. The
// comparison runs in the background, because the owner may be dead.
func (sb *standby) pollWALDivergence(v resources.View, replayed int64) walComparison {
	c := sb.history
	if c != nil && c.epoch == v.Epoch && c.position == replayed {
		switch {
		case !c.isDone():
			return walPending
		case c.err == nil:
			sb.history = nil
			if c.value {
				return walDiffers
			}
			return walMatches
		case time.Since(c.began) < defaultInterval/2:
			return walPending
		}
		sb.node.Log.Warn("failed to compare the WAL of the standby with that of the primary",
			"code", reason.ReplicaActionFailed, "resource", sb.id, "err", c.err)
	}
	disk := sb.diskState
	sb.history = &historyCheck{epoch: v.Epoch, position: replayed, began: time.Now()}
	sb.history.task = startTask(sb.cluster, func(ctx context.Context) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, 2*queryTimeout)
		defer cancel()
		own, err := disk.walDigest(ctx, replayed)
		if err != nil {
			return false, err
		}
		theirs, err := sb.cluster.Ask(ctx, v.Owner, requestWALDigest, strconv.FormatInt(replayed, 10))
		// A primary that has removed the file cannot send the standby any WAL, unless the position is the end of a segment.
		return own != "" && theirs != "" && own != theirs, err
	})
	return walPending
}
