package heartbeat

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/internal/words"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// Heartbeat scripts that are replaced by picket's built-in resources.
const (
	scriptIP = "IPaddr"
	scriptFS = "Filesystem"
)

// addressScripts lists the scripts that configure an IP address. They all take the same argument.
var addressScripts = []string{scriptIP, "IPaddr2", "IPv6addr"}

// splitResourceSpec splits a resource in haresources into a script name and its arguments. It corrects the
// capitalization of a standard script's name, because the file can be found only under its exact name.
func (im *importer) splitResourceSpec(w string) (script string, args []string) {
	addr, _, _ := strings.Cut(w, "/")
	if _, err := netip.ParseAddr(addr); err == nil || isBareAddress(w) {
		return scriptIP, []string{w}
	}
	script, rest, _ := strings.Cut(w, "::")
	if before, after, ok := strings.Cut(script, ":"); ok && strings.HasPrefix(strings.ToLower(before), "ipaddr") {
		script, rest = before, strings.Trim(after+rest, ":") // tolerate one colon instead of two
	}
	if _, exact := im.files.Scripts[script]; !exact {
		if i := slices.IndexFunc(shippedScripts, func(o string) bool { return strings.EqualFold(o, script) }); i >= 0 {
			script = shippedScripts[i]
		}
	}
	addr, _, _ = strings.Cut(rest, "/")
	if a, err := netip.ParseAddr(addr); err == nil && a.Is6() && slices.Contains(addressScripts, script) {
		return script, []string{rest} // the '::' in an IPv6 address is not a separator
	}
	for _, a := range strings.Split(rest, "::") {
		if a = strings.Trim(a, `"'`); a != "" {
			args = append(args, a)
		}
	}
	return script, args
}

// isBareAddress reports whether w is an address without a script name, according to Heartbeat's glob
// [0-9]*.[0-9]*.[0-9]*.[0-9]*.
func isBareAddress(w string) bool {
	n := 0
	for part := range strings.SplitSeq(w, ".") {
		if part == "" || part[0] < '0' || part[0] > '9' {
			return false
		}
		n++
	}
	return n >= 4
}

// convertResource converts one resource of a haresources line. After an error, it returns the zero resource.
func (im *importer) convertResource(line int, w string) resource {
	script, args := im.splitResourceSpec(w)
	switch {
	case len(args) > 0 && slices.Contains(addressScripts, script):
		return im.convertAddress(line, strings.Join(args, "/"))
	case slices.Contains(addressScripts, script):
		im.Fail("haresources", line, "write "+script+"::192.168.60.200/24/eth0", "%s has no address", printable(w))
		return resource{}
	case script == scriptFS && len(args) < 2:
		im.Fail("haresources", line, "write Filesystem::/dev/sdb1::/webdata::ext4", "%s has no mount point", printable(maskSpec(w)))
		return resource{}
	case script == scriptFS && len(args) <= 4:
		return im.convertFilesystem(line, args)
	}
	return im.convertScript(line, script, args)
}

// leadingZeros matches the leading zeros of a number.
var leadingZeros = lazyregexp.New(`\b0+(\d)`)

