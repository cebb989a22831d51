package udp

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
