package ocf

import (
	"context"
	"errors"
	"fmt"

	"github.com/picket-ha/picket/consensus/ids"
)

// PAF verifies a switchover only if one notification announces both the demotion and the promotion, which are separate decisions in
// picket. picket therefore makes the same check itself: the standby must have received the WAL up to the shutdown checkpoint.

// These scripts use the programs, the directory and the connection that the agent heartbeat:pgsqlms uses.
const (
	pafRun = `run() { cd / && LC_ALL=C runuser -u "${OCF_RESKEY_system_user:-postgres}" -- "${OCF_RESKEY_bindir:-/usr/bin}/$1" "${@:2}"; }
`
	pafControlScript = pafRun + `run pg_controldata "${OCF_RESKEY_datadir:-${OCF_RESKEY_pgdata:-/var/lib/pgsql/data}}"`
	pafReceiptScript = pafRun + `run psql -XAtwx -F : -h "${OCF_RESKEY_pghost:-/var/run/postgresql}" -p "${OCF_RESKEY_pgport:-5432}" -d postgres -c "
select greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0' as received,
	(select count(*) from pg_stat_wal_receiver where status = 'streaming') as streams"`
)

// minControlVersion is the version of pg_control in PostgreSQL 10, which introduced the functions of pafReceiptScript.
const minControlVersion = 1002

// pafReader implements logReader for the agent heartbeat:pgsqlms.
type pafReader struct{ r *replica }

func (p pafReader) readLogEnd(ctx context.Context) (position, error) {
	control, err := p.r.runClient(ctx, pafControlScript)
	if err != nil {
		return position{}, err
	}
	if control.number("pg_control version number") < minControlVersion {
		return position{}, errors.New("the server is older than PostgreSQL 10")
	}
	var high, low int64
	_, err = fmt.Sscanf(control["Latest checkpoint location"], "%X/%X", &high, &low)
	return position{Offset: high<<32 | low}, err
}

func (p pafReader) readLink(ctx context.Context, _ ids.Node) (link, error) {
	row, err := p.r.runClient(ctx, pafReceiptScript)
	return link{receiving: row.number("streams") > 0, received: position{Offset: row.number("received")}}, err
}
