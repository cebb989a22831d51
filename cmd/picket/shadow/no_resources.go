// Package shadow runs picket beside another cluster manager. It has stand-ins that start, stop and fence nothing,
// watches what the other manager really does on the same machines, and lists what picket would have done differently.
// The certificates say whether a cluster is a shadow cluster (consensus/raftnode/pki); package node chooses the
// stand-ins, at one place.
package shadow

import (
	"context"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// NoResources stand in for those of a node. They start, stop and change nothing, and say at once that it went well.
type NoResources struct {
	// Done closes what examinations of the machine have opened.
	Done func() error
}

// RunResource does nothing.
func (NoResources) RunResource(context.Context, state.ResourceConfig, resources.Request, driver.Claim) (resources.StartInfo, error) {
	return resources.StartInfo{}, nil
}

// Look finds no disk: none is claimed for a mount that does not happen.
func (NoResources) Look(context.Context, []state.ResourceConfig) []state.Disk { return nil }

// Prepare does nothing: it would ask the network for addresses that the other cluster manager serves.
func (NoResources) Prepare(context.Context, state.ResourceConfig, ids.Node) {}

// Extend does nothing.
func (NoResources) Extend(time.Duration, []ids.Group) {}

// Announce does nothing.
func (NoResources) Announce(string) {}

// PlacesTaken returns none.
func (NoResources) PlacesTaken() []reason.Reason { return nil }

// Register answers no calls.
func (NoResources) Register(cluster.CallMux) {}

// Close closes what is open.
func (h NoResources) Close() error { return h.Done() }
