// Package driver runs the decision logic of package core in a daemon. It owns the single goroutine in which the
// core runs, feeds events to the core, and executes the resulting actions through interfaces that the daemon
// implements. It makes no decisions itself.
package driver

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/heartbeat"
)

// Options configures a Driver.
type Options struct {
	Core core.Options
	// Watchdog is the machine's watchdog. If it is nil, the driver reports its absence to the core.
	Watchdog Watchdog
	// AddressFilter may be nil. The node then declares no address deadline.
	AddressFilter AddressFilter
	// SetServiceDeadline must not block. It may be nil if no resource operation reports a coverage.
	SetServiceDeadline func(core.SetServiceDeadline)
	// SilencePrimaries must not block. It may be nil.
	SilencePrimaries func(core.SilencePrimaries)
	Logger           *slog.Logger
	// Clock reads CLOCK_BOOTTIME.
	Clock func() time.Duration
	// Wall returns the wall-clock time in Unix milliseconds.
	Wall func() int64
	// Raw reads CLOCK_MONOTONIC_RAW, which is never slewed. If it is nil, that clock is assumed to run at the
	// rate of Clock.
	Raw func() time.Duration
	// Decided is called with each new decision that this node makes as the leader. It must not block, and may
	// be nil.
	Decided func(core.Decision)
	// OnTurn is called whenever the timer wakes the event loop, with the time by which the wake-up was late. It
	// must not block, and may be nil.
	OnTurn func(by time.Duration)
	// Turned is called with the current time at the end of each iteration of the event loop. It must not block,
	// and may be nil.
	Turned func(now time.Duration)
	// Serve is called with each new core.Serving, before the actions of the step that produced it are executed. It must
	// not wait for anything outside this process, and may be nil.
	Serve func(*core.Serving)
	// ProbeService carries out a core.ProbeService, and must return when ctx ends. If it is nil, this node takes no
	// part in client checks.
	ProbeService func(ctx context.Context, a core.ProbeService) core.ServiceProbed
}

// maxClockReadGap is the longest time between two readings of Options.Clock for which a reading of Options.Raw
// between them counts as simultaneous.
const maxClockReadGap = time.Millisecond

// queueLen is the capacity of the event queue. When the queue is full, heartbeats and other repeated
// observations are dropped, messages are rejected, and all other events wait.
const queueLen = 4096

// Driver runs the core of one node in an event loop.
type Driver struct {
	opts              Options
	core              *core.Core
	log               Log
	network           Network
	machine           Machine
	queue             chan func()
	urgent            chan func()    // takes priority over queue
	beats             chan core.Beat // drained before every other event
	beatsArrived      chan struct{}  // wakes the loop
	ctx               context.Context
	stop              context.CancelFunc
	wg                sync.WaitGroup
	started           atomic.Bool
	reportedDecisions uint64        // number of decisions passed to Options.Decided
	serving           *core.Serving // as last passed to Options.Serve
	// dropped counts the observations that were dropped because the queue was full.
	dropped atomic.Uint64
	results resultBatcher

	mu             sync.Mutex
	sendQueues     map[sendQueueKey]chan []byte
	gateWaiters    map[uint64]chan core.GateAnswer
	diskWaiters    map[uint64]chan core.DiskAnswer
	replicaWaiters map[uint64]chan reason.Reason
	running        map[resourceOpKey]resourceOp
	lastToken      uint64
	watchdog       *watchdogLoop // nil if there is no watchdog

	heartbeat          atomic.Pointer[heartbeatSnapshot]
	startCounter       atomic.Uint64 // for the heartbeats before the first snapshot
	heartbeatIsCurrent bool          // no step has run since heartbeat was built
	wakeAt             time.Duration // when the next iteration is due at the latest
	leader             core.Leadership
	servers            []core.Server
	vote               vote.Vote
	peerRefusing       map[ids.Node]bool
	reportedRefusals   map[string]bool // entry refusals that have been reported
	unresponsive       []ids.Node      // this and responsive are as last reported to the core
	responsive         []ids.Node
	answered           core.RaftAnswered
	uncommitted        uint64     // as last reported to the core
	prevUnresponsive   []ids.Node // result of Log.Mute at the previous poll
	lastPoll           time.Duration
	proposals          []proposal                  // proposals of the current step, not yet submitted
	bundles            map[ids.Node][]core.Message // per-group messages of the current step, not yet queued
	cohort             *cohort                     // resource operations of the current step
	submitted          chan struct{}               // closed once all earlier proposals are submitted
	lastIterationEnd   time.Duration
	iteration          iterationTimer
}

