package witnessd

// Bad is the former name of [State.NeedsAttention].
//
// Deprecated: Use [State.NeedsAttention] instead.
func (s State) Bad() bool { return s.NeedsAttention() }

// Fine is the former name of [List.IsHealthy].
//
// Deprecated: Use [List.IsHealthy] instead.
func (l List) Fine() bool { return l.IsHealthy() }

// Order is the former name of [AdminRequest].
//
// Deprecated: Use [AdminRequest] instead.
type Order = AdminRequest

// Reply is the former name of [AdminResponse].
//
// Deprecated: Use [AdminResponse] instead.
type Reply = AdminResponse
