// Package freeport finds unused ports for tests whose daemons listen on the loopback interface.
package freeport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// offered holds the ports that Find has tried, because a caller may not have bound its port yet.
var offered sync.Map

// Find returns a port that is free for both TCP and UDP on all local addresses. The port is below the kernel's
// range for outgoing connections (ip_local_port_range starts at 32768; see ip(7)). Otherwise a connection of a
// concurrent test could take the port before the caller binds it.
func Find(t testing.TB) uint16 {
	t.Helper()
	for range 100 {
		p := 20_000 + rand.IntN(12_000)
		if _, isTaken := offered.LoadOrStore(p, true); isTaken {
			continue
		}
		l, err := net.Listen("tcp", fmt.Sprintf(":%d", p))
		if err != nil {
			continue
		}
		u, err := net.ListenPacket("udp", fmt.Sprintf(":%d", p))
		if l.Close(); err != nil {
			continue
		}
		u.Close()
		return uint16(p)
	}
	t.Fatal("none of 100 ports is free on this machine")
	return 0
}