// New returns a driver that is not running yet. Applied and Restored may be called before Start.
func New(o Options) *Driver {
	ctx, stop := context.WithCancel(context.Background())
	o.Core.FiltersAddresses = o.AddressFilter != nil
	d := &Driver{
		opts:           o,
		core:           core.New(o.Core),
		queue:          make(chan func(), queueLen),
		urgent:         make(chan func(), urgentQueueLen),
		beats:          make(chan core.Beat, beatQueueLen),
		beatsArrived:   make(chan struct{}, 1),
		ctx:            ctx,
		stop:           stop,
		sendQueues:     map[sendQueueKey]chan []byte{},
		gateWaiters:    map[uint64]chan core.GateAnswer{},
		diskWaiters:    map[uint64]chan core.DiskAnswer{},
		replicaWaiters: map[uint64]chan reason.Reason{},
		running:        map[resourceOpKey]resourceOp{},
		bundles:        map[ids.Node][]core.Message{},
		cohort:         &cohort{},
		peerRefusing:   map[ids.Node]bool{},
	}
	d.results.post = d.post
	if o.Watchdog != nil {
		d.watchdog = newWatchdogLoop(d)
	}
	return d
}

// SetStartCounterAndIndex gives the core the start counter of the state directory and the last index of the stored log. It
// must be called before Start.
func (d *Driver) SetStartCounterAndIndex(n, stored uint64) {
	d.core.SetStartCounterAndIndex(n, stored)
	d.startCounter.Store(n)
}

// heartbeatSnapshot is the content of outgoing heartbeats as of a certain time.
type heartbeatSnapshot struct {
	beat    heartbeat.Beat
	builtAt time.Duration
}

// HeartbeatContent returns the content of a heartbeat that is sent now. It never blocks: it uses a snapshot
// from the event loop and updates only the ages of the links, since nothing else changes between two
// iterations. A healthy core asks to be woken more often than every stallThreshold (see core.Core.NextWakeTime).
func (d *Driver) HeartbeatContent() heartbeat.Beat {
	if c := d.heartbeat.Load(); c != nil {
		b, since := c.beat, max(d.opts.Clock()-c.builtAt, 0)
		if since > stallThreshold {
			b.Silent = nil // A stalled loop does not know which peers are unreachable.
		}
		b.Links = slices.Clone(b.Links)
		for i := range b.Links {
			if l := &b.Links[i]; l.Age >= 0 {
				l.Age += since
			}
		}
		return b
	}
	return heartbeat.Beat{From: d.opts.Core.Self, Boot: d.opts.Core.Boot, Session: d.opts.Core.Session, Start: d.startCounter.Load()}
}

// Start starts the event loop. The log must be open. Events that arrive before Start are queued.
func (d *Driver) Start(log Log, network Network, machine Machine) {
	d.log, d.network, d.machine = log, network, machine
	d.started.Store(true)
	d.wakeAt = d.opts.Clock()
	log.OnChange(d.RecheckLeader)
	if h, ok := log.(AnswerHistory); ok {
		h.OnFirstAnswer(d.RecheckPeers)
	}
	d.wg.Add(1)
	go d.loop()
	if d.watchdog != nil {
		go d.watchdog.run()
	}
}

// Stop stops the event loop and all goroutines that the driver started, and waits for them. It waits at most a
// second for a watchdog device that hangs. Stop does not disarm the watchdog, which keeps running unless it was
// disarmed earlier.
func (d *Driver) Stop() {
	d.stop()
	d.wg.Wait()
	if d.watchdog == nil || !d.started.Load() {
		return
	}
	t := time.NewTimer(watchdogStopTimeout)
	defer t.Stop()
	select {
	case <-d.watchdog.done:
	case <-t.C:
	}
}

// step passes one event to the core and executes the resulting actions. It must run in the event loop.
func (d *Driver) step(ev core.Event) {
	if _, becameLeader := ev.(core.BarrierDone); becameLeader {
		d.pollServers()
		d.pollResponsivePeers() // The core starts deciding now, including which nodes it can afford to power off.
	}
	d.trace("in", ev)
	now := d.readClocks()
	acts := d.core.Step(now, ev)
	if d.heartbeatIsCurrent = false; hasSendHeartbeat(acts) {
		d.rebuildHeartbeat(now)
	}
	if s := d.core.Serving(); s != d.serving && d.opts.Serve != nil {
		d.serving = s
		d.opts.Serve(s)
	}
	d.executeAll(acts)
	if n, last := d.core.LatestDecision(); n != d.reportedDecisions {
		if d.reportedDecisions = n; d.opts.Decided != nil {
			d.opts.Decided(last)
		}
	}
}

