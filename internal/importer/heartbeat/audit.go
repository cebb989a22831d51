package heartbeat

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// audit reports what was unsafe in the cluster as a whole, and how its timing and failback settings are
// translated.
func (im *importer) audit() {
	im.auditFencing()
	im.auditLinks()
	im.auditTiming()
	im.auditFailback()
	im.auditDRBD()
	if im.cf.passwordLine > 0 && im.files.OpenCF {
		im.NoteUnsafe("ha.cf", im.cf.passwordLine, "change the password of the BMC user",
			"the file contains BMC passwords and is readable by users other than its owner")
	}
	for _, n := range im.cf.nodes {
		for i, f := range n.bmcs {
			if i > 0 {
				im.NoteTodo("ha.cf", f.line, "keep only one of them",
					"%s has more than one BMC: the second becomes a second fencing level and uses the same password "+
						"file as the first",
					n.name)
			}
			im.NoteMapped("ha.cf", f.line,
				"write its password to "+convert.BMCPasswordPath(n.name)+" (mode 0600) on every node, because any "+
					"node may have to fence; the BMC must support IPMI 2.0 (lanplus)",
				"this BMC becomes the fence device of %s", n.name)
		}
	}
	im.NoteUnsafe("haresources", 0, "",
		"this file had to be kept identical on all nodes manually, or a service could run on both nodes or on neither; "+
			"picket replicates its configuration")
	if len(im.groups) > 0 {
		im.NoteUnsafe("haresources", 0, "",
			"Heartbeat did not monitor resources, so a service that crashed on a healthy node stayed down; picket "+
				"checks every 5 s and restarts or moves the group")
	}
	if slices.ContainsFunc(im.groups, func(g *group) bool { s, _ := g.timeouts(); return s != "" }) {
		im.NoteTodo("haresources", 0,
			"reduce 'start_timeout' and 'stop_timeout' of each group to its worst-case start and stop times",
			"Heartbeat waited indefinitely for a start or a stop, but picket aborts it after the configured timeout")
	}
}

func (im *importer) auditFencing() {
	disk := false
	for _, g := range im.groups {
		disk = disk || slices.ContainsFunc(g.resources, func(r resource) bool {
			return r.Conf.Filesystem != nil || r.Conf.Copies != "" || r.drbdDevice() != "" || r.isScript("LVM")
		})
	}
	risk := "both nodes could hold the virtual IP at the same time"
	if disk {
		risk = "both nodes could mount the same disk and corrupt it"
	}
	unfenced := 0
	for _, n := range im.cf.nodes {
		if len(n.bmcs) == 0 {
			unfenced++
		}
	}
	switch {
	case im.cf.stonithCount == 0:
		im.NoteUnsafe("ha.cf", 0, "",
			"there was no STONITH device, so a node that was unreachable for deadtime was assumed to be down; %s", risk)
	case unfenced > 0 && unfenced < len(im.cf.nodes):
		im.NoteUnsafe("ha.cf", 0, "",
			"only some nodes had a STONITH device, and the others were assumed to be down when they were unreachable; %s", risk)
	}
	if im.isUnfencedPair() {
		for _, g := range im.groups {
			im.NoteUnfencedDRBD("haresources", g.line, g.name, g.convertedResources())
		}
	}
	if im.needsFencing() {
		im.NoteUnfencedNodes("ha.cf", unfenced, len(im.cf.nodes))
	}
	if im.cf.watchdog == "" {
		im.NoteUnsafe("ha.cf", 0, "add 'fence: [{watchdog: {}}]' to each node that has a hardware watchdog",
			"there was no watchdog, so if the heartbeat daemon was killed, its resources kept running while the other "+
				"node also started them")
	} else {
		dead := im.cf.effectiveDeadtime()
		fires := (dead + 10*time.Millisecond + time.Second - 1).Truncate(time.Second)
		im.NoteUnsafe("ha.cf", im.cf.watchdogLine, "",
			"the watchdog timeout was longer than deadtime: Heartbeat set it to deadtime rounded up (%v), so the other "+
				"node took over after %v, before the watchdog fired; picket waits for the full timeout", fires, dead)
	}
	if len(im.cf.nodes) == 2 && !im.cf.quorumServer {
		im.NoteUnsafe("ha.cf", 0, "",
			"the cluster had two nodes and no quorum, so if all links failed, each node assumed that it was the only "+
				"survivor (split brain)")
	}
	im.reportMissingWitness()
}

