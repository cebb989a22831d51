//go:build integration && slow

package bench

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
)

// This file implements the sweeper, a client that pings many addresses. It uses raw Ethernet frames and its own
// ARP cache, because the kernel's cache holds only 1024 neighbors for all namespaces together. It learns from
// every ARP packet, as RFC 826 specifies, and resolves an address again when it has not replied for a second.

// sweepAddr returns the virtual IP with the zero-based index i. Each is configured as its own /32 network,
// because deleting the primary address of a shared subnet would delete all the others.
func sweepAddr(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 77, byte(1 + i/250), byte(1 + i%250)})
}

// sweepInterval returns the interval between two echo requests to the same address when there are n addresses.
// It allows 200 µs per address, because the client alone would otherwise keep two cores busy. An address is
// also pinged as soon as another machine announces it, so the end of an outage is measured more precisely than
// its start.
func sweepInterval(n int) time.Duration {
	return max(5*time.Millisecond, time.Duration(n)*200*time.Microsecond)
}

// sweepRecord is a line of the sweeper's output. It is either the outage of address I, from the last reply of
// one machine (From) to the first reply of another (T), or a tally of the addresses that are replying (Up). A
// tally is written ten times a second.
type sweepRecord struct {
	T     int64 `json:"t"`
	I     int   `json:"i"`
	From  int64 `json:"from,omitempty"`
	Up    int   `json:"up"`
	Tally bool  `json:"tally,omitempty"`
}

// sweepTarget is the sweeper's state for one address.
type sweepTarget struct {
	mac           net.HardwareAddr // nil if not resolved yet
	lastResponder net.HardwareAddr // MAC address of the last reply
	lastReply     int64            // harness time of the last reply
	lastARP       int64            // harness time of the last ARP request
	echoFrame     []byte
}

// sweepTick is the interval at which the sweeper wakes up to send due requests and read received frames. Waking
// up for each of thousands of frames would take a processor away from the nodes being measured.
const sweepTick = 2 * time.Millisecond

// sweeper pings many addresses and records their outages.
type sweeper struct {
	mac                 net.HardwareAddr
	ip                  netip.Addr
	targets             []sweepTarget
	out                 *json.Encoder
	moved               []int // targets whose MAC address changed since the last tick, to be pinged immediately
	ipSocket, arpSocket int   // packet sockets
	nicAddr             unix.SockaddrLinklayer
}

// sweepMain is the helper program "bench-sweep COUNT". It runs the sweeper on the lab's client until it is
// killed.
func sweepMain(args []string) error {
	n, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	if err := os.MkdirAll(clientDir, 0o755); err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(clientDir, "sweep.jsonl"))
	if err != nil {
		return err
	}
	s := &sweeper{out: json.NewEncoder(f), targets: make([]sweepTarget, n)}
	ifi, err := s.findInterface()
	if err != nil {
		return err
	}
	s.nicAddr.Ifindex = ifi.Index
	if s.ipSocket, err = s.listen(unix.ETH_P_IP); err != nil {
		return err
	}
	if s.arpSocket, err = s.listen(unix.ETH_P_ARP); err != nil {
		return err
	}
	for i := range s.targets {
		s.targets[i].echoFrame = s.newEchoFrame(sweepAddr(i))
	}
	return s.run(sweepInterval(n))
}

// listen opens a packet socket for one protocol (see packet(7)), with a buffer for the frames that arrive
// between ticks.
func (s *sweeper) listen(protocol uint16) (int, error) {
	kind := unix.SOCK_RAW | unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	fd, err := unix.Socket(unix.AF_PACKET, kind, 0)
	if err != nil {
		return 0, err
	}
	at := s.nicAddr
	at.Protocol = binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, protocol))
	return fd, errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 4<<20), unix.Bind(fd, &at))
}