// readClocks reads the clocks for one step. It passes the raw clock to the core and returns the value of
// Options.Clock. A delay between the two readings would look like time spent suspended, so readClocks retries a
// few times and uses the closest pair.
func (d *Driver) readClocks() time.Duration {
	now := d.opts.Clock()
	if d.opts.Raw == nil {
		return now
	}
	raw, at, best := d.opts.Raw(), now, d.opts.Clock()-now
	for tries := 0; best > maxClockReadGap && tries < 4; tries++ {
		before := d.opts.Clock()
		r := d.opts.Raw()
		if gap := d.opts.Clock() - before; gap < best {
			raw, at, best = r, before, gap
		}
	}
	d.core.SetRawClock(raw)
	return at
}

// executeAll executes actions in order, and then submits their proposals. If the process must not continue
// after an action, it skips the remaining ones and stops the driver.
func (d *Driver) executeAll(acts []core.Action) {
	defer d.submitProposals()
	defer d.sendBundles()
	d.cohort = newCohort(acts)
	for _, a := range acts {
		d.trace("out", a)
		if !d.execute(a) {
			d.stop()
			return
		}
	}
}

func hasSendHeartbeat(acts []core.Action) bool {
	return slices.ContainsFunc(acts, func(a core.Action) bool { _, ok := a.(core.SendHeartbeat); return ok })
}

// post queues an event, waiting for space if necessary. It gives up when the driver stops.
func (d *Driver) post(ev core.Event) {
	select {
	case d.queue <- func() { d.step(ev) }:
	case <-d.ctx.Done():
	}
}

// Applied queues a committed entry for the core. The log's state machine calls it in log order.
func (d *Driver) Applied(a core.Applied) { d.post(a) }

// Restored queues the state of a restored snapshot for the core.
func (d *Driver) Restored(s state.State) { d.post(core.Restored{State: s}) }

// Post queues any other event for the core, such as a carrier change, a device check or a shutdown request. It
// waits if the queue is full.
func (d *Driver) Post(ev core.Event) { d.post(ev) }

// TryPost queues an event that may be lost. It never blocks, and drops the event if the queue is full.
func (d *Driver) TryPost(ev core.Event) {
	select {
	case d.queue <- func() { d.step(ev) }:
	default:
		d.dropped.Add(1)
	}
}

// DroppedEventCount returns the number of events that PostHeartbeat and TryPost have dropped because their queue was full.
func (d *Driver) DroppedEventCount() uint64 { return d.dropped.Load() }

// HandleMessage decodes a message or a bundle from another node and queues it. It never blocks, and returns an error
// if the queue is full.
func (d *Driver) HandleMessage(from ids.Node, b []byte) error {
	list, err := decodeMessages(b)
	if err != nil {
		return err
	}
	select {
	case d.inboundQueueFor(list[0]) <- func() { d.step(receivedFrom(from, list)) }:
		return nil
	case <-d.ctx.Done():
		return d.ctx.Err()
	default:
		return errors.New("this node is too busy")
	}
}

// Do runs f in the event loop, between two steps of the core and with the core's clock up to date, and waits
// for it to return. If Do returns an error, f may still run later.
func (d *Driver) Do(ctx context.Context, f func(*core.Core)) error {
	done := make(chan struct{})
	select {
	case d.queue <- func() { d.step(core.Tick{}); f(d.core); close(done) }:
	case <-ctx.Done():
		return ctx.Err()
	case <-d.ctx.Done():
		return d.ctx.Err()
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-d.ctx.Done():
		return d.ctx.Err()
	}
}

// View returns the core's current view of the cluster.
func (d *Driver) View(ctx context.Context) (core.View, error) {
	v, err := d.ViewWithCachedPlan(ctx)
	return v.WithCurrentPlan(), err
}

// ViewWithCachedPlan is like View, but does not run the planner, which takes milliseconds for hundreds of groups. The ages in
// the plan may be outdated.
func (d *Driver) ViewWithCachedPlan(ctx context.Context) (core.View, error) {
	got := make(chan core.View, 1) // Buffered, because the loop runs the function even if ctx ends first.
	if err := d.Do(ctx, func(c *core.Core) { got <- c.ViewWithCachedPlan() }); err != nil {
		return core.View{}, err
	}
	return <-got, nil
}
