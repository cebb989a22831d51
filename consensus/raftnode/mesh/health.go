package mesh

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// TCP is the state of TCP connectivity over one link to a peer.
type TCP string

// These are the states of TCP on a link.
const (
	// TCPUnknown means that no check has had a conclusive result yet.
	TCPUnknown TCP = ""
	// TCPOK means that a request and a response of several full segments each got through.
	TCPOK TCP = "ok"
	// TCPBlocked means that a connection cannot be established, although the peer does not refuse it.
	TCPBlocked TCP = "blocked"
	// TCPRefused means that the peer's kernel reports that nothing is listening.
	TCPRefused TCP = "refused"
	// TCPStuck means that a connection can be established but then loses data: short packets get through and
	// full-sized ones do not.
	TCPStuck TCP = "stuck"
)

// PathStatus is the state of TCP over one link to a peer.
type PathStatus struct {
	Peer ids.Node
	Link string
	At   netip.Addr // the peer's address on that link
	TCP  TCP
	// OK is the time of the last successful check, or zero if there was none.
	OK time.Time
}

const (
	// checkMethod is the method that checks a path. The server echoes the body. An older server responds that
	// it does not know the method, which also shows that the path works.
	checkMethod = "check"
	// checkSize is the size in bytes of a check's body, which spans more than three segments.
	checkSize = 4 << 10
	// firstCheckDelay is the delay before the first check of a new path. A daemon that has just started, and
	// the peers that connect to it, have more important handshakes to complete.
	firstCheckDelay = 3 * time.Second
	// healthyCheckInterval is the time between checks of a working path. It can be long, because the kernel
	// detects a total loss of connectivity within 3 s, without waking the process, through keepalive probes on
	// the connection that the checks keep open (see SetUserTimeout). A check is needed only to detect the loss
	// of large packets on a link that otherwise carries none.
	healthyCheckInterval = 30 * time.Second
	// fastRetryInterval is the initial backoff after a failed check. slowRetryInterval is the maximum backoff,
	// and also the time between checks of a path on which the peer refuses connections.
	slowRetryInterval = 5 * time.Second
	fastRetryInterval = time.Second
	// slowScanInterval and fastScanInterval are the pauses between Watch's scans for due checks. The fast one
	// applies while a path is faulty or has begun to fail, and after CheckSoon, CheckBad or a connection
	// timeout. Watch does not scan immediately in those cases, because a check could still pick a connection
	// that has just died.
	slowScanInterval = time.Second
	fastScanInterval = 250 * time.Millisecond
	// checkTimeout bounds one check. A connection that carries nothing fails after Options.DeadAfter.
	checkTimeout = 1500 * time.Millisecond
	// failureThreshold is the number of consecutive failed checks that mark a path as faulty. A single failure
	// may be caused by a busy machine.
	failureThreshold = 2
)

// pathHealth holds the check results and the check schedule of one path.
type pathHealth struct {
	state     TCP
	lastOK    time.Time     // time of the last successful check
	failures  int           // consecutive failed checks
	backoff   time.Duration // current delay between failing checks
	nextCheck time.Time
	checking  bool
	// timedOut means that the kernel timed out a connection or that checks get no response. This demotes the
	// link, and leaves it to later checks to determine the cause.
	timedOut bool
}

// isFaulty reports whether the path must be tried last, even if heartbeats get through on it. A nil pathHealth
// is not faulty.
func (w *pathHealth) isFaulty() bool {
	return w != nil && (w.timedOut || w.state == TCPBlocked || w.state == TCPStuck)
}

// Ways returns the state of TCP on every path, that is, on every link to every known peer.
func (m *Mesh) Ways() []PathStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []PathStatus
	for n := range m.peers {
		for _, p := range m.pathsLocked(n) {
			w := PathStatus{Peer: n, Link: p.link, At: p.to.Addr()}
			if k := m.health[p]; k != nil {
				w.TCP, w.OK = k.state, k.lastOK
			}
			out = append(out, w)
		}
	}
	return out
}

