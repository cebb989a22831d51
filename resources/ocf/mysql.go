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

// The agents heartbeat:mysql and heartbeat:mariadb do not report whether a replica works, so picket queries the server.
// DESIGN.md gives the reasons.

// These prefixes, followed by the name of the instance, name node attributes.
const (
	// faultOf holds the node's replication fault. It survives a reboot, because a restart can erase the evidence.
	faultOf = "picket-fault-"
	// binlogEndOf holds the mark of the node's last promotion and the end of its binary log after the demotion.
	binlogEndOf = "picket-binlog-end-"
)

const (
	// A replica that is connecting, or receiving the last events, is queried up to settleTries times.
	settleTries, settlePause = 10, 200 * time.Millisecond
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

// runsMySQL reports whether the agent is heartbeat:mysql or heartbeat:mariadb.
func (a *Agent) runsMySQL() bool {
	return a.opt.Provider == "heartbeat" && (a.opt.Agent == "mysql" || a.opt.Agent == "mariadb")
}

// usesGTID reports whether the agent is heartbeat:mariadb, which replicates by global transaction ID.
func (a *Agent) usesGTID() bool { return a.runsMySQL() && a.opt.Agent == "mariadb" }

// sqlRow maps the column names of a query result to their values.
type sqlRow map[string]string

// oldColumnNames translates the column names of MySQL 8.4.
var oldColumnNames = strings.NewReplacer("Replica_", "Slave_", "Source", "Master")

// parseRow parses the client's vertical output. The first value of a column counts, because an error message can
// contain further lines.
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

var clientError = regexp.MustCompile(`ERROR \d{4}`)

// query runs the first of the equivalent statements that the server accepts.
func (r *replica) query(ctx context.Context, statements ...string) (sqlRow, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.cluster.View().Config.MonitorTimeout, r.timeout(ctx, "monitor")))
	defer cancel()
	j, err := r.job(ctx, call{action: "monitor"})
	if err != nil {
		return nil, err
	}
	j.Path, j.Args, j.Keep = "/bin/bash", append([]string{"-c", queryScript, r.opt.Agent}, statements...), maxQueryOutput
	j.Hide = nil // a password may be part of a host name, and no free text of the output is passed on
	out, err := r.opt.Supervisor.Run(ctx, j)
	switch {
	case err != nil:
		return nil, errors.New("the database client did not finish")
	case out.Code != 0:
		return nil, errors.New(cmp.Or(clientError.FindString(out.Stderr), "the database client failed"))
	}
	return parseRow(out.Stdout), nil
}

// replicaStatus queries the replica's status until settled accepts it, or the attempts are used up.
func (r *replica) replicaStatus(ctx context.Context, settled func(sqlRow) bool) (sqlRow, error) {
	for try := 1; ; try++ {
		status, err := r.query(ctx, "SHOW SLAVE STATUS", "SHOW REPLICA STATUS")
		if err != nil || try == settleTries || settled(status) {
			return status, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(settlePause):
		}
	}
}

// A fault says why a replica does not replicate. The zero value means that it does.
type fault struct {
	why string
	// unconfirmed is set if a failure of the primary would look the same. Such a fault must not prevent a failover, so it
	// counts only after the primary has found itself healthy.
	unconfirmed bool
}

// unconfirmedPrefix marks an unconfirmed fault in the attribute.
const unconfirmedPrefix = "unconfirmed: "

func (f fault) confirmed() bool { return f.why != "" && !f.unconfirmed }

func (b board) fault(n ids.Node) fault {
	value, _ := b.attribute(n, faultOf+b.instance, true)
	why, unconfirmed := strings.CutPrefix(value, unconfirmedPrefix)
	return fault{why, unconfirmed}
}

func (r *replica) noteFault(ctx context.Context, f fault) error {
	k := key{r.opt.Node, faultOf + r.opt.Instance, true}
	switch {
	case f == r.board().fault(k.node):
		return nil
	case f.why == "":
		return r.set(ctx, k, nil)
	case f.unconfirmed:
		f.why = unconfirmedPrefix + f.why
	}
	return r.set(ctx, k, &f.why)
}

// seeStatus ends the description of a fault. The server's error message is not quoted, because it can contain row data.
const seeStatus = "; see SHOW SLAVE STATUS on that node"

// applierFault returns the fault of a configured replica whose SQL thread does not run.
func (row sqlRow) applierFault() fault {
	switch errno := row.number("Last_Errno"); {
	case row["Slave_SQL_Running"] != "No":
		return fault{}
	case errno != 0:
		return fault{why: fmt.Sprintf("replication has stopped with error %d%s", errno, seeStatus)}
	}
	return fault{why: "the replication SQL thread is stopped; run START SLAVE on that node"}
}

