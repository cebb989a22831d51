package pgbouncer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/picket-ha/picket/internal/secretfile"
	"github.com/picket-ha/picket/resources/internal/neterr"
	"github.com/picket-ha/picket/resources/process"
)

const (
	adminDatabase = "pgbouncer"
	// requestTimeout limits a login, and a request that PgBouncer answers at once.
	requestTimeout = 2 * time.Second
	// maxConnectionAge limits the reuse of a connection. A PgBouncer that is shutting down waits for its admin clients too, and
	// its successor may already have the address.
	maxConnectionAge = 10 * time.Second
	// maxMessageBytes keeps a service that is not PgBouncer from exhausting the daemon's memory.
	maxMessageBytes = 64 << 10
)

// console is a connection to the admin console of one PgBouncer. It connects when needed, and is not safe for concurrent use.
type console struct {
	options
	address string
	// conn is taken from pgconn after the login. pgconn would send a cancel request after a timeout, which ends an
	// operator's pause of the whole PgBouncer.
	conn        *pgconn.HijackedConn
	connectedAt time.Time
	// withMinimum is a database that had a min_pool_size when the databases were last listed, or "". PgBouncer keeps opening
	// connections for it during a pause, closes them, and takes that for failed logins (check_pool_size in janitor.c).
	withMinimum string
}

func (c *console) connect(ctx context.Context) error {
	if c.conn != nil {
		return nil
	}
	conf, err := c.loginConfig()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, err := pgconn.ConnectConfig(ctx, conf)
	if err != nil {
		return err
	}
	c.conn, err = conn.Hijack()
	c.connectedAt = time.Now()
	return err
}

// loginConfig reads the password and the certificates, so that they can be replaced without a reload.
func (c *console) loginConfig() (*pgconn.Config, error) {
	conf, err := pgconn.ParseConfig("postgres://" + c.address + "/" + adminDatabase + "?sslmode=prefer&application_name=picket")
	if err != nil {
		return nil, err
	}
	conf.User, conf.MaxProtocolMessageBodyLen = c.User, maxMessageBytes
	conf.Password, err = secretfile.ReadValue(c.PasswordFile)
	if err != nil {
		return nil, err
	}
	if c.dial != nil {
		conf.DialFunc = c.dial
	}
	if c.CA == "" {
		conf.RequireAuth = "!password" // An unverified server must not get the password itself.
		return conf, nil
	}
	conf.TLSConfig, err = verifyingConfig(c.CA, conf.Host)
	conf.Fallbacks = nil
	return conf, err
}

// verifyingConfig accepts a certificate for host from a CA in the file, and any certificate that is in the file itself.
func verifyingConfig(file, host string) (*tls.Config, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no PEM certificate", file)
	}
	verify := func(s tls.ConnectionState) error {
		own, intermediates := s.PeerCertificates[0], x509.NewCertPool()
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			if bytes.Equal(block.Bytes, own.Raw) {
				return nil
			}
		}
		for _, cert := range s.PeerCertificates[1:] {
			intermediates.AddCert(cert)
		}
		_, err := own.Verify(x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: intermediates})
		return err
	}
	return &tls.Config{ServerName: host, InsecureSkipVerify: true, VerifyConnection: verify}, nil
}

func (c *console) close() {
	if c.conn != nil {
		_ = transport(c.conn.Conn).Close()
		c.conn = nil
	}
}

// transport returns the connection beneath TLS, which can be closed without blocking.
func transport(conn net.Conn) net.Conn {
	if t, ok := conn.(*tls.Conn); ok {
		return t.NetConn()
	}
	return conn
}

// exec sends a command and passes each row of the response to onRow, by column name.
func (c *console) exec(ctx context.Context, command string, onRow func(map[string]string)) error {
	if err := c.connect(ctx); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	conn := c.conn.Conn
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	c.conn.Frontend.Send(&pgproto3.Query{String: command})
	err := c.conn.Frontend.Flush()
	if err == nil {
		err = readResponse(c.conn.Frontend, onRow)
	}
	if !stop() || err != nil {
		c.close()
	}
	return err
}

// readResponse reads up to the end of a response, or up to an error.
func readResponse(from *pgproto3.Frontend, onRow func(map[string]string)) error {
	var columns []string
	for {
		message, err := from.Receive()
		if err != nil {
			return err
		}
		switch m := message.(type) {
		case *pgproto3.RowDescription:
			columns = nil
			for _, f := range m.Fields {
				columns = append(columns, string(f.Name))
			}
		case *pgproto3.DataRow:
			row := map[string]string{}
			for i := range min(len(columns), len(m.Values)) {
				row[columns[i]] = string(m.Values[i])
			}
			onRow(row)
		case *pgproto3.ErrorResponse:
			return pgconn.ErrorResponseToPgError(m)
		case *pgproto3.ReadyForQuery:
			return nil
		}
	}
}

