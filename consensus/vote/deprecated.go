package vote

import (
	"context"

	"github.com/picket-ha/picket/consensus/ids"
)

// Given is the former name of [Place.Recipient].
//
// Deprecated: Use [Place.Recipient] instead.
func (p Place) Given() ids.Node { return p.Recipient() }

// Kept is the former name of [Place.IsStore].
//
// Deprecated: Use [Place.IsStore] instead.
func (p Place) Kept() bool { return p.IsStore() }

// Host is the former name of [Place.BMCNode].
//
// Deprecated: Use [Place.BMCNode] instead.
func (p Place) Host() ids.Node { return p.BMCNode() }

// Shown is the former name of [Place.Describe].
//
// Deprecated: Use [Place.Describe] instead.
func (p Place) Shown() string { return p.Describe() }

// Shown is the former name of [RedactAddress].
//
// Deprecated: Use [RedactAddress] instead.
func Shown(address string) string { return RedactAddress(address) }

// Standing is the former name of [Status].
//
// Deprecated: Use [Status] instead.
type Standing = Status

// Serves is the former name of [Status.IsAvailableTo].
//
// Deprecated: Use [Status.IsAvailableTo] instead.
func (s *Status) Serves(n ids.Node) bool { return s.IsAvailableTo(n) }

// WillServe is the former name of [Status.WillBeAvailableTo].
//
// Deprecated: Use [Status.WillBeAvailableTo] instead.
func (s *Status) WillServe(n ids.Node) bool { return s.WillBeAvailableTo(n) }

// Counts is the former name of [Status.IsInRaftConfig].
//
// Deprecated: Use [Status.IsInRaftConfig] instead.
func (s *Status) Counts() bool { return s.IsInRaftConfig() }

// Obstacle is the former name of [Status.ObstacleReason].
//
// Deprecated: Use [Status.ObstacleReason] instead.
func (s *Status) Obstacle(n ids.Node) string { return s.ObstacleReason(n) }

// Note is the former name of [StoredState].
//
// Deprecated: Use [StoredState] instead.
type Note = StoredState

// Free is the former name of [StoredState.IsFree].
//
// Deprecated: Use [StoredState.IsFree] instead.
func (n StoredState) Free() bool { return n.IsFree() }

// Gives is the former name of [StoredState.IsHeldBy].
//
// Deprecated: Use [StoredState.IsHeldBy] instead.
func (n StoredState) Gives(node ids.Node, lastIndex uint64) bool { return n.IsHeldBy(node, lastIndex) }

// Look is the former name of [Read].
//
// Deprecated: Use [Read] instead.
func Look(ctx context.Context, s Store, e Epoch) (StoredState, error) { return Read(ctx, s, e) }

// Do is the former name of [RunJob].
//
// Deprecated: Use [RunJob] instead.
func Do(ctx context.Context, s Store, job Job, e Epoch, c Claim) Outcome {
	return RunJob(ctx, s, job, e, c)
}

// InBMC is the former name of [PlaceInBMC].
//
// Deprecated: Use [PlaceInBMC] instead.
func InBMC(n ids.Node) Place { return PlaceInBMC(n) }

// GivenTo is the former name of [PlaceGivenTo].
//
// Deprecated: Use [PlaceGivenTo] instead.
func GivenTo(n ids.Node) Place { return PlaceGivenTo(n) }

// Take is the former name of [ClaimIfFree].
//
// Deprecated: Use [ClaimIfFree] instead.
func Take(ctx context.Context, s Store, e Epoch, c Claim) (StoredState, error) {
	return ClaimIfFree(ctx, s, e, c)
}
