package raftnode

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// ErrOther is the former name of [ErrFilesReplaced].
//
// Deprecated: Use [ErrFilesReplaced] instead.
var ErrOther = ErrFilesReplaced

// ErrUsed is the former name of [ErrAlreadyBootstrapped].
//
// Deprecated: Use [ErrAlreadyBootstrapped] instead.
var ErrUsed = ErrAlreadyBootstrapped

// ErrMoved is the former name of [ErrStoreCopied].
//
// Deprecated: Use [ErrStoreCopied] instead.
var ErrMoved = ErrStoreCopied

// ErrStays is the former name of [ErrTransferNotStarted].
//
// Deprecated: Use [ErrTransferNotStarted] instead.
var ErrStays = ErrTransferNotStarted

// WayOut is the former name of [DiskErrorAdvice].
//
// Deprecated: Use [DiskErrorAdvice] instead.
func WayOut(err error, path string) string { return DiskErrorAdvice(err, path) }

// Mute is the former name of [Node.UnresponsivePeers].
//
// Deprecated: Use [Node.UnresponsivePeers] instead.
func (n *Node) Mute(limit time.Duration) []ids.Node { return n.UnresponsivePeers(limit) }

// Answering is the former name of [Node.ResponsivePeers].
//
// Deprecated: Use [Node.ResponsivePeers] instead.
func (n *Node) Answering(within time.Duration) []ids.Node { return n.ResponsivePeers(within) }

// Hasty is the former name of [Node.OutdatedLeaderLease].
//
// Deprecated: Use [Node.OutdatedLeaderLease] instead.
func (n *Node) Hasty() time.Duration { return n.OutdatedLeaderLease() }

// Word is the former name of [Node.AdvertisedTerm].
//
// Deprecated: Use [Node.AdvertisedTerm] instead.
func (n *Node) Word() (uint64, bool) { return n.AdvertisedTerm() }

// Hold is the former name of [Node.SetWitnessVotes].
//
// Deprecated: Use [Node.SetWitnessVotes] instead.
func (n *Node) Hold(votes []vote.Vote, minTerm uint64) { n.SetWitnessVotes(votes, minTerm) }

// Fit is the former name of [Node.CanLead].
//
// Deprecated: Use [Node.CanLead] instead.
func (n *Node) Fit() bool { return n.CanLead() }

// SetBack is the former name of [Node.MarkRolledBack].
//
// Deprecated: Use [Node.MarkRolledBack] instead.
func (n *Node) SetBack() { n.MarkRolledBack() }

// HeardBy is the former name of [Node.RecordHeartbeatAck].
//
// Deprecated: Use [Node.RecordHeartbeatAck] instead.
func (n *Node) HeardBy(peer ids.Node, newest uint64) { n.RecordHeartbeatAck(peer, newest) }

// Reserve is the former name of [Node.ReserveDiskSpace].
//
// Deprecated: Use [Node.ReserveDiskSpace] instead.
func (n *Node) Reserve() error { return n.ReserveDiskSpace() }

// Reload is the former name of [Node.ReloadTiming].
//
// Deprecated: Use [Node.ReloadTiming] instead.
func (n *Node) Reload(t state.Timing) error { return n.ReloadTiming(t) }

// Transfer is the former name of [Node.TransferLeadership].
//
// Deprecated: Use [Node.TransferLeadership] instead.
func (n *Node) Transfer(ctx context.Context, to ids.Node) error { return n.TransferLeadership(ctx, to) }

// SetBeats is the former name of [Node.SetHeartbeatService].
//
// Deprecated: Use [Node.SetHeartbeatService] instead.
func (n *Node) SetBeats(b Beats) { n.SetHeartbeatService(b) }

// Elections is the former name of [Node.ElectionsWon].
//
// Deprecated: Use [Node.ElectionsWon] instead.
func (n *Node) Elections() uint64 { return n.ElectionsWon() }
