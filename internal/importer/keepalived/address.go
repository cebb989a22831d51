package keepalived

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// The options of 'ip address add' that may follow an address, with and without a value (alloc_ipaddress in
// keepalived's vrrp_ipaddress.c).
var (
	valueOptions = []string{"dev", "scope", "brd", "broadcast", "label", "peer", "preferred_lft", "track_group"}
	flagOptions  = []string{"home", "-nodad", "mngtmpaddr", "noprefixroute", "autojoin", "no_track", "use_vmac"}
)

// parseAddress parses a line of virtual_ipaddress and adds the address to i. As in keepalived, an address
// without a prefix length is a host address.
func (im *importer) parseAddress(i *instance, e *entry) {
	word := strings.TrimSuffix(e.take(0), ",")
	p, err := netip.ParsePrefix(word)
	if a, aErr := netip.ParseAddr(word); aErr == nil && a.Zone() == "" {
		p, err = netip.PrefixFrom(a, a.BitLen()), nil
	}
	if err != nil {
		im.failInvalidAddress(e)
		return
	}
	out := address{at: e.at, prefix: p}
	for k := 1; k < len(e.words); k++ {
		w := e.words[k]
		switch {
		case slices.Contains(flagOptions, w):
			why := map[string]string{"use_vmac": reasonVMAC, "no_track": reasonTracksAll}[w]
			im.noteDropped(e.at, "", "%s of %s: %s", e.take(k), p.Addr(), cmp.Or(why, reasonAddressFlags))
		case !slices.Contains(valueOptions, w):
			im.noteUnsafe(e.at, "if it is an address that clients use, add it to the group",
				"keepalived ignored %s on the line of %s", printable(e.take(k)), p.Addr())
		case k+1 < len(e.words):
			im.parseAddressOption(&out, e.take(k), e.take(k+1))
			k++
		}
	}
	switch a := p.Addr(); {
	case a.Is6() && a.IsLinkLocalUnicast():
		e.markReported()
		im.noteLost(e.at, "make sure that clients use another address of the group",
			"%s was not imported, because picket does not support link-local addresses", p)
		return
	case slices.ContainsFunc(i.addrs, func(o address) bool { return o.prefix.Addr() == a }):
		im.noteDropped(e.at, "", "'%s' repeats an address of the instance, and the first entry is used", e)
		return
	}
	i.addrs = append(i.addrs, out)
}

const (
	reasonAddressFlags = "picket chooses the flags of its addresses"
	reasonTracksAll    = "picket monitors every address and route, and recovers one that is removed"
)

// parseAddressOption parses an address option that has a value.
func (im *importer) parseAddressOption(a *address, key, value string) {
	switch key {
	case "dev":
		var alias bool
		if a.nic, _, alias = strings.Cut(value, ":"); alias {
			im.noteMapped(a.at, "dev %s: picket adds the address to %s itself, without an alias label", printable(value), printable(a.nic))
		}
	case "label":
		im.noteDropped(a.at, "",
			"label %s: picket does not label addresses; 'picket status' shows which node has each one", printable(value))
	case "brd", "broadcast":
		im.noteDropped(a.at, "", "%s %s: picket leaves the broadcast address to the kernel", key, printable(value))
	case "scope":
		if value != "global" {
			im.noteDropped(a.at, "", "scope %s: picket always adds addresses with global scope", printable(value))
		}
	case "peer":
		im.noteTodo(a.at, "test whether clients can reach the address without it",
			"peer %s was not imported, because picket does not configure point-to-point addresses", printable(value))
	case "preferred_lft":
		im.noteDropped(a.at, "", "preferred_lft %s: set 'source: true' to let the node use an IPv6 address as a source address", printable(value))
	default:
		im.noteDropped(a.at, "", "%s %s: keepalived uses this option only for static addresses", key, printable(value))
	}
}

// failInvalidAddress records an error for a line that does not begin with an address, and suggests a remedy for
// the most likely mistake.
func (im *importer) failInvalidAddress(e *entry) {
	w := e.key()
	fix := "write it in the form 192.168.60.200/24"
	switch _, keyword := knownKeywords["vrrp_instance"][w]; {
	case keyword, e.hasBlock:
		fix = "add the missing '}' at the end of the preceding address list"
	case strings.Contains(w, "$"):
		fix = "define " + printable(w) + " in the file, or replace it with the address"
	case strings.ContainsAny(w, "_<>[]") || !strings.ContainsAny(w, "0123456789"):
		fix = "replace it with the actual address"
	}
	im.fail(e.at, fix, "%s is not a valid IP address", printable(w))
}

// parseRoute parses a line of virtual_routes, which has the form '[src A] [to] NET via GATEWAY dev NIC table
// N'.
func (im *importer) parseRoute(i *instance, e *entry) {
	e.usage.TakeFrom(0) // the finding below quotes the whole line
	r := map[string]string{}
	names := map[string]string{
		"to": "destination", "via": "gateway", "gw": "gateway", "dev": "device", "src": "source", "table": "table",
	}
	for k := 0; k < len(e.words); k++ {
		w := e.words[k]
		switch name := names[w]; {
		case name != "" && k+1 < len(e.words):
			if k++; r[name] != "" {
				im.noteDropped(e.at, "", "the route %s has more than one %s, and the last one is used", printable(e.text), name)
			}
			r[name] = e.words[k]
		case w == "default" || isAddrOrPrefix(w) && r["destination"] == "":
			r["destination"] = w
		case w == "no_track":
			im.noteDropped(e.at, "", "no_track of the route %s: %s", printable(e.text), reasonTracksAll)
		case w == "scope" && (e.arg(k+1) == "link" || e.arg(k+1) == "global"): // the kernel chooses these scopes anyway
			k++
		default:
			im.noteLost(e.at, "write a script with start, stop and status actions that sets the route, and add it to the group",
				"the route %s was not imported, because the Route agent does not support %s", printable(e.text), printable(w))
			return
		}
	}
	if r["destination"] == "" {
		im.noteDropped(e.at, "", "the route %s has no destination and was not imported", printable(e.text))
		return
	}
	im.noteTodo(e.at, "install the resource-agents package on every node",
		"the route %s becomes a resource of the agent 'ocf: heartbeat:Route'", printable(e.text))
	i.routes = append(i.routes, route{e.at, r})
}

func isAddrOrPrefix(w string) bool {
	_, err := netip.ParsePrefix(w)
	_, err2 := netip.ParseAddr(w)
	return err == nil || err2 == nil
}
