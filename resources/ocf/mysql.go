package ocf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// The agents heartbeat:mysql and heartbeat:mariadb do not reliably report whether replication works, so the
// code in this file queries the server directly. DESIGN.md gives the reasons.

// These prefixes, followed by the instance name, name node attributes.
const (
	// faultPrefix names the attribute that holds the node's replication fault. The attribute survives a reboot,
	// because a restart of the server can erase the evidence.
	faultPrefix = "picket-fault-"
	// binlogEndPrefix names the attribute that holds the ID of the node's last promotion and the end of its
	// binary log after the demotion.
	binlogEndPrefix = "picket-binlog-end-"
)

const (
	// A replica that is connecting, or receiving the last events, is queried up to maxStatusAttempts times,
	// statusRetryDelay apart.
	maxStatusAttempts, statusRetryDelay = 10, 200 * time.Millisecond
	// maxQueryOutput bounds the output of a query, in bytes.
	maxQueryOutput = 64 << 10
)

// queryScript runs the first of its arguments that the server accepts. It connects with the agents' own library, so it
// has the same defaults and credentials.
const queryScript = `. "$OCF_ROOT/lib/heartbeat/ocf-shellfuncs"
. "$OCF_ROOT/lib/heartbeat/mysql-common.sh"
echo "max_slave_lag: $OCF_RESKEY_max_slave_lag"
for statement; do $MYSQL $MYSQL_OPTIONS_REPL -e "$statement\G" && exit 0; done
exit 1`

// isMySQLAgent reports whether the agent is heartbeat:mysql or heartbeat:mariadb.
func (a *Agent) isMySQLAgent() bool {
	return a.opt.Provider == "heartbeat" && (a.opt.Agent == "mysql" || a.opt.Agent == "mariadb")
}

// usesGTID reports whether the agent is heartbeat:mariadb, which replicates by global transaction ID.
func (a *Agent) usesGTID() bool { return a.isMySQLAgent() && a.opt.Agent == "mariadb" }

// sqlRow maps the column names of a query result to their values.
type sqlRow map[string]string

// oldColumnNames maps the column names of MySQL 8.4 to the older names that this file uses.
var oldColumnNames = strings.NewReplacer("Replica_", "Slave_", "Source", "Master")

// parseRow parses the client's vertical output. If a column name appears twice, the first value wins, because a
// multi-line error message can contain text that looks like a column.
func parseRow(text string) sqlRow {
	row := sqlRow{}
	for line := range strings.Lines(text) {
		name, value, ok := strings.Cut(line, ":")
		name = oldColumnNames.Replace(strings.TrimSpace(name))
		if _, seen := row[name]; ok && !seen {
			row[name] = strings.TrimSpace(value)
		}
	}
	return row
}

// number returns the value of a numeric column, or 0 for NULL.
func (row sqlRow) number(column string) int64 {
	n, _ := strconv.ParseInt(row[column], 10, 64)
	return n
}

// binlogPosition returns the sequence number of a binary log file and an offset in it, for slices.Compare.
func (row sqlRow) binlogPosition(fileColumn, offsetColumn string) []int64 {
	file := row[fileColumn]
	n, _ := strconv.ParseInt(file[strings.LastIndexByte(file, '.')+1:], 10, 64)
	return []int64{n, row.number(offsetColumn)}
}

var clientErrorPattern = regexp.MustCompile(`ERROR \d{4}`)

// query runs the first of the equivalent statements that the server accepts.
func (r *replica) query(ctx context.Context, statements ...string) (sqlRow, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.cluster.View().Config.MonitorTimeout, r.actionTimeout(ctx, "monitor")))
	defer cancel()
	j, err := r.newJob(ctx, invocation{action: "monitor"})
	if err != nil {
		return nil, err
	}
	j.Path, j.Args, j.Keep = "/bin/bash", append([]string{"-c", queryScript, r.opt.Agent}, statements...), maxQueryOutput
	// Masking could corrupt a host name that contains the password. It is safe to skip, because no free text
	// from the output is passed on.
	j.Hide = nil
	out, err := r.opt.Supervisor.Run(ctx, j)
	switch {
	case err != nil:
		return nil, errors.New("the database client did not finish")
	case out.Code != 0:
		return nil, errors.New(cmp.Or(clientErrorPattern.FindString(out.Stderr), "the database client failed"))
	}
	return parseRow(out.Stdout), nil
}

// queryReplicaStatus repeats SHOW SLAVE STATUS until settled accepts the result or the attempts are used up,
// and returns the last result.
func (r *replica) queryReplicaStatus(ctx context.Context, settled func(sqlRow) bool) (sqlRow, error) {
	for try := 1; ; try++ {
		status, err := r.query(ctx, "SHOW SLAVE STATUS", "SHOW REPLICA STATUS")
		if err != nil || try == maxStatusAttempts || settled(status) {
			return status, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(statusRetryDelay):
		}
	}
}

