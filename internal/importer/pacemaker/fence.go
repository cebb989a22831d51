package pacemaker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/redact"
)

// fenceDevice is a converted fence device of one node.
type fenceDevice struct {
	id    string // ID of the Pacemaker resource
	keys  []convert.Pair
	level string
}

// nodesBannedForFenceDevice returns the nodes on which the fence resource d does not run. Usually that is the node that it
// fences.
func (im *importer) nodesBannedForFenceDevice(d *resource) []*node {
	for _, r := range im.relations {
		for _, n := range im.nodes {
			if r.kind == relLocation && r.a == d && len(im.nodes) == 2 && r.location.scores[n] >= infinity {
				// In a two-node cluster, a device that is pinned to one node fences the other.
				return slices.DeleteFunc(slices.Clone(im.nodes), func(o *node) bool { return o == n })
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(im.nodes), func(n *node) bool { return slices.Contains(d.nodes, n) })
}

// listedTargets returns the hosts that the parameters of a fence resource list as its targets.
func listedTargets(p pairs) (out []string) {
	split := func(r rune) bool { return strings.ContainsRune(" ,;\t", r) }
	out = slices.Sorted(maps.Keys(known.ParseHostMap(p.get("pcmk_host_map"))))
	for _, h := range strings.FieldsFunc(p.get(hostListParams...), split) {
		if h, _, _ = strings.Cut(h, ":"); !slices.Contains(out, h) {
			out = append(out, h)
		}
	}
	return out
}

// hostListParams lists the parameters that can name the targets of a fence device, in order of precedence.
var hostListParams = []string{"pcmk_host_list", "hostlist", "hostname", "nodename"}

// addFenceDevices converts the fence resources and assigns them to their nodes.
func (im *importer) addFenceDevices() {
	slices.SortStableFunc(im.fenceResources, func(a, b *resource) int { return strings.Compare(a.id, b.id) })
	for _, d := range im.fenceResources {
		im.addDevice(d)
	}
	const watchdogTimeout = "fencing-watchdog-timeout"
	if s := im.cib.properties.take(watchdogTimeout); strings.Trim(s, "0s") != "" {
		im.enableWatchdogs()
		im.reportApproximated(im.cib.properties.effective(watchdogTimeout),
			"every node gets 'watchdog: {}' as a fence device, and picket derives the time to wait from its own timing settings")
	}
	for _, n := range im.nodes {
		im.applyFencingLevels(n)
	}
	im.auditFencingLevels()
	im.auditStayOff()
}

// auditFencingLevels reports the devices of fencing levels that the cluster configuration lacks.
func (im *importer) auditFencingLevels() {
	for _, l := range im.cib.levels {
		for _, id := range l.devices {
			has := func(n *node) bool {
				return l.appliesTo(n) && slices.ContainsFunc(n.fenceDevices, func(f fenceDevice) bool { return f.id == id })
			}
			// The rest of a level may be only one of two power supplies, and would confirm that a running node is off.
			note := im.noteTodo
			if slices.ContainsFunc(im.nodes, func(n *node) bool {
				return l.appliesTo(n) && slices.ContainsFunc(n.fenceDevices, func(f fenceDevice) bool { return slices.Contains(l.devices, f.id) })
			}) {
				note = im.noteLost
			}
			if l.target != "" && !slices.ContainsFunc(im.nodes, has) {
				note(l.line, "check that the remaining devices are sufficient to fence the node",
					"fencing level %s of %s uses %s, which is not in that level in the cluster configuration",
					printable(l.index), printable(l.target), printable(id))
			}
		}
	}
}

func (l fencingLevel) appliesTo(n *node) bool {
	return l.target == "*" || strings.EqualFold(l.target, n.host)
}

// enableWatchdogs gives every node a watchdog as a fence device.
func (im *importer) enableWatchdogs() {
	for _, n := range im.nodes {
		n.watchdog = true
	}
}

func (im *importer) addDevice(d *resource) {
	kind := d.agent
	if strings.EqualFold(im.effectiveMeta(d).get("target-role"), "stopped") {
		im.noteUnsafe(d.line, "remove it from the cluster configuration if it must not be used",
			"the fence device %s was disabled (target-role=Stopped), but picket uses every configured device", printable(d.id))
	}
	if why := convert.SelfService[kind]; why != "" {
		im.noteUnsafe(d.line, "configure a BMC ('ipmitool: ...'), a watchdog, or both for the node",
			"%s: the STONITH type %s %s", printable(d.id), printable(kind), why)
		d.e.markReported()
		return
	}
	switch kind {
	case "meatware", "fence_ack_manual":
		im.noteMapped(d.line, "",
			"%s (manual confirmation) needs no fence device in picket: run 'picket fence confirm NODE' when no device "+
				"can confirm that a node is down",
			printable(d.id))
		d.e.markReported()
		return
	case "external/sbd", "fence_sbd", "fence_watchdog":
		im.enableWatchdogs()
		im.noteMapped(d.line, "run 'systemctl disable sbd' so that sbd releases the watchdog",
			"%s (SBD) becomes the fence device 'watchdog: {}' on every node: picket does not write messages to a "+
				"shared disk, and instead waits until the watchdog must have reset the node", printable(d.id))
		return
	}
	if d.reservesDisks() {
		return // See convertDiskFencing.
	}
	if refusal := known.Never[kind]; refusal[0] != "" {
		im.noteTodo(d.line, refusal[1], "%s was not imported: %s %s", printable(d.id), kind, refusal[0])
		d.e.markReported()
		return
	}
	hosts := im.fenceTargets(d)
	d.params.take(hostListParams...)
	ports := known.ParseHostMap(d.params.take("pcmk_host_map"))
	var fenced []string
	for _, h := range hosts {
		n := im.findMember(h)
		if n == nil {
			im.noteTodo(d.line, "correct the node name",
				"%s is a fence device of %s, which is not a cluster member", printable(d.id), printable(h))
			continue
		}
		keys := im.convertFenceDevice(d, n, ports[h])
		if keys == nil {
			continue
		}
		fenced = append(fenced, n.name)
		same := func(f fenceDevice) bool { return fmt.Sprint(f.keys) == fmt.Sprint(keys) }
		if !slices.ContainsFunc(n.fenceDevices, same) {
			n.fenceDevices = append(n.fenceDevices, fenceDevice{id: d.id, keys: keys})
		}
	}
	if len(fenced) == 0 {
		d.e.markReported() // a finding already says that it was not imported
		return
	}
	im.noteMapped(d.line,
		"after you apply the configuration, test it on each node with 'picket fence drill NODE', "+
			"which also proves the identity of a device that reports no UUID",
		"%s becomes a fence device of %s", printable(d.id), display.And(fenced))
	im.reportDroppedFenceOptions(d)
}

// fenceTargets returns the hosts that a fence resource can fence. If the resource lists none, Pacemaker queries
// the agent, so the importer must infer them. It returns nil if it cannot.
func (im *importer) fenceTargets(d *resource) []string {
	if hosts := listedTargets(d.params); len(hosts) > 0 {
		return hosts
	}
	if b := im.nodesBannedForFenceDevice(d); len(b) == 1 {
		im.noteTodo(d.line, "check that this is correct",
			"%s does not list its target; it never runs on %s, so the importer assumes that it fences that node",
			printable(d.id), printable(b[0].host))
		return []string{b[0].host}
	}
	if d.params.get("plug", "port") != "" || known.ByIPMI[d.agent] || !strings.HasPrefix(d.agent, "fence_") {
		im.noteLost(d.line, "add it to its node manually (docs/reference/fence-devices.md)",
			"%s was not imported, because it does not list the node that it fences", printable(d.id))
		return nil
	}
	var all []string
	for _, n := range im.nodes {
		all = append(all, n.host)
	}
	return all
}

// reportDroppedFenceOptions reports Pacemaker's own parameters of a fence device, and its operations.
func (im *importer) reportDroppedFenceOptions(d *resource) {
	for _, p := range d.params {
		if p.name == "pcmk_reboot_action" && oneOf("off", "poweroff")(p.value) {
			continue // See auditStayOff.
		}
		if strings.HasPrefix(p.name, "pcmk_delay") {
			im.reportUnusedAsDropped(pairs{p}, reasonFenceDelay)
		} else if strings.HasPrefix(p.name, "pcmk_") {
			im.reportUnusedAsDropped(pairs{p}, "this option is specific to Pacemaker's fencing daemon")
		}
	}
	for _, o := range d.ops {
		im.reportUnusedAsDropped(o.pairs, "every picket node checks every fence device periodically, on its own schedule")
	}
}

// convertFenceDevice returns the YAML keys that make d a fence device of n, or nil if d cannot be imported.
// port is the node's entry in pcmk_host_map.
func (im *importer) convertFenceDevice(d *resource, n *node, port string) []convert.Pair {
	kind := d.agent
	switch {
	case known.ByIPMI[kind], slices.Contains([]string{"external/ipmi", "ipmilan", "external/ipmi-operator"}, kind):
		return im.convertBMC(d, n)
	case strings.HasPrefix(kind, "fence_"):
		return im.convertFenceAgent(d, n, port)
	}
	im.noteLost(d.line, convert.StonithRemedy(kind),
		"%s was not imported for %s, because its type %s is a cluster-glue plugin, which picket does not run",
		printable(d.id), n.name, printable(kind))
	return nil
}

func (im *importer) convertBMC(d *resource, n *node) []convert.Pair {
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
		im.noteTodo(d.line, "enable cipher suite 17 in the BMC, or enable suite 3 and add '-C 3' to the ipmitool options",
			"%s used cipher suite %s, which picket does not support", printable(d.id), printable(c))
	}
	d.params.take("password", "passwd") // reported below
	d.params.takeIf(isTrue, "lanplus")
	if !b.IsSafeUnquoted() {
		im.noteLost(d.line, "add 'ipmitool: -I lanplus -H ... -U ... -f "+convert.BMCPasswordPath(n.name)+"' to the node",
			"%s was not imported, because the BMC address or user name for %s is missing or contains unsupported characters",
			printable(d.id), n.name)
		return nil
	}
	im.noteTodo(d.line,
		"write it to "+convert.BMCPasswordPath(n.name)+" (mode 0600) on every node, because any node may have to fence",
		"%s, the BMC of %s, must support IPMI 2.0 (lanplus), and picket reads its password from a file",
		printable(d.id), n.name)
	return b.FenceDeviceKeys(n.name)
}

func (im *importer) convertFenceAgent(d *resource, n *node, port string) []convert.Pair {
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
		case has, p.value == "", strings.HasPrefix(p.name, "pcmk_"), !isValidParamName(p.name):
			continue
		case name == "plug":
			if port = cmp.Or(port, p.value); port != p.value || known.Finds[d.agent] == known.ByUUID {
				continue
			}
		case name == "action" && oneOf("off", "poweroff")(p.value):
			continue // See auditStayOff.
		case known.Refused[name] != "", known.Dropped[name] != "":
			why := known.Dropped[name]
			if why == "" {
				why, _, _ = strings.Cut(known.Refused[name], ": ")
			}
			im.reportUnusedAsDropped(pairs{p}, why)
		case known.IsSecret(name) || redact.IsSecret(name, p.value) || containsSecret(p.value):
			file := secretFile(d.id, name)
			params.Below = append(params.Below, convert.Pair{Key: name + "_file", Value: file})
			im.noteTodo(p.line, "write it to "+file+" (mode 0600) on every node, because any node may have to fence",
				"%s of %s is a secret, so picket reads it from a file", printable(p.name), printable(d.id))
		default:
			params.Below = append(params.Below, convert.Pair{Key: name, Value: p.value})
		}
		pairs{p}.markUsed()
	}
	if len(params.Below) > 0 {
		keys = append(keys, params)
	}
	finds := known.Finds[d.agent]
	switch hosts := listedTargets(d.params); {
	case finds == known.ByUUID, port == "" && finds != known.ByPort:
		if port != "" {
			im.reportApproximated(d.params.effective("pcmk_host_map"), "picket identifies each virtual machine by its UUID instead of this name")
		}
		port = "" // picket finds the machine by its UUID, which also confirms its identity
	case port == "" && len(hosts) != 1: // Pacemaker passes the node name to the agent
		port = n.host
	}
	if port != "" {
		keys = append(keys, convert.Pair{Key: "port", Value: port})
	}
	timeout := d.params.effective("pcmk_off_timeout", "pcmk_reboot_timeout")
	if t, ok := parseDuration(timeout.get("pcmk_off_timeout", "pcmk_reboot_timeout")); ok && t > 40*time.Second {
		t, _ = im.takeDuration(timeout, timeout[0].name, 0, 5*time.Minute)
		keys = append(keys, convert.Pair{Key: "timeout", Value: display.Duration(t), YAML: true})
	}
	return keys
}

