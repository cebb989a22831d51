package driver

import (
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// iterationAllowance is how long an iteration of the loop may take. Any additional time counts as time
	// during which this process did not run.
	iterationAllowance = 20 * time.Millisecond
	// lateThreshold is the delay of the loop above which the core is notified.
	lateThreshold = 50 * time.Millisecond
	// pollInterval is the minimum time between two polls of the state that generates no events.
	pollInterval = 200 * time.Millisecond
)

// loop is the event loop, the only goroutine that accesses the core. It sleeps until an event arrives or the
// core's wake-up time is reached.
func (d *Driver) loop() {
	defer d.wg.Done()
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		select {
		case f := <-d.urgent:
			d.runIteration(f)
			d.prepareToSleep(t, false)
			continue
		default:
		}
		fired := false
		select {
		case <-d.ctx.Done():
			return
		case f := <-d.urgent:
			d.runIteration(f)
		case f := <-d.queue:
			d.runIteration(f)
		case <-d.beatsArrived:
			d.runIteration(func() {})
		case <-t.C:
			fired = true
			if d.opts.OnTurn != nil {
				d.opts.OnTurn(d.opts.Clock() - d.wakeAt)
			}
			d.runIteration(d.tickIfDue)
		}
		d.prepareToSleep(t, fired)
	}
}

// prepareToSleep sets the timer to the core's next wake-up time. It also rebuilds an outdated heartbeat
// snapshot, although at most once per iterationAllowance while events are queued.
func (d *Driver) prepareToSleep(t *time.Timer, fired bool) {
	now := d.lastIterationEnd
	if !d.heartbeatIsCurrent && (len(d.queue) == 0 || now-d.heartbeatBuiltAt() >= iterationAllowance) {
		d.rebuildHeartbeat(now)
	}
	if wake := d.core.NextWakeTime(); fired || wake != d.wakeAt {
		d.wakeAt = wake
		t.Reset(wake - now)
	}
}

// tickIfDue sends the core a Tick, unless events since the timer was set have postponed its wake-up time.
func (d *Driver) tickIfDue() {
	if d.opts.Clock() >= d.core.NextWakeTime() {
		d.step(core.Tick{})
	}
}

// rebuildHeartbeat updates the snapshot that HeartbeatContent returns.
func (d *Driver) rebuildHeartbeat(now time.Duration) {
	d.heartbeat.Store(&heartbeatSnapshot{d.core.Heartbeat(now), now})
	d.heartbeatIsCurrent = true
}

func (d *Driver) heartbeatBuiltAt() time.Duration {
	if c := d.heartbeat.Load(); c != nil {
		return c.builtAt
	}
	return 0
}

// runIteration runs f as one iteration of the loop. If this process did not run when it should have, the core
// learns that first, before it evaluates anything else. It also receives all queued heartbeats before f runs.
func (d *Driver) runIteration(f func()) {
	now := d.opts.Clock()
	d.iteration.begin(now)
	d.reportIfLate(now, d.wakeAt)
	d.pollLeader()
	if now-d.lastPoll >= pollInterval {
		d.lastPoll = now
		d.pollRaftState()
	}
	d.deliverHeartbeats()
	due, delivered := now+iterationAllowance, d.opts.Clock()
	if d.reportIfLate(delivered, due) { // The steps so far may have been delayed too.
		due = delivered
	}
	f()
	d.lastIterationEnd = d.opts.Clock()
	d.reportIfLate(d.lastIterationEnd, due)
	if took := d.iteration.end(d.lastIterationEnd); took >= stallThreshold {
		d.opts.Logger.Warn("the event loop stalled, and this node made no decisions during that time",
			"code", reason.EventLoopStalled, "for", took)
	}
	if d.opts.Turned != nil {
		d.opts.Turned(d.lastIterationEnd)
	}
}

// reportIfLate notifies the core if now is more than lateThreshold after due. It advances wakeAt, so that the
// same delay is reported only once. It returns true if it has notified the core.
func (d *Driver) reportIfLate(now, due time.Duration) bool {
	if now-due <= lateThreshold {
		return false
	}
	d.wakeAt = max(d.wakeAt, now)
	d.step(core.ProcessDelayed{By: now - due})
	return true
}

// pollRaftState reads the state that generates no events, and reports changes to the core. It runs only during
// iterations that happen anyway, and so causes no additional wake-ups.
func (d *Driver) pollRaftState() {
	d.pollServers()
	d.pollPeerResponsiveness()
	for _, s := range d.servers {
		if s.Name == d.opts.Core.Self {
			continue
		}
		if refusing := d.network.Refused(s.Name); refusing != d.peerRefusing[s.Name] {
			d.peerRefusing[s.Name] = refusing
			d.step(core.ConnectionRefused{Peer: s.Name, Is: refusing})
		}
	}
}

