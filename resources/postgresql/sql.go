package postgresql

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources/meter"
)

// sessionOptions keeps other people's settings from affecting picket's statements, and keeps those statements
// out of the server's log.
const sessionOptions = readSessionOptions + " -c " + readOnlyParameter + "=off"

// readSessionOptions are the options of a session that only reads. It sees readOnlyParameter as the clients do.
const readSessionOptions = "-c search_path=pg_catalog " +
	"-c default_transaction_isolation=read\\\\ committed -c log_statement=none -c log_min_duration_statement=-1 " +
	"-c log_duration=off -c log_min_duration_sample=-1 -c log_transaction_sample_rate=0"

// noTimeouts returns further options that exempt a session from the timeouts that are meant for applications.
func (p instanceConfig) noTimeouts() string {
	flags := " -cstatement_timeout=0 -clock_timeout=0 -cidle_in_transaction_session_timeout=0"
	if p.has(idleSessionTimeout) {
		flags += " -cidle_session_timeout=0"
	}
	if p.has(transactionTimeout) {
		flags += " -ctransaction_timeout=0"
	}
	return flags
}

// queryTimeout limits a query that only reads the server's state.
const queryTimeout = 3 * time.Second

// socketDirAndPort returns the socket directory and port from postmaster.pid. The configuration files may have changed
// since the server started.
func (s *diskState) socketDirAndPort() (dir, port string, err error) {
	text, err := readFileIn(s.dataDir, "postmaster.pid")
	if lines := strings.Split(text, "\n"); len(lines) > 5 && lines[4] != "" {
		return resolvePath(s.dataDir, lines[4]), lines[3], nil
	}
	return "", "", cmp.Or(err, errors.New("the server has no socket"))
}

func (s *diskState) connect(ctx context.Context) (*pgconn.PgConn, error) {
	return s.connectWith(ctx, sessionOptions)
}

func (s *diskState) connectWith(ctx context.Context, options string) (*pgconn.PgConn, error) {
	return s.connectTo(ctx, "postgres", options)
}

func (s *diskState) connectTo(ctx context.Context, database, options string) (*pgconn.PgConn, error) {
	dir, port, err := s.socketDirAndPort()
	if err != nil {
		return nil, err
	}
	return pgconn.Connect(ctx, fmt.Sprintf("host='%s' port=%s user=%s password=none dbname='%s' application_name=picket options='%s'",
		dir, port, localRole, strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(database), options+s.noTimeouts()))
}

// sqlState returns the SQLSTATE code of a server error, or "" for any other error.
func sqlState(err error) string {
	if e := (*pgconn.PgError)(nil); errors.As(err, &e) {
		return e.Code
	}
	return ""
}

// lastingRefusal describes a connection error that is caused by the node's installation, such as a missing locale or
// library. It returns nil for any other error.
func lastingRefusal(err error) error {
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	e, ok := errors.AsType[*pgconn.PgError](err)
	// The codes are internal_error, invalid_parameter_value and undefined_file.
	if !connecting || !ok || e.Code != "XX000" && e.Code != "22023" && e.Code != "58P01" {
		return nil
	}
	return fmt.Errorf("the server refuses connections: %s", strings.Trim(e.Message+". "+e.Detail+" "+e.Hint, ". "))
}

