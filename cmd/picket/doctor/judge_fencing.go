package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing/device"
)

// localFenceFacts returns this node's entry in the cluster configuration, which is the zero value if the node
// is not listed. known is false if the configuration is unavailable.
func (j *checker) localFenceFacts() (own FenceFacts, known bool) {
	if j.facts.Daemon == nil || len(j.facts.Fence) == 0 {
		return own, false
	}
	if at := slices.IndexFunc(j.facts.Fence, func(x FenceFacts) bool { return x.Node == j.facts.Daemon.Node }); at >= 0 {
		own = j.facts.Fence[at]
	}
	return own, true
}

// hasNoFenceDevices reports whether the cluster configuration is known and contains no fence devices.
func (j *checker) hasNoFenceDevices() bool {
	return len(j.facts.Fence) > 0 && !slices.ContainsFunc(j.facts.Fence, func(x FenceFacts) bool { return len(x.Devices) > 0 })
}

func (j *checker) checkFenceDevices() {
	if j.facts.NoFence != "" {
		j.reportSkipped(j.facts.NoFence)
		return
	}
	if j.lacksClusterState() {
		j.reportSkipped("fence devices were not checked, because this node has not received the cluster configuration yet")
		return
	}
	n := 0
	for _, x := range j.facts.Fence {
		if len(x.Devices) == 0 && !x.Watchdog && len(x.Held) > 0 {
			j.report(x.Node, Bad, x.Node+" has no fence device and no watchdog, so these groups cannot fail over automatically if it fails: "+strings.Join(x.Held, ", "),
				"add a fence device or a watchdog to the cluster configuration, or set 'proof: expiry' on groups that have a virtual IP and no data, or 'proof: replication' on PostgreSQL and DRBD groups; see docs/how-to/fencing.md")
		}
		for _, d := range x.Devices {
			n++
			switch d.State {
			case "ok":
			case "":
				j.report(x.Node+"/"+d.ID, Skipped, "the state of fence device "+d.ID+" of "+x.Node+" is unknown, because the cluster has no leader", "")
			default:
				j.report(x.Node+"/"+d.ID, Bad, fmt.Sprintf("fence device %s of %s is %s: %s", d.ID, x.Node, d.State, d.Text),
					"fix the error, then check the device again (this does not power anything off): picket fence test "+x.Node)
			}
			if d.InlineEnv {
				j.report(x.Node+"/"+d.ID, Warn,
					"the password for fence device "+d.ID+" of "+x.Node+" comes from the daemon's environment, which must be the same on every node",
					"store the password in a file and use -f FILE")
			}
		}
	}
	if j.facts.Daemon != nil {
		for _, text := range j.facts.Daemon.FenceCautions {
			j.report(j.facts.Daemon.Node, Warn, text, device.CautionRemedy)
		}
	}
	if len(j.facts.Fence) == 0 {
		j.reportSkipped("no cluster configuration has been applied yet; run: picket apply FILE")
	}
	switch {
	case n > 0:
		j.reportOKIfNoFindings(fmt.Sprintf("every node that needs fencing can be fenced, and all %d fence devices passed their checks", n))
	case slices.ContainsFunc(j.facts.Fence, func(x FenceFacts) bool { return len(x.Held) > 0 }):
		j.reportOKIfNoFindings("there are no fence devices; fencing relies on watchdogs only")
	default:
		j.reportOKIfNoFindings("no fence device is needed, because no group requires fencing before failover")
	}
}

func (j *checker) checkPasswords() {
	if j.facts.Daemon == nil {
		j.reportSkipped("BMC password files: " + needsDaemonText)
		return
	}
	if j.hasNoFenceDevices() {
		j.reportOK("no passwords are needed, because there are no fence devices")
		return
	}
	reportProblems := func(node string, list []control.LocalPassword) {
		for _, p := range list {
			j.report(node, Bad, fmt.Sprintf("%s would be unable to fence %s with %s: %s", node, p.Node, p.Device, p.Problem),
				"copy the same password file to every node, with mode 0600; see docs/how-to/fencing.md")
		}
	}
	reportProblems(j.facts.Daemon.Node, j.facts.Daemon.Passwords)
	for _, p := range j.facts.Daemon.Peers {
		reportProblems(p.Name, p.Passwords)
	}
	j.skipUnresponsivePeers("BMC password files were")
	j.reportOKIfNoFindings("every node can read every BMC password that it may need")
}

// checkReservationKeys reports nodes that a reserved disk cannot tell apart.
func (j *checker) checkReservationKeys() {
	if j.facts.Daemon == nil {
		j.reportSkipped("node identities for disk reservations: " + needsDaemonText)
		return
	}
	for _, text := range j.facts.Daemon.Twins {
		problem, remedy := reason.ParseIdentityConflict(text)
		j.report("", Bad, problem, remedy)
	}
	j.reportOKIfNoFindings("no reserved disk is known to confuse two nodes with each other")
}

func (j *checker) checkBMCNetwork() {
	if j.facts.NoFence != "" {
		j.reportSkipped(j.facts.NoFence)
		return
	}
	for _, x := range j.facts.Fence {
		for _, d := range x.Devices {
			_, err := netip.ParseAddr(strings.Trim(d.Host, "[]"))
			if len(j.facts.Links) == 0 || len(j.facts.Links) == 1 && err != nil {
				j.report(x.Node+"/"+d.ID, Skipped, "the network of fence device "+d.ID+" of "+x.Node+" was not compared with this node's link, because an address is unknown", "")
			}
			if iface, in := findLinkForHost(j.facts.Links, d.Host); in && len(j.facts.Links) < 2 {
				j.report(x.Node+"/"+d.ID, Warn, fmt.Sprintf("the BMC of %s (%s) is in the subnet of this node's only link, %s, so one switch failure can interrupt both heartbeats and fencing",
					x.Node, d.Host, iface),
					"move the BMCs to a separate management network")
			}
		}
	}
	j.reportOKIfNoFindings("no BMC shares a network with this node's only heartbeat link")
}

func (j *checker) checkAddressDeadline() {
	if j.facts.NoFence != "" {
		j.reportSkipped(j.facts.NoFence)
		return
	}
	for _, x := range j.facts.Fence {
		switch d := x.AddressDeadline; {
		case d == nil:
		case d.Armed:
			j.report(x.Node, OK, fmt.Sprintf("%s has armed an address deadline, so a failover of its virtual IPs waits %.1fs", x.Node, float64(d.WaitMS)/1000), "")
		default:
			j.report(x.Node, Warn,
				fmt.Sprintf("%s has no address deadline, so a failover waits %.1fs for its virtual IPs to expire: %s", x.Node, float64(d.WaitMS)/1000, d.Why),
				"remove the cause, and run picket reload on "+x.Node+" if the warning remains; the longer wait is safe, "+
					"and 'address_deadline: off' under 'timing' accepts it for all nodes (see docs/concepts/address-deadline.md)")
		}
	}
	j.reportOKIfNoFindings("the cluster configuration does not use an address deadline")
}
