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

// The sweep is a client of many addresses. It speaks raw Ethernet with an ARP cache of its own, because the kernel's
// holds 1024 neighbours of all namespaces together: it learns from every ARP packet, as RFC 826 has it, and asks again
// for an address that has been silent for a second.

// sweepAddr is the service address number i, from 0. Each is a network of its own: of a common one the kernel takes all
// other addresses away with the first.
func sweepAddr(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 77, byte(1 + i/250), byte(1 + i%250)})
}

// sweepInterval is the time between two questions to one address: 200 us for each address, or the client alone keeps two
// cores busy. One that another machine announces is asked at once, so the end of a silence is known better.
func sweepInterval(n int) time.Duration {
	return max(5*time.Millisecond, time.Duration(n)*200*time.Microsecond)
}

// sweepRecord is what the sweep writes: the silence of one address between two machines that answer for it, or, ten times
// a second, how many addresses answer.
type sweepRecord struct {
	T     int64 `json:"t"`
	I     int   `json:"i"`
	From  int64 `json:"from,omitempty"`
	Up    int   `json:"up"`
	Tally bool  `json:"tally,omitempty"`
}

// sweepTarget is one address, as the client knows it.
type sweepTarget struct {
	mac           net.HardwareAddr // nil: not known
	lastResponder net.HardwareAddr // who answered last
	lastReply     int64            // when
	lastARP       int64            // of the last ARP request
	echoFrame     []byte
}

// sweepTick is the time between two turns of the client: it sends what is due, and reads what has come. To be woken for
// each of thousands of frames would take a processor from the machines that are measured.
const sweepTick = 2 * time.Millisecond

type sweeper struct {
	mac                 net.HardwareAddr
	ip                  netip.Addr
	targets             []sweepTarget
	out                 *json.Encoder
	moved               []int // whose machine is another one since the last turn: they are asked at once
	ipSocket, arpSocket int   // packet sockets
	nicAddr             unix.SockaddrLinklayer
}

// sweepMain runs on the lab's client: bench-sweep COUNT. It ends with the lab.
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

// listen opens a packet socket for one protocol (packet(7)), with room for what comes while the client has no turn.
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

// findInterface finds the client's NIC on the service network.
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

// newEchoFrame is an ICMP echo request (RFC 792) to an address, with an empty place for the MAC.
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

// checksum is the Internet checksum (RFC 1071) of an even number of bytes.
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

// run puts one question to every address in each interval, spread over it.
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
			due = time.Now() // never send a backlog after a stall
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

// send puts a frame on the wire; one that finds no room is lost, as on any wire.
func (s *sweeper) send(fd int, frame []byte) error {
	err := unix.Sendto(fd, frame, 0, &s.nicAddr)
	if errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.EAGAIN) {
		return nil
	}
	return err
}

// drainFrames gives f all frames that have come.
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

// targetIndex is the number of an address, or -1.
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
	if t.lastResponder != nil && !slices.Equal(t.lastResponder, b[6:12]) { // another machine answers
		_ = s.out.Encode(sweepRecord{T: now, I: i, From: t.lastReply})
	}
	t.lastResponder, t.lastReply = slices.Clone(b[6:12]), now
}

func (s *sweeper) handleARP(b []byte) {
	if len(b) < 14+28 {
		return
	}
	i := s.targetIndex(b[28:32]) // the sender's address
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

// sweepReader reads what sweepMain writes.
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

// awaitAllAnswer waits until every address answers, at a moment after since, and, if moved, each by another machine.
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

// takeResult gives, in ms, the time from since until every address answers again, and the median and longest silence of
// one.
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