// healthLocked returns the record of a path, creating it if necessary. The caller must hold m.mu.
func (m *Mesh) healthLocked(p path) *pathHealth {
	w := m.health[p]
	if w == nil {
		w = &pathHealth{nextCheck: time.Now().Add(firstCheckDelay)}
		m.health[p] = w
	}
	return w
}

// demoteLinkOnTimeout demotes a link if err shows that a connection failed because its data was not acknowledged
// within DeadAfter. Heartbeats may still get through on such a link. It is tried last until a check clears it.
func (m *Mesh) demoteLinkOnTimeout(peer ids.Node, link string, err error) {
	if peer == "" || !errors.Is(err, syscall.ETIMEDOUT) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.pathsLocked(peer) {
		if p.link != link {
			continue
		}
		if w := m.healthLocked(p); !w.isFaulty() {
			w.timedOut, w.nextCheck = true, time.Time{}
			m.wakeLinkChecker()
		}
	}
}

// wakeLinkChecker makes Watch scan for due checks soon.
func (m *Mesh) wakeLinkChecker() {
	select {
	case m.checkWake <- struct{}{}:
	default:
	}
}

// CheckSoon schedules a TCP check of a link to a peer as soon as possible, for example because heartbeats have
// stopped arriving on it.
func (m *Mesh) CheckSoon(peer ids.Node, link string) {
	m.expediteChecks(peer, link, func(*pathHealth) bool { return true })
}

// CheckBad is like CheckSoon, but applies only if TCP is considered faulty on the link. Call it when heartbeats
// resume on a link, for example. A link that is not faulty keeps its schedule, because the peer may have just
// started and each check costs it a handshake.
func (m *Mesh) CheckBad(peer ids.Node, link string) {
	m.expediteChecks(peer, link, (*pathHealth).isFaulty)
}

func (m *Mesh) expediteChecks(peer ids.Node, link string, match func(*pathHealth) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, w := range m.health {
		if p.peer == peer && p.link == link && match(w) {
			w.nextCheck = time.Time{}
			m.wakeLinkChecker()
		}
	}
}

// recordCheck records the result of a check, schedules the next one, and reports whether the path's state has
// changed.
func (m *Mesh) recordCheck(p path, result TCP) (changed bool) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.peers[p.peer] == nil {
		return false
	}
	w, prev := m.healthLocked(p), TCPUnknown
	requestedAgain := w.checking && w.nextCheck.IsZero()
	prev, w.checking = w.state, false
	if result == TCPOK || result == TCPRefused {
		w.state, w.failures, w.timedOut, w.nextCheck, w.backoff = result, 0, false, now.Add(slowRetryInterval), 0
		if result == TCPOK {
			w.lastOK, w.nextCheck = now, now.Add(healthyCheckInterval)
		}
		if requestedAgain { // The result may be older than the reason for the request.
			w.nextCheck = time.Time{}
			m.wakeLinkChecker()
		}
		return w.state != prev
	}
	// Back off, because each check costs a handshake. On a machine that is short of CPU time, many concurrent
	// handshakes would prevent any of them from finishing.
	w.backoff = min(max(fastRetryInterval, 2*w.backoff), slowRetryInterval)
	w.nextCheck = now.Add(w.backoff)
	if w.failures = min(w.failures+1, failureThreshold); w.failures == failureThreshold {
		if w.timedOut = result == TCPUnknown; !w.timedOut {
			w.state = result
		}
	}
	return w.state != prev
}

// closeConnsIfStuck closes the connections over a path that loses large packets, provided that a better link exists.
// Small packets still get through, but the next large one would block everything behind it.
func (m *Mesh) closeConnsIfStuck(p path) {
	m.mu.Lock()
	stuck := m.health[p] != nil && m.health[p].state == TCPStuck
	m.mu.Unlock()
	if _, alive := m.LinksTo(p.peer); stuck && alive > 0 {
		m.DropLink(p.peer, p.link)
	}
}

