package devices

import (
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
)

// About is the former name of [InfoOf].
//
// Deprecated: Use [InfoOf] instead.
func About(d state.FenceDevice) device.Info { return InfoOf(d) }
