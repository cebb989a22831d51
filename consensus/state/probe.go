package state

import "time"

// defaultProbeWait is how long the probe of an address takes that names no time (IPResource.ProbeWait).
const defaultProbeWait = 40 * time.Millisecond

// ProbeDuration is how long a start of the resource asks the network whether another machine has what it is about to take; 0 for
// one that does not.
func (r *ResourceConfig) ProbeDuration() time.Duration {
	switch {
	case r.IP == nil || r.IP.DAD != "" && r.IP.DAD != "probe":
		return 0
	case r.IP.ProbeWait == 0:
		return defaultProbeWait
	}
	return r.IP.ProbeWait
}
