package check

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Names in the directory that the nodes share with the harness.
const (
	// OracleSocket is the Unix stream socket on which the Oracle receives the agents' records. A socket with a
	// path works across network namespaces, so faults in the lab's network do not affect it.
	OracleSocket = "oracle.sock"
	// LockDir is the directory that holds one lock file for each VIP.
	LockDir = "locks"
)

// Timing of the agent.
const (
	// pollInterval is the default time between polls while the node has a VIP.
	pollInterval = 5 * time.Millisecond
	// lockPollInterval is the time between polls while the agent waits for a lock.
	lockPollInterval = time.Millisecond
	// idlePollInterval is the time between polls while the node has no VIP. A netlink event wakes the agent
	// when one appears.
	idlePollInterval = 250 * time.Millisecond
	// minReportInterval is the shortest time between two reports that a VIP is still present. The last sighting
	// is not lost, because the release record includes it.
	minReportInterval = 50 * time.Millisecond
	// reportIntervalPerVIP times the number of VIPs replaces minReportInterval if it is longer.
	reportIntervalPerVIP = 500 * time.Microsecond
	// pollPausePerVIP times the number of VIPs is the pause after a poll if there are more than
	// throttleThreshold VIPs. Polling a thousand addresses takes milliseconds, and each one that moves wakes
	// the agent.
	pollPausePerVIP   = 50 * time.Microsecond
	throttleThreshold = 50
)

// AgentConfig configures the agent on one node.
type AgentConfig struct {
	Node string `json:"node"`
	Boot string `json:"boot"`
	// Shared is the path, on the node, of the directory that contains OracleSocket and LockDir.
	Shared string `json:"shared"`
	// Own lists the node's permanent addresses. The agent treats any other address that appears as a VIP.
	Own []netip.Addr `json:"own"`
	// Every is the time between polls while the node has a VIP. The default is 5 ms.
	Every time.Duration `json:"every,omitempty"`
	// Wire, if not nil, probes the node's public link. A VIP with a limited lifetime then counts as absent while it is
	// shown to be silent. Otherwise every listed VIP counts as present.
	Wire *DirectProber `json:"wire,omitempty"`
}

// heldVIP is the agent's state for a VIP that is currently on this node.
type heldVIP struct {
	lock            *os.File
	lockRequestedAt int64 // time of the first attempt to take the lock
	locked          bool
	seq             uint64
	lastSeenAt      int64 // latest time at which the VIP was certainly present
	lastReportedAt  int64 // time of the latest report
}

type agent struct {
	cfg  AgentConfig
	conn net.Conn
	nl   *netlink.Handle
	held map[netip.Addr]*heldVIP

	silence *silenceTest // nil without cfg.Wire
	listed  int          // number of VIPs in the latest poll, including silent ones
}

// RunAgent watches the addresses of the local node and reports them to the Oracle until ctx is done. While a
// VIP is present, the agent polls for it and holds an exclusive lock on the VIP's file in LockDir. It learns
// about addresses only from the kernel, never from picket. It must run as a child of the node's init process,
// so that it dies with the node and its locks are released.
func RunAgent(ctx context.Context, cfg AgentConfig) error {
	conn, err := net.Dial("unix", filepath.Join(cfg.Shared, OracleSocket))
	if err != nil {
		return fmt.Errorf("reach the oracle: %w", err)
	}
	defer conn.Close()
	nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer nl.Close()
	// Events only wake the agent early. Every report is based on a fresh query of the kernel.
	events := make(chan netlink.AddrUpdate, 64)
	done := make(chan struct{})
	defer close(done)
	if err := netlink.AddrSubscribe(events, done); err != nil {
		return fmt.Errorf("watch addresses: %w", err)
	}
	a := &agent{cfg: cfg, conn: conn, nl: nl, held: make(map[netip.Addr]*heldVIP)}
	if cfg.Wire != nil {
		if a.silence, err = newSilenceTest(cfg.Wire, nl); err != nil {
			return err
		}
		defer a.silence.close()
	}
	lockOpened := make(chan struct{}, 1)
	watch, err := watchLocks(filepath.Join(cfg.Shared, LockDir), lockOpened)
	if err != nil {
		return err
	}
	defer watch.Close()
	tick := time.NewTimer(0)
	defer tick.Stop()
	var notBefore time.Time // earliest time of the next poll
	for {
		select {
		case <-ctx.Done():
			return nil
		case _, ok := <-events:
			if !ok {
				events = nil // the subscription failed (ENOBUFS); the timer keeps polling
			}
		case <-lockOpened:
		case <-tick.C:
		}
		if left := time.Until(notBefore); left > 0 {
			tick.Reset(left)
			continue
		}
		busy, err := a.pollAddresses()
		if err != nil {
			return err
		}
		if n := a.listed; n > throttleThreshold {
			notBefore = time.Now().Add(time.Duration(n) * pollPausePerVIP)
		}
		interval := cmp.Or(cfg.Every, pollInterval)
		switch {
		case busy:
			interval = lockPollInterval
		case a.listed == 0 && events != nil:
			interval = idlePollInterval
		}
		tick.Reset(max(interval, time.Until(notBefore)))
	}
}

