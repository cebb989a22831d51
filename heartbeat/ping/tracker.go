package ping

import (
	"net/netip"
	"slices"
	"time"
)

// tracker keeps count of questions and answers. It knows no socket and no clock, so that every rule of it can be
// tested by the second. All times are readings of one monotonic clock.
type tracker struct {
	cfg        Config
	targets    []targetState
	seq        uint64
	nextSendAt time.Duration // when the next round of questions is to be sent
	nextTickAt time.Duration // when the next tick should come
}

type targetState struct {
	name         string
	addrs        []addrState
	firstProbeAt time.Duration // when it was first asked, moved by the own lateness since
	probed       bool
	// recoveredAt is when the first question was sent that it answered after it had been missing; was says that it had been.
	recoveredAt time.Duration
	wasMissing  bool
}

type addrState struct {
	ip             netip.Addr
	pending        []pendingRequest // oldest first, none older than Timeout
	answeredSentAt time.Duration    // when the newest question that was answered had been sent
	hasReplied     bool
	rtt            time.Duration
	err            string // why the newest question could not be sent
}

type pendingRequest struct {
	seq    uint64
	sentAt time.Duration
}

// echoRequest is one echo request that is to be sent now.
type echoRequest struct {
	to  netip.Addr
	seq uint64
}

// silenceLimit is how long a ping node may be silent: Timeout, and at least until there was time to answer two questions.
func (c Config) silenceLimit() time.Duration { return max(c.Timeout, c.Interval*5/2) }

// newestAnswered is when the newest question was sent that any address of it answered.
func (x *targetState) newestAnswered() (at time.Duration, hasReplied bool) {
	for i := range x.addrs {
		if a := &x.addrs[i]; a.hasReplied && (!hasReplied || a.answeredSentAt > at) {
			at, hasReplied = a.answeredSentAt, true
		}
	}
	return at, hasReplied
}

// isMissing reports whether it has been silent for too long.
func (x *targetState) isMissing(now, limit time.Duration) bool {
	at, hasReplied := x.newestAnswered()
	return x.probed && now-x.firstProbeAt > limit && (!hasReplied || now-at > limit)
}

// newTracker returns a tracker that has asked nothing yet.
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

// tick lets time pass and returns what is to be asked. Time in which this process itself did not run counts against no
// ping node: it neither asked nor read the answers then.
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
	t.nextSendAt = max(t.nextSendAt+t.cfg.Interval, now+t.cfg.Interval/2) // what was missed is not made up for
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

// nextTick is when the next tick is needed: for the next questions, or because a ping node will have been silent for too
// long.
func (t *tracker) nextTick(now time.Duration) time.Duration {
	next := t.nextSendAt
	for i := range t.targets {
		x := &t.targets[i]
		silentSince := x.firstProbeAt
		if at, hasReplied := x.newestAnswered(); hasReplied {
			silentSince = max(silentSince, at)
		}
		if end := silentSince + t.cfg.silenceLimit(); end >= now {
			next = min(next, end+1) // it counts up to the end
		}
	}
	return max(next, now+minTickInterval)
}

// recordReply takes in an echo reply. Only one that answers an open question of that very address counts, once, and
// only for as long as the question would.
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

// recordSendError notes that a question could not even be sent: it will not be answered.
func (t *tracker) recordSendError(req echoRequest, errText string) {
	for i := range t.targets {
		for j := range t.targets[i].addrs {
			if x := &t.targets[i].addrs[j]; x.ip == req.to {
				x.err = errText
			}
		}
	}
}

// view says of every ping node whether it is reached now. One that was missing has to answer for Timeout first: a
// failing network lets a packet through now and then, and no service should follow that.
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
		at, hasReplied := x.newestAnswered()
		v.Reached = hasReplied && !x.isMissing(now, t.cfg.silenceLimit()) && (!x.wasMissing || at-x.recoveredAt >= t.cfg.Timeout)
		v.Known = v.Reached || x.probed && now-x.firstProbeAt > t.cfg.silenceLimit()
		if v.Reached {
			v.Err = ""
		}
		out = append(out, v)
	}
	return out
}