// fault judges the result of SHOW SLAVE STATUS. source is the primary's host name, or "" if that is unknown.
func (row sqlRow) fault(source string) fault {
	host, configured := row["Master_Host"]
	switch f := row.applierFault(); {
	case !configured:
		return fault{why: "replication is not configured; see docs/how-to/replicated-agents.md, \"MariaDB and MySQL\""}
	case source != "" && host != source:
		return fault{why: fmt.Sprintf("the replica replicates from %s instead of %s; see docs/how-to/replicated-agents.md, "+
			`"MariaDB and MySQL"`,
			process.Clean(host), process.Clean(source))}
	case f.why != "":
		return f
	case row["Slave_IO_Running"] != "Yes":
		return fault{"the replica is not receiving the primary's binary log" + seeStatus, true}
	case row.number("Seconds_Behind_Master") > row.number("max_slave_lag"):
		return fault{why: fmt.Sprintf("replication lags by more than %d s", row.number("max_slave_lag"))}
	}
	return fault{}
}

// isConnecting reports whether the I/O thread is setting up its connection and has not failed yet.
func (row sqlRow) isConnecting() bool {
	return (row["Slave_IO_Running"] == "Connecting" || row["Slave_IO_Running"] == "Preparing") && row.number("Last_IO_Errno") == 0
}

// checkReplication records whether this node replicates from the primary of a promotion. The caller has the agent's turn.
func (r *replica) checkReplication(ctx context.Context, promotion string) error {
	b := r.board()
	primary, current := b.primary()
	switch {
	case !r.runsMySQL():
		return r.noteFault(ctx, fault{}) // an earlier resource may have had the same name
	case promotion == "" || promotion != current || primary == b.Self:
		return nil
	}
	source := ""
	if promotion != mark(primary, 0) { // the agent publishes the host name only when it promotes
		info, _ := b.attribute("", b.instance+"_REPL_INFO", true)
		source, _, _ = strings.Cut(info, "|")
	}
	status, err := r.replicaStatus(ctx, func(row sqlRow) bool { return !row.isConnecting() })
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil:
		return r.noteFault(ctx, status.fault(source))
	case b.fault(b.Self).confirmed():
		return nil
	}
	return r.noteFault(ctx, fault{"SHOW SLAVE STATUS fails for the replication user: " + err.Error(), true})
}

// excludeDisconnected removes the replicas from the in-sync set that reported an unconfirmed fault both before and after
// a successful monitor of the primary.
func (r *replica) excludeDisconnected(ctx context.Context, before board) (err error) {
	b := r.board()
	for _, p := range b.Nodes {
		f := b.fault(p.Name)
		if p.Name == b.Self || !p.Complete || !f.unconfirmed || !before.fault(p.Name).unconfirmed {
			continue
		}
		// The mysql agent reports a server as promoted while its process exists, even if it refuses connections.
		if _, down := r.query(ctx, "SELECT 1"); down != nil {
			return down
		}
		err = errors.Join(err, r.cluster.Exclude(ctx, p.Name, f.why, 0))
	}
	return err
}

// noteBinlogEnd publishes the position that the replicas of a demoted primary have to reach. If that fails, they treat
// the demotion like a crash.
func (r *replica) noteBinlogEnd(ctx context.Context, promotion string) {
	if !r.runsMySQL() {
		return
	}
	ctx, cancel := part(ctx, 3, time.Hour)
	defer cancel()
	value := ""
	if row, err := r.query(ctx, "SHOW MASTER STATUS", "SHOW BINARY LOG STATUS"); err == nil && promotion != "" {
		end := row.binlogPosition("File", "Position")
		value = fmt.Sprintf("%s|%d %d", promotion, end[0], end[1])
	}
	_ = r.note(ctx, binlogEndOf, value)
}

// binlogEnd returns the position at which a promotion ended, or nil if the primary was not demoted gracefully.
func (b board) binlogEnd(promotion string) []int64 {
	node, _, _ := strings.Cut(promotion, " ")
	value, _ := b.attribute(ids.Node(node), binlogEndOf+b.instance, false)
	position, ok := strings.CutPrefix(value, promotion+"|")
	end := make([]int64, 2)
	if _, err := fmt.Sscan(position, &end[0], &end[1]); !ok || err != nil {
		return nil
	}
	return end
}

var errReceiving = errors.New("the replica is still receiving the binary log of the former primary")

