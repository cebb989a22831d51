//go:build integration

package netlab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// stubPing sends one ICMP echo request (RFC 792) with args[0] bytes of payload to args[1] and prints the number
// of replies. It waits a second for the first reply and then 300 ms for duplicates.
func stubPing(args []string) error {
	size, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	to, err := net.ResolveIPAddr("ip4", args[1])
	if err != nil {
		return err
	}
	c, err := net.DialIP("ip4:icmp", nil, to)
	if err != nil {
		return err
	}
	id := os.Getpid()
	b := make([]byte, 8+size)
	b[0], b[4], b[5] = 8, byte(id>>8), byte(id)
	sum := uint32(b[0])<<8 + uint32(id&0xffff) // all other 16-bit words are zero
	sum = ^(sum&0xffff + sum>>16)
	b[2], b[3] = byte(sum>>8), byte(sum)
	if _, err := c.Write(b); err != nil {
		return err
	}
	replies, in := 0, make([]byte, 2048)
	_ = c.SetReadDeadline(time.Now().Add(time.Second)) // cannot fail, because raw sockets support deadlines
	for {
		n, _, err := c.ReadFrom(in) // unlike Read, ReadFrom strips the IP header
		if err != nil {
			break
		}
		if n >= 8 && in[0] == 0 && in[4] == b[4] && in[5] == b[5] {
			if replies++; replies == 1 {
				_ = c.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
			}
		}
	}
	fmt.Println(replies, "answers")
	if replies == 0 {
		return errors.New("no answer")
	}
	return nil
}

// stubListen accepts TCP connections until it is killed.
func stubListen(args []string) error {
	ln, err := net.Listen("tcp4", args[0])
	if err != nil {
		return err
	}
	for {
		c, err := ln.Accept()
		if err != nil {
			return err
		}
		c.Close()
	}
}

// stubConnect opens and closes one TCP connection.
func stubConnect(args []string) error {
	c, err := net.DialTimeout("tcp4", args[0], 700*time.Millisecond)
	if err != nil {
		return err
	}
	return c.Close()
}

// TestImpair checks the faults that drop packets by protocol, size or peer or at random, and the fault that
// duplicates them.
func TestImpair(t *testing.T) {
	l := startLab(t)
	const picket, other = "192.168.60.12:6940", "192.168.60.12:4000"
	pingWithSize := func(from, to string, size string) bool {
		return mustRun(t, l, from, "picket", "stub-ping", size, to).Code == 0
	}
	impair := func(c Cut) {
		t.Helper()
		c.Link = LinkPublic
		must(t, l.Impair(t.Context(), "node1", c))
	}
	if !ping(t, l, "node1", "192.168.60.12") || !ping(t, l, "node1", "192.168.60.13") {
		t.Fatal("node1 cannot reach its peers before any fault is injected")
	}
	impair(Cut{What: FaultUDP})
	if udpReaches(t, l, "node1", "node2", picket, false) || !udpReaches(t, l, "node1", "node2", other, true) || udpReaches(t, l, "node2", "node1", "192.168.60.11:6940", false) {
		t.Error("the UDP fault did not block port 6940, or blocked another port")
	}
	impair(Cut{What: FaultTCP})
	if !udpReaches(t, l, "node1", "node2", picket, true) {
		t.Error("the TCP fault blocked UDP")
	}
	if tcpConnects(t, l, "node1", "node2", picket) || !tcpConnects(t, l, "node1", "node2", other) {
		t.Error("the TCP fault did not block port 6940, or blocked another port")
	}
	impair(Cut{What: FaultLargePackets, Amount: 1000})
	if pingWithSize("node1", "192.168.60.12", "1200") || !pingWithSize("node1", "192.168.60.12", "500") {
		t.Error("the large-packet fault did not block large packets, or blocked small ones")
	}
	impair(Cut{Peer: "node2"})
	if ping(t, l, "node1", "192.168.60.12") || !ping(t, l, "node1", "192.168.60.13") {
		t.Error("the fault between node1 and node2 did not block node2, or blocked node3")
	}
	impair(Cut{What: FaultLoss, Amount: 99})
	if ping(t, l, "node1", "192.168.60.12") {
		t.Error("ping succeeded despite a packet loss of 99 %")
	}
	impair(Cut{What: FaultDuplicate, Direction: In})
	if out := mustRun(t, l, "node1", "picket", "stub-ping", "56", "192.168.60.12").Stdout; out == "1 answers\n" || out == "0 answers\n" {
		t.Errorf("ping with duplicated packets printed %q, want more than one reply", out)
	}
	must(t, l.Heal(t.Context(), "node1", LinkPublic))
	if out := mustRun(t, l, "node1", "picket", "stub-ping", "56", "192.168.60.12").Stdout; out != "1 answers\n" {
		t.Errorf("ping after Heal printed %q, want exactly one reply", out)
	}
	for _, bad := range []Cut{{What: "rain"}, {What: FaultLoss}, {What: FaultLargePackets, Amount: 3}, {Peer: "node7"}, {Peer: "node1"}, {What: FaultDuplicate}, {What: FaultTCP, Carrier: true}} {
		bad.Link = LinkPublic
		if err := l.Impair(t.Context(), "node1", bad); err == nil {
			t.Errorf("%+v was accepted", bad)
		}
	}
}

// tcpConnects reports whether one node can open a TCP connection to addr on another.
func tcpConnects(t *testing.T, l *Lab, from, to, addr string) bool {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { _, _ = l.Run(ctx, to, "picket", "stub-listen", addr) }() // runs until ctx is canceled
	wait.Until(t, 10*time.Second, "the listener is there", func() bool {
		return strings.Contains(mustRun(t, l, to, "ss", "-tln").Stdout, addr)
	})
	return mustRun(t, l, from, "picket", "stub-connect", addr).Code == 0
}

// TestSingleNIC checks that a node in Options.SingleNIC has only the public interface and that its other links
// cannot be cut.
func TestSingleNIC(t *testing.T) {
	l := startLab(t, func(o *Options) { o.SingleNIC = []string{"node3"} })
	if out := mustRun(t, l, "node3", "ip", "-br", "link").Stdout; strings.Contains(out, LinkHeartbeat) || strings.Contains(out, LinkMgmt) || !strings.Contains(out, LinkPublic) {
		t.Errorf("node3 should have only the public NIC, but has:\n%s", out)
	}
	if !ping(t, l, "node3", "192.168.60.11") || ping(t, l, "node3", "10.20.30.101") {
		t.Error("node3 must reach the public network and no BMC")
	}
	if err := l.Cut(t.Context(), "node3", LinkHeartbeat, Both); err == nil {
		t.Error("Cut succeeded on a link that does not exist")
	}
	must(t, l.SetPower(t.Context(), "node3", false))
	must(t, l.SetPower(t.Context(), "node3", true))
	wait.Until(t, 10*time.Second, "it is back with its one card", func() bool { return ping(t, l, "node1", "192.168.60.13") })
}
