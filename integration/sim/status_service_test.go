package sim

import (
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
)

// checkServices compares each definite answer to "are clients served?" with the ground truth. Unlike checkGroups, it makes
// no allowance for a node that cannot be distinguished from a crashed one, because the answer must then be "unknown".
func (a *statusAnswer) checkServices() {
	if a.Source != control.SourceLeader {
		return
	}
	for _, g := range a.Groups {
		name, service := ids.Group(g.Name), g.Service
		a.seen[string(service.State)]++
		if served := a.observedFor(a.truth.reachable.get(name)); service.State == control.NotServed && served > outageBound && a.Quorum.OK {
			a.violationf("not served", "%s has been served for %v, and status says %+v", name, served, service)
		}
		cut := a.observedFor(a.truth.unplugged.get(name))
		// Only scripted scenarios report the carriers of the interfaces for virtual IPs.
		if service.State == control.Served && cut > outageBound && len(a.author.core.View().Facts.Reach) > 0 {
			a.violationf("carrier", "%s has had no carrier for %v, and status says %+v", name, cut, service)
		}
	}
	for _, h := range a.Headlines {
		if h.Act == control.ActWait && h.DeadlineMS <= 0 {
			a.violationf("deadline", "picket is handling %q without a deadline", h.Text)
		}
	}
}