// findInterface returns the client's interface on the public network, and stores its addresses in s.
func (s *sweeper) findInterface() (*net.Interface, error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	for _, ifi := range all {
		addrs, err := ifi.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() && !p.Addr().IsLoopback() {
				s.mac, s.ip = ifi.HardwareAddr, p.Addr()
				return &ifi, nil
			}
		}
	}
	return nil, errors.New("the client has no NIC with an IPv4 address")
}

// newEchoFrame returns an Ethernet frame with an ICMP echo request (RFC 792) to an address. The destination MAC
// address is left zero.
func (s *sweeper) newEchoFrame(to netip.Addr) []byte {
	icmp := make([]byte, 16)
	icmp[0] = 8
	binary.BigEndian.PutUint16(icmp[4:], echoID)
	binary.BigEndian.PutUint16(icmp[2:], checksum(icmp))
	ip := make([]byte, 20)
	ip[0], ip[8], ip[9] = 0x45, 64, 1
	binary.BigEndian.PutUint16(ip[2:], uint16(len(ip)+len(icmp)))
	copy(ip[12:], s.ip.AsSlice())
	copy(ip[16:], to.AsSlice())
	binary.BigEndian.PutUint16(ip[10:], checksum(ip))
	return slices.Concat(make([]byte, 6), s.mac, []byte{8, 0}, ip, icmp)
}

