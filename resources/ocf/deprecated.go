package ocf

import (
	"github.com/picket-ha/picket/consensus/state"
)

// Doubts is the former name of [Metadata.Mismatches].
//
// Deprecated: Use [Metadata.Mismatches] instead.
func (m Metadata) Doubts(params []state.Param) string { return m.Mismatches(params) }

// Places is the former name of [Directories].
//
// Deprecated: Use [Directories] instead.
type Places = Directories
