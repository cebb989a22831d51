package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// own returns what the cluster file says of this node, if a file is known.
func (j *judge) own() (own FenceFacts, known bool) {
	if j.f.Daemon == nil || len(j.f.Fence) == 0 {
		return own, false
	}
	if at := slices.IndexFunc(j.f.Fence, func(x FenceFacts) bool { return x.Node == j.f.Daemon.Node }); at >= 0 {
		own = j.f.Fence[at]
	}
	return own, true
}

// noDevices reports whether a cluster file is known, and names no fence device.
func (j *judge) noDevices() bool {
	return len(j.f.Fence) > 0 && !slices.ContainsFunc(j.f.Fence, func(x FenceFacts) bool { return len(x.Devices) > 0 })
}

func (j *judge) fence() {
	if j.f.NoFence != "" {
		j.skip(j.f.NoFence)
		return
	}
	n := 0
	for _, x := range j.f.Fence {
		if len(x.Devices) == 0 && !x.Watchdog && len(x.Held) > 0 {
			j.say(x.Node, Bad, x.Node+" has no fence device and no watchdog, so these groups cannot fail over automatically if it fails: "+strings.Join(x.Held, ", "),
				"add a fence device or a watchdog to the cluster configuration, or set 'proof: expiry' on groups that have a virtual IP and no data; see docs/how-to/fencing.md")
		}
		for _, d := range x.Devices {
			n++
			switch d.State {
			case "ok":
			case "":
				j.say(x.Node+"/"+d.ID, Skipped, "the state of fence device "+d.ID+" of "+x.Node+" is unknown, because the cluster has no leader", "")
			default:
				j.say(x.Node+"/"+d.ID, Bad, fmt.Sprintf("fence device %s of %s is %s: %s", d.ID, x.Node, d.State, d.Text),
					"fix the error, then check the device again (this does not power anything off): picket fence test "+x.Node)
			}
			if d.InlineEnv {
				j.say(x.Node+"/"+d.ID, Warn,
					"the password for fence device "+d.ID+" of "+x.Node+" comes from the daemon's environment, which must be the same on every node",
					"store the password in a file and use -f FILE")
			}
		}
	}
	if len(j.f.Fence) == 0 {
		j.skip("no cluster configuration has been applied yet; run: picket apply FILE")
	}
	switch {
	case n > 0:
		j.fine(fmt.Sprintf("every node that needs fencing can be fenced, and all %d fence devices passed their checks", n))
	case slices.ContainsFunc(j.f.Fence, func(x FenceFacts) bool { return len(x.Held) > 0 }):
		j.fine("there are no fence devices; fencing relies on watchdogs only")
	default:
		j.fine("no fence device is needed, because no group requires fencing before failover")
	}
}

func (j *judge) passwords() {
	if j.f.Daemon == nil {
		j.skip("BMC password files: " + needsDaemon)
		return
	}
	if j.noDevices() {
		j.ok("no passwords are needed, because there are no fence devices")
		return
	}
	say := func(where string, list []control.LocalPassword) {
		for _, p := range list {
			j.say(where, Bad, fmt.Sprintf("%s would be unable to fence %s with %s: %s", where, p.Node, p.Device, p.Problem),
				"copy the same password file to every node, with mode 0600; see docs/how-to/fencing.md")
		}
	}
	say(j.f.Daemon.Node, j.f.Daemon.Passwords)
	for _, p := range j.f.Daemon.Peers {
		say(p.Name, p.Passwords)
	}
	j.skipSilentPeers("BMC password files were")
	j.fine("every node can read every BMC password that it may need")
}

func (j *judge) reservations() {
	if j.f.Daemon == nil {
		j.skip("node identities for disk reservations: " + needsDaemon)
		return
	}
	for _, text := range j.f.Daemon.Twins {
		what, mend, _ := strings.Cut(text, ": give ")
		j.say("", Bad, what, "give "+mend)
	}
	j.fine("no reserved disk is known to confuse two nodes with each other")
}

func (j *judge) bmcNetwork() {
	if j.f.NoFence != "" {
		j.skip(j.f.NoFence)
		return
	}
	for _, x := range j.f.Fence {
		for _, d := range x.Devices {
			if iface, in := linkTo(j.f.Links, d.Host); in && len(j.f.Links) < 2 {
				j.say(x.Node+"/"+d.ID, Warn, fmt.Sprintf("the BMC of %s (%s) is in the subnet of this node's only link, %s, so one switch failure can interrupt both heartbeats and fencing",
					x.Node, d.Host, iface),
					"move the BMCs to a separate management network")
			}
		}
	}
	j.fine("no BMC shares a network with this node's only heartbeat link")
}
