//go:build integration

package stories

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
)

const (
	// argRows makes this test binary, run on the client, the numbered writer and the observer of the servers.
	argRows   = "write-numbered-rows"
	dbAddress = "192.168.60.201"
	rowsFile  = "rows"
)

// dbClient is a connection that is made anew after each error.
type dbClient struct {
	host string
	conn *pgconn.PgConn
}

// ask runs a statement, and returns its first value. It gives up as soon as a client with short time-outs would.
func (c *dbClient) ask(sql string) (value string, ok bool) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if c.conn == nil {
		conf, err := pgconn.ParseConfig("user=shop password=shop dbname=shop sslmode=disable host=" + c.host)
		if err != nil {
			return "", false
		}
		conf.DialFunc = (&net.Dialer{Timeout: 100 * time.Millisecond}).DialContext
		if c.conn, err = pgconn.ConnectConfig(ctx, conf); err != nil {
			return "", false
		}
	}
	r, err := c.conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		_ = c.conn.Conn().Close()
		c.conn = nil
		return "", false
	}
	if len(r[0].Rows) > 0 {
		value = string(r[0].Rows[0][0])
	}
	return value, true
}

// writeRows writes numbered rows through the service address, and notes those that were acknowledged. Beside that it asks
// the servers at the given addresses whether they take writes, and notes when one does before and after another.
func writeRows(servers []string) error {
	out, err := os.OpenFile(filepath.Join(netlab.NodeLabDir, "shared", rowsFile), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	for i, a := range servers {
		for _, b := range servers[i+1:] {
			go func() {
				one, other := &dbClient{host: a}, &dbClient{host: b}
				writable := func(c *dbClient) bool { v, _ := c.ask("select pg_is_in_recovery()"); return v == "f" }
				for range time.Tick(50 * time.Millisecond) {
					if !writable(one) {
						continue
					}
					if conn := one.conn; writable(other) && writable(one) && one.conn == conn {
						fmt.Fprintf(out, "two %s,%s %d\n", a, b, check.Now())
					} else {
						fmt.Fprintf(out, "one %s %d\n", a, check.Now())
					}
				}
			}()
		}
	}
	service := &dbClient{host: dbAddress}
	for n := 1; ; n++ {
		if _, ok := service.ask(fmt.Sprintf("insert into rows values (%d)", n)); ok {
			fmt.Fprintf(out, "row %d %d\n", n, check.Now())
		}
		<-time.After(10 * time.Millisecond)
	}
}

// noted is a line of writeRows.
type noted struct {
	what string
	at   int64
}

// noted are the lines of a kind since a time.
func (s *story) noted(kind string, since int64) (list []noted) {
	b, _ := os.ReadFile(filepath.Join(s.Lab.Dir(), "shared", rowsFile)) // not there before the first
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); strings.HasSuffix(line, "\n") && f[0] == kind {
			if at, _ := strconv.ParseInt(f[2], 10, 64); at >= since {
				list = append(list, noted{f[1], at})
			}
		}
	}
	return list
}
