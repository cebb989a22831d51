package ping

import (
	"net/netip"
	"slices"
	"time"
)

// tracker matches replies to requests and decides which ping nodes are reachable. It uses no sockets and no
// clock, so tests can control time exactly. All times are readings of a single monotonic clock.
type tracker struct {
	cfg        Config
	targets    []targetState
	seq        uint64
	nextSendAt time.Duration // when the next requests are due
	nextTickAt time.Duration // when tick should be called next
}

// targetState is the tracker's state for one ping node.
type targetState struct {
	name         string
	addrs        []addrState
	firstProbeAt time.Duration // moved forward by stalls of this process
	probed       bool
	// recoveredAt is the send time of the first request that the target answered after it was last missing. It
	// is valid only if wasMissing is set.
	recoveredAt time.Duration
	wasMissing  bool
}

// addrState is the tracker's state for one address of a ping node.
type addrState struct {
	ip             netip.Addr
	pending        []pendingRequest // oldest first; tick removes those older than Timeout
	answeredSentAt time.Duration    // send time of the newest answered request
	hasReplied     bool
	rtt            time.Duration
	err            string // latest send error since the last reply
}

type pendingRequest struct {
	seq    uint64
	sentAt time.Duration
}

// echoRequest is a request that the caller of tick should send.
type echoRequest struct {
	to  netip.Addr
	seq uint64
}

// silenceLimit returns how long a ping node may be silent before it counts as missing. That is Timeout, but at
// least long enough to answer two requests.
func (c Config) silenceLimit() time.Duration { return max(c.Timeout, c.Interval*5/2) }

// lastAnsweredSendTime returns the send time of the newest request that any address of the target has answered, or
// false if there is none.
func (x *targetState) lastAnsweredSendTime() (at time.Duration, hasReplied bool) {
	for i := range x.addrs {
		if a := &x.addrs[i]; a.hasReplied && (!hasReplied || a.answeredSentAt > at) {
			at, hasReplied = a.answeredSentAt, true
		}
	}
	return at, hasReplied
}

// isMissing reports whether the target has been silent for longer than limit.
func (x *targetState) isMissing(now, limit time.Duration) bool {
	at, hasReplied := x.lastAnsweredSendTime()
	return x.probed && now-x.firstProbeAt > limit && (!hasReplied || now-at > limit)
}

// newTracker returns a tracker whose first requests are due at now.
func newTracker(cfg Config, now time.Duration) *tracker {
	t := &tracker{cfg: cfg, nextSendAt: now, nextTickAt: now}
	for _, x := range cfg.Targets {
		n := targetState{name: x.Name}
		for _, a := range x.Addrs {
			n.addrs = append(n.addrs, addrState{ip: a.Unmap()})
		}
		t.targets = append(t.targets, n)
	}
	return t
}

// tick advances the time to now and returns the requests that are due. If the call is late, the delay does not
// count against any ping node, because the process neither sent requests nor read replies during that time.
func (t *tracker) tick(now time.Duration) []echoRequest {
	defer func() { t.nextTickAt = t.nextTick(now) }()
	if late := now - t.nextTickAt; late > 0 {
		for i := range t.targets {
			x := &t.targets[i]
			x.firstProbeAt, x.recoveredAt = min(x.firstProbeAt+late, now), min(x.recoveredAt+late, now)
			for j := range x.addrs {
				a := &x.addrs[j]
				a.answeredSentAt = min(a.answeredSentAt+late, now)
				for k := range a.pending {
					a.pending[k].sentAt = min(a.pending[k].sentAt+late, now)
				}
			}
		}
	}
	if now < t.nextSendAt {
		return nil
	}
	t.nextSendAt = max(t.nextSendAt+t.cfg.Interval, now+t.cfg.Interval/2) // skip missed intervals instead of catching up
	var out []echoRequest
	for i := range t.targets {
		x := &t.targets[i]
		if !x.probed {
			x.probed, x.firstProbeAt = true, now
		}
		for j := range x.addrs {
			a := &x.addrs[j]
			a.pending = slices.DeleteFunc(a.pending, func(q pendingRequest) bool { return now-q.sentAt > t.cfg.Timeout })
			if len(a.pending) >= maxPending {
				a.pending = slices.Delete(a.pending, 0, 1)
			}
			t.seq++
			a.pending = append(a.pending, pendingRequest{t.seq, now})
			out = append(out, echoRequest{a.ip, t.seq})
		}
	}
	return out
}

// nextTick returns when tick must be called next: when the next requests are due, or earlier if a ping node
// reaches the silence limit before then.
func (t *tracker) nextTick(now time.Duration) time.Duration {
	next := t.nextSendAt
	for i := range t.targets {
		x := &t.targets[i]
		silentSince := x.firstProbeAt
		if at, hasReplied := x.lastAnsweredSendTime(); hasReplied {
			silentSince = max(silentSince, at)
		}
		if end := silentSince + t.cfg.silenceLimit(); end >= now {
			next = min(next, end+1) // the target is missing only after the limit
		}
	}
	return max(next, now+minTickInterval)
}

// recordReply records an echo reply. A reply counts only if it answers a pending request to the same address
// within Timeout, and each request can be answered only once.
func (t *tracker) recordReply(now time.Duration, from netip.Addr, seq uint64) {
	for i := range t.targets {
		x := &t.targets[i]
		for j := range x.addrs {
			a := &x.addrs[j]
			k := slices.IndexFunc(a.pending, func(q pendingRequest) bool { return q.seq == seq })
			if k < 0 || a.ip.WithZone("") != from.Unmap().WithZone("") {
				continue
			}
			q := a.pending[k]
			a.pending = slices.Delete(a.pending, k, k+1)
			if now-q.sentAt > t.cfg.Timeout {
				return
			}
			if x.isMissing(now, t.cfg.silenceLimit()) {
				x.wasMissing, x.recoveredAt = true, q.sentAt
			}
			a.answeredSentAt, a.hasReplied, a.rtt, a.err = max(a.answeredSentAt, q.sentAt), true, now-q.sentAt, ""
			return
		}
	}
}

// recordSendError records why a request could not be sent.
func (t *tracker) recordSendError(req echoRequest, errText string) {
	for i := range t.targets {
		for j := range t.targets[i].addrs {
			if x := &t.targets[i].addrs[j]; x.ip == req.to {
				x.err = errText
			}
		}
	}
}

// view returns the current state of every ping node. A node that was missing must reply for Timeout before it
// counts as reached again, because a failing network lets occasional packets through, and those must not cause
// services to move.
func (t *tracker) view(now time.Duration) []TargetView {
	out := make([]TargetView, 0, len(t.targets))
	for i := range t.targets {
		x := &t.targets[i]
		v := TargetView{Name: x.name, Age: -1, RTT: -1}
		for j := range x.addrs {
			a := &x.addrs[j]
			if a.hasReplied && (v.Age < 0 || now-a.answeredSentAt < v.Age) {
				v.Age, v.RTT, v.Addr = max(now-a.answeredSentAt, 0), a.rtt, a.ip
			}
			if v.Err == "" {
				v.Err = a.err
			}
		}
		at, hasReplied := x.lastAnsweredSendTime()
		v.Reached = hasReplied && !x.isMissing(now, t.cfg.silenceLimit()) && (!x.wasMissing || at-x.recoveredAt >= t.cfg.Timeout)
		v.Known = v.Reached || x.probed && now-x.firstProbeAt > t.cfg.silenceLimit()
		if v.Reached {
			v.Err = ""
		}
		out = append(out, v)
	}
	return out
}
