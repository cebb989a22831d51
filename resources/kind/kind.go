// Package kind is what a kind of resource says of itself: how its entry of the cluster file is read, and how the
// resource is made of that. Package kinds lists the kinds.
package kind

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// Kind is a kind of resource.
type Kind struct {
	// Name is the key of the cluster file that says what an entry is.
	Name string
	// Keys are the others that go with it.
	Keys []string
	// Read reads an entry, and refuses there what is wrong.
	Read func(e *clusterfile.Entry, c *state.ResourceConfig)
	// CheckAll compares all resources of the kind in a file that has no other fault; nil if they cannot conflict.
	CheckAll func(f clusterfile.File, all []Member)
	// New makes a resource on a node; nothing is started yet.
	New func(c state.ResourceConfig, on Node) (resources.Resource, error)
	// Running reports whether what New would make runs on this machine, whoever has started it. An error says why that
	// cannot be told. It changes nothing.
	Running func(ctx context.Context, c state.ResourceConfig, on Node) (bool, error)
	// Exclusive reports whether the resource does harm on two machines at once, as an address or a disk does. Nil means
	// no.
	Exclusive func(c state.ResourceConfig) bool
	// Shared reports whether the resource may run on every node, so that a second one is no news. Nil means no.
	Shared func(c state.ResourceConfig) bool
	// Process names the process of what Running has found; empty if that is not known. Nil: there is none.
	Process func(ctx context.Context, c state.ResourceConfig, on Node) string
	// Programs says that Running runs a program.
	Programs bool
	// Deep says that the resource has checks of a depth (resources.DeepMonitor), so that a cluster file may ask for them.
	Deep bool
	// Paced says that the resource is told the time between two checks, and has to be made anew when that changes.
	Paced bool
	// Adjusts says that a copy takes other parameters over while it runs. Otherwise it is stopped for them.
	Adjusts bool
	// Caveat says what a promoted copy may lack although the log counts it as complete; "" or nil for nothing. It follows
	// the words "has every write".
	Caveat func(c state.ResourceConfig) string
	// Asks says that the least time of the resource (resources.TimeoutAdvisor) is what its author asks for. Otherwise it is only
	// usual, and nobody is warned of less.
	Asks bool
}

// Member is a resource of a group, and where it stands in the file.
type Member struct {
	Group ids.Group
	Conf  *state.ResourceConfig
	At    clusterfile.Position
}

// Node is what a resource gets from the node that runs it.
type Node struct {
	Name ids.Node
	Log  *slog.Logger
	// Shadow says that another cluster manager starts and stops the resources, and picket only watches them.
	Shadow bool
	// StateDir is a directory of the node's that outlasts a reboot; "" for none.
	StateDir string
	// Previous is the resource that this one replaces, which had other parameters; nil for none.
	Previous resources.Resource
	// Programs runs programs, and Tools is the directory of those that replace Pacemaker's.
	Programs func() (*process.Supervisor, error)
	Tools    func() (string, error)
	// Cluster is given to the one resource of this node that is its copy (state.ReplicationMode); New returns a resources.Replica
	// then. It is nil where a resource is only made to be examined or described.
	Cluster resources.Cluster
	// Claim asks the cluster for a disk by its names, which are the same on every node. It returns when this node has
	// the disk, and an error says who else has it.
	Claim func(ctx context.Context, names []state.Claim) error
	// KnownNames are the names by which the log knows the disk of the resource; none if nobody has its group.
	KnownNames func() []state.Claim
	// MayRepair reports whether picket may undo now what others did to the started resource. OnRestored is called each
	// time.
	MayRepair  func() bool
	OnRestored func(Restored)
	// GrantedUntil is how long the newest grant of this node's lease allows something that expires to be set or extended, a
	// reading of CLOCK_BOOTTIME; 0 for not at all. A resource with Extend is told of each grant.
	GrantedUntil func() time.Duration
	// FormerMACs returns, while a resource is prepared, the hardware addresses of the machine that still runs it and gives
	// it up before it is started here; none if nobody runs it, or that is not known.
	FormerMACs func(ctx context.Context) []net.HardwareAddr
	// OnBlocked is told, when a stop begins to end processes that keep it from succeeding, which those are.
	OnBlocked func(who string)
}

// Restored is an address that somebody else had removed from an interface, and that was put back.
type Restored struct {
	Interface string // by its own name
	// Times is how often that has happened within Within, this time included. After Most times it is not put back.
	Times, Most int
	Within      time.Duration
}

// Window is Within for people: 10m.
func (b Restored) Window() string { return strings.TrimSuffix(b.Within.String(), "0s") }
