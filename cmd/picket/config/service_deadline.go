package config

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// The values of a group's key "deadline_covers".
const (
	coversAddresses = "addresses"
	coversServices  = "services"
)

// readDeadlineCovers records the position of "deadline_covers: services", which applyServiceDeadline applies later.
func (r *clusterReader) readDeadlineCovers(subject string, g ids.Group, f field) {
	const words = coversAddresses + " or " + coversServices
	switch s, ok := r.readText(f, "deadline_covers of "+subject, words); {
	case s == coversServices:
		r.astNodes["deadline_covers/"+string(g)] = f.key
	case ok && s != coversAddresses:
		r.fail(f.val, "use "+words, "deadline_covers of %s has the invalid value '%s'", subject, clip(s))
	}
}

func (r *clusterReader) coversServices(g ids.Group) bool {
	return r.astNodes["deadline_covers/"+string(g)] != nil
}

// warnOfDeadlineWithoutProof does not reject the key, because removing 'proof' is how a group is switched to fencing.
func (r *clusterReader) warnOfDeadlineWithoutProof(g ids.Group) {
	if r.coversServices(g) {
		r.warn(r.astNodes["deadline_covers/"+string(g)], "remove the line",
			"deadline_covers has no effect in group %s, which has no 'proof' key and fails over only after fencing", g)
	}
}

// applyServiceDeadline gives the services of a group with a "proof" key their deadline if the group asks for it. It returns the part
// of a warning that says what the deadline covers.
func (r *clusterReader) applyServiceDeadline(g *state.GroupConfig) string {
	switch {
	case !slices.ContainsFunc(g.Resources, state.ResourceConfig.IsService):
		return ""
	case !r.coversServices(g.Name):
		return "; without 'deadline_covers: services', the services of a failed node can still use the network"
	}
	for i := range g.Resources {
		if res := &g.Resources[i]; res.IsService() {
			res.NetworkLife = r.cfg.Timing.AddressLifetime()
		}
	}
	return "; the deadline cuts the services of a failed node off from the network, but not from Unix sockets"
}
