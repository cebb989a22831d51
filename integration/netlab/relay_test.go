//go:build integration

package netlab

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// stubPingSeries sends args[0] numbered ICMP echo requests (RFC 792) to args[1]. It prints four numbers: the
// replies received, the distinct requests that were answered, the replies that arrived out of order, and the
// longest round-trip time in milliseconds.
func stubPingSeries(args []string) error {
	count, err := strconv.Atoi(args[0])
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
	if err := c.SetReadBuffer(1 << 20); err != nil { // this socket must not drop any reply
		return err
	}
	sent := make([]time.Time, count)
	id := uint16(os.Getpid())
	for i := range count {
		b := []byte{8, 0, 0, 0, byte(id >> 8), byte(id), byte(i >> 8), byte(i)}
		sum := 0x800 + uint32(id) + uint32(i)
		sum = ^(sum&0xffff + sum>>16)
		b[2], b[3] = byte(sum>>8), byte(sum)
		if i%16 == 0 { // pace the requests, so that full queues do not add losses
			time.Sleep(2 * time.Millisecond)
		}
		sent[i] = time.Now()
		if _, err := c.Write(b); err != nil {
			return err
		}
	}
	replies, reordered, last := 0, 0, -1
	seen, maxRTT, in := map[int]bool{}, time.Duration(0), make([]byte, 2048)
	for {
		_ = c.SetReadDeadline(time.Now().Add(time.Second)) // cannot fail, because raw sockets support deadlines
		n, _, err := c.ReadFrom(in)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		} else if err != nil {
			return err
		}
		if n < 8 || in[0] != 0 || in[4] != byte(id>>8) || in[5] != byte(id) {
			continue
		}
		i := int(in[6])<<8 | int(in[7])
		replies++
		if i < last {
			reordered++
		}
		if last = i; !seen[i] {
			seen[i] = true
			maxRTT = max(maxRTT, time.Since(sent[i]))
		}
	}
	fmt.Println(replies, len(seen), reordered, maxRTT.Milliseconds())
	return nil
}

// TestJitter checks that the relay delays, reorders, drops and duplicates frames as configured, and that the
// link works normally after Heal.
func TestJitter(t *testing.T) {
	l := startLab(t)
	series := func() (replies, distinct, reordered, ms int) {
		t.Helper()
		if _, err := fmt.Sscan(mustRun(t, l, "node1", "picket", "stub-series", "300", "192.168.60.12").Stdout, &replies, &distinct, &reordered, &ms); err != nil {
			t.Fatal(err)
		}
		return replies, distinct, reordered, ms
	}
	jitter := func(c Cut) {
		t.Helper()
		c.Link, c.What, c.Seed = LinkPublic, FaultJitter, 7
		must(t, l.Impair(t.Context(), "node1", c))
	}
	expectNoFaults := func(when string) {
		t.Helper()
		if replies, distinct, reordered, _ := series(); replies != 300 || distinct != 300 || reordered != 0 {
			t.Errorf("%s: got %d replies to %d of 300 requests, %d out of order; want one reply each, in order", when, replies, distinct, reordered)
		}
	}
	expectNoFaults("before")
	jitter(Cut{})
	expectNoFaults("through an idle relay")
	jitter(Cut{Amount: 20})
	if replies, distinct, reordered, ms := series(); replies != 300 || distinct != 300 || reordered < 50 || ms < 20 {
		t.Errorf("with 20ms of jitter: got %d replies to %d of 300 requests, %d out of order, maximum delay %d ms; want one reply each, at least 50 out of order and at least 20 ms", replies, distinct, reordered, ms)
	}
	if !tcpConnects(t, l, "node1", "node2", "192.168.60.12:4000") {
		t.Error("TCP does not connect through the relay; checksum offloading may be the cause")
	}
	jitter(Cut{Amount: 5, Loss: 30})
	// 0.7 * 0.7 * 300 = 147, within 5 standard deviations
	if replies, distinct, _, _ := series(); replies != distinct || distinct < 100 || distinct > 195 {
		t.Errorf("with 30 %% loss in each direction: got %d replies to %d of 300 requests, want 100 to 195 without duplicates", replies, distinct)
	}
	jitter(Cut{Direction: In, Twice: 50})
	if replies, distinct, _, _ := series(); distinct != 300 || replies < 400 || replies > 500 {
		t.Errorf("with half of the replies duplicated: got %d replies to %d of 300 requests, want 400 to 500 replies to all 300", replies, distinct)
	}
	must(t, l.SetPower(t.Context(), "node1", false))
	must(t, l.SetPower(t.Context(), "node1", true))
	wait.Until(t, 10*time.Second, "the fault outlives a boot", func() bool { replies, distinct, _, _ := series(); return distinct == 300 && replies > distinct })
	must(t, l.Heal(t.Context(), "node1", LinkPublic))
	expectNoFaults("mended")
	for _, bad := range []Cut{{What: FaultJitter, Peer: "node2"}, {What: FaultJitter, Loss: 100}, {What: FaultJitter, Amount: 1001}, {What: FaultJitter, Twice: -1}, {What: FaultLoss, Amount: 3, Loss: 3}, {Seed: 1}, {What: FaultJitter, Carrier: true}} {
		bad.Link = LinkPublic
		if err := l.Impair(t.Context(), "node1", bad); err == nil {
			t.Errorf("%+v was accepted", bad)
		}
	}
}
