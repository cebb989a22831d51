//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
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
func (s *dbScenario) writerRecords(kind string, since int64) (list []writerRecord) {
	log := &s.db.writerLog
	log.mu.Lock()
	defer log.mu.Unlock()
	s.must(log.readNewRecords(filepath.Join(s.Lab.Dir(), "shared", rowsFile)))
	for _, r := range log.byKind[kind] {
		if r.at >= since {
			list = append(list, r)
		}
	}
	return list
}

// writerLog holds the records that have been read from rowsFile. Parsing the whole file for every poll would overload the
// machine in a long test.
type writerLog struct {
	mu     sync.Mutex
	offset int64
	byKind map[string][]writerRecord
}

func (l *writerLog) readNewRecords(path string) error {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil // The writer has not started yet.
	}
	if err != nil {
		return err
	}
	defer file.Close()
	b, err := io.ReadAll(io.NewSectionReader(file, l.offset, math.MaxInt64))
	if err != nil {
		return err
	}
	if l.byKind == nil {
		l.byKind = map[string][]writerRecord{}
	}
	for line := range strings.Lines(string(b)) {
		if !strings.HasSuffix(line, "\n") {
			break
		}
		f := strings.Fields(line)
		at, err := strconv.ParseInt(f[2], 10, 64)
		if err != nil {
			return err
		}
		l.byKind[f[0]] = append(l.byKind[f[0]], writerRecord{f[1], at})
		l.offset += int64(len(line))
	}
	return nil
}
