package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
)

// The RPC methods that carry messages between the cores of two nodes.
const (
	callMessage = "message" // a message for this node
	callRelay   = "relay/"  // a message to forward to the node in the argument
	callRelayed = "from/"   // a forwarded message from the node in the argument
)

// Network implements driver.Network with the mesh.
type Network struct {
	Caller *mesh.Caller
	// Beat sends heartbeats immediately.
	Beat func()
	// Kernels tracks the nodes whose daemon is down.
	Kernels *KernelProber

	mailboxes sync.Map // from ids.Node to *mailbox
}

var _ driver.Network = (*Network)(nil)

// Send delivers a message of the core to a node.
func (n *Network) Send(ctx context.Context, to ids.Node, msg []byte) error {
	return n.mailboxOf(to).send(msg, func() error {
		_, err := n.Caller.CallIdempotent(ctx, to, callMessage, msg)
		return err
	})
}

// Relay asks the node via to deliver a message of the core to the node to.
func (n *Network) Relay(ctx context.Context, via, to ids.Node, msg []byte) error {
	_, err := n.Caller.CallIdempotent(ctx, via, callRelay+string(to), msg)
	return err
}

// Kick sends heartbeats immediately.
func (n *Network) Kick() { n.Beat() }

// Refused reports whether a node's kernel is refusing connections.
func (n *Network) Refused(p ids.Node) bool { return n.Kernels.IsRefusingConnections(p) }

// RegisterHandlers adds the handlers that pass messages from other nodes' cores to deliver, and that forward messages
// addressed to other nodes.
func (n *Network) RegisterHandlers(calls CallMux, deliver func(from ids.Node, msg []byte) error) {
	calls.Handle(callMessage, func(_ context.Context, c Call) ([]byte, error) {
		m := n.mailboxOf(c.From)
		m.locked(func() { m.receivedAt = time.Now() })
		return nil, deliver(c.From, c.Body)
	})
	calls.Handle(callCollect, func(ctx context.Context, c Call) ([]byte, error) { return n.mailboxOf(c.From).collect(ctx), nil })
	calls.Handle(callRelay, func(ctx context.Context, c Call) ([]byte, error) {
		_, err := n.Caller.CallIdempotent(ctx, ids.Node(c.Arg), callRelayed+string(c.From), c.Body)
		return nil, err
	})
	calls.Handle(
		callRelayed,
		func(_ context.Context, c Call) ([]byte, error) { return nil, deliver(ids.Node(c.Arg), c.Body) },
	)
}
