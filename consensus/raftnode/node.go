package raftnode

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sort"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

const (
	maxPending     = 1024 // proposals whose outcome is open
	enqueueTimeout = time.Second
	poolPerPeer    = 2
)

// Node is one running node of the replicated log. It is safe for concurrent use.
type Node struct {
	opts              Options
	log               *slog.Logger
	raft              *raft.Raft
	fsm               *fsmAdapter
	store             *store
	snaps             *snapshotStore
	cache             *raft.LogCache
	trans             *transport
	layer             *streamLayer
	lock              *os.File
	starts            uint64
	lastIndexAtOpen   uint64 // the end of the log when it was opened
	lastCommandAtOpen uint64 // the newest command in it then
	pendingSlots      chan struct{}
	// commits watches the entries that this node handed to raft.
	commits  *commitMonitor
	rounds   roundQueue
	lease    time.Duration // the leader lease with which raft was started
	leaderCh chan bool
	quit     chan struct{}
	stopOnce sync.Once
	reloadMu sync.Mutex // one Reload at a time

	mu            sync.Mutex // guards wg against Go after Wait
	closed        bool
	wakeScheduled bool // wake is under way
	lastWake      time.Time
	wakeDelay     time.Duration // before the next
	wg            sync.WaitGroup

	stopErr error
}

// Open opens or creates the store in o.Dir and runs the node. Errors wrap ErrLocked, ErrStoreCopied or
// ErrDamaged; each is one sentence that says how to go on. The mesh stays the caller's and must
// outlive the node.
func Open(o Options) (*Node, error) {
	if err := o.validateAndSetDefaults(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, withDiskAdvice(fmt.Errorf("create the state directory: %w", err), o.Dir, o.Anew)
	}
	lock, err := lockDir(o.Dir)
	if err != nil {
		return nil, withDiskAdvice(err, o.Dir, o.Anew)
	}
	n, err := openLocked(o, lock)
	if err != nil {
		return nil, errors.Join(withDiskAdvice(err, o.Dir, o.Anew), unlockDir(lock))
	}
	return n, nil
}

func openLocked(o Options, lock *os.File) (*Node, error) {
	// Until the node runs, a failure is Open's error and not the end of the process.
	fatals := &fatalGate{report: o.Fatal}
	storeOpts := o
	storeOpts.Fatal = fatals.fatal
	s, starts, err := openStore(&storeOpts)
	if err != nil {
		return nil, err
	}
	n := &Node{opts: o, log: o.Logger, store: s, lock: lock, starts: starts, pendingSlots: make(chan struct{}, maxPending),
		commits: newCommitMonitor(time.Now), leaderCh: make(chan bool, 16), quit: make(chan struct{}), fsm: &fsmAdapter{fsm: o.FSM, fatal: s.fail}}
	if err := n.startRaft(); err != nil {
		if first := fatals.heldError(); first != nil {
			err = first
		}
		return nil, errors.Join(err, s.Close())
	}
	fatals.release()
	n.spawn(n.reportLeadershipChanges)
	return n, nil
}

// fatalGate holds fatal errors back while Open runs.
type fatalGate struct {
	mu       sync.Mutex
	report   func(error)
	released bool
	err      error
}

func (g *fatalGate) fatal(err error) {
	g.mu.Lock()
	if !g.released {
		g.err = err
		g.mu.Unlock()
		return
	}
	g.mu.Unlock()
	g.report(err)
}

func (g *fatalGate) heldError() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err
}

func (g *fatalGate) release() {
	g.mu.Lock()
	g.released = true
	err := g.err
	g.mu.Unlock()
	if err != nil {
		g.report(err)
	}
}