// pollAddresses lists the node's addresses once and reports the VIPs that are present or have disappeared. busy is true
// if the agent should poll again soon, usually because it is waiting for a lock.
func (a *agent) pollAddresses() (busy bool, err error) {
	from := Now()
	list, err := a.nl.AddrList(nil, netlink.FAMILY_ALL)
	to := Now()
	if errors.Is(err, netlink.ErrDumpInterrupted) {
		return true, nil // the addresses changed during the dump, so the list may be incomplete
	}
	if err != nil {
		return false, fmt.Errorf("list addresses: %w", err)
	}
	present := make(map[netip.Addr]bool)
	var expiring []netip.Addr
	for _, l := range list {
		ip, ok := netip.AddrFromSlice(l.IP)
		ip = ip.Unmap()
		if ok && a.isVIP(ip, l.Flags) {
			present[ip] = true
			if a.silence != nil && l.Flags&unix.IFA_F_PERMANENT == 0 {
				expiring = append(expiring, ip)
			}
		}
	}
	a.listed = len(present)
	if len(expiring) > 0 {
		for _, ip := range a.silence.silent(expiring) {
			delete(present, ip)
		}
		to = Now()
	}
	var ips []netip.Addr
	for ip := range present {
		ips = append(ips, ip)
	}
	for ip := range a.held {
		if !present[ip] {
			ips = append(ips, ip)
		}
	}
	sort.Slice(ips, func(i, j int) bool { return ips[i].Less(ips[j]) })
	for _, ip := range ips {
		if present[ip] {
			err = a.reportAndLockVIP(ip, from, to)
		} else {
			err = a.unlockAndReportVIP(ip, to)
		}
		if err != nil {
			return false, err
		}
		h := a.held[ip]
		busy = busy || h != nil && !h.locked
	}
	return busy, nil
}

// isVIP reports whether ip is a usable address that is neither one of the node's permanent addresses nor
// assigned by the kernel.
func (a *agent) isVIP(ip netip.Addr, flags int) bool {
	if ip.IsLoopback() || ip.IsLinkLocalUnicast() || flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0 {
		return false
	}
	for _, own := range a.cfg.Own {
		if own == ip {
			return false
		}
	}
	return true
}

