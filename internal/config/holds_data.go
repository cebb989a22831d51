package config

import "github.com/picket-ha/picket/consensus/state"

// HoldsData reports whether a resource is known to keep data.
func HoldsData(r state.ResourceConfig) bool { return r.Copies == state.Promoted || storesData(&r) }
