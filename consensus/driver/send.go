package driver

import (
	"context"
	"encoding/json"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// urgentQueueLen is the capacity of the queue of urgent events, of which there are only a few per node.
const urgentQueueLen = 256

// sendQueueKey identifies one of the two send queues to a peer. Messages on which a lease or a power command
// depends have their own queue, because they would arrive too late behind the reports of hundreds of groups.
type sendQueueKey struct {
	to     ids.Node
	urgent bool
}

// enqueueMessage queues a message. Each send queue is bounded and has its own goroutine, so that a dead peer does not
// delay messages to other peers. If the queue is full, the message is dropped, just as the network might drop
// it.
func (d *Driver) enqueueMessage(a core.Send) {
	if a.To == d.opts.Core.Self {
		q, ev := d.inboundQueueFor(a.Msg), core.Received{From: d.opts.Core.Self, Msg: a.Msg}
		select {
		case q <- func() { d.step(ev) }:
		default:
			d.spawn(func() { d.post(ev) })
		}
		return
	}
	b, err := json.Marshal(a.Msg)
	if err != nil {
		d.opts.Logger.Error("failed to encode a message", "code", reason.InternalError, "err", err)
		return
	}
	w := sendQueueKey{a.To, a.Msg.Urgent()}
	d.mu.Lock()
	q := d.sendQueues[w]
	if q == nil {
		q = make(chan []byte, sendQueueLen)
		d.sendQueues[w] = q
		d.spawn(func() { d.sendLoop(a.To, q) })
	}
	d.mu.Unlock()
	select {
	case q <- b:
	default:
	}
}

// inboundQueueFor returns the event queue in which a received message waits for the loop.
func (d *Driver) inboundQueueFor(m core.Message) chan func() {
	if m.Urgent() {
		return d.urgent
	}
	return d.queue
}

// sendLoop sends the messages of one queue until the driver stops, and relays those that it cannot send
// directly.
func (d *Driver) sendLoop(to ids.Node, q chan []byte) {
	for {
		select {
		case <-d.ctx.Done():
			return
		case b := <-q:
			ctx, cancel := context.WithTimeout(d.ctx, sendTimeout)
			err := d.network.Send(ctx, to, b)
			cancel()
			if err != nil && d.ctx.Err() == nil {
				d.relay(to, b)
			}
		}
	}
}

// relay asks the other servers in turn to deliver a message that could not be sent directly. An owner that can
// reach the leader only through a third node can thus still renew its lease and release groups (rule 20).
func (d *Driver) relay(to ids.Node, b []byte) {
	for _, s := range d.log.Servers() {
		if s.Name == to || s.Name == d.opts.Core.Self {
			continue
		}
		ctx, cancel := context.WithTimeout(d.ctx, sendTimeout)
		err := d.network.Relay(ctx, s.Name, to, b)
		cancel()
		if err == nil || d.ctx.Err() != nil {
			return
		}
	}
}
