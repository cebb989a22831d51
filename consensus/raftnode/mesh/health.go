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

// TCP is what the mesh knows of TCP on one link to a peer.
type TCP string

// The states of TCP on a link.
const (
	// TCPUnknown: it was not tried yet.
	TCPUnknown TCP = ""
	// TCPOK: a request and an answer of several full segments each have passed.
	TCPOK TCP = "ok"
	// TCPBlocked: a connection does not come about, and nobody says why.
	TCPBlocked TCP = "blocked"
	// TCPRefused: the peer's kernel says that nobody listens.
	TCPRefused TCP = "refused"
	// TCPStuck: a connection comes about, and then what is sent over it is lost: packets of a usual length, where short
	// ones pass.
	TCPStuck TCP = "stuck"
)

// PathStatus is the state of TCP on one link to a peer.
type PathStatus struct {
	Peer ids.Node
	Link string
	At   netip.Addr // the peer's, on that link
	TCP  TCP
	// OK is when the way last worked; zero: never.
	OK time.Time
}

const (
	// checkMethod is the call by which a way is checked: the server answers with the body itself. An
	// older server does not know it and says so, which is an answer too.
	checkMethod = "check"
	// checkSize is more than three segments, in bytes.
	checkSize = 4 << 10
	// firstCheckDelay is how long a way is known before its first check: a daemon that starts, and those that greet it, have handshakes to do
	// that matter more.
	firstCheckDelay = 3 * time.Second
	// healthyCheckInterval is the time between two checks of a way that works. Where nothing passes any more the kernel notices within
	// 3 s, by the keepalive probes of the connection that the checks keep open (SetUserTimeout), and wakes nobody until then. So a check
	// finds only that large packets are lost on a link that nothing large is sent over.
	healthyCheckInterval = 30 * time.Second
	// slowRetryInterval and fastRetryInterval are the times between two checks of a way that nobody needs now, and of one that is out of order.
	slowRetryInterval = 5 * time.Second
	fastRetryInterval = time.Second
	// slowScanInterval and fastScanInterval are the pauses between two looks at which ways are due: the shorter one where some way is out of
	// order or has begun to fail, and after CheckSoon, CheckBad and a dead connection: what has just ended must be known to
	// have ended, or a check would still use it.
	slowScanInterval = time.Second
	fastScanInterval = 250 * time.Millisecond
	// checkTimeout bounds one check. A connection over which nothing passes dies after Options.DeadAfter.
	checkTimeout = 1500 * time.Millisecond
	// failureThreshold is how many checks in a row must fail before a way is out of order: one may be the
	// fault of a busy machine.
	failureThreshold = 2
)

// pathHealth is what is known of TCP on one path.
type pathHealth struct {
	state     TCP
	lastOK    time.Time     // when it last worked
	failures  int           // checks in a row that failed
	backoff   time.Duration // until the next check of one that fails
	nextCheck time.Time     // when to check again
	checking  bool
	// recordTimeout: the kernel gave a connection up, or checks have no answer. That demotes the link; what is wrong with it is
	// for the next checks to say.
	timedOut bool
}

// isFaulty says that the way is tried last, however well heartbeats pass on it.
func (w *pathHealth) isFaulty() bool {
	return w != nil && (w.timedOut || w.state == TCPBlocked || w.state == TCPStuck)
}

// Ways returns the state of TCP on every link to every known peer.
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

// healthLocked returns the record of a path, made if there is none.
func (m *Mesh) healthLocked(p path) *pathHealth {
	w := m.health[p]
	if w == nil {
		w = &pathHealth{nextCheck: time.Now().Add(firstCheckDelay)}
		m.health[p] = w
	}
	return w
}

// recordTimeout notes that a connection died because what was sent on it was not acknowledged within
// DeadAfter, while heartbeats may well pass: that link is tried last until a check of it succeeds.
func (m *Mesh) recordTimeout(peer ids.Node, link string, err error) {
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
			m.wakeWatcher()
		}
	}
}

// wakeWatcher has Watch look soon.
func (m *Mesh) wakeWatcher() {
	select {
	case m.checkWake <- struct{}{}:
	default:
	}
}

// CheckSoon checks TCP on a link to a peer at the next opportunity, for example because heartbeats are not heard on it any more.
func (m *Mesh) CheckSoon(peer ids.Node, link string) {
	m.expediteChecks(peer, link, func(*pathHealth) bool { return true })
}

