package shadow

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources"
)

// NoResources replaces a node's resource manager in shadow mode. It starts, stops and changes nothing, and
// reports immediate success.
type NoResources struct {
	// Done releases whatever the inspections of the machine have opened.
	Done func() error
}

// RunResource does nothing and reports success.
func (NoResources) RunResource(context.Context, state.ResourceConfig, resources.Request, driver.Claim) (resources.StartInfo, error) {
	return resources.StartInfo{}, nil
}

// Look returns no disks, so that none is claimed for a mount that never happens.
func (NoResources) Look(context.Context, []state.ResourceConfig) []state.Disk { return nil }

// Prepare does nothing. A real preparation would probe the network for addresses that the other cluster manager
// is serving.
func (NoResources) Prepare(context.Context, state.ResourceConfig, ids.Node) {}

// Extend does nothing, because no addresses are configured.
func (NoResources) Extend(time.Duration, []ids.Group) {}

// Announce does nothing, because no addresses are configured.
func (NoResources) Announce(string) {}

// PlacesTaken returns nil.
func (NoResources) PlacesTaken() []reason.Reason { return nil }

// Register adds no RPC handlers.
func (NoResources) Register(cluster.CallMux) {}

// Close calls h.Done.
func (h NoResources) Close() error { return h.Done() }
