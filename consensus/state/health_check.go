package state

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// HealthCheck marks a resource as a built-in health check, which observes a service and runs nothing itself. It
// may therefore run on several nodes at once, and no other resource depends on it. ResourceConfig.Monitor and
// ResourceConfig.MonitorTimeout are the interval and the timeout of its probes.
type HealthCheck struct {
	// Rise is the number of consecutive successful probes after which the check passes, and Fall is the number of
	// consecutive failed probes after which it fails.
	Rise int `json:"rise"`
	Fall int `json:"fall"`
	// Precondition is set if the check must pass before the group's other resources start. Otherwise it starts
	// after them.
	Precondition bool `json:"precondition,omitempty"`
	// Services lists the resources that OnFailRestart restarts when the check fails.
	Services []ids.Resource `json:"services,omitempty"`
}

// MaxCheckStreak is the largest valid value of HealthCheck.Rise and HealthCheck.Fall.
const MaxCheckStreak = 1000

// IsCheck reports whether the resource is a built-in health check.
func (r ResourceConfig) IsCheck() bool { return r.Check != nil }

// checkHealthCheck validates r if it is a built-in health check.
func checkHealthCheck(g *GroupConfig, r *ResourceConfig) error {
	c := r.Check
	switch {
	case c == nil:
		return nil
	case r.Other == nil || len(r.Other.Claims) > 0 || r.Copies != "" && r.Copies != Cloned:
		// A check is exempt from fencing and from verified stops, so nothing that holds data may pass for one.
		return fmt.Errorf("group %s: resource %s cannot be a health check", g.Name, r.ID)
	case min(c.Rise, c.Fall) < 1 || max(c.Rise, c.Fall) > MaxCheckStreak:
		return fmt.Errorf("group %s: rise and fall of %s must be 1 to %d", g.Name, r.ID, MaxCheckStreak)
	}
	for _, id := range c.Services {
		if g.Resource(id) == nil {
			return fmt.Errorf("group %s: %s checks %s, which is not in the group", g.Name, r.ID, id)
		}
	}
	return nil
}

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
