package udp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// sendLoop sends one regular heartbeat per interval, plus replies and requested heartbeats in between. It also
// measures how late it runs, because a process that was stalled could not receive heartbeats either.
func (s *Service) sendLoop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	p := pacer{due: s.opts.Clock()}
	for {
		var leader ids.Node
		select {
		case <-ctx.Done():
			return
		case <-s.kick:
			s.sendBeat(sendRequest{})
			continue
		case <-s.askAll:
			s.sendBeat(sendRequest{replyFrom: allPeers})
			continue
		case a := <-s.replies:
			s.sendBeat(sendRequest{to: a.peer, session: a.session})
			continue
		case leader = <-s.leaderBeats:
		case <-s.timingsChanged:
		case <-timer.C:
		}
		now, interval := s.opts.Clock(), s.currentInterval()
		late, due := p.advance(now, interval, leader)
		if due {
			if s.opts.OnTurn != nil {
				s.opts.OnTurn(late)
			}
			s.reportLateness(late, interval)
			s.sendBeat(sendRequest{replyFrom: p.overdueLeader(now, interval)})
		}
		timer.Reset(p.due - s.opts.Clock())
	}
}

func (s *Service) currentInterval() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.interval
}

// reportLateness calls OnLate and logs a warning if the send loop ran late by more than half an interval and
// more than MinLate.
func (s *Service) reportLateness(by, interval time.Duration) {
	limit := max(interval/2, MinLate)
	if by <= limit {
		return
	}
	if s.opts.OnLate != nil {
		s.opts.OnLate(by)
	}
	s.log.Warn(fmt.Sprintf("heartbeat loop ran %d ms late (> %d ms)", by.Milliseconds(), limit.Milliseconds()),
		"code", reason.LoopLate, "late", by, "limit", limit)
}

// sendTarget is the destination of one packet, together with the socket to send it on.
type sendTarget struct {
	sock socket
	pair linkPair // a copy, which can be read without a lock
	// receiving is the value of wire.Label.Receiving.
	receiving bool
}

// sendRequest describes a heartbeat to send. The zero value is an ordinary heartbeat to all peers.
type sendRequest struct {
	to        ids.Node // the only recipient; empty for all peers
	session   uint64   // session to echo; used only if to is set
	replyFrom ids.Node // peer that should reply immediately, or allPeers
}

// allPeers is the value of sendRequest.replyFrom that requests a reply from every peer.
const allPeers ids.Node = "*"

// sendBeat sends a heartbeat over every open path, or only over the paths to req.to if that is set.
func (s *Service) sendBeat(req sendRequest) {
	targets, codec := s.sendableTargets(req.to)
	if len(targets) == 0 {
		return
	}
	b := s.opts.Source()
	b.From, b.Session = s.opts.Self, s.opts.Session
	b.Refused, b.Silent = sortedUnique(b.Refused), sortedUnique(b.Silent)
	var to ids.Node
	for _, t := range targets {
		// The targets are sorted by peer. NextEchoSession may alternate with each call, so call it only once
		// per peer.
		if t.pair.peer != to {
			to = t.pair.peer
			b.Echo, b.Word = s.echoAndRaftStatus(to, req)
		}
		b.Seq = max(s.seq.Load()+1, uint64(max(s.opts.Clock(), 0)))
		s.seq.Store(b.Seq)
		s.sendPacket(t, codec, b)
	}
}

// echoAndRaftStatus returns the session to echo to a peer and the Raft status to send to it. It must read the
// term after the highest accepted sequence number, so that the peer can conclude that this node had that term
// after the peer sent that heartbeat.
func (s *Service) echoAndRaftStatus(to ids.Node, req sendRequest) (echo uint64, w heartbeat.Word) {
	s.receiveMu.Lock()
	if echo = req.session; req.to == "" {
		echo = s.filter.NextEchoSession(s.opts.Clock(), to)
	}
	heard := s.filter.HighestAcceptedSeq(to, echo)
	s.receiveMu.Unlock()
	if s.opts.Word == nil {
		return echo, w
	}
	if w.Term, w.Leads = s.opts.Word(); w.Term == 0 {
		return echo, heartbeat.Word{}
	}
	w.Heard, w.Ask = heard, req.replyFrom == to || req.replyFrom == allPeers
	return echo, w
}

