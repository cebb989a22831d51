//go:build integration

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
)

const (
	// argRowWriter is the argument that makes this test binary run rowWriterMain on the lab's client.
	argRowWriter = "write-numbered-rows"
	dbAddress    = "192.168.60.201"
	rowsFile     = "rows"
)

// rowWriterMain writes numbered rows through the virtual IP and appends a "row" record to rowsFile for each
// acknowledged one. It also polls each pair of servers. It appends a "two" record if the first accepts writes
// both before and after the second does, and a "one" record if only the first is found to accept them.
func rowWriterMain(servers []string) error {
	out, err := os.OpenFile(filepath.Join(netlab.NodeLabDir, "shared", rowsFile), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	for i, a := range servers {
		for _, b := range servers[i+1:] {
			go func() {
				one, other := &pgtest.Client{Host: a}, &pgtest.Client{Host: b}
				for range time.Tick(50 * time.Millisecond) {
					if !one.IsPrimary() {
						continue
					}
					if conn := one.Conn; other.IsPrimary() && one.IsPrimary() && one.Conn == conn {
						fmt.Fprintf(out, "two %s,%s %d\n", a, b, check.Now())
					} else {
						fmt.Fprintf(out, "one %s %d\n", a, check.Now())
					}
				}
			}()
		}
	}
	return pgtest.WriteRows(dbAddress, 1, 10*time.Millisecond, func(a pgtest.Ack) error {
		_, err := fmt.Fprintf(out, "row %d %d\n", a.Row, check.Now())
		return err
	})
}

// writerRecord is a record that rowWriterMain has written.
type writerRecord struct {
	// row number or server addresses
	value string
	// harness time
	at int64
}

// writerRecords returns the records of one kind ("row", "one" or "two") that were written at or after the
// harness time since.
func (s *scenario) writerRecords(kind string, since int64) (list []writerRecord) {
	b, _ := os.ReadFile(filepath.Join(s.Lab.Dir(), "shared", rowsFile)) // The file does not exist until the writer has started.
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); strings.HasSuffix(line, "\n") && f[0] == kind {
			if at, _ := strconv.ParseInt(f[2], 10, 64); at >= since {
				list = append(list, writerRecord{f[1], at})
			}
		}
	}
	return list
}
