package ip

import (
	"time"
)

// Changed is the former name of [NotifyNetworkChange].
//
// Deprecated: Use [NotifyNetworkChange] instead.
func Changed() { NotifyNetworkChange() }

// HeldLimit is the former name of [NetlinkStallLimit].
//
// Deprecated: Use [NetlinkStallLimit] instead.
const HeldLimit = NetlinkStallLimit

// Held is the former name of [NetlinkStall].
//
// Deprecated: Use [NetlinkStall] instead.
func Held() time.Duration { return NetlinkStall() }
