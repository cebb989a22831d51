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
			j.say(x.Node, Bad, x.Node+" has no fence device and no watchdog: when it dies, nobody takes over "+strings.Join(x.Held, ", "),
				"give it one in the cluster file, or give 'proof: expiry' to a group that has an address and no data: docs/how-to/fencing.md")
		}
		for _, d := range x.Devices {
			n++
			switch d.State {
			case "ok":
			case "":
				j.say(x.Node+"/"+d.ID, Skipped, "nobody knows now whether "+d.ID+" of "+x.Node+" works: there is no leader", "")
			default:
				j.say(x.Node+"/"+d.ID, Bad, fmt.Sprintf("%s of %s is %s: %s", d.ID, x.Node, d.State, d.Text),
					"mend what it says; then check it, which switches nothing: picket fence test "+x.Node)
			}
			if d.InlineEnv {
				j.say(x.Node+"/"+d.ID, Warn,
					"the password of "+d.ID+" of "+x.Node+" comes from the daemon's environment, which every node must have alike",
					"use -f FILE")
			}
		}
	}
	if len(j.f.Fence) == 0 {
		j.skip("no cluster file is in force yet: picket apply FILE")
	}
	switch {
	case n > 0:
		j.fine(fmt.Sprintf("every node that must be proven dead can be, and all %d fence devices were checked and are good", n))
	case slices.ContainsFunc(j.f.Fence, func(x FenceFacts) bool { return len(x.Held) > 0 }):
		j.fine("there is no fence device: watchdogs alone prove a death")
	default:
		j.fine("no fence device is needed: no group waits for the proof of a death")
	}
}

func (j *judge) passwords() {
	if j.f.Daemon == nil {
		j.skip("the BMC password files of every node: " + needsDaemon)
		return
	}
	if j.noDevices() {
		j.ok("without fence devices no password is needed")
		return
	}
	silent := []string{}
	say := func(where string, list []control.LocalPassword) {
		for _, p := range list {
			j.say(where, Bad, fmt.Sprintf("%s could not fence %s with %s: %s", where, p.Node, p.Device, p.Problem),
				"put the same password file on every node, mode 0600: docs/how-to/fencing.md")
		}
	}
	say(j.f.Daemon.Node, j.f.Daemon.Passwords)
	for _, p := range j.f.Daemon.Peers {
		say(p.Name, p.Passwords)
		if !p.Answered {
			silent = append(silent, p.Name)
		}
	}
	if len(silent) > 0 {
		j.skip("not known of " + strings.Join(silent, ", ") + ": no answer")
	}
	j.fine("every node can read every BMC password that it may need")
}

func (j *judge) reservations() {
	if j.f.Daemon == nil {
		j.skip("whether reserved disks can tell the nodes apart: " + needsDaemon)
		return
	}
	for _, text := range j.f.Daemon.Twins {
		what, mend, _ := strings.Cut(text, ": give ")
		j.say("", Bad, what, "give "+mend)
	}
	j.fine("no reserved disk is known to take two nodes for one")
}

func (j *judge) bmcNetwork() {
	if j.f.NoFence != "" {
		j.skip(j.f.NoFence)
		return
	}
	for _, x := range j.f.Fence {
		for _, d := range x.Devices {
			if iface, in := linkTo(j.f.Links, d.Host); in && len(j.f.Links) < 2 {
				j.say(x.Node+"/"+d.ID, Warn, fmt.Sprintf("the BMC of %s, %s, is in the subnet of this node's only link, %s: one switch takes away heartbeats and the means of fencing together",
					x.Node, d.Host, iface),
					"put the BMCs into a management network of their own")
			}
		}
	}
	j.fine("no BMC shares the only network of the heartbeats")
}
