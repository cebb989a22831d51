package heartbeat

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// judge notes what was unsafe in the cluster as a whole, and what becomes of its times.
func (im *importer) judge() {
	im.judgeFencing()
	im.judgeLinks()
	im.judgeTimes()
	im.judgeFailback()
	im.judgeDRBD()
	if im.cf.passwordLine > 0 && im.files.OpenCF {
		im.Unsafe("ha.cf", im.cf.passwordLine, "give the BMC's user another password",
			"it holds the passwords of BMCs, and others than its owner can read it")
	}
	for _, n := range im.cf.nodes {
		for i, f := range n.fence {
			if i > 0 {
				im.Todo("ha.cf", f.line, "keep one of them",
					"%s has more than one BMC: the second is a second level, and shares the password file of the first",
					n.name)
			}
			im.Mapped("ha.cf", f.line,
				"write its password to "+convert.PasswordFile(n.name)+
					" (mode 0600) on every node: each may have to fence; the BMC must speak IPMI 2.0 (lanplus)",
				"this BMC becomes the fence device of %s", n.name)
		}
	}
	im.Unsafe("haresources", 0, "",
		"it had to be the same on every node, by hand: where it was not, both or none served; picket's cluster file is replicated")
	if len(im.groups) > 0 {
		im.Unsafe("haresources", 0, "",
			"nothing watched the resources: a service that died on a living node stayed dead; "+
				"picket monitors every 5 s and restarts or moves")
	}
	if slices.ContainsFunc(im.groups, func(g *group) bool { s, _ := g.times(); return s != "" }) {
		im.Todo("haresources", 0,
			"lower 'start_timeout' and 'stop_timeout' of the groups to what theirs take at worst",
			"Heartbeat waited for a start and a stop as long as they took; picket ends them after the times of the file")
	}
}

func (im *importer) judgeFencing() {
	disk := false
	for _, g := range im.groups {
		disk = disk || slices.ContainsFunc(g.resources, func(r resource) bool {
			return r.Conf.Filesystem != nil || r.Conf.Copies != "" || r.onDRBD() != "" || r.isScript("LVM")
		})
	}
	risk := "both nodes could have the address, and answer in turn"
	if disk {
		risk = "both nodes could mount the same disk, which destroys it"
	}
	none := 0
	for _, n := range im.cf.nodes {
		if len(n.fence) == 0 {
			none++
		}
	}
	switch {
	case im.cf.stonith == 0:
		im.Unsafe("ha.cf", 0, "",
			"no STONITH: a node that was silent for deadtime counted as dead, whether it was or not; %s", risk)
	case none > 0 && none < len(im.cf.nodes):
		im.Unsafe("ha.cf", 0, "",
			"STONITH for some of the nodes only: of the others silence counted as death; %s", risk)
	}
	im.Unfenced("ha.cf", none, len(im.cf.nodes))
	if im.cf.watchdog == "" {
		im.Unsafe("ha.cf", 0, "add 'fence: [{watchdog: {}}]' to nodes that have one in hardware",
			"no watchdog: after 'kill -9' of heartbeat its resources ran on, while the other node started them, too")
	} else {
		dead := im.cf.dead()
		fires := (dead + 10*time.Millisecond + time.Second - 1).Truncate(time.Second)
		im.Unsafe("ha.cf", im.cf.watchdogLine, "",
			"the watchdog was longer than deadtime: Heartbeat set it to deadtime rounded up (%v), "+
				"so the other node took over after %v, before it fired; picket waits for the whole bound", fires, dead)
	}
	if len(im.cf.nodes) == 2 && !im.cf.quorumServer {
		im.Unsafe("ha.cf", 0, "",
			"two nodes and no quorum: when all links were cut, each believed itself the only one left")
	}
	im.judgeWitness()
}

