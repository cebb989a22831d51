package state

import "time"

// defaultProbeWait applies if IPResource.ProbeWait is 0.
const defaultProbeWait = 40 * time.Millisecond

// ProbeDuration returns how long a start of the resource probes the network for another machine that has the
// same address. It returns 0 if the resource does not probe.
func (r *ResourceConfig) ProbeDuration() time.Duration {
	switch {
	case !r.AnnouncedWithARP() || r.IP.DAD != "" && r.IP.DAD != "probe":
		return 0
	case r.IP.ProbeWait == 0:
		return defaultProbeWait
	}
	return r.IP.ProbeWait
}
