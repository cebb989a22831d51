package pacemaker

import (
	"cmp"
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
	for _, h := range strings.FieldsFunc(p.get(hostLists...), split) {
		if h, _, _ = strings.Cut(h, ":"); !slices.Contains(out, h) {
			out = append(out, h)
		}
	}
	return out
}

// hostLists are the parameters that can list the targets of a fence device, in order of precedence.
var hostLists = []string{"pcmk_host_list", "hostlist", "hostname", "nodename"}

// addFences gives each node its fence devices.
func (im *importer) addFences() {
	slices.SortStableFunc(im.devices, func(a, b *resource) int { return strings.Compare(a.id, b.id) })
	for _, d := range im.devices {
		im.addDevice(d)
	}
	const watchdogTimeout = "fencing-watchdog-timeout"
	if s := im.cib.properties.take(watchdogTimeout); strings.Trim(s, "0s") != "" {
		im.watchdogs()
		im.approximate(im.cib.properties.effective(watchdogTimeout),
			"every node gets 'watchdog: {}' as a fence device, and picket derives the time to wait from its own timing settings")
	}
	for _, n := range im.nodes {
		im.levels(n)
	}
	im.judgeLevels()
}

// judgeLevels reports the devices of fencing levels that the cluster configuration lacks.
func (im *importer) judgeLevels() {
	for _, l := range im.cib.levels {
		for _, id := range l.devices {
			has := func(n *node) bool {
				return l.appliesTo(n) && slices.ContainsFunc(n.fence, func(f fence) bool { return f.id == id })
			}
			if l.target != "" && !slices.ContainsFunc(im.nodes, has) {
				im.todo(l.line, "check that the remaining devices are sufficient to fence the node",
					"fencing level %s of %s uses %s, which is not in that level in the cluster configuration",
					show(l.index), show(l.target), show(id))
			}
		}
	}
}

func (l level) appliesTo(n *node) bool { return l.target == "*" || strings.EqualFold(l.target, n.host) }

// watchdogs gives every node a watchdog.
func (im *importer) watchdogs() {
	for _, n := range im.nodes {
		n.watchdog = true
	}
}