// sendableTargets returns the pairs on which a heartbeat is due and whose socket is open, sorted by peer, and the current
// codec. If only is not empty, it returns just the pairs with that peer.
func (s *Service) sendableTargets(only ids.Node) ([]sendTarget, *wire.Codec) {
	now := s.opts.Clock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reviewCandidatesLocked(now)
	var out []sendTarget
	for _, p := range s.pairs {
		if (only == "" || p.peer == only) && p.local.sock != nil && p.claimSend(now, s.dead) {
			// The flag is also needed within a subnet, because a peer with a longer prefix regards the pair as routed.
			out = append(out, sendTarget{sock: p.local.sock, pair: *p, receiving: now-p.heardAt <= s.dead})
		}
	}
	return out, s.codec
}

func (s *Service) sendPacket(t sendTarget, codec *wire.Codec, b heartbeat.Beat) {
	l := t.pair.local
	packet, _, err := codec.Seal(wire.Label{To: t.pair.peer, From: l.Interface, At: t.pair.remote.Interface, Receiving: t.receiving}, b)
	if err == nil {
		err = t.sock.Send(packet, netip.AddrPortFrom(t.pair.remote.Addr, s.opts.Port))
	}
	if err == nil {
		l.sent.Add(1)
		return
	}
	if isLinkGone(err, t.pair.routed) {
		_ = t.sock.Close() // readLoop returns, and serveLink reopens the socket
	}
	if !t.pair.adopted { // A candidate may well have no route.
		return
	}
	if n := l.sendErrors.Add(1); n == 1 || n%1024 == 0 {
		s.log.Warn("failed to send a heartbeat",
			"code", reason.HeartbeatNotSent, "interface", l.Interface, "peer", t.pair.peer, "error", err, "total", n)
	}
}

// isLinkGone reports whether a send failed because the socket's interface or address no longer exists. Such a
// socket is useless: a recreated interface has a new index, while SO_BINDTODEVICE keeps the old one. Keeping
// the socket open would only hide the problem from Status.
//
// For a routed destination, ENETUNREACH and EINVAL also result from a missing route and a blackhole route, which must not
// disturb the heartbeats to other peers. closeOnAddrLoss detects the loss of the address in that case.
func isLinkGone(err error, routed bool) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	switch errno {
	case syscall.ENODEV, syscall.ENXIO, syscall.EADDRNOTAVAIL, syscall.ENETDOWN, syscall.EBADF:
		return true
	case syscall.ENETUNREACH, syscall.EINVAL:
		return !routed
	}
	return false
}

// sortedUnique returns a sorted copy of names without duplicates, as the wire format requires.
func sortedUnique(names []ids.Node) []ids.Node {
	out := slices.Clone(names)
	slices.Sort(out)
	return slices.Compact(out)
}

// pacer schedules the regular heartbeats, normally one interval apart. A node that receives heartbeats from a
// leader sends its own immediately after the leader's. The leader thus learns within one interval which nodes
// have received its heartbeat, and each machine wakes up only once for all heartbeats. Synchronizing with the
// leader lengthens one gap by at most half an interval.
type pacer struct {
	due          time.Duration
	lastSentAt   time.Duration // time of the last regular heartbeat
	leader       ids.Node      // sender of the latest leader heartbeat
	leaderBeatAt time.Duration // arrival time of that heartbeat
}

// advance updates the schedule, and reports whether a regular heartbeat should be sent now and how late it is.
// leader names the node whose leader heartbeat has just arrived, and is empty otherwise.
func (p *pacer) advance(now, interval time.Duration, leader ids.Node) (late time.Duration, send bool) {
	if leader != "" {
		p.leader, p.leaderBeatAt = leader, now
	}
	// If the leader stops sending, one gap grows to maxGap, which is too short to make a link late.
	maxGap := interval + interval/8
	switch {
	case leader != "" && now-p.lastSentAt >= interval/2:
	case leader != "" && now >= p.lastSentAt:
		// Too soon after our last heartbeat. Send the next one together with the leader's next.
		p.due = now + maxGap
		return 0, false
	case now < p.due && p.due-now <= maxGap:
		return 0, false
	}
	late = max(now-p.due, 0)
	p.lastSentAt = now
	switch {
	case leader != "":
		p.due = now + maxGap
	case p.due+interval > now && p.due <= now:
		p.due += interval
	default:
		p.due = now + interval
	}
	return late, true
}

// overdueLeader returns the leader if its heartbeat is overdue, so that the caller can request one. It returns
// "" otherwise, and also once the leader has been silent for more than four intervals.
func (p *pacer) overdueLeader(now, interval time.Duration) ids.Node {
	if since := now - p.leaderBeatAt; p.leader == "" || since <= interval || since > 4*interval {
		return ""
	}
	return p.leader
}
