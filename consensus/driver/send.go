package driver

import (
	"context"
	"encoding/json"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// urgentQueueLen bounds the urgent events on their way: a few for each node.
const urgentQueueLen = 256

// sendQueueKey is one of the two ways to a peer. What a lease or a power command waits for has its own: behind the reports of
// hundreds of groups it would come too late.
type sendQueueKey struct {
	to     ids.Node
	urgent bool
}

// send queues a message. Each way to a peer has one sender and a bounded queue, so that a dead peer delays
// nobody else; when the queue is full the message is lost, as the network may lose it too.
func (d *Driver) send(a core.Send) {
	if a.To == d.opts.Core.Self {
		q, ev := d.queueFor(a.Msg), core.Received{From: d.opts.Core.Self, Msg: a.Msg}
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

// queueFor is where a message waits for the loop.
func (d *Driver) queueFor(m core.Message) chan func() {
	if m.Urgent() {
		return d.urgent
	}
	return d.queue
}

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

// relay lets another server deliver what could not be sent: an owner that the leader can only be
// reached from by way of a third node still renews and releases (rule 20).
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
