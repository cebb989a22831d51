package pacemaker

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/redact"
)

// convertResource converts a primitive into a picket resource.
func (im *importer) convertResource(r *resource) convert.Resource {
	it := im.convertKind(r)
	switch {
	case r.disposition == dispClone:
		it.Keys = slices.Insert(it.Keys, 1, convert.Pair{Key: "clone", Value: "true"})
	case r.inPromotableClone() && it.Conf.OCF != nil:
		it.Keys = slices.Insert(it.Keys, 1, convert.Pair{Key: "promote", Value: "true"})
	}
	return it
}

func (im *importer) convertKind(r *resource) convert.Resource {
	switch {
	case r.isDRBD():
		name := r.params.take("drbd_resource")
		im.reportUnusedAsDropped(r.params, "picket manages DRBD itself, using /etc/drbd.conf")
		return im.ConvertDRBD("", r.line, name)
	case r.inPromotableClone() && r.usesAgent("pgsql", "pgsqlms"):
		if it, ok := im.convertPostgreSQL(r); ok {
			return it
		}
	case r.isAddress():
		if it, ok := im.convertAddress(r); ok {
			return it
		}
	case r.usesAgent("Filesystem") && r.provider == "heartbeat" && r.disposition == dispSingle:
		if it, ok := im.convertFilesystem(r); ok {
			return it
		}
	case r.isSystemdUnit():
		return im.convertService(r)
	case r.class == "lsb":
		return im.convertScript(r)
	case r.class == "heartbeat" && r.agent == "drbddisk":
		return im.ConvertDRBD("", r.line, r.params.take("1"))
	case r.class == "heartbeat":
		var args []string
		// The parameters are named 1, 2, and so on, but are sorted as text, which puts 10 before 2.
		slices.SortStableFunc(r.params, func(a, b nameValue) int { return len(a.name) - len(b.name) })
		for _, p := range r.params {
			args = append(args, p.value)
		}
		r.params.markUsed()
		return im.ConvertScript("", r.line, "/etc/ha.d/resource.d/"+r.agent, state.StyleHeartbeat, args)
	}
	return im.convertOCF(r)
}

// agentOnlyIPParams lists the parameters with which IPaddr2 does more than configure an address.
var agentOnlyIPParams = []string{"lvs_support", "network_namespace", "mac", "unique_clone_address"}

// convertAddress converts an address primitive into a built-in virtual IP resource. It returns false if the
// primitive uses a feature that only the agent has.
func (im *importer) convertAddress(r *resource) (convert.Resource, bool) {
	_, prefix, _ := strings.Cut(r.params.get("ip", "ipv6addr"), "/")
	for _, p := range agentOnlyIPParams {
		if v := r.params.get(p); v != "" && !strings.EqualFold(v, "false") && v != "0" {
			return convert.Resource{}, false
		}
	}
	a := r.address()
	r.params.take("ip", "ipv6addr")
	isMask := func(s string) bool { _, ok := convert.ParsePrefixLength(s, a); return ok }
	mask := cmp.Or(r.params.takeIf(isMask, "cidr_netmask", "netmask"), prefix)
	if prefix != "" && (mask != prefix || !isMask(prefix)) {
		im.reportApproximated(r.params.effective("ip", "ipv6addr"), "the prefix length in the address is invalid or overridden, and is ignored")
	}
	bits := 0
	if isMask(mask) {
		bits, _ = convert.ParsePrefixLength(mask, a)
	}
	if bits == 0 && a.Is4() {
		bits = im.opts.Bits
	}
	nic, _, alias := strings.Cut(r.params.take("nic"), ":")
	if alias {
		im.reportApproximated(r.params.effective("nic"), "picket adds the address to the interface itself, without an alias label")
	}
	im.reportUnusedAsDropped(r.params, "picket configures and announces virtual IPs itself, and has no such option")
	return im.ConvertVirtualIP("", r.line, a, bits, cmp.Or(nic, im.opts.Interface), "the agent"), true
}

// convertFilesystem converts a Filesystem primitive into a built-in resource. It returns false if the mount
// must keep its agent.
func (im *importer) convertFilesystem(r *resource) (convert.Resource, bool) {
	m := convert.Mount{
		Device: r.params.get("device"), Dir: r.params.get("directory"), Type: r.params.get("fstype"),
		Options: r.params.get("options"), By: "the agent",
	}
	if m.Device == "" || m.Dir == "" || m.Options == secretReference {
		return convert.Resource{}, false
	}
	if strings.HasPrefix(path.Clean(m.Dir), "/etc/") { // see CheckMount in resources/filesystem
		im.noteMapped(r.line, "", "%s keeps its resource agent, because picket's built-in filesystem "+
			"resource does not mount at %s", printable(r.id), printable(m.Dir))
		return convert.Resource{}, false
	}
	it, _, ok := im.ConvertMount("", r.line, m)
	if !ok {
		return it, false
	}
	for _, name := range []string{"device", "directory", "fstype", "options"} {
		r.params.take(name)
	}
	if r.params.get("run_fsck") == "force" && (m.Type == "ext3" || m.Type == "ext4") {
		r.params.take("run_fsck")
		it.Keys = append(it.Keys, convert.Pair{Key: "fsck", Value: "preen"})
	}
	im.reportUnusedAsDropped(r.params, "picket mounts the file system itself, checks it only if 'fsck' is set, and kills processes that block an unmount")
	return it, true
}

