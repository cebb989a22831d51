package driver

import "github.com/picket-ha/picket/consensus/core"

// beatQueueLen is the number of received heartbeats that can wait for the loop.
const beatQueueLen = 1024

// PostHeartbeat queues a received heartbeat. It never blocks, and drops the heartbeat if the queue is full.
func (d *Driver) PostHeartbeat(b core.Beat) {
	b.QueuedAt = d.opts.Clock()
	select {
	case d.beats <- b:
	default:
		d.dropped.Add(1)
	}
	select {
	case d.beatsArrived <- struct{}{}:
	default:
	}
}

// deliverHeartbeats passes all queued heartbeats to the core in one step.
func (d *Driver) deliverHeartbeats() {
	beats := make([]core.Beat, len(d.beats))
	for i := range beats {
		beats[i] = <-d.beats
	}
	if len(beats) > 0 {
		d.step(core.BatchOf(beats))
	}
}
