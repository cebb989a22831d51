package names

import (
	"net/netip"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
)

// Missing is the former name of [ExplainLookupError].
//
// Deprecated: Use [ExplainLookupError] instead.
func Missing(err error) string { return ExplainLookupError(err) }

// Unlisted is the former name of [NotInHostsFile].
//
// Deprecated: Use [NotInHostsFile] instead.
func Unlisted(hosts []string) []string { return NotInHostsFile(hosts) }

// Servers is the former name of [NameServers].
//
// Deprecated: Use [NameServers] instead.
func Servers() []netip.Addr { return NameServers() }

// Device is the former name of [Cache.WrapMaker].
//
// Deprecated: Use [Cache.WrapMaker] instead.
func (b *Cache) Device(newDevice Maker, infoOf func(state.FenceDevice) device.Info) Maker {
	return b.WrapMaker(newDevice, infoOf)
}

// AlwaysLookUp is the former name of [MustBypassCache].
//
// Deprecated: Use [MustBypassCache] instead.
func AlwaysLookUp(d state.FenceDevice, info device.Info) bool { return MustBypassCache(d, info) }