// A replicationFault describes why a replica is not replicating. The zero value means that replication works.
type replicationFault struct {
	reason string
	// unconfirmed is set if a failure of the primary would have the same symptoms. Such a fault must not
	// prevent a failover, so it counts only after the primary has passed a health check.
	unconfirmed bool
}

// unconfirmedPrefix marks an unconfirmed fault in the attribute.
const unconfirmedPrefix = "unconfirmed: "

func (f replicationFault) isConfirmed() bool { return f.reason != "" && !f.unconfirmed }

// recordedReplicationFault returns the replication fault that node n has recorded.
func (b clusterView) recordedReplicationFault(n ids.Node) replicationFault {
	value, _ := b.attribute(n, faultPrefix+b.instance, true)
	why, unconfirmed := strings.CutPrefix(value, unconfirmedPrefix)
	return replicationFault{why, unconfirmed}
}

// recordFault stores f as this node's replication fault. The zero value deletes the attribute.
func (r *replica) recordFault(ctx context.Context, f replicationFault) error {
	k := attributeKey{r.opt.Node, faultPrefix + r.opt.Instance, true}
	switch {
	case f == r.clusterView().recordedReplicationFault(k.node):
		return nil
	case f.reason == "":
		return r.setAttribute(ctx, k, nil)
	case f.unconfirmed:
		f.reason = unconfirmedPrefix + f.reason
	}
	return r.setAttribute(ctx, k, &f.reason)
}

// seeStatusHint is appended to the description of a fault. The server's error message is not quoted, because it
// can contain row data.
const seeStatusHint = "; see SHOW SLAVE STATUS on that node"

