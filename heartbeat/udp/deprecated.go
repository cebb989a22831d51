package udp

import (
	"github.com/picket-ha/picket/heartbeat"
)

// Local is the former name of [LocalSubnet].
//
// Deprecated: Use [LocalSubnet] instead.
type Local = LocalSubnet

// End is the former name of [Destination].
//
// Deprecated: Use [Destination] instead.
type End = Destination

// Ends is the former name of [Service.Destinations].
//
// Deprecated: Use [Service.Destinations] instead.
func (s *Service) Ends() []Destination { return s.Destinations() }

// Refresh is the former name of [Service.NotifyInterfaceChanged].
//
// Deprecated: Use [Service.NotifyInterfaceChanged] instead.
func (s *Service) Refresh(iface string) { s.NotifyInterfaceChanged(iface) }

// Pair is the former name of [PathsBetween].
//
// Deprecated: Use [PathsBetween] instead.
func Pair(locals []LocalSubnet, peers []Peer) []heartbeat.Path { return PathsBetween(locals, peers) }
