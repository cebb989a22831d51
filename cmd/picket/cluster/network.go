package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
)

// Methods of the node calls.
const (
	callMessage = "message" // a core message for this node
	callRelay   = "relay/"  // + node: a core message to be passed on
	callRelayed = "from/"   // + node: a core message that another node passes on
)

// Network is driver.Network over the mesh.
type Network struct {
	Caller *mesh.Caller
	// Beat sends heartbeats at once.
	Beat func()
	// Kernels knows whose daemon is gone.
	Kernels *KernelProber
}

var _ driver.Network = (*Network)(nil)

// Send hands a message of the core to a node.
func (n *Network) Send(ctx context.Context, to ids.Node, msg []byte) error {
	_, err := n.Caller.CallIdempotent(ctx, to, callMessage, msg)
	return err
}

// Relay has another node pass one on.
func (n *Network) Relay(ctx context.Context, via, to ids.Node, msg []byte) error {
	_, err := n.Caller.CallIdempotent(ctx, via, callRelay+string(to), msg)
	return err
}

// Kick sends heartbeats at once.
func (n *Network) Kick() { n.Beat() }

// Refused reports whether a node's kernel refuses connections.
func (n *Network) Refused(p ids.Node) bool { return n.Kernels.IsRefusing(p) }

// Register answers the messages of other nodes' cores, and passes on what is for others.
func (n *Network) Register(calls CallMux, deliver func(from ids.Node, msg []byte) error) {
	calls.Handle(callMessage, func(_ context.Context, c Call) ([]byte, error) { return nil, deliver(c.From, c.Body) })
	calls.Handle(callRelay, func(ctx context.Context, c Call) ([]byte, error) {
		_, err := n.Caller.CallIdempotent(ctx, ids.Node(c.Arg), callRelayed+string(c.From), c.Body)
		return nil, err
	})
	calls.Handle(
		callRelayed,
		func(_ context.Context, c Call) ([]byte, error) { return nil, deliver(ids.Node(c.Arg), c.Body) },
	)
}

// Log is driver.Log over raftnode.
type Log struct {
	*raftnode.Node
	Replica *StateMachine
	Dead    func() time.Duration // Timing.Dead
	Heirs   *EarlyElection
}

var _ driver.Log = Log{}

// Submit hands an entry to the log.
func (l Log) Submit(ctx context.Context, data []byte) (func() error, error) {
	done, err := l.Replica.Precheck(data)
	if err != nil {
		return nil, err
	}
	p, err := l.Node.Submit(ctx, data)
	if err != nil {
		done()
		return nil, err
	}
	return func() error {
		defer done()
		_, _, err := p.Wait(ctx)
		return err
	}, nil
}

// Unknown reports whether a proposal that failed may still be applied.
func (l Log) Unknown(err error) bool { return errors.Is(err, raftnode.ErrUnknown) }

// Servers lists the log's newest members.
func (l Log) Servers() []core.Server {
	list, _, err := l.Node.Servers()
	if err != nil {
		return nil
	}
	var out []core.Server
	for _, s := range list {
		out = append(out, core.Server{Name: s.Name, Voter: s.Voter})
	}
	return out
}

// Answering lists who has answered this leader so lately that a node which dies is not in it any more when its
// heartbeats are missed.
// Of two nodes the follower names its leader so.
func (l Log) Answering() []ids.Node {
	if leader, _ := l.Leader(); leader != "" && !l.IsLeader() && l.Vote().Epoch != 0 && l.Unheard() < l.Dead()/2 {
		return []ids.Node{leader}
	}
	return l.Heirs.AddPresumedResponsive(l.Node.ResponsivePeers(l.Dead() / 2))
}

// Mute lists who has not answered this leader for as long as a silent node is waited for.
func (l Log) Mute() []ids.Node { return l.Node.UnresponsivePeers(l.Dead()) }

// StepDown hands the leadership to a voter; "" takes the first of core.RankSuccessors among those that were heard
// in the last second and are about as far in the log as any of them, and the next one where that fails.
func (l Log) StepDown(ctx context.Context, to ids.Node) error {
	if to != "" {
		return l.Transfer(ctx, to)
	}
	voter := map[ids.Node]bool{}
	for _, s := range l.Servers() {
		voter[s.Name] = s.Voter
	}
	err := errors.New("no other voter has responded within the last second")
	for i, to := range transferCandidates(l.Replica.State(), slices.DeleteFunc(l.Followers(), func(f raftnode.Follower) bool {
		return !voter[f.Name] || f.LastContact < 0 || f.LastContact >= time.Second
	})) {
		if i > 0 && (!l.IsLeader() || ctx.Err() != nil) {
			break
		}
		if err = l.Transfer(ctx, to); err == nil {
			break
		}
	}
	return err
}

// transferCandidates lists the followers that could lead next, the best first.
func transferCandidates(s state.State, followers []raftnode.Follower) []ids.Node {
	slices.SortStableFunc(followers, func(a, b raftnode.Follower) int { return cmp.Compare(b.LastIndex, a.LastIndex) })
	var list []ids.Node
	for _, f := range followers {
		if f.LastIndex+core.TransferLag >= followers[0].LastIndex {
			list = append(list, f.Name)
		}
	}
	return core.RankSuccessors(s, list)
}