// startRaft starts transport and raft on the open store.
func (n *Node) startRaft() error {
	hl := &hclogAdapter{logger: n.log}
	var err error
	if n.cache, err = raft.NewLogCache(512, n.store); err != nil {
		return fmt.Errorf("create the Raft log cache: %w", err)
	}
	snaps, err := openSnapshots(n.opts.Dir, n.store, n.cache, hl)
	if err != nil {
		return err
	}
	n.snaps = snaps
	index := snaps.latestIndex()
	if err := n.store.checkLog(index); err != nil {
		return err
	}
	if n.lastIndexAtOpen, err = n.store.LastIndex(); err != nil {
		return fmt.Errorf("read the end of the Raft log: %w", err)
	}
	if n.lastCommandAtOpen, err = n.store.lastCommandIndex(n.lastIndexAtOpen); err != nil {
		return fmt.Errorf("find the latest command in the Raft log: %w", err)
	}
	n.lastIndexAtOpen = max(n.lastIndexAtOpen, index)
	if n.layer, err = newStreamLayer(n.opts.Mesh, n.opts.Name); err != nil {
		return err
	}
	t := n.opts.Timing
	n.lease = t.LeaderLease()
	n.trans = &transport{
		heartbeatDelay:   heartbeatPause(n.lease),
		mesh:             n.opts.Mesh,
		log:              n.log,
		wakeReplication:  n.wakeReplication,
		triggerNextBatch: n.triggerNextBatch,
		failIfDiverged:   n.failIfDiverged,
		refusesCandidate: n.refusesCandidate,
		storeCalls:       &n.store.calls,
		commits:          n.commits,
		isLoopStalled:    n.opts.StandsStill,
		storedTerm:       &n.store.highestTerm,
		snapshotBoundary: &snaps.boundary,
		requests:         make(chan raft.RPC),
		done:             make(chan struct{}),
		followers:        map[ids.Node]*followerState{},
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: n.layer, MaxPool: poolPerPeer, Logger: hl,
			// Long enough for a follower's fsync on a busy disk, whatever the timing; links that die are noticed by
			// other means.
			Timeout: 2 * time.Second,
		})}
	n.trans.timing.Store(&t)
	n.trans.votes.held.Store(n.opts.HoldVotes)
	n.trans.wg.Go(n.trans.filterRequests)
	if n.raft, err = raft.NewRaft(n.raftConfig(hl), n.fsm, n.cache, n.store, snaps, n.trans); err != nil {
		return errors.Join(fmt.Errorf("start raft: %w", err), n.trans.Close(), n.layer.Close())
	}
	n.trans.raft.Store(n.raft)
	return nil
}

func (n *Node) raftConfig(hl *hclogAdapter) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(n.opts.Name)
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = n.opts.Timing.RaftHeartbeat, n.opts.Timing.RaftElection, n.lease
	c.CommitTimeout, c.MaxAppendEntries = commitTimeout, maxBatch
	c.SnapshotThreshold, c.SnapshotInterval = n.opts.SnapshotThreshold, snapshotCheckInterval
	c.TrailingLogs = n.opts.TrailingLogs
	c.NotifyCh = n.leaderCh
	c.NoLegacyTelemetry = true
	c.PreVoteDisabled = false
	c.Logger = hl
	return c
}

// reportLeadershipChanges hands leadership changes to OnLeader. The reader never blocks raft: while a callback
// runs, changes merge into the newest.
func (n *Node) reportLeadershipChanges() {
	type change struct {
		leads bool
		term  uint64
	}
	out := make(chan change, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(out)
	wg.Go(func() {
		for v := range out {
			if n.opts.OnLeader != nil {
				n.opts.OnLeader(v.leads, v.term)
			}
		}
	})
	for {
		select {
		case leads := <-n.leaderCh:
			v := change{leads, n.raft.CurrentTerm()}
			if leads {
				n.trans.transfer.recordLeadership(n.raft.CurrentTerm())
			}
			select {
			case out <- v:
			case <-out: // not taken yet: replaced
				out <- v
			}
		case <-n.quit:
			return
		}
	}
}

// Bootstrap makes a new cluster whose only voter is this node. It refuses (ErrAlreadyBootstrapped) a store that ever
// belonged to one. Run it on one node only, once in the life of a cluster.
func (n *Node) Bootstrap() error {
	id := raft.ServerID(n.opts.Name)
	err := n.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{
		{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(n.opts.Name)}}}).Error()
	if errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("bootstrap in %s: %w: start the daemon without it", n.opts.Dir, ErrAlreadyBootstrapped)
	}
	if err != nil {
		return fmt.Errorf("bootstrap in %s: %w", n.opts.Dir, err)
	}
	return nil
}

// Bootstrapped reports whether the store belongs to a cluster: bootstrapped here or joined.
func (n *Node) Bootstrapped() bool {
	servers, _, err := n.Servers()
	return err == nil && len(servers) > 0
}

// Leader returns the leader this node knows of, "" for none, and the current term.
func (n *Node) Leader() (ids.Node, uint64) {
	_, id := n.raft.LeaderWithID()
	return ids.Node(id), n.raft.CurrentTerm()
}

// IsLeader reports whether this node believes to lead. It may be wrong for as long as a leader lease
// (Timing.RaftLease) lasts; VerifyLeader asks.
func (n *Node) IsLeader() bool { return n.raft.State() == raft.Leader }

