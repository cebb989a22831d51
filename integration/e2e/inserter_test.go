//go:build integration

package e2e

import (
	"fmt"
	"strconv"
	"time"

	"github.com/picket-ha/picket/integration/harness/pgtest"
)

// argInserter is the argument that makes this test binary run inserterMain on the lab's client.
const argInserter = "insert-rows"

// inserterMain inserts rows that are numbered from first on, with a new connection for each, and prints the number and time
// of each acknowledged row. It gives up a connection attempt after 100 ms, because TCP's own retransmissions would round
// every outage up to whole seconds.
func inserterMain(host, first, login string) error {
	n, err := strconv.Atoi(first)
	for ; err == nil; n++ {
		c := pgtest.Client{Host: host, Login: login}
		if _, ok := c.Query(fmt.Sprintf("insert into acked values (%d)", n)); ok {
			_, err = fmt.Println(n, time.Now().UnixNano())
			_ = c.Conn.Conn().Close()
		}
		time.Sleep(50 * time.Millisecond)
	}
	return err
}
