package keepalived

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
)

// allNodes is the position used for findings about the cluster as a whole.
var allNodes = position{file: "all nodes"}

// audit reports what was unsafe in the cluster as a whole and what the administrator must still do. It also
// builds the alert and chooses the timing profile.
func (im *importer) audit() {
	for _, l := range im.droppedByReason {
		im.noteDropped(l.at, "", "%s: %s", display.And(l.settings), l.why)
	}
	im.reportVirtualServers()
	im.buildAlert()
	if len(im.services) == 0 {
		return
	}
	im.noteUnsafe(allNodes, "",
		"VRRP has no quorum, so if a cable, switch or firewall blocked advertisements, several nodes held the virtual "+
			"IPs at once (split brain); picket requires quorum")
	for _, n := range im.nodes {
		im.auditUntrackedChecks(n)
		for _, i := range n.instances {
			im.auditAuth(i)
		}
		im.auditDuplicateVRIDs(n)
	}
	if len(im.nodes) == 2 {
		im.NoteMissingWitness(allNodes.file, "")
	}
	if len(im.adapterNames) > 0 {
		im.noteTodo(allNodes, "install -D -m 755 "+adapterSourcePath+" "+adapterPath,
			"notify programs run through an adapter script that must be installed on every node")
	}
	if slices.ContainsFunc(im.groups, func(g *group) bool { return !g.hasData }) {
		im.noteMapped(allNodes,
			"no fence device is needed: with 'proof: expiry', the virtual IPs of an unreachable node expire before "+
				"another node takes them over (docs/concepts/fencing.md)")
	}
	im.chooseTiming()
}

// auditAuth reports how an instance authenticated its advertisements.
func (im *importer) auditAuth(i *instance) {
	switch i.auth {
	case "PASS":
		im.noteUnsafe(i.authAt, "",
			"auth_type PASS sends the password in clear text in every advertisement, so anyone who captures one can "+
				"take over the virtual IPs; picket uses certificates, and the password is not imported")
	case "":
		im.noteUnsafe(i.at, "",
			"there was no authentication, so any host that advertised a higher priority could take over the virtual "+
				"IPs; picket uses certificates")
	default:
		im.noteDropped(i.authAt, "", "authentication with %s: picket's nodes use certificates, so the keys are not imported", printable(i.auth))
	}
}

// auditDuplicateVRIDs reports instances of one node that mistake each other's advertisements for their own.
func (im *importer) auditDuplicateVRIDs(n *node) {
	for k, i := range n.instances {
		for _, o := range n.instances[:k] {
			family := func(x *instance) bool { return len(x.addrs) > 0 && x.addrs[0].prefix.Addr().Is6() }
			if i.vrid != 0 && i.vrid == o.vrid && i.nic == o.nic && len(i.peers) == 0 && family(i) == family(o) {
				im.noteUnsafe(i.at, "",
					"%s and %s both use virtual_router_id %d on the same interface, so each mistakes the other's "+
						"advertisements for its own",
					printable(o.name), printable(i.name), i.vrid)
			}
		}
	}
}

// auditUntrackedChecks reports the checks of n that no instance or sync group on any node tracks.
func (im *importer) auditUntrackedChecks(n *node) {
	for _, c := range n.checks {
		tracks := func(t track) bool { return t.trackedObject == c.trackedObject }
		uses := func(o *node) bool {
			return slices.ContainsFunc(o.instances, func(i *instance) bool { return slices.ContainsFunc(i.tracks, tracks) }) ||
				slices.ContainsFunc(o.syncGroups, func(g *syncGroup) bool { return slices.ContainsFunc(g.tracks, tracks) })
		}
		if !slices.ContainsFunc(im.nodes, uses) {
			c.block.markReported()
			im.noteUnsafe(c.at, "if it was meant to be used, add it to the group (docs/how-to/health-checks.md)",
				"%s was not imported, because no track_%s block refers to it and keepalived never ran it", printable(c.name), c.kind)
		}
	}
}

// chooseTiming chooses the timing profile from the longest advertisement interval. VRRP declares a master down
// after three intervals plus a fraction of a fourth.
func (im *importer) chooseTiming() {
	advert := time.Duration(0)
	for _, n := range im.nodes {
		for _, i := range n.instances {
			advert = max(advert, i.advert)
		}
	}
	im.timing = "default"
	if advert > 5*time.Second {
		im.timing = "cautious"
	}
	t, _ := state.Profile(im.timing)
	im.noteMapped(allNodes,
		"advert_int %v, which detected a failure after about %v, becomes 'timing: %s', with which a virtual IP fails "+
			"over after %.1fs (%.1fs before Linux 6.6); 'timing: fast' is quicker and suits machines and networks that never pause (docs/timing.md)",
		advert, 3*advert+advert/2, im.timing,
		lease.DeadlineWait(t.EffectiveAddressDeadline()).Seconds(), lease.ExpiryWait(t.AddressLifetime()).Seconds())
}
