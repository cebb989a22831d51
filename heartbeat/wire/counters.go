package wire

import "sync/atomic"

// Cause is the reason why a packet was dropped.
type Cause string

// The causes, in the order in which they are checked. Cause.Text describes each of them.
const (
	Oversized   Cause = "oversized"
	Short       Cause = "short"
	Magic       Cause = "magic"
	BadVersion  Cause = "version"
	Cluster     Cause = "cluster"
	Forged      Cause = "forged"
	Malformed   Cause = "malformed"
	Misdirected Cause = "misdirected"
	Unknown     Cause = "unknown"
	Replayed    Cause = "replayed"
	Unverified  Cause = "unverified"
)

// Causes returns all causes in a fixed order.
func Causes() []Cause {
	return []Cause{Oversized, Short, Magic, BadVersion, Cluster, Forged, Malformed, Misdirected, Unknown, Replayed, Unverified}
}

// Text returns a short description of the cause.
func (c Cause) Text() string {
	switch c {
	case Oversized:
		return "too long to be a heartbeat"
	case Short:
		return "too short to be a heartbeat"
	case Magic:
		return "not a picket heartbeat"
	case BadVersion:
		return "uses another version of the heartbeat format"
	case Cluster:
		return "belongs to another cluster"
	case Forged:
		return "not encrypted with a key of this cluster"
	case Malformed:
		return "encrypted with this cluster's key but malformed"
	case Misdirected:
		return "addressed to another node or link"
	case Unknown:
		return "sent by a node that has no link to this one"
	case Replayed:
		return "replayed, too old, or sent before its sender restarted"
	case Unverified:
		return "authentic, but may have been sent before this process started"
	}
	return "unknown cause"
}

// Counters counts accepted and dropped packets. The zero value is ready to use, and it is safe for concurrent
// use.
type Counters struct {
	accepted atomic.Uint64
	dropped  [11]atomic.Uint64
}

// Count is the number of packets that were dropped for one cause.
type Count struct {
	Cause   Cause
	Packets uint64
}

// CountAccepted counts an accepted packet.
func (c *Counters) CountAccepted() { c.accepted.Add(1) }

// CountDropped counts a dropped packet and returns the new count for its cause. It returns 0 if the cause is not one of
// Causes.
func (c *Counters) CountDropped(cause Cause) uint64 {
	for i, x := range Causes() {
		if x == cause {
			return c.dropped[i].Add(1)
		}
	}
	return 0
}

// Accepted returns the number of accepted packets.
func (c *Counters) Accepted() uint64 { return c.accepted.Load() }

// Dropped returns the count for every cause, including zero counts, in the order of Causes.
func (c *Counters) Dropped() []Count {
	out := make([]Count, 0, len(c.dropped))
	for i, x := range Causes() {
		out = append(out, Count{Cause: x, Packets: c.dropped[i].Load()})
	}
	return out
}

// DroppedFor returns the number of packets that were dropped for the given cause.
func (c *Counters) DroppedFor(cause Cause) uint64 {
	for i, x := range Causes() {
		if x == cause {
			return c.dropped[i].Load()
		}
	}
	return 0
}