// reportMissingWitness reports that a cluster of at most two nodes needs a witness. The witness must share a network
// with both nodes. If Heartbeat used none of the interfaces of the virtual IPs, its links are usually a direct
// cable between the nodes, so another link is needed.
func (im *importer) reportMissingWitness() {
	if len(im.cf.nodes) > 2 {
		return
	}
	im.NoteMissingWitness("ha.cf", "")
	media, service := im.heartbeatNICs(), im.virtualIPNICs()
	if len(im.cf.media) == 0 || slices.ContainsFunc(media, func(m string) bool { return slices.Contains(service, m) }) {
		return
	}
	over := "a serial link"
	if len(media) > 0 {
		over = display.And(media)
	}
	net := "the client network"
	if len(service) > 0 {
		net = "the network of " + service[0]
	}
	im.NoteTodo("ha.cf", 0, "add a --link on "+net+" to both nodes and to the witness",
		"Heartbeat used only %s, which is often a direct cable between the nodes, but a witness must share a network "+
			"with both nodes",
		over)
}

// effectiveDeadtime returns deadtime, or Heartbeat's default if it is not set.
func (c haConfig) effectiveDeadtime() time.Duration {
	if c.deadtime == 0 {
		return 30 * time.Second
	}
	return c.deadtime
}

func (im *importer) auditLinks() {
	nics, serial := im.heartbeatNICs(), 0
	for _, m := range im.cf.media {
		if m.kind == "serial" {
			serial++
		}
	}
	switch {
	case len(nics)+serial == 0:
		im.NoteUnsafe("ha.cf", 0, "pass '--link IF=ADDRESS' to 'picket init' and 'picket join'",
			"no communication link (bcast, ucast, mcast or serial) is configured, so Heartbeat does not start with this file")
	case len(nics)+serial == 1:
		im.NoteUnsafe("ha.cf", im.cf.media[0].line, "give each node two links that fail independently",
			"there was only one heartbeat link, so a single failed cable, network card or switch could split the cluster")
	}
}

func (im *importer) auditTiming() {
	t, customInitialDead := im.timingProfile()
	dead := im.cf.effectiveDeadtime()
	why := "picket confirms that a node is down before a failover, so it does not need to wait as long"
	if dead <= t.Dead {
		why = "'timing: fast' uses 500ms and suits machines and networks that never pause"
	}
	im.NoteMapped("ha.cf", 0, "", "deadtime %v becomes the failure detection time %v of 'timing: %s': %s", dead, t.Dead, t.Profile, why)
	if customInitialDead {
		im.NoteMapped("ha.cf", 0, "",
			"initdead %v becomes 'heartbeat: {initial_dead: %s}'", im.cf.initdead, display.Duration(t.InitialDead))
	} else if im.cf.initdead > 0 {
		im.NoteDropped("ha.cf", 0, "",
			"initdead %v: the timing profile waits %v for nodes that have not been seen since startup",
			im.cf.initdead, t.InitialDead)
	}
	keep := im.cf.keepalive
	if keep == 0 {
		keep = time.Second
	}
	if dead <= 2*keep {
		im.NoteUnsafe("ha.cf", 0, "",
			"deadtime %v is not more than twice keepalive %v, so one lost packet would mark a node as dead, and "+
				"Heartbeat refuses to start",
			dead, keep)
	}
	if w := im.cf.warntime; w >= dead {
		im.NoteUnsafe("ha.cf", 0, "",
			"warntime %v is not less than deadtime %v, so there was no warning before a node was declared dead", w, dead)
	}
	if i := im.cf.initdead; i > 0 && i < dead {
		im.NoteUnsafe("ha.cf", 0, "",
			"initdead %v is less than deadtime %v, so a node that booted slowly lost its resources immediately", i, dead)
	}
}

func (im *importer) auditFailback() {
	switch im.cf.failback {
	case "", "legacy":
		im.NoteUnsafe("ha.cf", im.cf.failbackLine, "",
			"with auto_failback legacy, which is also the default, a node starts its resources at boot without "+
				"checking whether the other node still runs them")
		im.NoteMapped("ha.cf", im.cf.failbackLine, "", "auto_failback legacy becomes 'failback: true', and picket stops a "+
			"group on one node before it starts it on the other")
		if im.cf.ipfailLine > 0 {
			im.NoteUnsafe("ha.cf", im.cf.ipfailLine, "", "ipfail does not work with auto_failback legacy")
		}
	case "on":
		im.NoteMapped("ha.cf", im.cf.failbackLine, "", "auto_failback on becomes 'failback: true' for every group")
	case "off":
		im.NoteMapped("ha.cf", im.cf.failbackLine, "", "auto_failback off matches picket's default: a group "+
			"stays on its current node")
	}
}