// CheckBad is CheckSoon for a link on which TCP was out of order, for example because heartbeats are heard on it again. One that was
// not is checked when its time comes: the peer may have started just now, and each check costs it a handshake.
func (m *Mesh) CheckBad(peer ids.Node, link string) {
	m.expediteChecks(peer, link, (*pathHealth).isFaulty)
}

func (m *Mesh) expediteChecks(peer ids.Node, link string, match func(*pathHealth) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, w := range m.health {
		if p.peer == peer && p.link == link && match(w) {
			w.nextCheck = time.Time{}
			m.wakeWatcher()
		}
	}
}

// recordCheck takes in the outcome of a check and reports whether the state is news.
func (m *Mesh) recordCheck(p path, result TCP) (changed bool) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.peers[p.peer] == nil {
		return false
	}
	w, prev := m.healthLocked(p), TCPUnknown
	prev, w.checking = w.state, false
	if result == TCPOK || result == TCPRefused {
		w.state, w.failures, w.timedOut, w.nextCheck, w.backoff = result, 0, false, now.Add(slowRetryInterval), 0
		if result == TCPOK {
			w.lastOK, w.nextCheck = now, now.Add(healthyCheckInterval)
		}
		return w.state != prev
	}
	// Each check costs a handshake: on a machine that is short of processors, those of many would keep all of them from ending.
	w.backoff = min(max(fastRetryInterval, 2*w.backoff), slowRetryInterval)
	w.nextCheck = now.Add(w.backoff)
	if w.failures = min(w.failures+1, failureThreshold); w.failures == failureThreshold {
		if w.timedOut = result == TCPUnknown; !w.timedOut {
			w.state = result
		}
	}
	return w.state != prev
}

// dropIfStuck closes what is open over a way on which large packets are lost, if there is a better one: small ones
// pass, and the next large one would hold up everything behind it.
func (m *Mesh) dropIfStuck(p path) {
	m.mu.Lock()
	stuck := m.health[p] != nil && m.health[p].state == TCPStuck
	m.mu.Unlock()
	if _, alive := m.LinksTo(p.peer); stuck && alive > 0 {
		m.DropLink(p.peer, p.link)
	}
}

// startDueChecks returns the paths to check now and marks them as being checked. Links that heartbeats call dead
// are checked at the slower pace.
func (m *Mesh) startDueChecks(now time.Time) []path {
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

// Watch checks TCP on every link to every admitted peer until ctx ends: a request of several segments
// over that link and no other, every 30 s, and more often when it has begun to fail. What it finds is in Ways,
// and the order of dialling follows it. news, when not nil, is called after a state changed.
func (c *Caller) Watch(ctx context.Context, onChange func()) {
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
		for _, p := range c.m.startDueChecks(now) {
			if !c.m.isAdmitted(p.peer) || !c.m.spawn(func() {
				if !c.m.recordCheck(p, c.checkPath(ctx, p)) {
					return
				}
				c.m.dropIfStuck(p)
				if onChange != nil {
					onChange()
				}
			}) {
				c.m.recordCheck(p, TCPRefused) // nothing is known of a node that is not admitted
			}
		}
		next = now.Add(c.m.nextScanDelay(now))
		scanTimer.Reset(time.Until(next))
	}
}

// nextScanDelay is how long Watch may wait. Where all is well it looks at full seconds, as other loops of the daemon do: one
// wake-up does for all.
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

// checkPath makes one request over one path. TCPUnknown: there was no answer, and the wire is not to blame as far as can be seen from here.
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
	case errors.Is(err, syscall.ETIMEDOUT), blackholed.Load(): // the kernel gave up, or would soon
		return TCPStuck
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return TCPUnknown // a daemon that is busy, or stopped, while its kernel takes everything in
	}
	return TCPRefused // the other side, or this one, ended it: no word about the wire
}

// dialUnansweredSince reports whether a connect over a path has had no answer since then. A check that comes while a call makes one
// waits for that, and may have no time left for its own.
func (m *Mesh) dialUnansweredSince(p path, since time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.dialResults[p]
	return ok && o.at.After(since) && !o.connected && !o.refused
}

// isDialError says that the error came before the TCP connection stood.
func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" || strings.Contains(err.Error(), "dial tcp")
}
