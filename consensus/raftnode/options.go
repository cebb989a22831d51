// Package raftnode runs one node of picket's replicated log. It uses hashicorp/raft, communicates over the
// mesh, and keeps its data in a checksummed bbolt store that stops the process rather than return wrong data.
package raftnode

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
)

// FSM is the state machine to which committed entries are applied. Its methods are called from a single
// goroutine. They must be fast and must not do I/O, because nothing commits on this node while one of them
// runs. Panics are not recovered: an entry that cannot be applied must stop the process (rule 17).
type FSM interface {
	// Apply applies one committed entry. Propose returns its result to the proposer.
	Apply(index, term uint64, data []byte) any
	// Snapshot returns the entire state in a form that Restore accepts.
	Snapshot() ([]byte, error)
	// Restore replaces the entire state with a snapshot.
	Restore(data []byte) error
}

// Options configures a Node. Name, Dir, Timing, Mesh, FSM and Fatal are required.
type Options struct {
	Name   ids.Node
	Dir    string // directory used only by the store; created with mode 0700
	Timing state.Timing
	Mesh   *mesh.Mesh
	FSM    FSM
	Logger *slog.Logger
	// Fatal is called at most once, with the error to log, when the store has failed or is damaged. It must end
	// the process. In tests it may return, which leaves the node unusable.
	Fatal func(error)
	// OnLeader is called when this node gains or loses leadership. Calls are made in order from a dedicated
	// goroutine, and of several rapid changes only the latest may be reported. It may be nil.
	OnLeader func(isLeader bool, term uint64)

	// StandsStill reports whether this node's event loop is stalled, in which case the node must not be the
	// leader. It may be nil.
	StandsStill func(state.Timing) bool

	// HoldVotes prevents the node from requesting or granting votes until ReleaseVotes is called. The node
	// still follows a leader as usual.
	HoldVotes bool
	// MachineID identifies this machine, and is compared with the machine on which the store was created. If it
	// is empty, it is read from /etc/machine-id (see machine-id(5)).
	MachineID string
	// Anew is the text that tells an administrator how to rejoin this machine to the cluster from scratch. It
	// is included in errors that have no other remedy.
	Anew string
	// SnapshotThreshold is the number of entries between snapshots, and TrailingLogs is the number of entries
	// that are retained behind a snapshot. Zero selects the defaults, 1024 and 10240.
	SnapshotThreshold, TrailingLogs uint64

	wrapBackend func(storeBackend) storeBackend // lets tests inject faults
}

// These errors are usually wrapped; test for them with errors.Is.
var (
	// ErrNotLeader means that this node is not the leader. The entry was definitely not appended.
	ErrNotLeader = errors.New("this node is not the leader")
	// ErrBusy means that too many entries are pending or that the log is too slow. The entry was definitely not
	// appended.
	ErrBusy = errors.New("the Raft log is not accepting more entries at the moment")
	// ErrUnknown means that the outcome is unknown. The entry may have been committed, may be committed later,
	// or may never be.
	ErrUnknown = errors.New("the outcome of the Raft log entry is unknown")
	// ErrAlreadyBootstrapped means that Bootstrap was called on a store that already belongs to a cluster.
	ErrAlreadyBootstrapped = errors.New("the store already belongs to a cluster")
	// ErrLocked means that another process has locked the state directory.
	ErrLocked = errors.New("another picket daemon is using this state directory")
	// ErrStoreCopied means that the store was copied or restored from a backup, and therefore must not vote.
	ErrStoreCopied = errors.New("the state directory was copied or restored from a backup")
	// ErrDamaged means that the store's contents differ from what was written to it.
	ErrDamaged = errors.New("the Raft store is damaged")
)

// Server is a member of the Raft configuration.
type Server struct {
	Name  ids.Node
	Voter bool
}

// Follower describes another server as seen by the leader.
type Follower struct {
	Name ids.Node
	// LastContact is the time since the server last responded. It is negative if the server has never
	// responded.
	LastContact time.Duration
	// LastIndex is the last log index that the server has reported.
	LastIndex uint64
}

func (o *Options) validateAndSetDefaults() error {
	if err := ids.CheckName("node name", string(o.Name)); err != nil {
		return err
	}
	switch {
	case o.Dir == "":
		return errors.New("raft: no state directory given")
	case o.FSM == nil || o.Mesh == nil || o.Fatal == nil:
		return errors.New("raft: FSM, Mesh and Fatal are required")
	case o.Timing.RaftHeartbeat <= 0 || o.Timing.RaftElection < o.Timing.RaftHeartbeat || o.Timing.RaftLease > o.Timing.RaftHeartbeat:
		return fmt.Errorf("raft: timing needs lease <= heartbeat <= election, not %v, %v, %v",
			o.Timing.RaftLease, o.Timing.RaftHeartbeat, o.Timing.RaftElection)
	}
	if o.Anew == "" {
		o.Anew = fmt.Sprintf("stop the daemon on %s, move its files aside, and join it again under the same name", o.Name)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.StandsStill == nil {
		o.StandsStill = func(state.Timing) bool { return false }
	}
	if o.SnapshotThreshold == 0 {
		o.SnapshotThreshold = defaultSnapshotThreshold
	}
	if o.TrailingLogs == 0 {
		o.TrailingLogs = 10240
	}
	return nil
}