// applyFencingLevels orders the fence devices of a node by the fencing topology, if the node has one. Devices
// that are in no level are removed, because Pacemaker did not use them.
func (im *importer) applyFencingLevels(n *node) {
	var out []fenceDevice
	named := false
	for _, l := range im.cib.levels {
		if !l.appliesTo(n) {
			continue
		}
		named = true
		for _, id := range l.devices {
			for _, e := range n.fenceDevices {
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
	for _, e := range n.fenceDevices {
		if !slices.ContainsFunc(out, func(o fenceDevice) bool { return o.id == e.id }) {
			im.noteDropped(n.line, "", "%s was not imported for %s, because it is not in any fencing level and Pacemaker "+
				"did not use it", printable(e.id), n.name)
		}
	}
	slices.SortStableFunc(out, func(a, b fenceDevice) int { return parseScore(a.level) - parseScore(b.level) })
	last, level := "", 0
	for i := range out {
		if out[i].level != last {
			last = out[i].level
			level++
		}
		out[i].level = fmt.Sprint(min(level, 8))
	}
	n.fenceDevices = out
}

// auditStayOff reports the settings that kept a fenced node off. Administrators choose that when a node must not return
// unattended, and picket has no equivalent.
func (im *importer) auditStayOff() {
	report := func(settings pairs, owner string) {
		if len(settings) == 0 || !oneOf("off", "poweroff")(settings[0].value) {
			return
		}
		settings.markUsed()
		im.noteLost(settings[0].line, "if a fenced node must not rejoin unattended, run 'systemctl disable picket' on every node, "+
			"and start picket manually after each boot",
			"%s=%s%s kept a fenced node off, but picket powers it on again, and it rejoins the cluster automatically",
			printable(settings[0].name), printable(settings[0].value), owner)
	}
	report(im.cib.properties.effective("fencing-action"), "")
	// Redundant power supplies were once fenced with one pair of devices that switched them off, and another that switched them on.
	if slices.ContainsFunc(im.fenceResources, func(d *resource) bool { return strings.EqualFold(d.params.get("action"), "on") }) {
		return
	}
	for _, d := range im.fenceResources {
		if slices.ContainsFunc(im.nodes, func(n *node) bool {
			return slices.ContainsFunc(n.fenceDevices, func(f fenceDevice) bool { return f.id == d.id })
		}) {
			report(d.params.effective("pcmk_reboot_action", "action", "option"), " of "+printable(d.id))
		}
	}
}
