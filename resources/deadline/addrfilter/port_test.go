//go:build integration

package addrfilter

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// TestBlockPort checks that a block holds back the data of a port's connections in both directions, spares other ports, and costs no connection.
func TestBlockPort(t *testing.T) {
	n := newNetwork(t)
	listen := func() service {
		l, err := net.Listen("tcp", ":0")
		must(t, err)
		t.Cleanup(func() { l.Close() })
		return service{tcp: l}
	}
	blocked, other := listen(), listen()
	var ends []net.Conn
	for _, host := range []string{vip4.String(), vip6.String(), "10.0.0.1"} {
		client, server := blocked.dial(t, n.client, host)
		ends = append(ends, client, server)
	}
	localClient, localServer := blocked.dial(t, n.node, "127.0.0.1")
	ends = append(ends, localClient, localServer)

	block, err := BlockPort(uint16(blocked.tcp.Addr().(*net.TCPAddr).Port))
	must(t, err)
	send(t, ends...)
	client, server := other.dial(t, n.client, vip4.String())
	send(t, client, server)
	receive(t, client, server)
	for _, c := range ends {
		must(t, c.SetReadDeadline(time.Now().Add(10*time.Millisecond)))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s has received from %s: %v", c.LocalAddr(), c.RemoteAddr(), err)
		}
	}
	must(t, block.Close())
	receive(t, ends...)
}
