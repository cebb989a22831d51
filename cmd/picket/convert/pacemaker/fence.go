package pacemaker

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/fencing/agent/known"
)

// fence is a fence device of one node.
type fence struct {
	id    string // of the device
	keys  []convert.Pair
	level string
}

// banned are the nodes on which a fence device must not run. Most often that is the node that it switches.
func (im *importer) banned(d *resource) []*node {
	for _, r := range im.relations {
		for _, n := range im.nodes {
			if r.kind == at && r.a == d && len(im.nodes) == 2 && r.place.scores[n] >= infinity {
				// It runs on one node, to switch the other.
				return slices.DeleteFunc(slices.Clone(im.nodes), func(o *node) bool { return o == n })
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(im.nodes), func(n *node) bool { return slices.Contains(d.nodes, n) })
}

// targets are the nodes that the parameters of a fence device name.
func targets(p pairs) (out []string) {
	split := func(r rune) bool { return strings.ContainsRune(" ,;\t", r) }
	out = slices.Sorted(maps.Keys(known.HostMap(p.get("pcmk_host_map"))))
	for _, n := range []string{"pcmk_host_list", "hostlist", "hostname", "nodename"} {
		if v := p.get(n); v != "" {
			for _, h := range strings.FieldsFunc(v, split) {
				if h, _, _ = strings.Cut(h, ":"); !slices.Contains(out, h) {
					out = append(out, h)
				}
			}
			return out
		}
	}
	return out
}

// addFences gives each node its fence devices.
func (im *importer) addFences() {
	slices.SortStableFunc(im.devices, func(a, b *resource) int { return strings.Compare(a.id, b.id) })
	for _, d := range im.devices {
		im.addDevice(d)
	}
	if s := im.cib.properties.get("fencing-watchdog-timeout"); s != "" && strings.Trim(s, "0s") != "" {
		im.watchdogs()
	}
	for _, n := range im.nodes {
		im.levels(n)
	}
}

// watchdogs gives every node a watchdog.
func (im *importer) watchdogs() {
	for _, n := range im.nodes {
		n.watchdog = true
	}
}

func (im *importer) addDevice(d *resource) {
	kind := d.agent
	if strings.EqualFold(d.inherited("target-role"), "stopped") {
		im.unsafe(d.line, "take it out of the cluster file if it must not be used",
			"the fence device %s was switched off (target-role=Stopped), and picket uses all that it has", show(d.id))
	}
	if why := convert.SelfService[kind]; why != "" {
		im.unsafe(d.line, "give the node a BMC with 'ipmitool: ...', a watchdog, or both",
			"%s: the stonith type %s %s", show(d.id), show(kind), why)
		return
	}
	switch kind {
	case "meatware", "fence_ack_manual":
		im.mapped(d.line, "",
			"%s (a person confirms) needs no device: picket fence confirm NODE, when nothing else can prove it",
			show(d.id))
		return
	case "external/sbd", "fence_sbd", "fence_watchdog":
		im.watchdogs()
		im.mapped(d.line, "end sbd, or it holds the watchdog: systemctl disable sbd",
			"%s (SBD) becomes 'watchdog: {}' of every node: "+
				"picket writes no messages to a shared disk, and waits until the watchdog must have fired", show(d.id))
		return
	}
	if no := known.Never[kind]; no[0] != "" {
		im.todo(d.line, no[1], "%s: %s %s, and is not taken over", show(d.id), kind, no[0])
		return
	}
	hosts := im.targetsOf(d)
	im.notePcmk(d)
	ports := known.HostMap(d.params.get("pcmk_host_map"))
	var of []string
	for _, h := range hosts {
		n := im.member(h)
		if n == nil {
			im.todo(d.line, "mend the name", "%s is a fence device of %s, which is no member", show(d.id), show(h))
			continue
		}
		keys := im.fence(d, n, ports[h])
		if keys == nil {
			continue
		}
		of = append(of, n.name)
		same := func(f fence) bool { return fmt.Sprint(f.keys) == fmt.Sprint(keys) }
		if !slices.ContainsFunc(n.fence, same) {
			n.fence = append(n.fence, fence{id: d.id, keys: keys})
		}
	}
	if len(of) > 0 {
		im.mapped(d.line,
			"after the apply, cut each node's power by it once (picket fence drill NODE); "+
				"where picket says that its 'off' is no proof, add 'identity: trusted'",
			"%s becomes a fence device of %s", show(d.id), convert.List(of))
	}
}

// targetsOf are the nodes that a fence device switches. Without a list of hosts Pacemaker asks the agent, so they are
// guessed.
func (im *importer) targetsOf(d *resource) []string {
	if hosts := targets(d.params); len(hosts) > 0 {
		return hosts
	}
	if b := im.banned(d); len(b) == 1 {
		im.todo(d.line, "see that it is so",
			"%s does not say whom it switches: it never runs on %s, so it is taken for the device of that node",
			show(d.id), show(b[0].host))
		return []string{b[0].host}
	}
	if d.params.get("plug", "port") != "" || known.ByIPMI[d.agent] || !strings.HasPrefix(d.agent, "fence_") {
		im.lost(d.line, "add it to its node by hand (docs/reference/fence-devices.md)",
			"%s does not say whom it switches: it is left out", show(d.id))
		return nil
	}
	var all []string
	for _, n := range im.nodes {
		all = append(all, n.host)
	}
	return all
}

// notePcmk notes what becomes of Pacemaker's own parameters of a fence device.
func (im *importer) notePcmk(d *resource) {
	for _, p := range d.params {
		switch {
		case !strings.HasPrefix(p.name, "pcmk_"), p.name == "pcmk_host_map", p.name == "pcmk_host_list":
		case strings.HasPrefix(p.name, "pcmk_delay"):
			im.note(p.line, p.name, d.id, "nodes do not race to fence each other: the cluster decides who fences whom")
		default:
			im.note(p.line, show(p.name), d.id, "it says how Pacemaker goes about it")
		}
	}
	for _, o := range d.ops {
		im.note(o.line, "operations", d.id, "every node checks every fence device again and again")
	}
}

// ofBMC are the parameters of a BMC that become something.
var ofBMC = []string{
	"ip", "ipaddr", "username", "login", "userid", "password", "passwd", "privlvl", "priv", "ipport", "port", "cipher",
	"hostname", "lanplus",
}

// fence makes the entry of a device under a node, nil if that cannot be. port is the name of the node in the host map.
func (im *importer) fence(d *resource, n *node, port string) []convert.Pair {
	kind := d.agent
	switch {
	case known.ByIPMI[kind], slices.Contains([]string{"external/ipmi", "ipmilan", "external/ipmi-operator"}, kind):
		return im.bmc(d, n)
	case strings.HasPrefix(kind, "fence_"):
		return im.fenceAgent(d, n, port)
	}
	im.lost(d.line, convert.Replacement(kind),
		"%s of %s is of type %s: picket does not run the plugins of cluster-glue", show(d.id), n.name, show(kind))
	return nil
}

func (im *importer) bmc(d *resource, n *node) []convert.Pair {
	b := convert.BMC{
		Host: d.params.get("ip", "ipaddr"),
		User: d.params.get("username", "login", "userid"),
		Old:  d.params.get("cipher") == "3",
	}
	if strings.HasPrefix(strings.ToLower(d.params.get("privlvl", "priv")), "admin") {
		b.Privilege = "ADMINISTRATOR"
	}
	b.Port, _ = strconv.Atoi(d.params.get("ipport", "port"))
	if c := d.params.get("cipher"); c != "" && c != "3" && c != "17" {
		im.todo(d.line, "allow the suite 17 in the BMC, or the suite 3 with '-C 3' among the options",
			"%s used the cipher suite %s, which is not taken over", show(d.id), show(c))
	}
	for _, p := range d.params {
		if !slices.Contains(ofBMC, p.name) && !strings.HasPrefix(p.name, "pcmk_") {
			im.note(p.line, "the parameter "+show(p.name), d.id, "picket speaks IPMI itself")
		}
	}
	if !b.Valid() {
		im.lost(d.line, "write 'ipmitool: -I lanplus -H ... -U ... -f "+convert.PasswordFile(n.name)+"' to it",
			"%s: address or login of the BMC of %s are missing, or hold characters that are not taken over",
			show(d.id), n.name)
		return nil
	}
	im.todo(d.line,
		"write it to "+convert.PasswordFile(n.name)+" (mode 0600) on every node: each may have to fence",
		"the password of %s, the BMC of %s, is read from a file; it must speak IPMI 2.0 (lanplus)",
		show(d.id), n.name)
	return b.Fence(n.name)
}

func (im *importer) fenceAgent(d *resource, n *node, port string) []convert.Pair {
	keys := []convert.Pair{{Key: "agent", Value: d.agent}}
	params := convert.Pair{Key: "params"}
	for _, p := range d.params {
		name := p.name
		if new := known.Renamed[name]; new != "" {
			name = new
		}
		has := slices.ContainsFunc(params.Below,
			func(q convert.Pair) bool { return strings.TrimSuffix(q.Key, "_file") == name })
		switch {
		case has, p.value == "", strings.HasPrefix(p.name, "pcmk_"), !plainName(p.name):
		case name == "plug":
			if port == "" {
				port = p.value
			}
		case known.Refused[name] != "", known.Dropped[name] != "":
			why := known.Dropped[name]
			if why == "" {
				why, _, _ = strings.Cut(known.Refused[name], ": ")
			}
			im.note(p.line, "the parameter "+p.name, d.id, why)
		case known.Secret(name) || secretValue(p.value):
			file := secretFile(d.id, name)
			params.Below = append(params.Below, convert.Pair{Key: name + "_file", Value: file})
			im.todo(p.line, "write it to "+file+" (mode 0600) on every node: each may have to fence",
				"%s of %s is a secret: it is read from a file", show(p.name), show(d.id))
		default:
			params.Below = append(params.Below, convert.Pair{Key: name, Value: p.value})
		}
	}
	if len(params.Below) > 0 {
		keys = append(keys, params)
	}
	finds := known.Finds[d.agent]
	switch hosts := targets(d.params); {
	case finds == known.ByUUID, port == "" && finds != known.ByPort:
		port = "" // picket finds the machine by its UUID, which proves it
	case port == "" && len(hosts) != 1: // Pacemaker gives the agent the name of the node
		port = n.host
	}
	if port != "" {
		keys = append(keys, convert.Pair{Key: "port", Value: port})
	}
	if t, ok := duration(d.params.get("pcmk_off_timeout", "pcmk_reboot_timeout")); ok && t > 40*time.Second {
		keys = append(keys, convert.Pair{Key: "timeout", Value: convert.Time(min(t, 5*time.Minute)), YAML: true})
	}
	return keys
}

// levels puts the devices of a node in the order of the fencing topology. Pacemaker did not use those that are not in
// it.
func (im *importer) levels(n *node) {
	var out []fence
	named := false
	for _, l := range im.cib.levels {
		if l.target != "*" && !strings.EqualFold(l.target, n.host) {
			continue
		}
		named = true
		for _, id := range l.devices {
			for _, e := range n.fence {
				if e.id == id {
					e.level = l.index
					out = append(out, e)
				}
			}
		}
	}
	if !named {
		return
	}
	for _, e := range n.fence {
		if !slices.ContainsFunc(out, func(o fence) bool { return o.id == e.id }) {
			im.dropped(n.line, "", "%s of %s: no fencing level names it, so it was not used", show(e.id), n.name)
		}
	}
	slices.SortStableFunc(out, func(a, b fence) int { return score(a.level) - score(b.level) })
	last, level := "", 0
	for i := range out {
		if out[i].level != last {
			last = out[i].level
			level++
		}
		out[i].level = fmt.Sprint(min(level, 8))
	}
	n.fence = out
}