func (im *importer) convertService(r *resource) convert.Resource {
	unit := r.agent
	if !strings.HasSuffix(unit, ".service") {
		unit += ".service"
	}
	if r.class != "systemd" {
		im.noteTodo(r.line, "check the unit name with 'systemctl status "+printable(unit)+"'",
			"%s had the class %s, and is imported as a systemd unit", printable(r.id), r.class)
	}
	return convert.SystemdResource(unit)
}

// initScriptPath returns the path of the script of an LSB primitive.
func initScriptPath(r *resource) string {
	if strings.Contains(r.agent, "/") {
		return r.agent
	}
	return "/etc/init.d/" + r.agent
}

func (im *importer) convertScript(r *resource) convert.Resource {
	path := initScriptPath(r)
	im.noteTodo(r.line, "if the service has a systemd unit, use 'systemd: "+printable(r.agent)+".service' instead",
		"%s becomes 'script: %s', and its 'status' action must return LSB exit codes (0 if running, 3 if stopped)",
		printable(r.id), printable(path))
	return im.ConvertScript("", r.line, path, state.StyleLSB, nil)
}

// containsSecret reports whether a value is kept in Pacemaker's own store of secrets, or appears to contain one.
func containsSecret(v string) bool { return v == secretReference || convert.ContainsSecret(v) }

// secretFile returns the path of the file from which picket reads a secret parameter of owner.
func secretFile(owner, param string) string {
	return "/etc/picket/" + convert.SanitizeName(owner) + "." + strings.ReplaceAll(param, "_", "-")
}

// convertParams returns the 'params' key for the agent of owner. It replaces each secret with a reference to a
// file; nodes describes where the administrator must create that file.
func (im *importer) convertParams(list pairs, owner, nodes string) convert.Pair {
	params := convert.Pair{Key: "params"}
	for _, p := range list {
		if slices.ContainsFunc(params.Below, func(q convert.Pair) bool { return q.Key == p.name }) {
			list.take(p.name) // a different value is overridden, and stays unused
			continue
		}
		pairs{p}.markUsed()
		switch {
		case !isValidParamName(p.name):
			im.noteDropped(p.line, "", "%s of %s was not imported, because it is not a valid parameter name", printable(p.name), printable(owner))
		case p.value == "":
			im.noteDropped(p.line, "", "%s of %s was not imported, because it is empty", p.name, printable(owner))
		case known.IsSecret(p.name) || redact.IsSecret(p.name, p.value) || containsSecret(p.value):
			file := secretFile(owner, p.name)
			im.noteTodo(p.line, "write it to "+file+" (mode 0600) on "+nodes,
				"%s of %s is a secret, so picket reads it from a file", p.name, printable(owner))
			params.Below = append(params.Below, convert.Pair{Key: p.name, Value: convert.FileReference(file), YAML: true})
		default:
			params.Below = append(params.Below, convert.Pair{Key: p.name, Value: p.value})
		}
	}
	return params
}

func (im *importer) convertOCF(r *resource) convert.Resource {
	name := r.id
	if strings.Trim(strings.ToLower(name), "abcdefghijklmnopqrstuvwxyz0123456789._+@-") != "" || len(name) > 63 ||
		strings.ContainsRune("._+@-", rune((name + ".")[0])) {
		name = convert.SanitizeName(r.id)
	}
	keys := []convert.Pair{{
		Key: "ocf", Value: r.provider + ":" + r.agent,
		YAML: convert.IsPlainWord(r.provider) && convert.IsPlainWord(r.agent), // the colon between them does not require quoting
	}}
	if name != "" {
		keys = append(keys, convert.Pair{Key: "name", Value: name})
	}
	params := im.convertParams(r.params, r.id, "every node of the group")
	if len(params.Below) > 0 {
		keys = append(keys, params)
	}
	if r.provider == "pacemaker" {
		im.noteTodo(r.line, "keep the package pacemaker-resource-agents installed",
			"%s uses the agent %s, which is distributed with Pacemaker", printable(r.id), printable(r.agent))
	}
	conf := state.ResourceConfig{ID: ids.Resource("ocf:" + r.id), OCF: &state.OCFResource{Provider: r.provider, Agent: r.agent}}
	for _, p := range params.Below {
		conf.OCF.Params = append(conf.OCF.Params, state.Param{Name: p.Key, Value: p.Value})
	}
	return convert.Resource{Keys: keys, Conf: conf}
}

// isValidParamName reports whether s is a valid name for an agent parameter (see CheckParam in resources/ocf).
func isValidParamName(s string) bool {
	return s != "" && len(s) <= 63 && (s[0] < '0' || s[0] > '9') && !strings.HasPrefix(s, "CRM_") &&
		strings.Trim(strings.ToLower(s), "abcdefghijklmnopqrstuvwxyz0123456789_") == ""
}
