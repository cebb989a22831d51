package raftnode

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// Open opens or creates the store in o.Dir and starts the node. If the store is unusable, the error wraps
// ErrLocked, ErrStoreCopied or ErrDamaged, and its text tells the administrator how to proceed. The caller
// retains ownership of the mesh, which must outlive the node.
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

// openLocked does the work of Open once the state directory is locked.
func openLocked(o Options, lock *os.File) (*Node, error) {
	// Until the node is running, Open returns a failure as an error instead of ending the process.
	fatals := &fatalGate{report: o.Fatal}
	storeOpts := o
	storeOpts.Fatal = fatals.reportOrHold
	s, starts, err := openStore(&storeOpts)
	if err != nil {
		return nil, err
	}
	n := &Node{opts: o, log: o.Logger, store: s, lock: lock, starts: starts, pendingSlots: make(chan struct{}, maxPending),
		commits: newCommitMonitor(time.Now), leaderCh: make(chan bool, 16), quit: make(chan struct{})}
	n.fsm = &fsmAdapter{fsm: o.FSM, fatal: s.fail, beforeSnapshot: n.limitTrailingLogs, snapshotDue: make(chan struct{}, 1)}
	if err := n.startRaft(); err != nil {
		if first := fatals.heldError(); first != nil {
			err = first
		}
		return nil, errors.Join(err, s.Close())
	}
	fatals.release()
	n.spawn(n.reportLeadershipChanges)
	n.spawn(n.pollWhileLeaderless)
	n.spawn(n.snapshotWhenDue)
	return n, nil
}

// fatalGate withholds fatal errors from Options.Fatal while Open is running.
type fatalGate struct {
	mu       sync.Mutex
	report   func(error)
	released bool
	err      error
}

// reportOrHold reports err, or stores it if the gate has not been released yet.
func (g *fatalGate) reportOrHold(err error) {
	g.mu.Lock()
	if !g.released {
		g.err = err
		g.mu.Unlock()
		return
	}
	g.mu.Unlock()
	g.report(err)
}

// heldError returns the withheld error, if any.
func (g *fatalGate) heldError() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err
}

// release reports the withheld error, if any, and lets later errors through.
func (g *fatalGate) release() {
	g.mu.Lock()
	g.released = true
	err := g.err
	g.mu.Unlock()
	if err != nil {
		g.report(err)
	}
}

// startRaft checks the snapshots and the log of the open store, and then starts the transport and Raft.
func (n *Node) startRaft() error {
	hl := &hclogAdapter{logger: n.log}
	var err error
	if n.cache, err = raft.NewLogCache(logCacheSize, n.store); err != nil {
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
	if end := snaps.boundary.Load(); end != nil { // A crash may have come between the snapshot and the deletion of stale entries.
		if err := snaps.recordSnapshotEnd(*end); err != nil {
			return err
		}
	}
	if n.lastIndexAtOpen, err = n.store.LastIndex(); err != nil {
		return fmt.Errorf("read the end of the Raft log: %w", err)
	}
	if n.lastCommandAtOpen, n.commandTermAtOpen, err = n.store.lastCommand(n.lastIndexAtOpen); err != nil {
		return fmt.Errorf("find the latest command in the Raft log: %w", err)
	}
	n.store.internal.runs = []indexRange{{n.lastCommandAtOpen + 1, n.lastIndexAtOpen}}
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
		isCompacted:      n.isCompacted,
		refusesCandidate: n.refusesCandidate,
		supports:         n.supports,
		elections:        electionClock{leaderAt: time.Now(), restarted: n.lastIndexAtOpen > 0},
		storeCalls:       &n.store.calls,
		commits:          n.commits,
		isLoopStalled:    n.opts.StandsStill,
		storedTerm:       &n.store.highestTerm,
		snapshotBoundary: &snaps.boundary,
		requests:         make(chan raft.RPC),
		done:             make(chan struct{}),
		roundHistory:     roundHistory{latest: time.Now()},
		followers:        map[ids.Node]*followerState{},
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: n.layer, MaxPool: poolPerPeer, Logger: hl,
			// The timeout allows for a follower's fsync on a busy disk under any timing profile. Failed links
			// are detected by other means.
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
	c.BatchApplyCh = true // Without the buffer, entries that one goroutine submits get a disk write each.
	c.SnapshotThreshold, c.SnapshotInterval = n.opts.SnapshotThreshold, snapshotCheckInterval
	c.TrailingLogs = n.opts.TrailingLogs
	c.NotifyCh = n.leaderCh
	c.NoLegacyTelemetry = true
	c.PreVoteDisabled = false
	c.Logger = hl
	return c
}