func (d *Driver) pollServers() {
	if s, v := d.log.Servers(), d.log.Vote(); !slices.Equal(s, d.servers) || v != d.vote {
		d.servers, d.vote = s, v
		d.step(core.Servers{List: s, Vote: v})
	}
}

// pollAnswers tells the core which servers have responded to this leader in its term.
func (d *Driver) pollAnswers() {
	h, ok := d.log.(AnswerHistory)
	if !ok || d.leader.Leader != d.opts.Core.Self {
		return
	}
	if term, nodes := d.leader.Term, h.AnsweredInTerm(d.leader.Term); term != d.answered.Term || !slices.Equal(nodes, d.answered.Nodes) {
		d.answered = core.RaftAnswered{Term: term, Nodes: nodes}
		d.step(d.answered)
	}
}

func (d *Driver) pollResponsivePeers() {
	d.pollAnswers()
	if peers := d.log.Answering(); !slices.Equal(peers, d.responsive) {
		d.responsive = peers
		d.step(core.RaftResponsive{Nodes: peers})
	}
}

// pollPeerResponsiveness tells the core which servers respond to Raft and which do not. A server counts as
// unresponsive only after two consecutive polls, because this process may have been paused while the response
// was waiting in a socket.
func (d *Driver) pollPeerResponsiveness() {
	d.pollResponsivePeers()
	current := d.log.Mute()
	confirmed := slices.DeleteFunc(slices.Clone(current), func(n ids.Node) bool { return !slices.Contains(d.prevUnresponsive, n) })
	if d.prevUnresponsive = current; !slices.Equal(confirmed, d.unresponsive) {
		d.unresponsive = confirmed
		d.step(core.RaftUnresponsive{Nodes: confirmed})
	}
	if index := d.log.OldestUncommitted(); index != d.uncommitted {
		d.uncommitted = index
		d.step(core.RaftUncommitted{Index: index})
	}
}

func (d *Driver) pollLeader() {
	n, term := d.log.Leader()
	if l := (core.Leadership{Leader: n, Term: term}); l != d.leader {
		d.leader = l
		d.step(l)
		if h, ok := d.log.(RoundHistory); ok {
			d.step(core.EarlierRounds{Term: term, Ago: h.SinceEarlierRounds(term)})
		}
		if d.vote.Epoch != 0 {
			d.pollResponsivePeers()
		}
	}
}

// beatQueueLen is the number of received heartbeats that can wait for the loop.
const beatQueueLen = 1024

// PostHeartbeat queues a received heartbeat. It never blocks, and drops the heartbeat if the queue is full.
func (d *Driver) PostHeartbeat(b core.Beat) {
	b.QueuedAt = d.opts.Clock()
	select {
	case d.beats <- b:
	default:
		d.dropped.Add(1)
	}
	select {
	case d.beatsArrived <- struct{}{}:
	default:
	}
}

// deliverHeartbeats passes all queued heartbeats to the core in one step.
func (d *Driver) deliverHeartbeats() {
	beats := make([]core.Beat, len(d.beats))
	for i := range beats {
		beats[i] = <-d.beats
	}
	if len(beats) > 0 {
		d.step(core.BatchOf(beats))
	}
}

// stallThreshold is the duration from which an iteration of the loop is logged as a stall. HeartbeatContent
// also uses it to recognize a stalled loop.
const stallThreshold = time.Second

// iterationTimer times the current iteration of the event loop, so that other goroutines can detect a stall.
type iterationTimer struct {
	mu        sync.Mutex
	running   bool
	startedAt time.Duration
	detector  core.StallDetector
}

func (t *iterationTimer) begin(now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running, t.startedAt = true, now
}

func (t *iterationTimer) end(now time.Duration) (took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running, took = false, now-t.startedAt
	t.detector.RecordIteration(now, took)
	return took
}

// IsStalled reports whether the event loop is stuck in an iteration, in which case this node must not be the
// leader. It never waits for the loop.
func (d *Driver) IsStalled(t state.Timing) bool {
	now := d.opts.Clock()
	d.iteration.mu.Lock()
	defer d.iteration.mu.Unlock()
	return d.iteration.running && d.iteration.detector.IsStalled(t, now, now-d.iteration.startedAt)
}

// RecheckPeers asks the event loop to refresh the list of responsive Raft peers. Call it when a node stops
// sending heartbeats, because the cached list may predate the failure. It never blocks.
func (d *Driver) RecheckPeers() {
	select {
	case d.queue <- d.pollResponsivePeers:
	default:
	}
}

// RecheckLeader asks the event loop to poll the leader and the Raft configuration immediately. It never blocks.
func (d *Driver) RecheckLeader() {
	select {
	case d.queue <- func() { d.pollLeader(); d.pollServers() }:
	default:
	}
}
