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
	// argRowWriter makes this test binary, run on the client, the numbered writer and the observer of the servers.
	argRowWriter = "write-numbered-rows"
	dbAddress    = "192.168.60.201"
	rowsFile     = "rows"
)

// rowWriterMain writes numbered rows through the service address, and notes those that were acknowledged. Beside that it asks
// the servers at the given addresses whether they take writes, and notes when one does before and after another.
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

// writerRecord is a line of rowWriterMain.
type writerRecord struct {
	value string
	at    int64
}

// writerRecords are the lines of a kind since a time.
func (s *scenario) writerRecords(kind string, since int64) (list []writerRecord) {
	b, _ := os.ReadFile(filepath.Join(s.Lab.Dir(), "shared", rowsFile)) // not there before the first
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); strings.HasSuffix(line, "\n") && f[0] == kind {
			if at, _ := strconv.ParseInt(f[2], 10, 64); at >= since {
				list = append(list, writerRecord{f[1], at})
			}
		}
	}
	return list
}