// AppliedIndex is the index of the newest command that the FSM has applied (or that its snapshot
// held). Entries that are not commands do not count, so it may stay below CommitIndex for ever.
func (n *Node) AppliedIndex() uint64 { return n.fsm.applied.Load() }

// LastIndex is the index of the newest entry this node holds, committed or not.
func (n *Node) LastIndex() uint64 { return n.raft.LastIndex() }

// OpenedAt is what LastIndex was when the store was opened, before any other node could add to it.
func (n *Node) OpenedAt() uint64 { return n.lastIndexAtOpen }

// Replayed reports whether the FSM has applied everything that was on this node's disk when the store was opened. How
// much of it is committed only a leader can tell: until then the FSM knows less than an earlier process of this node
// did. Where the end of the log was never committed and is given up, the next command brings the answer.
func (n *Node) Replayed() bool { return n.fsm.applied.Load() >= n.lastCommandAtOpen }

// Stored gives the commands after an index that were on this node's disk when the store was opened, in their order.
// Whether they are committed only a leader can tell. Those that a snapshot replaces meanwhile are left out.
func (n *Node) Stored(after uint64, f func(index uint64, data []byte)) {
	first, err := n.store.FirstIndex()
	for i := max(after+1, first); err == nil && first != 0 && i <= n.lastCommandAtOpen; i++ {
		var l raft.Log
		if n.store.GetLog(i, &l) == nil && l.Type == raft.LogCommand {
			f(i, l.Data)
		}
	}
}

// CommitIndex is the newest index this node knows to be committed.
func (n *Node) CommitIndex() uint64 { return n.raft.CommitIndex() }

// Committed returns the index of the newest command that is committed, as far as this node knows: what an FSM that has
// applied it cannot lack. Raft's own entries (a term's first, barriers, configurations) reach no FSM and are left out.
func (n *Node) Committed() uint64 {
	applied := n.fsm.applied.Load()
	for i := n.raft.CommitIndex(); i > applied; i-- {
		var l raft.Log
		switch err := n.cache.GetLog(i, &l); {
		case errors.Is(err, raft.ErrLogNotFound):
			return applied // in a snapshot, with all before it
		case err != nil || l.Type == raft.LogCommand:
			return i
		}
	}
	return applied
}

// StartCounter is the number of times this store was opened, this one included. It never goes back,
// except when the machine's disk was restored to an earlier state.
func (n *Node) StartCounter() uint64 { return n.starts }

// Term is the current term.
func (n *Node) Term() uint64 { return n.raft.CurrentTerm() }

// StoreStall is how long the oldest running call of the store has been running; 0 where none runs.
func (n *Node) StoreStall() time.Duration { return n.store.calls.age() }

// Stats returns raft's own figures, by name.
func (n *Node) Stats() map[string]string { return n.raft.Stats() }

// Servers returns the nodes of the newest configuration, committed or not, by name, and its index.
func (n *Node) Servers() ([]Server, uint64, error) {
	f := n.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, 0, fmt.Errorf("read the raft configuration: %w", err)
	}
	var out []Server
	for _, s := range f.Configuration().Servers {
		if s.ID != witnessVoteID {
			out = append(out, Server{Name: ids.Node(s.ID), Voter: s.Suffrage == raft.Voter})
		}
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Name < out[j].Name })
	return out, f.Index(), nil
}

// OnChange has f called whenever another node may lead, this one has another role, or a server came or went while it
// leads. That is on raft's own goroutine: f must not block.
func (n *Node) OnChange(f func()) {
	n.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState, raft.PeerObservation:
			f()
		}
		return false // nothing is to be sent anywhere
	}))
}

// Shutdown stops the node and closes the store. Proposals without an outcome end with ErrUnknown. It
// hands leadership to nobody: Transfer does. The second call returns what the first did.
func (n *Node) Shutdown() error {
	n.stopOnce.Do(func() {
		n.trans.stop()
		f := n.raft.Shutdown()
		lerr := n.layer.Close() // ends the calls to peers that raft would wait for
		err := errors.Join(f.Error(), lerr, n.trans.Close())
		close(n.quit)
		n.mu.Lock()
		n.closed = true
		n.mu.Unlock()
		n.wg.Wait()
		n.stopErr = errors.Join(err, n.store.Close(), unlockDir(n.lock))
	})
	return n.stopErr
}

// spawn runs f in a goroutine that Shutdown waits for; false after that.
func (n *Node) spawn(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.wg.Go(f)
	return true
}