// judgeWitness asks for a third voter. It has to share a network with both nodes: where Heartbeat used no NIC of the
// services, that is most often a cable between the two.
func (im *importer) judgeWitness() {
	if len(im.cf.nodes) > 2 {
		return
	}
	im.Witness("ha.cf", "")
	media, service := im.heartbeatNICs(), im.serviceNICs()
	if len(im.cf.media) == 0 || slices.ContainsFunc(media, func(m string) bool { return slices.Contains(service, m) }) {
		return
	}
	over := "a serial line"
	if len(media) > 0 {
		over = convert.List(media)
	}
	net := "the clients' network"
	if len(service) > 0 {
		net = "the network of " + service[0]
	}
	im.Todo("ha.cf", 0, "give both nodes a --link on "+net+", too, and the witness its own there",
		"heartbeats went over %s only, often a cable from one node to the other: a witness has to share a network with both",
		over)
}

// dead is deadtime, or Heartbeat's default.
func (c haCF) dead() time.Duration {
	if c.deadtime == 0 {
		return 30 * time.Second
	}
	return c.deadtime
}

func (im *importer) judgeLinks() {
	nics, serial := im.heartbeatNICs(), 0
	for _, m := range im.cf.media {
		if m.kind == "serial" {
			serial++
		}
	}
	switch {
	case len(nics)+serial == 0:
		im.Unsafe("ha.cf", 0, "give --link IF=ADDRESS to picket init and join",
			"no medium (bcast, ucast, mcast, serial): Heartbeat does not start with it")
	case len(nics)+serial == 1:
		im.Unsafe("ha.cf", im.cf.media[0].line, "give each node two NICs that fail apart",
			"one link: its cable, card or switch was enough to split the cluster")
	}
}

func (im *importer) judgeTimes() {
	t, own := im.profile()
	dead := im.cf.dead()
	why := "picket proves a node dead before it takes over, so it need not wait so long"
	if dead <= t.Dead {
		why = "'timing: fast' has 500ms, for machines and networks without pauses"
	}
	im.Mapped("ha.cf", 0, "", "deadtime %v becomes dead %v of 'timing: %s': %s", dead, t.Dead, t.Profile, why)
	if own {
		im.Mapped("ha.cf", 0, "",
			"initdead %v becomes 'heartbeat: {initial_dead: %s}'", im.cf.initdead, convert.Time(t.InitialDead))
	} else if im.cf.initdead > 0 {
		im.Dropped("ha.cf", 0, "",
			"initdead %v: the profile waits %v for nodes that were never heard", im.cf.initdead, t.InitialDead)
	}
	keep := im.cf.keepalive
	if keep == 0 {
		keep = time.Second
	}
	if dead <= 2*keep {
		im.Unsafe("ha.cf", 0, "",
			"deadtime %v is not more than twice keepalive %v: one lost packet is a dead node, and Heartbeat does not start",
			dead, keep)
	}
	if w := im.cf.warntime; w >= dead {
		im.Unsafe("ha.cf", 0, "",
			"warntime %v is not less than deadtime %v: nothing warned before a node was called dead", w, dead)
	}
	if i := im.cf.initdead; i > 0 && i < dead {
		im.Unsafe("ha.cf", 0, "",
			"initdead %v is less than deadtime %v: a node that boots slowly was taken over at once", i, dead)
	}
}

func (im *importer) judgeFailback() {
	switch im.cf.failback {
	case "", "legacy":
		im.Unsafe("ha.cf", im.cf.failbackLine, "",
			"auto_failback legacy (also the default): "+
				"a node that comes up starts its resources without asking whether the other still has them")
		im.Mapped("ha.cf", im.cf.failbackLine, "", "auto_failback legacy becomes 'failback: true', in step")
		if im.cf.ipfailLine > 0 {
			im.Unsafe("ha.cf", im.cf.ipfailLine, "", "ipfail refuses to work with auto_failback legacy")
		}
	case "on":
		im.Mapped("ha.cf", im.cf.failbackLine, "", "auto_failback on becomes 'failback: true' of every group")
	case "off":
		im.Mapped("ha.cf", im.cf.failbackLine, "", "auto_failback off is picket's default: a group stays where it is")
	}
}
