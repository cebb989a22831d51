package wire

// Of is the former name of [Counters.DroppedFor].
//
// Deprecated: Use [Counters.DroppedFor] instead.
func (c *Counters) Of(cause Cause) uint64 { return c.DroppedFor(cause) }

// Drop is the former name of [DropError].
//
// Deprecated: Use [DropError] instead.
type Drop = DropError
