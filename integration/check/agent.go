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
	"sort"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Names inside the directory that the nodes and the harness share.
const (
	// OracleSocket is the unix stream socket on which the harness hears the agents. A socket
	// with a path crosses network namespaces, so no cut of the lab's network can silence it.
	OracleSocket = "oracle.sock"
	// LockDir holds one lock file per address.
	LockDir = "locks"
)

// How often the agent looks while an address is here, while it wants a lock, and while no address is here: the kernel
// then wakes it for one. minReportInterval is how often it says that an address is still here, reportIntervalPerVIP how much rarer each
// further one makes that; when an address goes, the agent names the last time it saw it. pollPausePerVIP is the rest after a
// look for each address where there are many: a look at a thousand takes milliseconds, and each that moves wakes it.
const (
	pollInterval         = 5 * time.Millisecond
	lockPollInterval     = time.Millisecond
	idlePollInterval     = 50 * time.Millisecond
	minReportInterval    = 50 * time.Millisecond
	reportIntervalPerVIP = 500 * time.Microsecond
	pollPausePerVIP      = 50 * time.Microsecond
	throttleThreshold    = 50
)

// AgentConfig is what the agent on one node must know.
type AgentConfig struct {
	Node string `json:"node"`
	Boot string `json:"boot"`
	// Shared is the directory with OracleSocket and LockDir, as seen on the node.
	Shared string `json:"shared"`
	// Own lists the node's own addresses: every other address that appears is a service address.
	Own []netip.Addr `json:"own"`
	// Every is how often it looks while a service address is there (default 5 ms).
	Every time.Duration `json:"every,omitempty"`
}

// heldVIP is one service address that is on this node now.
type heldVIP struct {
	lock            *os.File
	lockRequestedAt int64 // when the lock was first asked for
	locked          bool
	seq             uint64
	lastSeenAt      int64 // newest time at which the address was certainly here
	lastReportedAt  int64 // when that was last said
}

type agent struct {
	cfg  AgentConfig
	conn net.Conn
	nl   *netlink.Handle
	held map[netip.Addr]*heldVIP
}

// RunAgent watches the addresses of the node it runs on until ctx ends. While a service address is there it looks
// again and again and holds the address's shared lock. It learns of addresses from the kernel only, never from
// picket. It runs as a child of the node's pid 1 and so dies with the node, which frees its locks.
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
	// Events only wake the agent early; what it reports is always a fresh answer of the kernel.
	events := make(chan netlink.AddrUpdate, 64)
	done := make(chan struct{})
	defer close(done)
	if err := netlink.AddrSubscribe(events, done); err != nil {
		return fmt.Errorf("watch addresses: %w", err)
	}
	a := &agent{cfg: cfg, conn: conn, nl: nl, held: make(map[netip.Addr]*heldVIP)}
	tick := time.NewTimer(0)
	defer tick.Stop()
	var notBefore time.Time // when it may look again
	for {
		select {
		case <-ctx.Done():
			return nil
		case _, ok := <-events:
			if !ok {
				events = nil // the subscription died (ENOBUFS): the tick still looks
			}
			if left := time.Until(notBefore); left > 0 {
				tick.Reset(left)
				continue
			}
		case <-tick.C:
		}
		busy, err := a.poll()
		if err != nil {
			return err
		}
		if n := len(a.held); n > throttleThreshold {
			notBefore = time.Now().Add(time.Duration(n) * pollPausePerVIP)
		}
		interval := cmp.Or(cfg.Every, pollInterval)
		switch {
		case busy:
			interval = lockPollInterval
		case len(a.held) == 0 && events != nil:
			interval = idlePollInterval
		}
		tick.Reset(max(interval, time.Until(notBefore)))
	}
}

// poll asks the kernel once and reports every service address; busy says that a lock is wanted.
func (a *agent) poll() (busy bool, err error) {
	from := Now()
	list, err := a.nl.AddrList(nil, netlink.FAMILY_ALL)
	to := Now()
	if errors.Is(err, netlink.ErrDumpInterrupted) {
		return true, nil // addresses came or went meanwhile, and some may be missing: it looks again at once
	}
	if err != nil {
		return false, fmt.Errorf("list addresses: %w", err)
	}
	present := make(map[netip.Addr]bool)
	for _, l := range list {
		ip, ok := netip.AddrFromSlice(l.IP)
		ip = ip.Unmap()
		if ok && a.isVIP(ip, l.Flags) {
			present[ip] = true
		}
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
			err = a.reportPresent(ip, from, to)
		} else {
			err = a.reportReleased(ip, to)
		}
		if err != nil {
			return false, err
		}
		h := a.held[ip]
		busy = busy || h != nil && !h.locked
	}
	return busy, nil
}

// isVIP says whether an address is neither the node's own nor the kernel's.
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

func (a *agent) reportPresent(ip netip.Addr, from, to int64) error {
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
		return a.send(Record{Stream: StreamLock, Kind: KindLocked, VIP: ip.String(), Wait: Now() - h.lockRequestedAt})
	case !errors.Is(err, unix.EWOULDBLOCK):
		return fmt.Errorf("lock %s: %w", ip, err)
	case first:
		return a.send(Record{Stream: StreamLock, Kind: KindBusy, VIP: ip.String()})
	}
	return nil
}

func (a *agent) reportReleased(ip netip.Addr, to int64) error {
	h := a.held[ip]
	delete(a.held, ip)
	// The lock goes first: the next owner's agent may already be asking for it.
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

// send sends one record to the harness. An agent that cannot be heard must end: its silence is
// then seen as a missing stream instead of as peace.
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
