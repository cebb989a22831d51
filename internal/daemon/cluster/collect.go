package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
)

// A firewall often blocks new connections in one direction only. The leader then replicates its log to an owner that cannot send it
// a lease renewal, and would fence that healthy owner. The leader therefore collects the messages of an owner that has fallen
// silent, over a connection that it opens itself. The core tolerates messages that are lost, late or duplicated.

// callCollect is the RPC method that returns the callee's next message for the caller, or nothing.
const callCollect = "collect"

const (
	// collectWait is how long a collection waits for a message.
	collectWait = 2 * time.Second
	// recollectWait is how long a message waits for the next collection after the previous one has returned.
	recollectWait = 200 * time.Millisecond
	// directRetryInterval is how often a node whose messages are being collected also tries to send one itself.
	directRetryInterval = 10 * time.Second
)

// A mailbox holds what a node knows of its exchange of messages with one peer.
type mailbox struct {
	handover chan []byte // unbuffered, so that no message grows old here

	mu           sync.Mutex
	failedAt     time.Time // when sending to the peer last failed, or zero if it has succeeded since
	collectedAt  time.Time // when the peer last collected a message
	receivedAt   time.Time // when the peer last sent a message itself
	isCollecting bool      // whether this node is collecting the peer's messages
}

func (n *Network) mailboxOf(peer ids.Node) *mailbox {
	m, ok := n.mailboxes.Load(peer)
	if !ok {
		m, _ = n.mailboxes.LoadOrStore(peer, &mailbox{handover: make(chan []byte)})
	}
	return m.(*mailbox)
}

func (m *mailbox) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// send delivers a message with sendDirectly, or lets the peer collect it if that fails. The result is that of sendDirectly, because
// a collection may be waiting on a connection that has broken.
func (m *mailbox) send(msg []byte, sendDirectly func() error) error {
	var failedAt time.Time
	m.locked(func() { failedAt = m.failedAt })
	isCollected := !failedAt.IsZero() && m.offer(msg)
	if isCollected && time.Since(failedAt) < directRetryInterval {
		return nil
	}
	err := sendDirectly()
	m.locked(func() {
		if m.failedAt = (time.Time{}); err != nil {
			m.failedAt = time.Now()
		}
	})
	if err != nil && !isCollected {
		m.offer(msg)
	}
	return err
}

// offer hands a message to a collection that is waiting or about to return, and reports whether there was one.
func (m *mailbox) offer(msg []byte) bool {
	select {
	case m.handover <- msg:
	default:
		var wait time.Duration
		m.locked(func() { wait = time.Until(m.collectedAt.Add(recollectWait)) })
		select {
		case m.handover <- msg:
		case <-time.After(wait):
			return false
		}
	}
	m.locked(func() { m.collectedAt = time.Now() })
	return true
}

// collect waits for the next message that is offered. It returns nil if there is none.
func (m *mailbox) collect(ctx context.Context) []byte {
	select {
	case msg := <-m.handover:
		return msg
	case <-time.After(collectWait):
	case <-ctx.Done():
	}
	return nil
}

// A Collector collects the messages of owners that cannot send them, while this node is the leader.
type Collector struct {
	Network *Network
	// Call makes an RPC.
	Call     func(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error)
	Deliver  func(from ids.Node, msg []byte) error
	Self     ids.Node
	IsLeader func() bool
	State    func() state.State
	// RenewInterval returns the time between two lease renewals.
	RenewInterval func() time.Duration
}

// Run looks for silent owners until ctx ends. It sends nothing while every owner renews its lease.
func (c *Collector) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	return RunLoop(ctx, nil, func(bool) time.Duration {
		if !c.IsLeader() {
			return time.Second
		}
		for _, n := range c.State().Nodes {
			if m := c.Network.mailboxOf(n.Name); c.isSilentOwner(n.Name) && m.beginCollecting() {
				wg.Go(func() {
					defer m.locked(func() { m.isCollecting = false })
					for c.collectOnce(ctx, n.Name) && c.IsLeader() && c.isSilentOwner(n.Name) {
					}
				})
			}
		}
		return time.Second
	})
}

func (m *mailbox) beginCollecting() (began bool) {
	m.locked(func() { began, m.isCollecting = !m.isCollecting, true })
	return began
}

// isSilentOwner reports whether a peer owns a group, and has not sent the renewal that is due.
func (c *Collector) isSilentOwner(peer ids.Node) bool {
	var silence time.Duration
	m := c.Network.mailboxOf(peer)
	m.locked(func() { silence = time.Since(m.receivedAt) })
	if peer == c.Self || silence <= c.RenewInterval()*3/2 {
		return false
	}
	s := c.State()
	return len(s.OwningBoots(peer)) > 0
}

// collectOnce reports whether the peer has responded. A peer that runs an older version responds with an error.
func (c *Collector) collectOnce(ctx context.Context, peer ids.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*collectWait)
	defer cancel()
	msg, err := c.Call(ctx, peer, callCollect, nil)
	if len(msg) > 0 {
		_ = c.Deliver(peer, msg) // The owner repeats what matters.
	}
	return err == nil
}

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
