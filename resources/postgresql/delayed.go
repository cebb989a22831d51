package postgresql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// markInterval is how much earlier than its delay a delayed replica may replay a change.
const markInterval = time.Second

// markTimeForDelayedReplicas commits an empty transaction regularly. A replica delays only commits, but DROP DATABASE and the lock of
// DROP TABLE precede theirs, and would be replayed at once in a quiet database.
func (d *dbServer) markTimeForDelayedReplicas(ctx context.Context, v resources.View, st serverStatus) {
	if st.isResponsive() && time.Since(d.markedAt) >= markInterval && slices.ContainsFunc(v.Nodes, func(p resources.Peer) bool { return p.Delay > 0 }) {
		d.markedAt = time.Now()
		_, _ = d.query(ctx, "set local synchronous_commit = off; select pg_current_xact_id()") // The next Tend tries again.
	}
}

// trimScript removes the files $5... from the directory $1, and then overwrites $4 bytes of the file $2 with zeros, from the offset $3.
// The first record that is invalid ends the WAL, so an interruption does no harm.
const trimScript = `cd "$1"; file=$2 offset=$3 count=$4; shift 4
	for f; do rm -f "$f" "archive_status/$f.ready" "archive_status/$f.done"; done
	sync .
	[ ! -e "$file" ] || head -c "$count" /dev/zero | dd of="$file" bs=64k seek="$offset" oflag=seek_bytes conv=notrunc,fsync`

// trimWAL stops a delayed standby, and discards the WAL of a timeline from the position end on, where the primary has left it. If the
// server replayed that WAL, it would need a rewind, which brings it up to date and so defeats the delay.
func (sb *standby) trimWAL(ctx context.Context, timeline, end int64) error {
	sb.disconnect()
	if err := sb.stopServer(ctx); err != nil {
		return err
	}
	if err := sb.refreshControlData(ctx); err != nil {
		return err
	}
	if v := sb.cluster.View(); v.Epoch != sb.machine.trimmedIn || v.Node(v.Self).Delay == 0 {
		return errors.New("the primary or the delay has changed")
	}
	size := sb.control.segmentSize
	if size == 0 || sb.control.minRecoveryEnd > end || sb.control.checkpoint >= end {
		return nil // The replay has passed the position in the meantime.
	}
	first := fmt.Sprintf("%08X%08X%08X", timeline, end>>32, int64(uint32(end))/size)
	argv := []string{"/bin/sh", "-ec", trimScript, "sh", sb.walDir(), first, strconv.FormatInt(end%size, 10), strconv.FormatInt(size-end%size, 10)}
	for _, name := range listDir(sb.walDir()) {
		if len(name) == len(first) && name[:8] == first[:8] && name > first {
			argv = append(argv, name)
		}
	}
	// The replica still has everything that the cluster has kept from before CompleteAt.
	record, _ := sb.readAsyncRecord()
	record.Received.Offset, sb.async = min(record.Received.Offset, end), asyncTracker{}
	if err := sb.writeAsyncRecord(record); err != nil {
		return err
	}
	sb.tell(reason.DatabaseStandbyRestart, "why", "it must not replay the former primary's WAL after "+formatLSN(end))
	_, err := sb.runAsPostgres(ctx, sb.id, argv...)
	return err
}