// pause returns when the database has no server connections left. After an error, the database may be paused anyway.
func (c *console) pause(ctx context.Context, database string) error {
	return c.exec(ctx, `PAUSE "`+database+`"`, func(map[string]string) {})
}

// pausedStates reports, for each configured database that PgBouncer lists, whether it is paused.
func (c *console) pausedStates(ctx context.Context) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if time.Since(c.connectedAt) > maxConnectionAge {
		c.close()
	}
	paused, reused := map[string]bool{}, c.conn != nil
	c.withMinimum = ""
	err := c.exec(ctx, "SHOW DATABASES", func(row map[string]string) {
		if !slices.Contains(c.Databases, row["name"]) {
			return
		}
		paused[row["name"]] = row["paused"] == "1"
		if size, _ := strconv.Atoi(row["min_pool_size"]); size > 0 {
			c.withMinimum = row["name"]
		}
	})
	if err != nil && reused && ctx.Err() == nil {
		return c.pausedStates(ctx) // PgBouncer may have restarted, or closed the idle connection.
	}
	return paused, err
}

// resume resumes the paused databases that wanted selects, and returns their names. It calls wanted for every database.
func (c *console) resume(ctx context.Context, wanted func(database string, paused bool) bool) (resumed []string, err error) {
	paused, err := c.pausedStates(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, database := range c.Databases {
		if !wanted(database, paused[database]) || !paused[database] {
			continue
		}
		refusal := c.exec(ctx, `RESUME "`+database+`"`, func(map[string]string) {})
		if refusal == nil {
			resumed = append(resumed, database)
			continue
		}
		// PgBouncer also refuses if another node was faster, and has only one error code.
		now, err := c.pausedStates(ctx)
		if err != nil || now[database] {
			return resumed, refusal
		}
	}
	return resumed, nil
}

// resumeAll resumes every paused database, and returns their names.
func (c *console) resumeAll(ctx context.Context) ([]string, error) {
	return c.resume(ctx, func(string, bool) bool { return true })
}

func isTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}

// describeError returns one line that stays the same for as long as the cause does.
func describeError(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return process.SanitizeLine(e.Message)
	}
	if isTimeout(err) {
		return "PgBouncer does not respond"
	}
	return process.SanitizeLine(neterr.StripVaryingDetails(err).Error())
}

// whyCannotPause returns the setting of PgBouncer that would make a pause fail, with its remedy, or "".
func (c *console) whyCannotPause(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	config, modes, usersHaveModes := map[string]string{}, map[string]string{}, false
	err := cmp.Or(
		c.exec(ctx, "SHOW CONFIG", func(row map[string]string) { config[row["key"]] = row["value"] }),
		c.exec(ctx, "SHOW DATABASES", func(row map[string]string) { modes[row["name"]] = row["pool_mode"] }),
		c.exec(ctx, "SHOW USERS", func(row map[string]string) { usersHaveModes = usersHaveModes || row["pool_mode"] != "" }))
	if err != nil {
		return "", err
	}
	if !slices.Contains(strings.FieldsFunc(config["admin_users"], func(r rune) bool { return r == ',' || r == ' ' }), c.User) {
		return "the user " + c.User + " may not pause it; add that user to admin_users", nil
	}
	for _, database := range c.Databases {
		mode, isListed := modes[database]
		if !isListed { // No command shows the entry "*". This one changes nothing else, and fails unless that entry applies.
			if err := c.exec(ctx, `WAIT_CLOSE "`+database+`"`, func(map[string]string) {}); err != nil {
				return describeError(err) + "; correct 'databases', or add the database to PgBouncer", nil
			}
		}
		if cmp.Or(mode, config["pool_mode"]) == "session" && !usersHaveModes {
			return fmt.Sprintf("a pause of %s would wait until all clients disconnect; set pool_mode = transaction", process.SanitizeLine(database)), nil
		}
	}
	return "", nil
}

// idleQueryTimeout limits isIdle, which runs after the time for a pause has been used up.
const idleQueryTimeout = 200 * time.Millisecond

// isIdle reports whether a database is paused and has no server connections.
func (c *console) isIdle(ctx context.Context, database string) (idle bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), idleQueryTimeout)
	defer cancel()
	_ = c.exec(ctx, "SHOW DATABASES", func(row map[string]string) {
		idle = idle || row["name"] == database && row["paused"] == "1" && row["current_connections"] == "0"
	})
	return idle
}