// convertAddress converts addr[/masklen[/iface[:label]][/broadcast]] into a virtual IP resource.
func (im *importer) convertAddress(line int, spec string) resource {
	parts := strings.FieldsFunc(spec, func(r rune) bool { return r == '/' })
	if len(parts) == 0 {
		parts = []string{spec}
	}
	a, err := netip.ParseAddr(parts[0])
	if err != nil || a.Zone() != "" {
		fix := "write it in the form 192.168.60.200/24/eth0"
		if b, err := netip.ParseAddr(leadingZeros.ReplaceAllString(parts[0], "$1")); err == nil {
			fix = "write " + b.String() + ", because some programs read numbers with leading zeros as octal"
		}
		im.Fail("haresources", line, fix, "%s is not a valid IP address", printable(parts[0]))
		return resource{}
	}
	a = a.Unmap()
	bits, iface := 0, ""
	args := words.New(parts[1:])
	for i, p := range parts[1:] {
		n, ok := convert.ParsePrefixLength(p, a)
		_, atoiErr := strconv.Atoi(p)
		switch {
		case i == 0 && ok:
			bits = n
			args.Take(i)
		case i == 0 && atoiErr == nil:
			im.Fail("haresources", line, fmt.Sprintf("write a number from 1 to %d",
				a.BitLen()), "%s has the invalid prefix length %s",
				a, printable(p))
			return resource{}
		case p[0] >= '0' && p[0] <= '9':
			im.NoteDropped("haresources", line, "",
				"the broadcast address %s of %s is not imported, because picket leaves the broadcast address to the kernel",
				printable(args.Take(i)), a)
		case iface == "":
			var alias bool
			if iface, _, alias = strings.Cut(args.Take(i), ":"); alias {
				im.NoteMapped("haresources", line, "", "%s is an alias: picket adds %s to %s itself, without a label", printable(p), a, printable(iface))
			}
		}
	}
	im.reportUnusedArguments(line, spec, args)
	if bits == 0 && a.Is4() {
		bits = im.opts.Bits
	}
	if iface == "" {
		iface = im.opts.Interface
	}
	return resource{Resource: im.ConvertVirtualIP("haresources", line, a, bits, iface, "Heartbeat")}
}

// convertFilesystem converts the arguments of the Filesystem script: device, mount point, and optionally type
// and options.
func (im *importer) convertFilesystem(line int, args []string) resource {
	m := convert.Mount{Device: args[0], Dir: args[1], By: "Heartbeat"}
	if len(args) > 2 {
		m.Type = args[2]
	}
	if len(args) > 3 {
		m.Options = args[3]
	}
	r, m, ok := im.ConvertMount("haresources", line, m)
	if !ok {
		return im.convertAgentMount(line, m)
	}
	return resource{Resource: r}
}

// convertAgentMount returns an OCF resource for a mount that picket's built-in resource does not support.
// Heartbeat's Filesystem script called the same agent.
func (im *importer) convertAgentMount(line int, m convert.Mount) resource {
	keys := []convert.Pair{{Key: "device", Value: m.Device}, {Key: "directory", Value: m.Dir}}
	if m.Type != "" {
		keys = append(keys, convert.Pair{Key: "fstype", Value: m.Type})
	}
	if m.Options != "" {
		keys = append(keys, convert.Pair{Key: "options", Value: m.Options})
	}
	var params []state.Param
	for i, k := range keys {
		if convert.ContainsSecret(k.Value) {
			path := im.MoveToFile("haresources", line, m.Dir, "the value of '"+k.Key+"' for "+printable(m.Dir), k.Value)
			keys[i].Value, keys[i].YAML = convert.FileReference(path), true
		}
		params = append(params, state.Param{Name: k.Key, Value: keys[i].Value})
	}
	id := convert.SanitizeName(m.Dir)
	if id == "" {
		id = "root"
	}
	im.NoteTodo("haresources", line, "install the resource-agents package on every node",
		"picket's built-in filesystem resource cannot mount %s, so it uses the agent 'ocf: heartbeat:Filesystem'",
		printable(m.Dir))
	return resource{Resource: convert.Resource{
		Keys: []convert.Pair{
			{Key: "ocf", Value: "heartbeat:Filesystem", YAML: true},
			{Key: "name", Value: id},
			{Key: "params", Value: convert.YAMLFlowMap(keys...), YAML: true},
		},
		Conf: state.ResourceConfig{
			ID:  ids.Resource("ocf:heartbeat:Filesystem:" + id),
			OCF: &state.OCFResource{Provider: "heartbeat", Agent: scriptFS, Params: params},
		},
	}}
}
