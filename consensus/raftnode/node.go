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
	maxPending     = 1024 // limit on proposals whose outcome is pending
	enqueueTimeout = time.Second
	poolPerPeer    = 2
)

// Node is a running member of the Raft cluster. It is safe for concurrent use.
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
	lastIndexAtOpen   uint64 // last log index when the store was opened
	lastCommandAtOpen uint64 // index of the last command at that time
	commandTermAtOpen uint64 // term of that command
	pendingSlots      chan struct{}
	// commits tracks the entries that this node has submitted to Raft.
	commits  *commitMonitor
	rounds   roundQueue
	lease    time.Duration // leader lease with which Raft was started
	leaderCh chan bool
	quit     chan struct{}
	stopOnce sync.Once
	reloadMu sync.Mutex // serializes changes of Raft's configuration

	mu            sync.Mutex // guards this group of fields; prevents wg.Go after wg.Wait
	closed        bool
	wakeScheduled bool // whether wakeReplication has a pending barrier
	lastWake      time.Time
	wakeDelay     time.Duration // current delay of wakeReplication
	wg            sync.WaitGroup

	stopErr error
}

// reportLeadershipChanges passes leadership changes to Options.OnLeader. It never blocks Raft: while a callback
// is running, only the latest change is kept.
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
			case <-out: // Replace the change that has not been delivered yet.
				out <- v
			}
		case <-n.quit:
			return
		}
	}
}

// Bootstrap creates a new cluster with this node as its only voter. It returns an error that wraps
// ErrAlreadyBootstrapped if the store has ever belonged to a cluster. Call it on only one node, and only once
// in the lifetime of a cluster.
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

// Leader returns the leader that this node knows of, or "" if there is none, and the current term.
func (n *Node) Leader() (ids.Node, uint64) {
	_, id := n.raft.LeaderWithID()
	if n.StoreStall() > 0 && ids.Node(id) != n.opts.Name && n.Unheard() > n.trans.timing.Load().Lease {
		id = "" // The loop that would forget a silent leader is waiting for the disk.
	}
	return ids.Node(id), n.raft.CurrentTerm()
}

// IsLeader reports whether this node believes that it is the leader. The result can be out of date by up to one
// leader lease (Timing.RaftLease). Use VerifyLeader to confirm it with a quorum.
func (n *Node) IsLeader() bool { return n.raft.State() == raft.Leader }

// AppliedIndex returns the index of the latest command that the FSM has applied or restored from a snapshot.
// Entries other than commands do not count, so the result may stay below CommitIndex indefinitely.
func (n *Node) AppliedIndex() uint64 { return n.fsm.applied.Load() }

// LastIndex returns the index of the latest entry that this node has stored, whether or not it is committed.
func (n *Node) LastIndex() uint64 { return n.raft.LastIndex() }

// OpenedAt returns the last log index at the time when the store was opened, before any other node could append
// to it.
func (n *Node) OpenedAt() uint64 { return n.lastIndexAtOpen }

// Replayed reports whether the FSM has applied every command that was on this node's disk when the store was
// opened. Only a leader can tell the node which of those commands are committed, so until then the FSM knows
// less than the previous process did. If the end of the log was never committed and is discarded, Replayed
// becomes true with the next command, which has a later term but may have a lower index.
func (n *Node) Replayed() bool {
	return n.fsm.applied.Load() >= n.lastCommandAtOpen || n.fsm.appliedTerm.Load() > n.commandTermAtOpen
}

// Stored calls f, in log order, for each command with an index greater than after that was on this node's disk
// when the store was opened. The commands are not necessarily committed; only a leader can tell. Commands that
// a snapshot has replaced in the meantime are skipped.
func (n *Node) Stored(after uint64, f func(index uint64, data []byte)) {
	first, err := n.store.FirstIndex()
	for i := max(after+1, first); err == nil && first != 0 && i <= n.lastCommandAtOpen; i++ {
		var l raft.Log
		if n.store.GetLog(i, &l) == nil && l.Type == raft.LogCommand {
			f(i, l.Data)
		}
	}
}

// CommitIndex returns the highest index that this node knows to be committed.
func (n *Node) CommitIndex() uint64 { return n.raft.CommitIndex() }

// Committed returns the index of the latest command that this node knows to be committed. An FSM that has
// applied this index is therefore up to date. Raft's internal entries (the first entry of a term, barriers and
// configurations) never reach the FSM and are skipped.
func (n *Node) Committed() uint64 {
	applied := n.fsm.applied.Load()
	for i := n.store.internal.skip(n.raft.CommitIndex()); i > applied; i-- {
		var l raft.Log
		switch err := n.cache.GetLog(i, &l); {
		case errors.Is(err, raft.ErrLogNotFound):
			return applied // A snapshot covers this entry and all earlier ones.
		case err != nil || l.Type == raft.LogCommand:
			return i
		}
	}
	return applied
}

// StartCounter returns the number of times that this store has been opened, including the current time. It
// never decreases unless the machine's disk is restored to an earlier state.
func (n *Node) StartCounter() uint64 { return n.starts }

// Term returns the current Raft term.
func (n *Node) Term() uint64 { return n.raft.CurrentTerm() }

// StoreStall returns how long the store has been busy without completing a call, or 0 if it is idle.
func (n *Node) StoreStall() time.Duration { return n.store.calls.sinceLastProgress() }

// Stats returns the Raft library's statistics, keyed by name.
func (n *Node) Stats() map[string]string { return n.raft.Stats() }

// Servers returns the nodes of the latest Raft configuration, sorted by name, and the index of that
// configuration. The configuration may not be committed yet. The witness vote is not included.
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

// OnChange registers f to be called whenever the leader may have changed, this node's role changes, or a server
// is added or removed while this node is the leader. f runs on Raft's own goroutine and must not block.
func (n *Node) OnChange(f func()) {
	n.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState, raft.PeerObservation:
			f()
		}
		return false // The observer has no channel to deliver to.
	}))
}

// Shutdown stops the node and closes the store. Pending proposals fail with ErrUnknown. Shutdown does not
// transfer leadership; call Transfer first for that. Later calls return the result of the first.
func (n *Node) Shutdown() error {
	n.stopOnce.Do(func() {
		n.trans.abortPeerWaits()
		f := n.raft.Shutdown()
		lerr := n.layer.Close() // This aborts the RPCs that Raft's shutdown would wait for.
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

// spawn runs f in a goroutine that Shutdown waits for. It returns false, without running f, if the node has
// been shut down.
func (n *Node) spawn(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.wg.Go(f)
	return true
}

// Bootstrapped reports whether the store belongs to a cluster, either because it was bootstrapped or because
// the node has joined one.
func (n *Node) Bootstrapped() bool {
	servers, _, err := n.Servers()
	return err == nil && len(servers) > 0
}
