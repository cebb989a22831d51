package resources

import (
	"context"
	"net/netip"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Replica is a resource of which each node of its group has a copy (state.ReplicationMode). As a Resource it is what the owner
// has beyond that: Start promotes, Stop demotes and verifies it, Monitor checks the primary. So a promotion has the
// log entry, the lease and the proof of any start. The calls on one Replica never overlap, but for Answer.
type Replica interface {
	Resource
	// Tend looks at this node's copy, takes it a step towards what the view says, and tells how it is. It is called at
	// the interval of the monitor and whenever the view changes, on every node of the group. It never promotes. On the
	// owner it keeps the set in the log. What takes longer than a start goes on beside it, until Halt or Close. Its
	// context is cancelled for a Stop.
	Tend(ctx context.Context, v View) ReplicaStatus
	// Halt stops this node's copy, which is not promoted.
	Halt(ctx context.Context) error
}

// Answerer is a Replica that is asked by the programs that it runs, with from empty, and by its copies on other nodes.
// It may be asked at any time, during its own Start too. code is the exit code of such a program.
type Answerer interface {
	Answer(ctx context.Context, from ids.Node, args []string) (out string, code int, err error)
}

// ReplicaStatus is how a copy is. All but Progress and Lag goes into the log whenever it changes, so Why has no number that does.
// Of a copy that is ready, Why says what will go wrong unless somebody acts.
type ReplicaStatus struct {
	Is      state.CopyState
	Why     string
	Primary bool
	// Origin and Score are those of state.Copy. The one is asked for until View.Founded, the other while there is no owner.
	Origin string
	Score  int64
	// Position is the end of its data, if that can be compared with other replicas. It is also asked for while there is no owner.
	Position state.Position
	// Progress says for people how far it has come with catching up.
	Progress string
	// Lag is how many bytes other nodes lack, where the primary knows it.
	Lag map[ids.Node]int64
}

// ReplicaProgress is what a node knows of its copy beside the log: it changes too often to be written.
type ReplicaProgress struct {
	Progress string             `json:"progress,omitempty"`
	Lag      map[ids.Node]int64 `json:"lag,omitempty"`
}

// View is what the log says of a resource with copies.
type View struct {
	Self  ids.Node
	Group ids.Group
	// Format is the log format in force. Every node understands the questions that were introduced with it.
	Format int
	// Owner has the group at that Epoch; "" for nobody. It is promoted once its Copy says so, and until it has given
	// the group up. Leaving says that it was told to.
	Owner   ids.Node
	Epoch   ids.Epoch
	Leaving bool
	// Founded says that the log has a set of nodes with every write; before that, no copy may be overwritten or demoted.
	// Version is that of the set, and Accepted the log index at which an operator last gave writes up; 0 for never.
	Founded           bool
	Version, Accepted uint64
	// Passive says that nothing is to be started, stopped or copied here: an operator, or another cluster manager, is at
	// work. An owner still keeps the set, or its writes would wait for ever.
	Passive bool
	// Standby says that this node is to serve no client.
	Standby bool
	// Config is that of the resource, with the group's times for a start and a stop where it has none of its own.
	Config state.ResourceConfig
	// Awaits is a clone that is not ready on this node, and stands before this resource in its group or in one that it
	// runs beside; "" for none.
	Awaits ids.Resource
	// Nodes are those of the group, this one too, most preferred first.
	Nodes []Peer
	// Attributes are all that hold now.
	Attributes []state.Attribute
}

// Peer is a node of the group.
type Peer struct {
	Name ids.Node
	// Addrs are those of its links.
	Addrs []netip.Addr
	// Up says that its daemon is heard, and has neither left nor been condemned.
	Up bool
	// Complete says that it is in the set. Where it is not, Behind says since when.
	Complete bool
	Behind   state.OutOfSyncNode
	// Copy is its newest word on this boot; zero for none.
	Copy state.Copy
}

// Node returns a node of the group; the zero Peer for any other.
func (v View) Node(name ids.Node) Peer {
	for _, p := range v.Nodes {
		if p.Name == name {
			return p
		}
	}
	return Peer{}
}

// Cluster is what a Replica may ask of the log and of its copies on other nodes. What writes returns when the entry is
// committed and View shows it. After an error it may still be committed.
type Cluster interface {
	View() View
	// Exclude takes a node out of the set: only after it may the owner acknowledge a write without that node. It always
	// writes an entry, which ends every Include that is still on its way. lacks is in bytes, 0 if unknown. If ctx ends first,
	// the cluster keeps trying, and does not release the group before the node is out.
	Exclude(ctx context.Context, n ids.Node, why string, lacks int64) error
	// Include puts a node into the set. No write may be acknowledged without it any more, and it has to have all earlier
	// ones: seen is a view from before both were found to be so. It is refused if the set has changed since.
	// From log format 9 on, a primary that has all data on its own disk again can name itself.
	Include(ctx context.Context, n ids.Node, seen View) error
	// SetAttribute sets an attribute of a node, or with "" of the cluster, for good or until that node reboots. A nil
	// value deletes it.
	SetAttribute(ctx context.Context, n ids.Node, name string, forever bool, value *string) error
	// Ask has the copy on another node Answer, over mutual TLS. The View of each shows then what the other has written.
	Ask(ctx context.Context, to ids.Node, args ...string) (string, error)
	// Command is the command line, to which arguments are added, by which a program of root has this copy Answer.
	Command() []string
	// Wake has Tend called soon. Tell makes an event.
	Wake()
	Tell(why reason.Reason)
}