// checksum returns the Internet checksum (RFC 1071) of b, whose length must be even.
func checksum(b []byte) uint16 {
	sum := uint32(0)
	for i := 0; i < len(b); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(b[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// run pings every address once per interval, spreading the requests evenly. It returns only on error.
func (s *sweeper) run(interval time.Duration) error {
	spacing := interval / time.Duration(len(s.targets))
	next, due, tally := 0, time.Now(), time.Now()
	for ticker := time.NewTicker(sweepTick); ; <-ticker.C {
		if err := errors.Join(drainFrames(s.arpSocket, s.handleARP), drainFrames(s.ipSocket, s.handleEchoReply)); err != nil {
			return err
		}
		for _, i := range s.moved {
			if err := s.probe(i); err != nil {
				return err
			}
		}
		s.moved = s.moved[:0]
		if time.Since(due) > interval {
			due = time.Now() // Do not send a backlog after a stall.
		}
		for ; !due.After(time.Now()); due = due.Add(spacing) {
			if err := s.probe(next); err != nil {
				return err
			}
			next = (next + 1) % len(s.targets)
		}
		if time.Since(tally) >= 100*time.Millisecond {
			tally = time.Now()
			s.writeTally(interval)
		}
	}
}

func (s *sweeper) probe(i int) error {
	t := &s.targets[i]
	now := check.Now()
	stale := t.mac == nil || now-t.lastReply > int64(time.Second)
	if stale && now-t.lastARP > int64(time.Second) {
		t.lastARP = now
		if err := s.send(s.arpSocket, slices.Concat(
			[]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
			s.mac,
			[]byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1},
			s.mac,
			s.ip.AsSlice(),
			make([]byte, 6),
			sweepAddr(i).AsSlice(),
		)); err != nil {
			return err
		}
	}
	if t.mac == nil {
		return nil
	}
	copy(t.echoFrame, t.mac)
	return s.send(s.ipSocket, t.echoFrame)
}

// send transmits a frame. If the buffer is full, it drops the frame, as a real network would.
func (s *sweeper) send(fd int, frame []byte) error {
	err := unix.Sendto(fd, frame, 0, &s.nicAddr)
	if errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.EAGAIN) {
		return nil
	}
	return err
}

// drainFrames calls f for each frame that is waiting on the socket fd.
func drainFrames(fd int, f func(b []byte)) error {
	for buf := make([]byte, 2048); ; {
		n, _, err := unix.Recvfrom(fd, buf, 0)
		switch {
		case errors.Is(err, unix.EAGAIN):
			return nil
		case err != nil:
			return err
		}
		f(buf[:n])
	}
}

// targetIndex returns the index of the IPv4 address b among the targets, or -1 if it is not a target.
func (s *sweeper) targetIndex(b []byte) int {
	if b[0] != 10 || b[1] != 77 || b[2] == 0 || b[3] == 0 {
		return -1
	}
	if i := int(b[2]-1)*250 + int(b[3]-1); i < len(s.targets) {
		return i
	}
	return -1
}

func (s *sweeper) handleEchoReply(b []byte) {
	if len(b) < 14+20+8 || b[14+9] != 1 || b[34] != 0 || binary.BigEndian.Uint16(b[38:]) != echoID {
		return
	}
	i := s.targetIndex(b[26:30])
	if i < 0 {
		return
	}
	t, now := &s.targets[i], check.Now()
	if t.lastResponder != nil && !slices.Equal(t.lastResponder, b[6:12]) { // The address has moved to another machine.
		_ = s.out.Encode(sweepRecord{T: now, I: i, From: t.lastReply})
	}
	t.lastResponder, t.lastReply = slices.Clone(b[6:12]), now
}

func (s *sweeper) handleARP(b []byte) {
	if len(b) < 14+28 {
		return
	}
	i := s.targetIndex(b[28:32]) // This is the sender's IP address.
	if i < 0 || slices.Equal(s.targets[i].mac, b[22:28]) {
		return
	}
	s.targets[i].mac = slices.Clone(b[22:28])
	s.moved = append(s.moved, i)
}

func (s *sweeper) writeTally(interval time.Duration) {
	now, up := check.Now(), 0
	for i := range s.targets {
		if s.targets[i].lastReply != 0 && now-s.targets[i].lastReply < int64(3*interval) {
			up++
		}
	}
	_ = s.out.Encode(sweepRecord{T: now, Up: up, Tally: true})
}

// sweepReader reads the records that sweepMain writes.
type sweepReader struct {
	tail    fileTail
	n       int
	records []sweepRecord
}

func startSweep(b *testing.B, lab *netlab.Lab, n int) (*sweepReader, error) {
	s := &sweepReader{n: n, tail: fileTail{path: filepath.Join(lab.Dir(), "nodes", netlab.Client, "etc", "bench", "sweep.jsonl")}}
	return s, startHelper(b, lab, netlab.Client, "bench-sweep", strconv.Itoa(n))
}

func (s *sweepReader) read() error {
	return s.tail.readNewLines(func(line []byte) error {
		var l sweepRecord
		if err := json.Unmarshal(line, &l); err != nil {
			return fmt.Errorf("%s: %w", s.tail.path, err)
		}
		s.records = append(s.records, l)
		return nil
	})
}

// awaitAllAnswer waits until a tally after the harness time since shows that every address replies. If moved is
// true, every address must also have moved to another machine since then.
func (s *sweepReader) awaitAllAnswer(ctx context.Context, since int64, moved bool, within time.Duration) error {
	return pollUntil(ctx, within, func() (bool, error) {
		if err := s.read(); err != nil {
			return false, err
		}
		changed := map[int]bool{}
		up := 0
		for _, l := range s.records {
			switch {
			case l.T < since:
			case l.Tally:
				up = l.Up
			default:
				changed[l.I] = true
			}
		}
		return up == s.n && (!moved || len(changed) == s.n), nil
	})
}

// takeResult returns the time from since until the last address replied from its new machine, and the median
// and longest outage of a single address, all in ms. It discards the records read so far.
func (s *sweepReader) takeResult(since int64) (all, medianSilence, longest float64) {
	var gaps []float64
	for _, l := range s.records {
		if !l.Tally && l.T >= since {
			gaps = append(gaps, float64(l.T-l.From)/1e6)
			all = max(all, float64(l.T-since)/1e6)
		}
	}
	slices.Sort(gaps)
	s.records = nil
	return all, median(gaps), harness.Quantile(gaps, 1)
}
