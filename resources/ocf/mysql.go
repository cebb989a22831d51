package ocf

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// queryScript runs the first of its arguments that the server accepts. It connects with the agents' own library, so it
// has the same defaults and credentials. It looks for databases in the file system, because the replication user may not see them.
const queryScript = `. "$OCF_ROOT/lib/heartbeat/ocf-shellfuncs"
. "$OCF_ROOT/lib/heartbeat/mysql-common.sh"
echo "max_slave_lag: $OCF_RESKEY_max_slave_lag"
databases=none
[ -d "$OCF_RESKEY_datadir/mysql" ] || databases=unknown
for path in "$OCF_RESKEY_datadir"/*/ "$OCF_RESKEY_datadir"/test/*; do
	case ${path#"$OCF_RESKEY_datadir"/} in
	mysql/ | sys/ | performance_schema/ | lost+found/ | '#innodb_'* | test/ | test/db.opt) ;;
	*) [ -e "$path" ] && databases=some ;;
	esac
done
echo "databases: $databases"
for statement; do $MYSQL $MYSQL_OPTIONS_REPL -e "$statement\G" && exit 0; done
exit 1`

// oldColumnNames maps the column names of MySQL 8.4 to the older names that this file uses.
var oldColumnNames = strings.NewReplacer("Replica_", "Slave_", "Source", "Master")

// sqlServer holds what the agents heartbeat:mysql and heartbeat:mariadb have in common.
type sqlServer struct{ r *replica }

// query runs the first of the equivalent statements that the server accepts.
func (s sqlServer) query(ctx context.Context, statements ...string) (record, error) {
	row, err := s.r.runClient(ctx, queryScript, statements...)
	if err != nil {
		return nil, fmt.Errorf("%s fails for the replication user: %w", statements[0], err)
	}
	return row, nil
}

func (s sqlServer) queryReplicaStatus(ctx context.Context) (record, error) {
	return s.query(ctx, "SHOW SLAVE STATUS", "SHOW REPLICA STATUS")
}

func (s sqlServer) readLogEnd(ctx context.Context) (position, error) {
	row, err := s.query(ctx, "SHOW MASTER STATUS", "SHOW BINARY LOG STATUS")
	return row.binlogPosition("File", "Position"), err
}

func (s sqlServer) readLink(ctx context.Context, primary ids.Node) (link, error) {
	row, err := s.queryReplicaStatus(ctx)
	if err != nil {
		return link{}, err
	}
	b, host := s.r.clusterView(), ""
	if primary != "" {
		info, _ := b.attribute("", b.instance+"_REPL_INFO", true)
		host, _, _ = strings.Cut(info, "|")
	}
	l := link{fault: row.fault(host), applierFault: row.applierFault(), connecting: row.isConnecting(),
		receiving: row["Slave_IO_Running"] == "Yes", received: row.binlogPosition("Master_Log_File", "Read_Master_Log_Pos")}
	// Replication also works on a server that never received the data from before the binary log.
	if current, _ := b.primary(); l.fault.reason == "" && row.hasNoDatabases() && current != "" && current != b.Self {
		if p, ok := s.r.askPosition(ctx, current); ok && !p.Empty {
			l.fault.reason = "the replica has none of the primary's databases" + seeManualHint
		}
	}
	return l, nil
}

// hasNoDatabases reports whether the server that answered a query has only the databases of a new installation.
func (row record) hasNoDatabases() bool { return row["databases"] == "none" }

// binlogPosition returns the position that two columns describe.
func (row record) binlogPosition(fileColumn, offsetColumn string) position {
	file := row[fileColumn]
	n, _ := strconv.ParseInt(file[strings.LastIndexByte(file, '.')+1:], 10, 64)
	return position{File: n, Offset: row.number(offsetColumn)}
}

// seeManualHint is appended to the description of a fault that requires a restore.
const seeManualHint = `; see docs/how-to/replicated-agents.md, "MariaDB and MySQL"`

// seeStatusHint is appended to the description of a fault. The server's error message is not quoted, because it
// can contain row data.
const seeStatusHint = "; see SHOW SLAVE STATUS on that node"

