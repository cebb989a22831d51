package driver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"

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

// senders returns how many messages of the queue may be in flight at once. Urgent messages carry sequence numbers and can
// overtake each other. If each waited for the reply to its predecessor, the delays of retransmissions would add up.
func (k sendQueueKey) senders() int {
	if k.urgent {
		return 8
	}
	return 1
}

// maxBundle is the largest number of messages that are sent as one.
const maxBundle = 128

// enqueueMessage queues a message, or keeps it for sendBundles.
func (d *Driver) enqueueMessage(a core.Send) {
	if a.Msg.MayBundle() {
		d.bundles[a.To] = append(d.bundles[a.To], a.Msg)
		return
	}
	d.enqueueBundle(a.To, []core.Message{a.Msg})
}

// sendBundles queues the messages that enqueueMessage has kept during a step.
func (d *Driver) sendBundles() {
	for to, all := range d.bundles {
		for list := range slices.Chunk(all, maxBundle) {
			d.enqueueBundle(to, list)
		}
	}
	clear(d.bundles)
}

// encodeMessages encodes one message as a JSON object, and several as an array.
func encodeMessages(list []core.Message) ([]byte, error) {
	if len(list) == 1 {
		return json.Marshal(list[0])
	}
	return json.Marshal(list)
}

// decodeMessages reverses encodeMessages.
func decodeMessages(b []byte) (list []core.Message, err error) {
	if !bytes.HasPrefix(b, []byte("[")) {
		list = make([]core.Message, 1)
		return list, json.Unmarshal(b, &list[0])
	}
	var bundle [maxBundle]*core.Message // Further elements are skipped, which bounds the memory and the step.
	err = json.Unmarshal(b, &bundle)
	for _, m := range bundle {
		if m != nil {
			list = append(list, *m)
		}
	}
	if err == nil && len(list) == 0 {
		err = errors.New("the bundle contains no message")
	}
	return list, err
}

// receivedFrom returns the event that delivers a node's messages.
func receivedFrom(from ids.Node, list []core.Message) core.Event {
	events := make([]core.Received, len(list))
	for i, m := range list {
		events[i] = core.Received{From: from, Msg: m}
	}
	return core.BatchOf(events)
}

// enqueueBundle queues messages as one. Each send queue is bounded and has its own goroutines, so that a dead peer does not
// delay messages to other peers. If the queue is full, the message is dropped, just as the network might drop
// it.
func (d *Driver) enqueueBundle(to ids.Node, list []core.Message) {
	if to == d.opts.Core.Self {
		q, ev := d.inboundQueueFor(list[0]), receivedFrom(to, list)
		select {
		case q <- func() { d.step(ev) }:
		default:
			d.spawn(func() { d.post(ev) })
		}
		return
	}
	b, err := encodeMessages(list)
	if err != nil {
		d.opts.Logger.Error("failed to encode a message", "code", reason.InternalError, "err", err)
		return
	}
	w := sendQueueKey{to, list[0].Urgent()}
	d.mu.Lock()
	q := d.sendQueues[w]
	if q == nil {
		q = make(chan []byte, sendQueueLen)
		d.sendQueues[w] = q
		for range w.senders() {
			d.spawn(func() { d.sendLoop(to, q) })
		}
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
	// Voters come first, because a server without a vote may be far away.
	var voters, others []core.Server
	for _, s := range d.log.Servers() {
		if s.Voter {
			voters = append(voters, s)
		} else {
			others = append(others, s)
		}
	}
	for _, s := range append(voters, others...) {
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