// execSQL runs one or more statements and returns the rows of the last one. A NULL value is returned as "".
func execSQL(ctx context.Context, c *pgconn.PgConn, sql string) (rows [][]string, err error) {
	results, err := c.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	for _, r := range results[len(results)-1].Rows {
		row := make([]string, len(r))
		for i := range r {
			row[i] = string(r[i])
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// query runs SQL over the persistent connection, reconnecting if necessary. It falls back to psql if the server
// rejects picket's role, which does not exist at first.
func (d *dbServer) query(ctx context.Context, sql string) (rows [][]string, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if d.conn != nil {
		if rows, err = execSQL(ctx, d.conn, sql); !d.conn.IsClosed() {
			return rows, err
		}
	}
	if d.conn, err = d.connect(ctx); strings.HasPrefix(sqlState(err), "28") {
		return d.psql(ctx, sql)
	} else if err != nil {
		return nil, err
	}
	return execSQL(ctx, d.conn, sql)
}

// queryOnce is like query, but uses a connection of its own. A standby that was set up before picket may not have
// received picket's role yet.
func (s *diskState) queryOnce(ctx context.Context, sql string) ([][]string, error) {
	c, err := s.connect(ctx)
	if strings.HasPrefix(sqlState(err), "28") {
		return s.psql(ctx, sql)
	} else if err != nil {
		return nil, err
	}
	defer c.Close(ctx)
	return execSQL(ctx, c, sql)
}

func (d *dbServer) disconnect() {
	if d.conn != nil {
		_ = d.conn.Conn().Close()
		d.conn = nil
	}
}

// psql runs SQL through psql as the user postgres, whom the default configuration admits. The confined
// daemon cannot become that user itself.
func (s *diskState) psql(ctx context.Context, sql string) (rows [][]string, err error) {
	dir, port, err := s.socketDirAndPort()
	if err != nil {
		return nil, err
	}
	out, err := s.runAsPostgres(ctx, s.id, s.programPath("psql"), "-XqAtw", "-c", sql,
		fmt.Sprintf("host='%s' port=%s dbname=postgres options='%s'", dir, port, sessionOptions+s.noTimeouts()))
	// Blank output is trimmed, so always return at least one row, padded to more fields than any query has.
	for line := range strings.SplitSeq(strings.TrimSpace(out), "\n") {
		rows = append(rows, append(strings.Split(line, "|"), make([]string, 8)...))
	}
	return rows, err
}

// checkpointAndSelect makes a checkpoint over a separate connection, and returns the number that "select selectExpr"
// yields afterward. It gives up if the checkpoint makes no progress, which does not affect the checkpoint itself.
func (s *diskState) checkpointAndSelect(ctx context.Context, selectExpr string) (n int64, err error) {
	var backend atomic.Uint32 // the process that evaluates selectExpr
	selecting := meter.Working(func() ([]int, error) {
		if pid := backend.Load(); pid != 0 {
			return []int{int(pid)}, nil
		}
		return nil, nil
	})
	err = meter.RunUntilStalled(ctx, checkpointStallLimit, func(ctx context.Context) error {
		c, err := s.connect(ctx)
		if err != nil {
			return err
		}
		defer c.Conn().Close()
		// When ctx ends, pgconn cancels the statement, so repeated attempts do not use up the server's connections.
		if _, err := execSQL(ctx, c, "checkpoint"); err != nil {
			return err
		}
		backend.Store(c.PID())
		r, err := execSQL(ctx, c, "select "+selectExpr)
		if err == nil {
			n = parseInt(r[0][0])
		}
		return err
	}, s.serverProgress(), selecting)
	if errors.Is(err, meter.ErrStalled) {
		err = fmt.Errorf("a checkpoint on %s %w; check the server's log and its disks", s.node.Name, err)
		s.node.Log.Warn("stopped waiting for a checkpoint", "code", reason.ReplicaActionFailed, "resource", s.id, "err", err)
	}
	return n, err
}

// createRoles creates picket's database roles on the primary. Its commits do not wait for standbys, because no
// standby can log in until the roles exist.
func (d *dbServer) createRoles(ctx context.Context) error {
	password, err := d.readPassword()
	if err == nil && password == "" {
		password = rand.Text()
		err = d.writePassword(password)
	}
	if err != nil || d.hasRoles(ctx, password) {
		return err
	}
	_, err = d.query(ctx, `set local synchronous_commit = local; do $$ begin
		if to_regrole('`+localRole+`') is null then create role `+localRole+`; end if;
		if to_regrole('`+remoteRole+`') is null then create role `+remoteRole+`; end if; end $$;
		alter role `+localRole+` login superuser password null;
		grant connect on database postgres to `+remoteRole+`;
		grant execute on function pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), pg_read_binary_file(text),
			pg_read_binary_file(text, bigint, bigint, boolean) to `+remoteRole)
	if err == nil && d.conn == nil {
		d.conn, err = d.connect(ctx)
	}
	if err != nil {
		return err
	}
	return d.setReplicationPassword(ctx, password)
}

// unrecordedSessionOptions also keep a statement out of pg_stat_activity and pg_stat_statements, and out of the log if it fails.
const unrecordedSessionOptions = sessionOptions + " -c track_activities=off -c pg_stat_statements.track=none -c log_min_error_statement=panic"

// setReplicationPassword never uses psql, whose arguments all users can see.
func (s *diskState) setReplicationPassword(ctx context.Context, password string) error {
	c, err := s.connectWith(ctx, unrecordedSessionOptions+" -c synchronous_commit=local")
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	_, err = execSQL(ctx, c, "alter role "+remoteRole+" login replication password '"+scramVerifier(password)+"'")
	return err
}

// scramVerifier returns the SCRAM-SHA-256 verifier of a password (RFC 5803), so that no statement contains the
// password itself.
func scramVerifier(password string) string { return saltedVerifier(password, []byte(rand.Text())) }

func saltedVerifier(password string, salt []byte) string {
	const rounds = 4096
	key, _ := pbkdf2.Key(sha256.New, password, salt, rounds, sha256.Size) // Key fails only for other key lengths.
	sign := func(text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	stored, b64 := sha256.Sum256(sign("Client Key")), base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$%d:%s$%s:%s", rounds, b64(salt), b64(stored[:]), b64(sign("Server Key")))
}

// hasRoles reports whether createRoles would change nothing. That is normal after a promotion, when clients are waiting, and
// the check is much faster than the two commits.
func (d *dbServer) hasRoles(ctx context.Context, password string) bool {
	if d.conn == nil {
		return false
	}
	rows, err := execSQL(ctx, d.conn, `select r.rolpassword from pg_authid l, pg_authid r
		where l.rolname = '`+localRole+`' and l.rolcanlogin and l.rolsuper and l.rolpassword is null
		and r.rolname = '`+remoteRole+`' and r.rolcanlogin and r.rolreplication and not r.rolsuper
		and exists (select from pg_database, aclexplode(datacl) a
			where datname = 'postgres' and a.grantee = r.oid and a.privilege_type = 'CONNECT')
		and has_function_privilege(r.oid, 'pg_ls_dir(text, boolean, boolean)', 'execute')
		and has_function_privilege(r.oid, 'pg_stat_file(text, boolean)', 'execute')
		and has_function_privilege(r.oid, 'pg_read_binary_file(text)', 'execute')
		and has_function_privilege(r.oid, 'pg_read_binary_file(text, bigint, bigint, boolean)', 'execute')`)
	return err == nil && len(rows) == 1 && isVerifierOf(rows[0][0], password)
}

// isVerifierOf reports whether scramVerifier could have returned verifier for the password.
func isVerifierOf(verifier, password string) bool {
	_, rest, _ := strings.Cut(verifier, ":")
	encoded, _, _ := strings.Cut(rest, "$")
	salt, err := base64.StdEncoding.DecodeString(encoded)
	return err == nil && saltedVerifier(password, salt) == verifier
}