// applierFault returns a fault if replication is configured but the SQL thread is not running.
func (row record) applierFault() replicationFault {
	switch errno := row.number("Last_Errno"); {
	case row["Slave_SQL_Running"] != "No":
		return replicationFault{}
	case errno != 0:
		return replicationFault{reason: fmt.Sprintf("replication has stopped with error %d%s", errno, seeStatusHint)}
	}
	return replicationFault{reason: "the replication SQL thread is stopped; run START SLAVE on that node"}
}

// fault returns the fault that a result of SHOW SLAVE STATUS shows, if any. source is the primary's host name,
// or "" if that is unknown.
func (row record) fault(source string) replicationFault {
	host, configured := row["Master_Host"]
	switch f := row.applierFault(); {
	case !configured:
		return replicationFault{reason: "replication is not configured" + seeManualHint}
	case source != "" && host != source:
		return replicationFault{reason: fmt.Sprintf("the replica replicates from %s instead of %s"+seeManualHint,
			process.SanitizeLine(host), process.SanitizeLine(source))}
	case f.reason != "":
		return f
	case row["Slave_IO_Running"] != "Yes":
		return replicationFault{"the replica is not receiving the primary's binary log" + seeStatusHint, true}
	case row.number("Seconds_Behind_Master") > row.number("max_slave_lag"):
		return replicationFault{reason: fmt.Sprintf("replication lags by more than %d s", row.number("max_slave_lag"))}
	}
	return replicationFault{}
}

// isConnecting reports whether the I/O thread is setting up its connection and has not failed yet.
func (row record) isConnecting() bool {
	return (row["Slave_IO_Running"] == "Connecting" || row["Slave_IO_Running"] == "Preparing") && row.number("Last_IO_Errno") == 0
}

// mariaDBServer implements server for the agent heartbeat:mariadb, which replicates by global transaction ID.
type mariaDBServer struct{ sqlServer }

// usesGTID reports whether the agent is heartbeat:mariadb.
func (r *replica) usesGTID() bool {
	_, ok := r.server.(mariaDBServer)
	return ok
}

// readPosition includes the relay log, which the agent applies before a promotion. It reads that first, because the agent then erases it.
func (s mariaDBServer) readPosition(ctx context.Context) (position, error) {
	status, err := s.queryReplicaStatus(ctx)
	if err != nil {
		return position{}, err
	}
	row, err := s.query(ctx, "SELECT @@gtid_current_pos AS position, @@read_only + 0 AS read_only")
	p := gtidPosition(row["position"])
	if received := gtidPosition(status["Gtid_IO_Pos"]); status["Slave_SQL_Running"] == "Yes" && received.Offset > p.Offset {
		p = received
	}
	p.Empty, p.Writable = row.hasNoDatabases(), row["read_only"] == "0"
	return p, err
}

func (mariaDBServer) lacks(own, other position, isOtherInSync bool) bool {
	return isOtherInSync && own.compare(other) < 0
}

// gtidPosition converts a GTID position. Its history names the server that wrote last in each domain. With several domains, a sum
// does not show which server is ahead in each, so the history includes the sequence numbers.
func gtidPosition(gtids string) position {
	domains := strings.Split(gtids, ",")
	slices.Sort(domains)
	p := position{History: strings.Join(domains, ","), Offset: gtidScore(gtids)}
	if len(domains) == 1 {
		p.History = gtids[:strings.LastIndexByte(gtids, '-')+1]
	}
	return p
}

// gtidScore returns a positive score that grows with each transaction in a GTID position such as "0-1-20,1-2-7".
func gtidScore(position string) int64 {
	const limit = 1 << 53 // The limit keeps the sum from overflowing.
	score := uint64(1)
	for gtid := range strings.SplitSeq(position, ",") {
		sequence, _ := strconv.ParseUint(gtid[strings.LastIndexByte(gtid, '-')+1:], 10, 64)
		score = min(score+min(sequence, limit), limit)
	}
	return int64(score)
}

// gtidStatus returns the status of an unpromoted MariaDB server. Its GTID position replaces the agent's score.
func (r *replica) gtidStatus(ctx context.Context, b clusterView) resources.ReplicaStatus {
	if b.Owner != "" {
		return resources.ReplicaStatus{Is: state.CopyReady}
	}
	p, err := r.server.readPosition(ctx)
	if err != nil {
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the GTID position cannot be read: " + err.Error()}
	}
	return resources.ReplicaStatus{Is: state.CopyReady, Score: p.Offset}
}
