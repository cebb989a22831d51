package ocf

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// A logReader shows whether a replica has received the last writes of a demoted primary.
type logReader interface {
	// readLink returns the state of replication. primary is the expected source, or "" if that is unknown.
	readLink(ctx context.Context, primary ids.Node) (link, error)
	// readLogEnd returns the position that link.received must reach after this server has been demoted.
	readLogEnd(ctx context.Context) (position, error)
}

// A server is a database that picket queries itself, because its agent does not reliably report the state of the data.
type server interface {
	logReader
	// readPosition returns the end of the data that a promotion of this server would keep.
	readPosition(ctx context.Context) (position, error)
	// lacks reports whether the positions prove that an in-sync replica at own lacks writes of a replica at other.
	lacks(own, other position, isOtherInSync bool) bool
}

// servers holds a constructor for each agent whose server picket can query.
var servers = map[string]func(*replica) server{
	"heartbeat:redis":   func(r *replica) server { return redisServer{r} },
	"heartbeat:mariadb": func(r *replica) server { return mariaDBServer{sqlServer{r}} },
	"heartbeat:mysql":   func(r *replica) server { return mySQLServer{sqlServer{r}} },
}

// logReader returns nil if picket cannot verify a switchover.
func (r *replica) logReader() logReader {
	if r.opt.Provider+":"+r.opt.Agent == "heartbeat:pgsqlms" {
		return pafReader{r}
	}
	return r.server
}

// isUnverified implements [kind.Kind.Unverified].
func isUnverified(c state.ResourceConfig) bool { return servers[c.OCF.Provider+":"+c.OCF.Agent] == nil }

// A position is the end of a server's data. The zero value describes data about which nothing is known.
type position struct {
	// History identifies the sequence of writes in which File and Offset count, or is empty if that is unknown.
	History string `json:"history,omitempty"`
	File    int64  `json:"file,omitempty"`
	Offset  int64  `json:"offset,omitempty"`
	// Previous is the history that History continues, if the server has been promoted or follows one that was. Unwritten is
	// set if nothing has been written since then.
	Previous  string `json:"previous,omitempty"`
	Unwritten bool   `json:"unwritten,omitempty"`
	// Empty is set if the server provably has no data.
	Empty    bool `json:"empty,omitempty"`
	Writable bool `json:"writable,omitempty"`
	// LosesOffset is set if a restart of the server resets its offset, although it keeps its data.
	LosesOffset bool `json:"-"`
}

// compare returns a positive number if p is further along than o, provided that their offsets are comparable.
func (p position) compare(o position) int {
	return cmp.Or(cmp.Compare(p.File, o.File), cmp.Compare(p.Offset, o.Offset), compareBool(o.Empty, p.Empty))
}

// includes reports whether a server at p is known to have all data of a server at o.
func (p position) includes(o position) bool {
	return o.Empty || !p.Empty && p.History != "" && p.History == o.History && p.compare(o) >= 0
}

// compareBool orders false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// encode returns the JSON form of a value that consists of strings, numbers and booleans.
func encode(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

// decodedAttribute returns the JSON value of an attribute, and reports whether there is a valid one.
func decodedAttribute[T any](b clusterView, n ids.Node, prefix string, forever bool) (value T, ok bool) {
	text, _ := b.attribute(n, prefix+b.instance, forever)
	err := json.Unmarshal([]byte(text), &value)
	return value, err == nil
}

// A link is the state of a replica's connection to its primary.
type link struct {
	fault replicationFault
	// applierFault is set if the replica does not apply what it has received. Unlike fault, it also matters without a primary.
	applierFault replicationFault
	// connecting is set while the first attempt to connect has neither succeeded nor failed.
	connecting, receiving bool
	received              position
}

// A record maps the field names of a client's output to their values.
type record map[string]string

// parseRecord parses lines of the form "name: value". If a name appears twice, the first value wins, because a
// multi-line error message can contain text that looks like a field.
func parseRecord(text string) record {
	row := record{}
	for line := range strings.Lines(text) {
		name, value, ok := strings.Cut(line, ":")
		name = oldColumnNames.Replace(strings.TrimSpace(name))
		if _, seen := row[name]; ok && !seen {
			row[name] = strings.TrimSpace(value)
		}
	}
	return row
}

// number returns the value of a numeric field, or 0 if it is missing or NULL.
func (row record) number(name string) int64 {
	n, _ := strconv.ParseInt(row[name], 10, 64)
	return n
}

// maxQueryOutput bounds the output of a query, in bytes.
const maxQueryOutput = 64 << 10

var clientErrorPattern = lazyregexp.New(`ERROR \d{4}`)

// runClient runs a shell script in the agent's environment, and parses its output.
func (r *replica) runClient(ctx context.Context, script string, args ...string) (record, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.cluster.View().Config.MonitorTimeout, r.actionTimeout(ctx, "monitor")))
	defer cancel()
	j, err := r.newJob(ctx, invocation{action: "monitor"})
	if err != nil {
		return nil, err
	}
	j.Path, j.Args, j.Keep = "/bin/bash", append([]string{"-c", script, r.opt.Agent}, args...), maxQueryOutput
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
	return parseRecord(out.Stdout), nil
}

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
