package keepalived

import (
	"cmp"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// check is a vrrp_script, a vrrp_track_process, a track_file or a bfd_instance.
type check struct {
	subject
	at                place
	command           string // for a shell; the exit code 0 is success
	interval, timeout time.Duration
	weight            int
	reverse           bool   // its success counts as a failure
	calls             []call // of the command, and of the scripts that it calls
	// What the command asks for: whether a process or a unit of systemd runs, or whether hosts answer.
	process, unit string
	pings         []netip.Addr
	// script is the file that the command calls.
	script                   string
	stopsKeepalived, wasRead bool
	// block is the definition. Whether its interval, timeout and weight are imported depends on how the check is used.
	block *entry
}

func (im *importer) check(n *node, block *entry) {
	if block.arg(1) == "" {
		im.unsafe(block.at, "add the name that track_script uses",
			"%s has no name, so keepalived ignored it", block.key())
		block.discard()
		return
	}
	c := &check{at: block.at, subject: subject{name: block.take(1)}, block: block, interval: time.Second}
	c.kind = map[string]string{"vrrp_script": "script", "vrrp_track_process": "process", "bfd_instance": "bfd"}[block.key()]
	table := block.key()
	if c.kind == "" {
		c.kind, table, c.interval, c.weight = "file", "track_file", 2*time.Second, 1
	}
	for _, e := range block.block {
		if im.uses(table, e) {
			im.checkSetting(c, e)
		}
	}
	if c.kind == "script" {
		c.judge(n.source)
	}
	if n.check(c.subject) == nil {
		n.checks = append(n.checks, c)
	} else {
		im.dropped(c.at, "remove or rename one of them", "%s %s is defined twice, and the first definition is used", c.kind, show(c.name))
		block.discard()
	}
}

func (im *importer) checkSetting(c *check, e *entry) {
	switch e.key() {
	case "script":
		// Other quotes and braces cut the command short. A check without one is a loss.
		if e.take(1); !quoted(e) || !strings.Contains(e.text, `"`) {
			e.discard()
		}
		if !e.open && (quoted(e) || !strings.Contains(e.text, `"`)) {
			c.command = command(e, false)
		}
	case "process":
		if c.command == "" { // keepalived ignores a second one
			c.process = path.Base(e.take(1))
			c.command = "pidof " + c.process
		}
	case "file":
		if c.command == "" {
			c.command = "! grep -qs '[1-9]' " + e.take(1) // a file that is not there counts as 0
		}
	case "init_file":
		if v, _ := strconv.Atoi(e.arg(1)); v != 0 {
			e.take(1)
			im.todo(e.at, "write the value to the file at boot", "init_file: keepalived wrote %d to the file at "+
				"startup, but picket does not", v)
		} else {
			im.dropped(e.at, "", "init_file %s: the check treats a missing file as 0", show(e.take(1)))
		}
	case "neighbor_ip", "neighbour_ip":
		if a, err := netip.ParseAddr(e.arg(1)); err == nil {
			e.take(1)
			c.pings = append(c.pings, a)
		}
	case "interval":
		if d, ok := seconds(e.arg(1)); ok && d > 0 { // otherwise keepalived uses the default, too
			c.interval = d
		}
	case "timeout":
		c.timeout, _ = seconds(e.arg(1))
	case "weight":
		if c.kind == "script" || e == c.block.each("weight")[0] { // a script keeps its last weight, the others their first
			c.weight, _ = strconv.Atoi(e.arg(1))
			c.reverse = e.arg(2) == "reverse"
		}
	case "fall":
		im.drop(e, "picket restarts a failed check at once on the same node, by default up to three times in ten minutes "+
			"(see 'restarts' of the group), before it moves the group")
	}
}

// command is the program that a line calls, for a shell. Behind the program of a notify line a user and a group may
// stand.
func command(e *entry, notify bool) string {
	if notify || strings.Contains(e.text, `"`) {
		return strings.TrimSpace(e.arg(1))
	}
	return strings.Join(e.words[1:], " ")
}

// quoted reports whether a line has its command between one pair of double quotes, and at most a user and a group behind.
func quoted(e *entry) bool {
	before, _, _ := strings.Cut(e.text, `"`)
	return strings.TrimSpace(before) == e.key() && strings.Count(e.text, `"`) <= 2 && len(e.words) <= 4
}

// judge finds out what a command asks for.
func (c *check) judge(s Source) {
	line := calls(c.command)
	all, unread := s.expand(c.command)
	if i := slices.IndexFunc(line, call.isScript); i >= 0 {
		c.script, c.wasRead = line[i][0], !slices.Contains(unread, line[i][0])
	}
	c.calls, c.stopsKeepalived = all, slices.ContainsFunc(all, call.endsKeepalived)
	if c.stopsKeepalived {
		c.judgeEnding()
		return
	}
	// A command that asks for more than one thing, or for the opposite, stays what it is.
	line = calls(exits.ReplaceAllString(c.command, ""))
	if c.script == "" && len(line) == 1 && !strings.Contains(c.command, "!") {
		c.asks(line[0])
	}
}

// exits matches the end of a command that only passes on how it has ended.
var exits = regexp.MustCompile(`\s*(&&\s*exit 0\s*)?(\|\|\s*exit [1-9]\d*\s*)?["']?$`)

// asks notes the unit, the process or the hosts that one command asks for.
func (c *check) asks(x call) {
	verb, names := x.services()
	switch {
	case (verb == "is-active" || verb == "status") && len(names) == 1 && !x.is("docker", "podman", "supervisorctl", "monit"):
		c.unit = names[0]
	case x.is("ping", "ping6", "fping", "fping6"):
		for i, w := range x[1:] {
			if a, err := netip.ParseAddr(w); err == nil && x[i] != "-I" {
				c.pings = append(c.pings, a.Unmap())
			}
		}
	default:
		c.process = x.process()
	}
}

// judgeEnding finds out what a script asks for that ends keepalived where it fails. That counts if it is one proxy, or
// hosts and nothing else.
func (c *check) judgeEnding() {
	var asked []string
	var pings []netip.Addr
	for _, x := range c.calls {
		var one check
		if one.asks(x); x.is("grep", "egrep") { // 'ps aux | grep [h]aproxy', and the like
			for _, w := range x.operands() {
				if w = path.Base(strings.NewReplacer("[", "", "]", "").Replace(strings.TrimSuffix(w, ":"))); proxies[w] != "" {
					one.process = w
				}
			}
		}
		if name := cmp.Or(one.unit, one.process); name != "" && name != "keepalived" {
			asked = append(asked, cmp.Or(proxies[name], name))
		}
		if x.is("docker", "podman", "kubectl", "ssh") {
			return // it is no unit of this machine
		}
		pings = append(pings, one.pings...)
	}
	switch asked = slices.Compact(slices.Sorted(slices.Values(asked))); {
	case len(asked) == 0:
		c.pings = pings
	case len(asked) == 1 && len(pings) == 0:
		c.process = asked[0]
	}
}

// asksService reports whether the check may depend on a service: it is a process, or a script that does more than to look
// at files and hosts.
func (c *check) asksService() bool {
	other := func(x call) bool {
		return x[0] != c.script && !x.is("test", "[", "[[", "exit", "echo", "fi", "true", "false", "ls", "cat", "grep", "ping")
	}
	return !c.reverse &&
		(c.kind == "process" || c.kind == "script" && (c.script != "" && !c.wasRead || slices.ContainsFunc(c.calls, other)))
}

// names reports whether the check asks at an address, without looking first whether the node has it.
func (c *check) names(a netip.Addr) bool {
	has := func(w string) bool {
		return slices.Contains(strings.FieldsFunc(w, func(r rune) bool {
			return strings.ContainsRune("/[]@=", r) || a.Is4() && (r == ':' || r == 'h')
		}), a.String())
	}
	return slices.ContainsFunc(c.calls, func(x call) bool { return slices.ContainsFunc(x, has) }) &&
		!slices.ContainsFunc(c.calls, func(x call) bool { return x.is("ip", "ifconfig", "hostname") })
}

// proxies are the units of servers that hold no data, by the names of their processes and units. Such a server may run
// on one node only, and be started there with the address. All others run on every node, as before.
var proxies = map[string]string{
	"haproxy":  "haproxy",
	"nginx":    "nginx",
	"apache2":  "apache2",
	"httpd":    "httpd",
	"traefik":  "traefik",
	"envoy":    "envoy",
	"varnishd": "varnish",
	"varnish":  "varnish",
	"squid":    "squid",
	"caddy":    "caddy",
	"lighttpd": "lighttpd",
	"pound":    "pound",
	"hitch":    "hitch",
}

// proxy is the unit of the proxy that a check asks for, "" if it asks for something else.
func (c *check) proxy() string {
	if c.reverse {
		return ""
	}
	if u := proxies[c.unit]; u != "" {
		return u
	}
	return proxies[c.process]
}