// checkHandover records whether this node has everything from a promotion that has ended. It runs before the post-demote
// notification, at which the agents disconnect the replica and erase its status. The caller has the agent's turn.
func (r *replica) checkHandover(ctx context.Context, promotion string) error {
	b := r.board()
	node, _, _ := strings.Cut(promotion, " ")
	if !r.runsMySQL() || ids.Node(node) == b.Self || r.released == promotion || b.fault(b.Self).confirmed() {
		return nil
	}
	end := b.binlogEnd(promotion)
	behind := func(row sqlRow) bool {
		return slices.Compare(row.binlogPosition("Master_Log_File", "Read_Master_Log_Pos"), end) < 0
	}
	receiving := func(row sqlRow) bool { return behind(row) && row["Slave_IO_Running"] == "Yes" }
	status, err := r.replicaStatus(ctx, func(row sqlRow) bool { return !receiving(row) })
	_, successor := r.board().primary()
	switch {
	case err != nil:
		return fmt.Errorf("SHOW SLAVE STATUS fails for the replication user: %w", err)
	case status.applierFault().why != "":
		return r.noteFault(ctx, status.applierFault())
	case receiving(status) && successor == "":
		return errReceiving
	case behind(status):
		return r.noteFault(ctx, fault{why: "the replica did not receive the last writes of " + node + seeStatus})
	}
	return nil
}

// dropStaleFault is called when the primary is gone. It deletes an unconfirmed fault of an in-sync replica, and any fault
// from before the first start.
func (r *replica) dropStaleFault(ctx context.Context) error {
	if b := r.board(); !b.Founded || b.fault(b.Self).unconfirmed && b.Node(b.Self).Complete {
		return r.noteFault(ctx, fault{})
	}
	return nil
}

// keepsPosition reports whether the notifications of demotions and promotions are withheld from the agent. The mysql agent
// would restart replication at the position of the new promotion, and silently skip the writes that the replica lacks.
func (r *replica) keepsPosition() bool {
	return r.runsMySQL() && !r.usesGTID() && r.board().fault(r.opt.Node).why != ""
}

// awaitsPrimary reports whether the start of an out-of-sync replica has to wait. The mysql agent erases the replication
// position when it starts a server while there is no primary.
func (r *replica) awaitsPrimary() bool {
	b := r.board()
	primary, _ := b.primary()
	return r.runsMySQL() && !r.usesGTID() && b.Founded && primary == "" && !b.Node(b.Self).Complete
}

// faultReport returns the report of a replica that a fault keeps from being promoted, and whether that is the case.
func (b board) faultReport() (resources.ReplicaStatus, bool) {
	f, complete := b.fault(b.Self), b.Node(b.Self).Complete
	switch {
	case f.why == "", complete && (f.unconfirmed || b.Owner == "" && b.Accepted == b.Version):
		return resources.ReplicaStatus{}, false
	case complete && b.Owner == "":
		// No owner can remove it from the in-sync set, and accept-loss is refused for a member. This report removes it.
		return resources.ReplicaStatus{Is: state.CopyLost, Why: f.why}, true
	}
	return resources.ReplicaStatus{Is: state.CopyFailed, Why: f.why}, true
}

// gtidScore returns a positive score that grows with each transaction in a GTID position such as "0-1-20,1-2-7".
func gtidScore(position string) int64 {
	const limit = 1 << 53 // keeps the sum from overflowing
	score := uint64(1)
	for gtid := range strings.SplitSeq(position, ",") {
		sequence, _ := strconv.ParseUint(gtid[strings.LastIndexByte(gtid, '-')+1:], 10, 64)
		score = min(score+min(sequence, limit), limit)
	}
	return int64(score)
}

// gtidReport returns the report of an unpromoted MariaDB server. Its GTID position takes the place of the agent's score.
func (r *replica) gtidReport(ctx context.Context, b board) resources.ReplicaStatus {
	c := resources.ReplicaStatus{Is: state.CopyReady}
	if b.Owner != "" {
		return c
	}
	row, err := r.query(ctx, "SELECT @@gtid_current_pos AS position")
	if err != nil {
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: "the replication user cannot read the GTID position: " + err.Error()}
	}
	c.Score = gtidScore(row["position"])
	// The data of the first node with the highest score counts at the first start, once every node has a score.
	best, most := ids.Node(""), int64(0)
	for _, p := range b.Nodes {
		if p.Name == b.Self {
			p.Copy = state.Copy{Is: c.Is, Score: c.Score}
		}
		if p.Copy.Is != state.CopyReady || p.Copy.Score == 0 {
			return c
		}
		if p.Copy.Score > most {
			best, most = p.Name, p.Copy.Score
		}
	}
	if best == b.Self {
		c.Origin = string(best)
	}
	return c
}
