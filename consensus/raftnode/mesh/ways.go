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

// Way is the state of TCP on one link to a peer.
type Way struct {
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
	// checkFirst is how long a way is known before its first check: a daemon that starts, and those that greet it, have handshakes to do
	// that matter more.
	checkFirst = 3 * time.Second
	// checkRest is the time between two checks of a way that works. Where nothing passes any more the kernel notices within
	// 3 s, by the keepalive probes of the connection that the checks keep open (SetUserTimeout), and wakes nobody until then. So a check
	// finds only that large packets are lost on a link that nothing large is sent over.
	checkRest = 30 * time.Second
	// checkGood and checkBad are the times between two checks of a way that nobody needs now, and of one that is out of order.
	checkGood = 5 * time.Second
	checkBad  = time.Second
	// lookGood and lookBad are the pauses between two looks at which ways are due: the shorter one where some way is out of
	// order or has begun to fail, and after CheckSoon, CheckBad and a dead connection: what has just ended must be known to
	// have ended, or a check would still use it.
	lookGood = time.Second
	lookBad  = 250 * time.Millisecond
	// checkTimeout bounds one check. A connection over which nothing passes dies after Options.DeadAfter.
	checkTimeout = 1500 * time.Millisecond
	// checkTwice is how many checks in a row must fail before a way is out of order: one may be the
	// fault of a busy machine.
	checkTwice = 2
)

// way is what is known of TCP on one path.
type way struct {
	tcp     TCP
	ok      time.Time     // when it last worked
	fails   int           // checks in a row that failed
	pause   time.Duration // until the next check of one that fails
	next    time.Time     // when to check again
	running bool
	// timedOut: the kernel gave a connection up, or checks have no answer. That demotes the link; what is wrong with it is
	// for the next checks to say.
	timedOut bool
}

// bad says that the way is tried last, however well heartbeats pass on it.
func (w *way) bad() bool { return w != nil && (w.timedOut || w.tcp == TCPBlocked || w.tcp == TCPStuck) }

// Ways returns the state of TCP on every link to every known peer.
func (m *Mesh) Ways() []Way {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []Way
	for n := range m.peers {
		for _, p := range m.pathsLocked(n) {
			w := Way{Peer: n, Link: p.link, At: p.to.Addr()}
			if k := m.ways[p]; k != nil {
				w.TCP, w.OK = k.tcp, k.ok
			}
			out = append(out, w)
		}
	}
	return out
}

// wayLocked returns the record of a path, made if there is none.
func (m *Mesh) wayLocked(p path) *way {
	w := m.ways[p]
	if w == nil {
		w = &way{next: time.Now().Add(checkFirst)}
		m.ways[p] = w
	}
	return w
}

// timedOut notes that a connection died because what was sent on it was not acknowledged within
// DeadAfter, while heartbeats may well pass: that link is tried last until a check of it succeeds.
func (m *Mesh) timedOut(peer ids.Node, link string, err error) {
	if peer == "" || !errors.Is(err, syscall.ETIMEDOUT) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.pathsLocked(peer) {
		if p.link != link {
			continue
		}
		if w := m.wayLocked(p); !w.bad() {
			w.timedOut, w.next = true, time.Time{}
			m.lookAtWays()
		}
	}
}

// lookAtWays has Watch look soon.
func (m *Mesh) lookAtWays() {
	select {
	case m.hurried <- struct{}{}:
	default:
	}
}

// CheckSoon checks TCP on a link to a peer at the next opportunity, for example because heartbeats are not heard on it any more.
func (m *Mesh) CheckSoon(peer ids.Node, link string) {
	m.hurry(peer, link, func(*way) bool { return true })
}

// CheckBad is CheckSoon for a link on which TCP was out of order, for example because heartbeats are heard on it again. One that was
// not is checked when its time comes: the peer may have started just now, and each check costs it a handshake.
func (m *Mesh) CheckBad(peer ids.Node, link string) { m.hurry(peer, link, (*way).bad) }

func (m *Mesh) hurry(peer ids.Node, link string, which func(*way) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, w := range m.ways {
		if p.peer == peer && p.link == link && which(w) {
			w.next = time.Time{}
			m.lookAtWays()
		}
	}
}

