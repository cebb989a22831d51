package pgtest

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/integration/check"
)

// Timeout limits one query, including the time to connect.
const Timeout = time.Second

// NodeSetting is a custom server setting that holds the name of the node. It is optional.
const NodeSetting = "lab.node"

// A Client is a connection to the database that StartPrimary creates. It reconnects after an error.
type Client struct {
	Host string
	// Login is a connection string that selects another user and database. It is optional.
	Login string
	// Conn is the current connection, or nil.
	Conn *pgconn.PgConn
}

// Query runs a statement and returns the first column of the first row, if any. It reports whether the statement
// succeeded within Timeout.
func (c *Client) Query(sql string) (value string, ok bool) {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	if c.Conn == nil {
		conf, err := pgconn.ParseConfig(cmp.Or(c.Login, "user=shop password=shop dbname=shop") + " sslmode=disable host=" + c.Host)
		if err != nil {
			return "", false
		}
		conf.DialFunc = (&net.Dialer{Timeout: 100 * time.Millisecond}).DialContext
		if c.Conn, err = pgconn.ConnectConfig(ctx, conf); err != nil {
			return "", false
		}
	}
	r, err := c.Conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		_ = c.Conn.Conn().Close()
		c.Conn = nil
		return "", false
	}
	if len(r[0].Rows) > 0 {
		value = string(r[0].Rows[0][0])
	}
	return value, true
}

// IsPrimary reports whether the server responds and is not in recovery.
func (c *Client) IsPrimary() bool {
	v, _ := c.Query("select pg_is_in_recovery()")
	return v == "f"
}

// An Ack describes an insert that the server acknowledged.
type Ack struct {
	Row int64
	// Sent is the value of check.Now before the insert was sent.
	Sent int64
	// Primary identifies the server and its promotion, as NODE.START-TIMELINE. NODE is the value of NodeSetting.
	Primary string
}

const insert = `insert into rows values (%d) returning concat(current_setting('` + NodeSetting + `', true), '.',
	extract(epoch from pg_postmaster_start_time())::bigint, '-', left(pg_walfile_name(pg_current_wal_lsn()), 8))`

// WriteRows inserts rows numbered from first on, with a pause after each attempt, and calls acked for every row that the
// server acknowledges. It never retries a number. It returns only if acked returns an error.
func WriteRows(host string, first int64, pause time.Duration, acked func(Ack) error) error {
	c, ok := &Client{Host: host}, false
	for ack := (Ack{Row: first}); ; time.Sleep(pause) {
		if !ok && !c.IsPrimary() { // A standby would log an error for each insert.
			continue
		}
		ack.Sent = check.Now()
		if ack.Primary, ok = c.Query(fmt.Sprintf(insert, ack.Row)); ok {
			if err := acked(ack); err != nil {
				return err
			}
		}
		ack.Row++
	}
}