func (im *importer) addDevice(d *resource) {
	kind := d.agent
	if strings.EqualFold(im.meta(d).get("target-role"), "stopped") {
		im.unsafe(d.line, "remove it from the cluster configuration if it must not be used",
			"the fence device %s was disabled (target-role=Stopped), but picket uses every configured device", show(d.id))
	}
	if why := convert.SelfService[kind]; why != "" {
		im.unsafe(d.line, "configure a BMC ('ipmitool: ...'), a watchdog, or both for the node",
			"%s: the STONITH type %s %s", show(d.id), show(kind), why)
		d.e.discard()
		return
	}
	switch kind {
	case "meatware", "fence_ack_manual":
		im.mapped(d.line, "",
			"%s (manual confirmation) needs no fence device in picket: run 'picket fence confirm NODE' when no device "+
				"can confirm that a node is down",
			show(d.id))
		d.e.discard()
		return
	case "external/sbd", "fence_sbd", "fence_watchdog":
		im.watchdogs()
		im.mapped(d.line, "run 'systemctl disable sbd' so that sbd releases the watchdog",
			"%s (SBD) becomes the fence device 'watchdog: {}' on every node: picket does not write messages to a "+
				"shared disk, and instead waits until the watchdog must have reset the node", show(d.id))
		return
	}
	if no := known.Never[kind]; no[0] != "" {
		im.todo(d.line, no[1], "%s was not imported: %s %s", show(d.id), kind, no[0])
		d.e.discard()
		return
	}
	hosts := im.targetsOf(d)
	d.params.take(hostLists...)
	ports := known.HostMap(d.params.take("pcmk_host_map"))
	var of []string
	for _, h := range hosts {
		n := im.member(h)
		if n == nil {
			im.todo(d.line, "correct the node name",
				"%s is a fence device of %s, which is not a cluster member", show(d.id), show(h))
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
	if len(of) == 0 {
		d.e.discard() // it was reported as left out
		return
	}
	im.mapped(d.line,
		"after you apply the configuration, test it on each node with 'picket fence drill NODE'; "+
			"if picket cannot verify which machine the device powers off, add 'identity: trusted'",
		"%s becomes a fence device of %s", show(d.id), convert.JoinAnd(of))
	im.dropFenceOptions(d)
}

// targetsOf are the nodes that a fence device switches. Without a list of hosts Pacemaker asks the agent, so they are
// guessed.
func (im *importer) targetsOf(d *resource) []string {
	if hosts := targets(d.params); len(hosts) > 0 {
		return hosts
	}
	if b := im.banned(d); len(b) == 1 {
		im.todo(d.line, "check that this is correct",
			"%s does not list its target; it never runs on %s, so the importer assumes that it fences that node",
			show(d.id), show(b[0].host))
		return []string{b[0].host}
	}
	if d.params.get("plug", "port") != "" || known.ByIPMI[d.agent] || !strings.HasPrefix(d.agent, "fence_") {
		im.lost(d.line, "add it to its node manually (docs/reference/fence-devices.md)",
			"%s was not imported, because it does not list the node that it fences", show(d.id))
		return nil
	}
	var all []string
	for _, n := range im.nodes {
		all = append(all, n.host)
	}
	return all
}

// dropFenceOptions reports Pacemaker's own parameters of a fence device, and its operations.
func (im *importer) dropFenceOptions(d *resource) {
	for _, p := range d.params {
		if strings.HasPrefix(p.name, "pcmk_delay") {
			im.drop(pairs{p}, noFenceRace)
		} else if strings.HasPrefix(p.name, "pcmk_") {
			im.drop(pairs{p}, "this option is specific to Pacemaker's fencing daemon")
		}
	}
	for _, o := range d.ops {
		im.drop(o.pairs, "every picket node checks every fence device periodically, on its own schedule")
	}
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
	im.lost(d.line, convert.StonithRemedy(kind),
		"%s was not imported for %s, because its type %s is a cluster-glue plugin, which picket does not run",
		show(d.id), n.name, show(kind))
	return nil
}

func (im *importer) bmc(d *resource, n *node) []convert.Pair {
	b := convert.BMC{
		Host: d.params.take("ip", "ipaddr"),
		User: d.params.take("username", "login", "userid"),
		Old:  d.params.take("cipher") == "3",
	}
	if strings.HasPrefix(strings.ToLower(d.params.takeIf(oneOf("admin", "administrator", "operator"), "privlvl", "priv")), "admin") {
		b.Privilege = "ADMINISTRATOR"
	}
	b.Port, _ = strconv.Atoi(d.params.takeIf(isInteger, "ipport", "port"))
	if c := d.params.get("cipher"); c != "" && c != "3" && c != "17" {
		im.todo(d.line, "enable cipher suite 17 in the BMC, or enable suite 3 and add '-C 3' to the ipmitool options",
			"%s used cipher suite %s, which picket does not support", show(d.id), show(c))
	}
	d.params.take("password", "passwd") // reported below
	d.params.takeIf(yes, "lanplus")
	if !b.Valid() {
		im.lost(d.line, "add 'ipmitool: -I lanplus -H ... -U ... -f "+convert.PasswordFile(n.name)+"' to the node",
			"%s was not imported, because the BMC address or user name for %s is missing or contains unsupported characters",
			show(d.id), n.name)
		return nil
	}
	im.todo(d.line,
		"write it to "+convert.PasswordFile(n.name)+" (mode 0600) on every node, because any node may have to fence",
		"%s, the BMC of %s, must support IPMI 2.0 (lanplus), and picket reads its password from a file",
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
			continue
		case name == "plug":
			if port = cmp.Or(port, p.value); port != p.value || known.Finds[d.agent] == known.ByUUID {
				continue
			}
		case known.Refused[name] != "", known.Dropped[name] != "":
			why := known.Dropped[name]
			if why == "" {
				why, _, _ = strings.Cut(known.Refused[name], ": ")
			}
			im.drop(pairs{p}, why)
		case known.Secret(name) || secretValue(p.value):
			file := secretFile(d.id, name)
			params.Below = append(params.Below, convert.Pair{Key: name + "_file", Value: file})
			im.todo(p.line, "write it to "+file+" (mode 0600) on every node, because any node may have to fence",
				"%s of %s is a secret, so picket reads it from a file", show(p.name), show(d.id))
		default:
			params.Below = append(params.Below, convert.Pair{Key: name, Value: p.value})
		}
		pairs{p}.markUsed()
	}
	if len(params.Below) > 0 {
		keys = append(keys, params)
	}
	finds := known.Finds[d.agent]
	switch hosts := targets(d.params); {
	case finds == known.ByUUID, port == "" && finds != known.ByPort:
		if port != "" {
			im.approximate(d.params.effective("pcmk_host_map"), "picket identifies each virtual machine by its UUID instead of this name")
		}
		port = "" // picket finds the machine by its UUID, which proves it
	case port == "" && len(hosts) != 1: // Pacemaker gives the agent the name of the node
		port = n.host
	}
	if port != "" {
		keys = append(keys, convert.Pair{Key: "port", Value: port})
	}
	timeout := d.params.effective("pcmk_off_timeout", "pcmk_reboot_timeout")
	if t, ok := duration(timeout.get("pcmk_off_timeout", "pcmk_reboot_timeout")); ok && t > 40*time.Second {
		t, _ = im.takeDuration(timeout, timeout[0].name, 0, 5*time.Minute)
		keys = append(keys, convert.Pair{Key: "timeout", Value: convert.FormatDuration(t), YAML: true})
	}
	return keys
}

// levels puts the devices of a node in the order of the fencing topology. Pacemaker did not use those that are not in
// it.
func (im *importer) levels(n *node) {
	var out []fence
	named := false
	for _, l := range im.cib.levels {
		if !l.appliesTo(n) {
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
			im.dropped(n.line, "", "%s was not imported for %s, because it is not in any fencing level and Pacemaker "+
				"did not use it", show(e.id), n.name)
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
