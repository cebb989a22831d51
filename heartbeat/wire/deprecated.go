package wire

// Of is the former name of [Counters.DroppedFor].
//
// Deprecated: Use [Counters.DroppedFor] instead.
func (c *Counters) Of(cause Cause) uint64 { return c.DroppedFor(cause) }

// Drop is the former name of [DropError].
//
// Deprecated: Use [DropError] instead.
type Drop = DropError

// Accept is the former name of [Counters.CountAccepted].
//
// Deprecated: Use [Counters.CountAccepted] instead.
func (c *Counters) Accept() { c.CountAccepted() }

// Drop is the former name of [Counters.CountDropped].
//
// Deprecated: Use [Counters.CountDropped] instead.
func (c *Counters) Drop(cause Cause) uint64 { return c.CountDropped(cause) }