// checked takes in the outcome of a check and reports whether the state is news.
func (m *Mesh) checked(p path, is TCP) (news bool) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.peers[p.peer] == nil {
		return false
	}
	w, was := m.wayLocked(p), TCPUnknown
	was, w.running = w.tcp, false
	if is == TCPOK || is == TCPRefused {
		w.tcp, w.fails, w.timedOut, w.next, w.pause = is, 0, false, now.Add(checkGood), 0
		if is == TCPOK {
			w.ok, w.next = now, now.Add(checkRest)
		}
		return w.tcp != was
	}
	// Each check costs a handshake: on a machine that is short of processors, those of many would keep all of them from ending.
	w.pause = min(max(checkBad, 2*w.pause), checkGood)
	w.next = now.Add(w.pause)
	if w.fails = min(w.fails+1, checkTwice); w.fails == checkTwice {
		if w.timedOut = is == TCPUnknown; !w.timedOut {
			w.tcp = is
		}
	}
	return w.tcp != was
}

// leaveStuck closes what is open over a way on which large packets are lost, if there is a better one: small ones
// pass, and the next large one would hold up everything behind it.
func (m *Mesh) leaveStuck(p path) {
	m.mu.Lock()
	stuck := m.ways[p] != nil && m.ways[p].tcp == TCPStuck
	m.mu.Unlock()
	if _, alive := m.LinksTo(p.peer); stuck && alive > 0 {
		m.DropLink(p.peer, p.link)
	}
}

// due returns the paths to check now and marks them as being checked. Links that heartbeats call dead
// are checked at the slower pace.
func (m *Mesh) due(now time.Time) []path {
	m.mu.Lock()
	var all []path
	for n := range m.peers {
		all = append(all, m.pathsLocked(n)...)
	}
	m.mu.Unlock()
	var out []path
	for _, p := range all {
		dead := m.o.LinkUp != nil && m.o.LinkUp(p.peer, p.link) == RankDead
		m.mu.Lock()
		w := m.wayLocked(p)
		if !w.running && now.After(w.next) && m.peers[p.peer] != nil {
			w.running = true
			if w.next = now.Add(checkBad); dead {
				w.next = now.Add(checkGood)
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
func (c *Caller) Watch(ctx context.Context, news func()) {
	var next time.Time
	look := time.NewTimer(0)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.m.ctx.Done():
			return
		case <-look.C:
		case <-c.m.hurried:
			look.Reset(min(time.Until(next), lookBad))
			continue
		}
		now := time.Now()
		for _, p := range c.m.due(now) {
			if !c.m.admits(p.peer) || !c.m.spawn(func() {
				if !c.m.checked(p, c.check(ctx, p)) {
					return
				}
				c.m.leaveStuck(p)
				if news != nil {
					news()
				}
			}) {
				c.m.checked(p, TCPRefused) // nothing is known of a node that is not admitted
			}
		}
		next = now.Add(c.m.lookAgain(now))
		look.Reset(time.Until(next))
	}
}

// lookAgain is how long Watch may wait. Where all is well it looks at full seconds, as other loops of the daemon do: one
// wake-up does for all.
func (m *Mesh) lookAgain(now time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.ways {
		if w.bad() || w.fails > 0 {
			return lookBad
		}
	}
	return lookGood - time.Duration(now.UnixNano())%lookGood
}

// check makes one request over one path. TCPUnknown: there was no answer, and the wire is not to blame as far as can be seen from here.
func (c *Caller) check(ctx context.Context, p path) TCP {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	began := time.Now()
	var swallowed atomic.Bool
	look := time.AfterFunc(checkTimeout-3*ackWithin, func() { swallowed.Store(c.m.swallows(path{peer: p.peer, link: p.link})) })
	defer look.Stop()
	i := slices.IndexFunc(c.m.o.Links, func(l Link) bool { return l.Name == p.link })
	_, err := c.call(ctx, p.peer, net.JoinHostPort(string(p.peer), strconv.Itoa(1000+i)), checkMethod, bytes.Repeat([]byte{0x55}, checkSize))
	var re *RemoteError
	switch {
	case err == nil, errors.As(err, &re):
		return TCPOK
	case errors.Is(err, syscall.ECONNREFUSED):
		return TCPRefused
	case connecting(err), errors.Is(err, context.DeadlineExceeded) && c.m.unanswered(p, began):
		return TCPBlocked
	case errors.Is(err, syscall.ETIMEDOUT), swallowed.Load(): // the kernel gave up, or would soon
		return TCPStuck
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return TCPUnknown // a daemon that is busy, or stopped, while its kernel takes everything in
	}
	return TCPRefused // the other side, or this one, ended it: no word about the wire
}

// unanswered reports whether a connect over a path has had no answer since then. A check that comes while a call makes one
// waits for that, and may have no time left for its own.
func (m *Mesh) unanswered(p path, since time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.dials[p]
	return ok && o.at.After(since) && !o.ok && !o.refused
}

// connecting says that the error came before the TCP connection stood.
func connecting(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" || strings.Contains(err.Error(), "dial tcp")
}