// claimDueChecks returns the paths whose check is due and marks them as being checked. It sets a provisional
// time for the next check, later for a link that heartbeats consider dead, which recordCheck replaces.
func (m *Mesh) claimDueChecks(now time.Time) []path {
	m.mu.Lock()
	var all []path
	for n := range m.peers {
		all = append(all, m.pathsLocked(n)...)
	}
	m.mu.Unlock()
	var out []path
	for _, p := range all {
		dead := m.opts.LinkUp != nil && m.opts.LinkUp(p.peer, p.link) == RankDead
		m.mu.Lock()
		w := m.healthLocked(p)
		if !w.checking && now.After(w.nextCheck) && m.peers[p.peer] != nil {
			w.checking = true
			if w.nextCheck = now.Add(fastRetryInterval); dead {
				w.nextCheck = now.Add(slowRetryInterval)
			}
			out = append(out, p)
		}
		m.mu.Unlock()
	}
	return out
}

// RunLinkChecks checks TCP on every link to every admitted peer until ctx ends or the mesh is closed. A check is a
// request of several segments over one specific link. It runs every 30 s, and more often once the link has
// begun to fail. The results are available from Mesh.Ways and affect the dialing order. If onChange is not nil,
// it is called after a path's state has changed.
func (c *Caller) RunLinkChecks(ctx context.Context, onChange func()) {
	var next time.Time
	scanTimer := time.NewTimer(0)
	defer scanTimer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.m.ctx.Done():
			return
		case <-scanTimer.C:
		case <-c.m.checkWake:
			scanTimer.Reset(min(time.Until(next), fastScanInterval))
			continue
		}
		now := time.Now()
		for _, p := range c.m.claimDueChecks(now) {
			if !c.m.isAdmitted(p.peer) || !c.m.spawn(func() {
				if !c.m.recordCheck(p, c.checkPath(ctx, p)) {
					return
				}
				c.m.closeConnsIfStuck(p)
				if onChange != nil {
					onChange()
				}
			}) {
				c.m.recordCheck(p, TCPRefused) // A node that is not admitted cannot be checked.
			}
		}
		next = now.Add(c.m.nextScanDelay(now))
		scanTimer.Reset(time.Until(next))
	}
}

// nextScanDelay returns how long Watch may sleep. While all paths are healthy, it aligns scans to whole
// seconds, as other loops in the daemon do, so that one wake-up serves them all.
func (m *Mesh) nextScanDelay(now time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.health {
		if w.isFaulty() || w.failures > 0 {
			return fastScanInterval
		}
	}
	return slowScanInterval - time.Duration(now.UnixNano())%slowScanInterval
}

// checkPath sends one request over a path and classifies the result. TCPUnknown means that there was no
// response, but no sign of a network fault either.
func (c *Caller) checkPath(ctx context.Context, p path) TCP {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	began := time.Now()
	var blackholed atomic.Bool
	ackTimer := time.AfterFunc(checkTimeout-3*ackTimeout, func() { blackholed.Store(c.m.isBlackholed(path{peer: p.peer, link: p.link})) })
	defer ackTimer.Stop()
	i := slices.IndexFunc(c.m.opts.Links, func(l Link) bool { return l.Name == p.link })
	_, err := c.call(ctx, p.peer, net.JoinHostPort(string(p.peer), strconv.Itoa(1000+i)), checkMethod, bytes.Repeat([]byte{0x55}, checkSize))
	var re *RemoteError
	switch {
	case err == nil, errors.As(err, &re):
		return TCPOK
	case errors.Is(err, syscall.ECONNREFUSED):
		return TCPRefused
	case isDialError(err), errors.Is(err, context.DeadlineExceeded) && c.m.dialUnansweredSince(p, began):
		return TCPBlocked
	case errors.Is(err, syscall.ETIMEDOUT), blackholed.Load(): // The kernel timed out the connection, or soon would.
		return TCPStuck
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return TCPUnknown // The daemon is busy or stopped, but its kernel acknowledges the data.
	}
	return TCPRefused // One side closed the connection, which does not indicate a network fault.
}

// dialUnansweredSince reports whether a TCP connect over the path has ended without a response after the given
// time. A check that starts while a call is dialing waits for that dial, and may have no time left for its own.
func (m *Mesh) dialUnansweredSince(p path, since time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.dialResults[p]
	return ok && o.at.After(since) && !o.connected && !o.refused
}

// isDialError reports whether err occurred before the TCP connection was established.
func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" || strings.Contains(err.Error(), "dial tcp")
}