// reportAndLockVIP handles a VIP that was present at some instant between from and to. It reports the sighting,
// subject to the rate limit, and tries to take the VIP's lock.
func (a *agent) reportAndLockVIP(ip netip.Addr, from, to int64) error {
	h := a.held[ip]
	kind := KindWrite
	if h == nil {
		f, err := os.OpenFile(filepath.Join(a.cfg.Shared, LockDir, ip.String()), os.O_CREATE|os.O_RDWR, 0o644)
		if err != nil {
			return fmt.Errorf("open the lock of %s: %w", ip, err)
		}
		h = &heldVIP{lock: f, lockRequestedAt: Now()}
		a.held[ip] = h
		kind = KindAcquire
	}
	h.lastSeenAt = from
	if h.locked && to-h.lastReportedAt < int64(max(minReportInterval, time.Duration(len(a.held))*reportIntervalPerVIP)) {
		return nil
	}
	first := h.seq == 0
	h.seq++
	h.lastReportedAt = to
	if err := a.send(Record{Stream: StreamWriter, Kind: kind, VIP: ip.String(), From: from, To: to, Seq: h.seq}); err != nil {
		return err
	}
	if h.locked {
		return nil
	}
	err := unix.Flock(int(h.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	switch {
	case err == nil:
		h.locked = true
		r := Record{Stream: StreamLock, Kind: KindLocked, VIP: ip.String()}
		if !first { // If the first attempt succeeds, the elapsed time shows only that this process was not scheduled.
			r.Wait = Now() - h.lockRequestedAt
		}
		return a.send(r)
	case !errors.Is(err, unix.EWOULDBLOCK):
		return fmt.Errorf("lock %s: %w", ip, err)
	case first:
		return a.send(Record{Stream: StreamLock, Kind: KindBusy, VIP: ip.String()})
	}
	return nil
}

// unlockAndReportVIP releases the lock of a VIP that has disappeared and reports the release.
func (a *agent) unlockAndReportVIP(ip netip.Addr, to int64) error {
	h := a.held[ip]
	delete(a.held, ip)
	// Release the lock first, because the agent on the next active node may already be waiting for it.
	if err := h.lock.Close(); err != nil {
		return fmt.Errorf("unlock %s: %w", ip, err)
	}
	wait := int64(0)
	if !h.locked {
		wait = Now() - h.lockRequestedAt
	}
	if err := a.send(Record{Stream: StreamWriter, Kind: KindRelease, VIP: ip.String(), From: h.lastSeenAt, To: to, Seq: h.seq + 1}); err != nil {
		return err
	}
	return a.send(Record{Stream: StreamLock, Kind: KindUnlocked, VIP: ip.String(), Wait: wait})
}

// send sends one record to the Oracle. If it fails, the agent must exit, so that the checker finds records
// missing instead of concluding that nothing happened.
func (a *agent) send(r Record) error {
	r.Node, r.Boot = a.cfg.Node, a.cfg.Boot
	line, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode a record: %w", err)
	}
	if err := a.conn.SetWriteDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	if _, err := a.conn.Write(append(line, '\n')); err != nil {
		return fmt.Errorf("send a record to the oracle: %w", err)
	}
	return nil
}

// watchLocks signals on opened whenever an agent opens a lock file, until the returned file is closed. The previous owner's
// agent then looks as soon as a VIP has appeared elsewhere, which reveals an overlap that is shorter than its poll interval.
func watchLocks(dir string, opened chan<- struct{}) (*os.File, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("watch the locks: %w", err)
	}
	f := os.NewFile(uintptr(fd), dir)
	if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_OPEN); err != nil {
		f.Close()
		return nil, fmt.Errorf("watch the locks: %w", err)
	}
	go func() {
		buf := make([]byte, 4096)
		for {
			if _, err := f.Read(buf); err != nil {
				return
			}
			select {
			case opened <- struct{}{}:
			default:
			}
		}
	}()
	return f, nil
}

// silenceTest finds the addresses that the local node lists but demonstrably does not answer for.
type silenceTest struct {
	wire *DirectProber
	nl   *netlink.Handle
	udp  int // a dual-stack socket that sends to itself
	port int
}

func newSilenceTest(wire *DirectProber, nl *netlink.Handle) (*silenceTest, error) {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open a UDP socket: %w", err)
	}
	var bound unix.Sockaddr
	if err = unix.Bind(fd, &unix.SockaddrInet6{}); err == nil {
		bound, err = unix.Getsockname(fd)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("bind a UDP socket: %w", err)
	}
	return &silenceTest{wire: wire, nl: nl, udp: fd, port: bound.(*unix.SockaddrInet6).Port}, nil
}

func (s *silenceTest) close() { unix.Close(s.udp) }

// silent returns those of the addresses that answer neither the node itself nor probes on its public link. The local
// test comes first, so that an address that works causes no traffic.
func (s *silenceTest) silent(vips []netip.Addr) []netip.Addr {
	if vips = slices.DeleteFunc(vips, s.answersLocally); len(vips) == 0 {
		return nil
	}
	answers, err := s.wire.Probe(vips...)
	if err != nil && !s.isUnplugged() {
		return nil
	}
	return slices.DeleteFunc(vips, func(vip netip.Addr) bool { return answers[vip].Any() || s.answersLocally(vip) })
}

// answersLocally reports whether a datagram to vip arrives. Its source is vip too, so the kernel refuses to send it once
// the address is gone, instead of looking for the address on the network.
func (s *silenceTest) answersLocally(vip netip.Addr) bool {
	addr := vip.As16()
	_ = unix.Sendmsg(s.udp, addr[:], unix.PktInfo6(&unix.Inet6Pktinfo{Addr: addr}), &unix.SockaddrInet6{Addr: addr, Port: s.port}, 0)
	for {
		var got [16]byte
		if _, err := unix.Read(s.udp, got[:]); err != nil || got == addr {
			return err == nil
		}
	}
}

// isUnplugged reports whether the public link is known to have no carrier.
func (s *silenceTest) isUnplugged() bool {
	links, _ := s.nl.LinkList()
	return slices.ContainsFunc(links, func(l netlink.Link) bool {
		return slices.Equal(l.Attrs().HardwareAddr, s.wire.To.MAC) && l.Attrs().RawFlags&unix.IFF_LOWER_UP == 0
	})
}