// applierFault returns a fault if replication is configured but the SQL thread is not running.
func (row sqlRow) applierFault() replicationFault {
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
func (row sqlRow) fault(source string) replicationFault {
	host, configured := row["Master_Host"]
	switch f := row.applierFault(); {
	case !configured:
		return replicationFault{reason: "replication is not configured; see docs/how-to/replicated-agents.md, \"MariaDB and MySQL\""}
	case source != "" && host != source:
		return replicationFault{reason: fmt.Sprintf("the replica replicates from %s instead of %s; see docs/how-to/replicated-agents.md, "+
			`"MariaDB and MySQL"`,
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
func (row sqlRow) isConnecting() bool {
	return (row["Slave_IO_Running"] == "Connecting" || row["Slave_IO_Running"] == "Preparing") && row.number("Last_IO_Errno") == 0
}

// recordReplicationState records whether this node replicates from the primary of the given promotion. The caller
// must hold agentLock.
func (r *replica) recordReplicationState(ctx context.Context, promotion string) error {
	b := r.clusterView()
	primary, current := b.primary()
	switch {
	case !r.isMySQLAgent():
		return r.recordFault(ctx, replicationFault{}) // An earlier resource with the same name may have left a fault.
	case promotion == "" || promotion != current || primary == b.Self:
		return nil
	}
	source := ""
	if promotion != promotionID(primary, 0) { // The agent publishes the host name only when it promotes.
		info, _ := b.attribute("", b.instance+"_REPL_INFO", true)
		source, _, _ = strings.Cut(info, "|")
	}
	status, err := r.queryReplicaStatus(ctx, func(row sqlRow) bool { return !row.isConnecting() })
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil:
		return r.recordFault(ctx, status.fault(source))
	case b.recordedReplicationFault(b.Self).isConfirmed():
		return nil
	}
	return r.recordFault(ctx, replicationFault{"SHOW SLAVE STATUS fails for the replication user: " + err.Error(), true})
}

// excludeDisconnected removes from the in-sync set the replicas that reported an unconfirmed fault both before
// and after a successful monitor of the primary.
func (r *replica) excludeDisconnected(ctx context.Context, before clusterView) (err error) {
	b := r.clusterView()
	for _, p := range b.Nodes {
		f := b.recordedReplicationFault(p.Name)
		if p.Name == b.Self || !p.Complete || !f.unconfirmed || !before.recordedReplicationFault(p.Name).unconfirmed {
			continue
		}
		// The mysql agent reports a server as promoted while its process exists, even if it refuses connections.
		if _, queryErr := r.query(ctx, "SELECT 1"); queryErr != nil {
			return queryErr
		}
		err = errors.Join(err, r.cluster.Exclude(ctx, p.Name, f.reason, 0))
	}
	return err
}

// recordBinlogEnd publishes the binary log position that the replicas of a demoted primary have to reach. If
// that fails, the replicas treat the demotion like a crash.
func (r *replica) recordBinlogEnd(ctx context.Context, promotion string) {
	if !r.isMySQLAgent() {
		return
	}
	ctx, cancel := withTimeoutFraction(ctx, 3, time.Hour)
	defer cancel()
	value := ""
	if row, err := r.query(ctx, "SHOW MASTER STATUS", "SHOW BINARY LOG STATUS"); err == nil && promotion != "" {
		end := row.binlogPosition("File", "Position")
		value = fmt.Sprintf("%s|%d %d", promotion, end[0], end[1])
	}
	_ = r.setOwnAttribute(ctx, binlogEndPrefix, value)
}

// binlogEnd returns the position at which a promotion ended, or nil if the primary was not demoted gracefully.
func (b clusterView) binlogEnd(promotion string) []int64 {
	node, _, _ := strings.Cut(promotion, " ")
	value, _ := b.attribute(ids.Node(node), binlogEndPrefix+b.instance, false)
	position, ok := strings.CutPrefix(value, promotion+"|")
	end := make([]int64, 2)
	if _, err := fmt.Sscan(position, &end[0], &end[1]); !ok || err != nil {
		return nil
	}
	return end
}

var errReceiving = errors.New("the replica is still receiving the binary log of the former primary")

// recordFaultIfWritesMissing records a fault if this node has not received all writes of a promotion that has ended. It must
// run before the post-demote notification, at which the agents disconnect the replica and erase its status. The
// caller must hold agentLock.
func (r *replica) recordFaultIfWritesMissing(ctx context.Context, promotion string) error {
	b := r.clusterView()
	node, _, _ := strings.Cut(promotion, " ")
	if !r.isMySQLAgent() || ids.Node(node) == b.Self || r.notifiedDemotion == promotion || b.recordedReplicationFault(b.Self).isConfirmed() {
		return nil
	}
	end := b.binlogEnd(promotion)
	behind := func(row sqlRow) bool {
		return slices.Compare(row.binlogPosition("Master_Log_File", "Read_Master_Log_Pos"), end) < 0
	}
	receiving := func(row sqlRow) bool { return behind(row) && row["Slave_IO_Running"] == "Yes" }
	status, err := r.queryReplicaStatus(ctx, func(row sqlRow) bool { return !receiving(row) })
	_, successor := r.clusterView().primary()
	switch {
	case err != nil:
		return fmt.Errorf("SHOW SLAVE STATUS fails for the replication user: %w", err)
	case status.applierFault().reason != "":
		return r.recordFault(ctx, status.applierFault())
	case receiving(status) && successor == "":
		return errReceiving
	case behind(status):
		return r.recordFault(ctx, replicationFault{reason: "the replica did not receive the last writes of " + node + seeStatusHint})
	}
	return nil
}

// dropStaleFault deletes an unconfirmed fault of an in-sync replica, and any fault recorded before the first
// start. It is called when there is no longer a primary to follow.
func (r *replica) dropStaleFault(ctx context.Context) error {
	if b := r.clusterView(); !b.Founded || b.recordedReplicationFault(b.Self).unconfirmed && b.Node(b.Self).Complete {
		return r.recordFault(ctx, replicationFault{})
	}
	return nil
}

// mustWithholdNotifications reports whether the post-demote and post-promote notifications must be withheld from the
// agent. On a faulty replica, the mysql agent would restart replication at the position of the new promotion
// and silently skip the writes that the replica lacks.
func (r *replica) mustWithholdNotifications() bool {
	return r.isMySQLAgent() && !r.usesGTID() && r.clusterView().recordedReplicationFault(r.opt.Node).reason != ""
}

// mustWaitForPrimary reports whether an out-of-sync replica must not start yet. The mysql agent erases the
// replication position when it starts a server while there is no primary.
func (r *replica) mustWaitForPrimary() bool {
	b := r.clusterView()
	primary, _ := b.primary()
	return r.isMySQLAgent() && !r.usesGTID() && b.Founded && primary == "" && !b.Node(b.Self).Complete
}

// faultStatus reports whether a replication fault prevents the promotion of the local replica, and if so
// returns the replica's status.
func (b clusterView) faultStatus() (resources.ReplicaStatus, bool) {
	f, complete := b.recordedReplicationFault(b.Self), b.Node(b.Self).Complete
	switch {
	case f.reason == "", complete && (f.unconfirmed || b.Owner == "" && b.Accepted == b.Version):
		return resources.ReplicaStatus{}, false
	case complete && b.Owner == "":
		// There is no owner to remove the replica from the in-sync set, and accept-loss is refused for an
		// in-sync replica. Reporting it as lost removes it.
		return resources.ReplicaStatus{Is: state.CopyLost, Why: f.reason}, true
	}
	return resources.ReplicaStatus{Is: state.CopyFailed, Why: f.reason}, true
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
	c := resources.ReplicaStatus{Is: state.CopyReady}
	if b.Owner != "" {
		return c
	}
	row, err := r.query(ctx, "SELECT @@gtid_current_pos AS position")
	if err != nil {
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replication user cannot read the GTID position: " + err.Error()}
	}
	c.Score = gtidScore(row["position"])
	// At the first start, once every node has a score, the data of the first node with the highest score is
	// authoritative.
	best, bestScore := ids.Node(""), int64(0)
	for _, p := range b.Nodes {
		if p.Name == b.Self {
			p.Copy = state.Copy{Is: c.Is, Score: c.Score}
		}
		if p.Copy.Is != state.CopyReady || p.Copy.Score == 0 {
			return c
		}
		if p.Copy.Score > bestScore {
			best, bestScore = p.Name, p.Copy.Score
		}
	}
	if best == b.Self {
		c.Origin = string(best)
	}
	return c
}
