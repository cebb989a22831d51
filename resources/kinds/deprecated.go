package kinds

import (
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// Of is the former name of [Lookup].
//
// Deprecated: Use [Lookup] instead.
func Of(name string) (kind.Kind, bool) { return Lookup(name) }

// Asks is the former name of [HasAdvisedTimeouts].
//
// Deprecated: Use [HasAdvisedTimeouts] instead.
func Asks(c state.ResourceConfig) bool { return HasAdvisedTimeouts(c) }

// Single is the former name of [IsSingleInstance].
//
// Deprecated: Use [IsSingleInstance] instead.
func Single(c state.ResourceConfig) bool { return IsSingleInstance(c) }

// Same is the former name of [CanReuse].
//
// Deprecated: Use [CanReuse] instead.
func Same(a state.ResourceConfig, b state.ResourceConfig) bool { return CanReuse(a, b) }
