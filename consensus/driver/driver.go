// Package driver carries out what core decides: it owns the one goroutine in which core runs, feeds
// it events and executes its actions through interfaces that the application fills. It decides
// nothing itself.
package driver

import (
	"context"
	"encoding/json"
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
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

// Log is the replicated log.
type Log interface {
	// Submit hands an entry to the log and returns before it commits: those of one goroutine keep their order. wait
	// returns when it was applied here, or its outcome is known not to come, or not known when ctx ends. The error is a
	// *Refused for an entry that must not be in the log.
	Submit(ctx context.Context, data []byte) (wait func() error, err error)
	// Unknown reports whether an error of Submit, or of its wait, leaves the outcome open.
	Unknown(err error) bool
	Barrier(ctx context.Context) error
	// VerifyLeader returns nil once a majority has confirmed this leader in a round that began after the call.
	VerifyLeader(ctx context.Context) error
	// Committed is the newest command that is committed, as far as this node knows.
	Committed() uint64
	// Nudge tells the followers at once what is committed. It waits for nothing.
	Nudge()
	// OnChange has f called whenever Leader or Servers may say something else. f does not block.
	OnChange(f func())
	Leader() (ids.Node, uint64)
	Servers() []core.Server
	// Mute lists the servers that do not answer this leader, sorted; see core.RaftUnresponsive.
	Mute() []ids.Node
	// Answering lists the servers that have answered this leader a moment ago, sorted; see core.RaftResponsive.
	Answering() []ids.Node
	AddNonvoter(ctx context.Context, n ids.Node) error
	AddVoter(ctx context.Context, n ids.Node) error
	RemoveServer(ctx context.Context, n ids.Node) error
	// Vote is the third one of two nodes, as the configuration of Servers has it, and ChangeVote replaces it.
	Vote() vote.Vote
	ChangeVote(ctx context.Context, from, to vote.Vote) error
	// StepDown hands the leadership to a voter; "" is the first of core.RankSuccessors that could take it now.
	StepDown(ctx context.Context, to ids.Node) error
}

// Network carries messages between nodes.
type Network interface {
	// Send delivers one message; an error says that it may not have arrived.
	Send(ctx context.Context, to ids.Node, msg []byte) error
	// Relay asks another node to deliver a message.
	Relay(ctx context.Context, via, to ids.Node, msg []byte) error
	// Kick sends a heartbeat at once.
	Kick()
	// Refused reports whether a peer's kernel refuses connections while its daemon is gone.
	Refused(n ids.Node) bool
}

// Machine is what the node can do to itself and what it runs.
type Machine interface {
	// RunResource runs one resource operation and returns when it is done. It mounts no disk that claim has not returned
	// nil for. said is of a start.
	RunResource(ctx context.Context, r state.ResourceConfig, req resources.Request, claim Claim) (said resources.StartInfo, err error)
	// Look says what the devices of some resources are, as far as they are there.
	Look(ctx context.Context, list []state.ResourceConfig) []state.Disk
	// Prepare lets a resource do the part of a start that claims nothing; former still runs it, "" for nobody. It must
	// not block.
	Prepare(ctx context.Context, r state.ResourceConfig, former ids.Node)
	// Extend says up to when the addresses of some groups which expire may be set and extended. It must not block.
	Extend(until time.Duration, groups []ids.Group)
	// Power runs one power attempt.
	Power(ctx context.Context, p core.Power, gate fencing.Gate) fencing.Report
	// Consult does a job at the store of a third vote, in bounded time. Hold keeps which are this node's, and tells raft.
	Consult(ctx context.Context, c core.Consult) core.Consulted
	Hold(h core.Hold)
	// Record stores what may run on this boot, durable against the end of the process.
	Record(entries []core.RunEntry) error
	// Reset ends this machine at once. It does not return in production.
	Reset(why reason.Reason)
	// Fatal ends this process: it cannot go on safely.
	Fatal(err error)
	// Journal tells of something that happened.
	Journal(j core.Journal)
	// LinkChanged has what runs over a link follow its change, and tells of it. It must not block.
	LinkChanged(l core.LinkChanged)
	// Exit says that a clean stop is complete.
	Exit(clean bool)
}

// Options is what New needs.
type Options struct {
	Core core.Options
	// Watchdog is the machine's watchdog; nil: there is none, and core is told so.
	Watchdog Watchdog
	Logger   *slog.Logger
	// Clock reads CLOCK_BOOTTIME, Wall the wall clock in ms since 1970.
	Clock func() time.Duration
	Wall  func() int64
	// Raw reads CLOCK_MONOTONIC_RAW, which nothing slews. Nil: it runs like Clock.
	Raw func() time.Duration
	// Decided is given every decision of this node as the leader that says something new. It must not
	// block. Nil: nobody wants them.
	Decided func(core.Decision)
	// OnTurn hears how late the loop was each time that its timer woke it. It must not block. Optional.
	OnTurn func(by time.Duration)
	// Turned hears of the end of each turn of the loop, and when that was. It must not block. Optional.
	Turned func(now time.Duration)
	// ReportByCall carries out a core.ReportByCall. The core repeats what is lost. Optional.
	ReportByCall func(ctx context.Context, leader ids.Node, entry []byte)
}

// maxClockReadGap is how far two readings of one clock may lie apart for one of another clock between them to belong to
// the same moment.
const maxClockReadGap = time.Millisecond

// queueLen bounds the events on their way. Beats are dropped when it is full; everything else waits.
const queueLen = 4096

// Driver runs one node.
type Driver struct {
	opts              Options
	core              *core.Core
	log               Log
	network           Network
	machine           Machine
	queue             chan func()
	urgent            chan func() // taken before everything in queue
	ctx               context.Context
	stop              context.CancelFunc
	wg                sync.WaitGroup
	started           atomic.Bool
	reportedDecisions uint64 // decisions handed on
	// dropped counts beats that found the queue full.
	dropped atomic.Uint64
	// activeCalls holds the keys of the core.ReportByCall actions in progress.
	activeCalls sync.Map

	mu             sync.Mutex
	sendQueues     map[sendQueueKey]chan []byte
	gateWaiters    map[uint64]chan core.GateAnswer
	diskWaiters    map[uint64]chan core.DiskAnswer
	replicaWaiters map[uint64]chan reason.Reason
	running        map[resourceOpKey]resourceOp
	lastToken      uint64
	watchdog       *watchdogLoop // nil: no watchdog

	heartbeat          atomic.Pointer[heartbeatSnapshot]
	heartbeatIsCurrent bool          // nothing has happened since content was made
	wakeAt             time.Duration // when the loop turns at the latest
	leader             core.Leadership
	servers            []core.Server
	vote               vote.Vote
	peerRefusing       map[ids.Node]bool
	reportedRefusals   map[string]bool // of entries, that were told
	unresponsive       []ids.Node      // as core knows them, both
	responsive         []ids.Node
	prevUnresponsive   []ids.Node // at the last look
	lastPoll           time.Duration
	proposals          []proposal    // what the step that is carried out proposes
	submitted          chan struct{} // closed when all that was proposed before was handed to the log
	lastIterationEnd   time.Duration // the end of the last turn
	iteration          iterationTimer
}

// New makes a driver that is not running yet. Applied and Restored may be called from then on.
func New(o Options) *Driver {
	ctx, stop := context.WithCancel(context.Background())
	d := &Driver{
		opts:           o,
		core:           core.New(o.Core),
		queue:          make(chan func(), queueLen),
		urgent:         make(chan func(), urgentQueueLen),
		ctx:            ctx,
		stop:           stop,
		sendQueues:     map[sendQueueKey]chan []byte{},
		gateWaiters:    map[uint64]chan core.GateAnswer{},
		diskWaiters:    map[uint64]chan core.DiskAnswer{},
		replicaWaiters: map[uint64]chan reason.Reason{},
		running:        map[resourceOpKey]resourceOp{},
		peerRefusing:   map[ids.Node]bool{},
	}
	if o.Watchdog != nil {
		d.watchdog = newWatchdogLoop(d)
	}
	return d
}

// SetStart tells core the start counter of the state directory, and the end of its log. It must come before Start.
func (d *Driver) SetStart(n, stored uint64) { d.core.SetStart(n, stored) }

// heartbeatSnapshot is what heartbeats carry, and when that was made.
type heartbeatSnapshot struct {
	beat    heartbeat.Beat
	builtAt time.Duration
}

// HeartbeatContent is what a heartbeat carries that is sent now. It never blocks: between two turns of the loop nothing of it
// changes but the ages of links. Core turns more often than stallThreshold (nap in consensus/core).
func (d *Driver) HeartbeatContent() heartbeat.Beat {
	if c := d.heartbeat.Load(); c != nil {
		b, since := c.beat, max(d.opts.Clock()-c.builtAt, 0)
		if since > stallThreshold {
			b.Silent = nil // a loop that stands still does not know whom others miss
		}
		b.Links = slices.Clone(b.Links)
		for i := range b.Links {
			if l := &b.Links[i]; l.Age >= 0 {
				l.Age += since
			}
		}
		return b
	}
	return heartbeat.Beat{From: d.opts.Core.Self, Boot: d.opts.Core.Boot, Session: d.opts.Core.Session}
}

// Start begins the loop. log must be open; until then events queue up.
func (d *Driver) Start(log Log, network Network, machine Machine) {
	d.log, d.network, d.machine = log, network, machine
	d.started.Store(true)
	d.wakeAt = d.opts.Clock()
	log.OnChange(d.RecheckLeader)
	d.wg.Add(1)
	go d.loop()
	if d.watchdog != nil {
		go d.watchdog.run()
	}
}

// Stop ends the loop and every goroutine the driver began, and waits for them; a watchdog's driver that hangs
// is waited for a second. The watchdog is left as it is: it runs on unless it was disarmed before.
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

func (d *Driver) step(ev core.Event) {
	if _, becameLeader := ev.(core.BarrierDone); becameLeader {
		d.pollResponsivePeers() // it decides now, also whose power it can do without
	}
	d.trace("in", ev)
	now := d.readClocks()
	acts := d.core.Step(now, ev)
	if d.heartbeatIsCurrent = false; hasKick(acts) {
		d.rebuildHeartbeat(now)
	}
	d.executeAll(acts)
	if n, last := d.core.Decision(); n != d.reportedDecisions {
		if d.reportedDecisions = n; d.opts.Decided != nil {
			d.opts.Decided(last)
		}
	}
}

// readClocks reads the clocks for one step. What lies between the two readings would look like suspended time: of a
// few pairs the closest is taken.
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

// executeAll carries out actions in their order, up to one after which this process must not go on.
func (d *Driver) executeAll(acts []core.Action) {
	defer d.submitProposals()
	for _, a := range acts {
		d.trace("out", a)
		if !d.execute(a) {
			d.stop()
			return
		}
	}
}

func hasKick(acts []core.Action) bool {
	return slices.ContainsFunc(acts, func(a core.Action) bool { _, ok := a.(core.SendHeartbeat); return ok })
}

// post queues an event and waits for room; it gives up when the driver stops.
func (d *Driver) post(ev core.Event) {
	select {
	case d.queue <- func() { d.step(ev) }:
	case <-d.ctx.Done():
	}
}

// Applied takes in a committed entry, in order. It is called by the log's state machine.
func (d *Driver) Applied(a core.Applied) { d.post(a) }

// Restored takes in a snapshot's state.
func (d *Driver) Restored(s state.State) { d.post(core.Restored{State: s}) }

// RecheckLeader looks at once who leads, and which servers there are.
func (d *Driver) RecheckLeader() {
	select {
	case d.queue <- func() { d.pollLeader(); d.pollServers() }:
	default:
	}
}

// Beat takes in a heartbeat. It never blocks: a full queue drops it.
func (d *Driver) Beat(b core.Beat) { d.Offer(b) }

// Post takes in any other observation (Carrier, Late, Paths, DeviceChecked, Shutdown).
func (d *Driver) Post(ev core.Event) { d.post(ev) }

// Offer takes in an observation that may be lost when the queue is full. It never blocks.
func (d *Driver) Offer(ev core.Event) {
	select {
	case d.queue <- func() { d.step(ev) }:
	default:
		d.dropped.Add(1)
	}
}

// Dropped returns how many observations were lost because the queue was full.
func (d *Driver) Dropped() uint64 { return d.dropped.Load() }

// HandleMessage takes in a message from another node.
func (d *Driver) HandleMessage(from ids.Node, b []byte) error {
	var m core.Message
	if err := json.Unmarshal(b, &m); err != nil {
		return err
	}
	select {
	case d.queueFor(m) <- func() { d.step(core.Received{From: from, Msg: m}) }:
		return nil
	case <-d.ctx.Done():
		return d.ctx.Err()
	default:
		return errors.New("this node is too busy")
	}
}

// Do runs f in the loop, with core at rest and its clock set, and waits for it. On an error f may still be run later.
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

// View is what core sees now.
func (d *Driver) View(ctx context.Context) (core.View, error) {
	got := make(chan core.View, 1) // where ctx ends first, the loop comes to the question all the same
	if err := d.Do(ctx, func(c *core.Core) { got <- c.ViewWithCachedPlan() }); err != nil {
		return core.View{}, err
	}
	return (<-got).WithCurrentPlan(), nil
}
