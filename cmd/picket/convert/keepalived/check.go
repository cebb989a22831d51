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
	trackedObject
	at                position
	command           string // for a shell; the exit code 0 is success
	interval, timeout time.Duration
	weight            int
	reverse           bool           // its success counts as a failure
	commands          []shellCommand // of the command, and of the scripts that it calls
	// What the command asks for: whether a process or a unit of systemd runs, or whether hosts answer.
	process, unit string
	pings         []netip.Addr
	// script is the file that the command calls.
	script                      string
	stopsKeepalived, scriptRead bool
	// block is the definition. Whether its interval, timeout and weight are imported depends on how the check is used.
	block *entry
}

func (im *importer) parseCheck(n *node, block *entry) {
	if block.arg(1) == "" {
		im.unsafe(block.at, "add the name that track_script uses",
			"%s has no name, so keepalived ignored it", block.key())
		block.discard()
		return
	}
	c := &check{at: block.at, trackedObject: trackedObject{name: block.take(1)}, block: block, interval: time.Second}
	c.kind = map[string]string{"vrrp_script": "script", "vrrp_track_process": "process", "bfd_instance": "bfd"}[block.key()]
	table := block.key()
	if c.kind == "" {
		c.kind, table, c.interval, c.weight = "file", "track_file", 2*time.Second, 1
	}
	for _, e := range block.block {
		if im.acceptKeyword(table, e) {
			im.parseCheckSetting(c, e)
		}
	}
	if c.kind == "script" {
		c.analyzeCommand(n.source)
	}
	if n.findCheck(c.trackedObject) == nil {
		n.checks = append(n.checks, c)
	} else {
		im.dropped(c.at, "remove or rename one of them", "%s %s is defined twice, and the first definition is used", c.kind, printable(c.name))
		block.discard()
	}
}

func (im *importer) parseCheckSetting(c *check, e *entry) {
	switch e.key() {
	case "script":
		// Other quotes and braces cut the command short. A check without one is a loss.
		if e.take(1); !hasQuotedCommand(e) || !strings.Contains(e.text, `"`) {
			e.discard()
		}
		if !e.hasBlock && (hasQuotedCommand(e) || !strings.Contains(e.text, `"`)) {
			c.command = entryCommand(e, false)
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
			im.dropped(e.at, "", "init_file %s: the check treats a missing file as 0", printable(e.take(1)))
		}
	case "neighbor_ip", "neighbour_ip":
		if a, err := netip.ParseAddr(e.arg(1)); err == nil {
			e.take(1)
			c.pings = append(c.pings, a)
		}
	case "interval":
		if d, ok := parseSeconds(e.arg(1)); ok && d > 0 { // otherwise keepalived uses the default, too
			c.interval = d
		}
	case "timeout":
		c.timeout, _ = parseSeconds(e.arg(1))
	case "weight":
		if c.kind == "script" || e == c.block.children("weight")[0] { // a script keeps its last weight, the others their first
			c.weight, _ = strconv.Atoi(e.arg(1))
			c.reverse = e.arg(2) == "reverse"
		}
	case "fall":
		im.drop(e, "picket restarts a failed check at once on the same node, by default up to three times in ten minutes "+
			"(see 'restarts' of the group), before it moves the group")
	}
}

// entryCommand is the program that a line calls, for a shell. Behind the program of a notify line a user and a group may
// stand.
func entryCommand(e *entry, notify bool) string {
	if notify || strings.Contains(e.text, `"`) {
		return strings.TrimSpace(e.arg(1))
	}
	return strings.Join(e.words[1:], " ")
}

// hasQuotedCommand reports whether a line has its command between one pair of double quotes, and at most a user and a group behind.
func hasQuotedCommand(e *entry) bool {
	before, _, _ := strings.Cut(e.text, `"`)
	return strings.TrimSpace(before) == e.key() && strings.Count(e.text, `"`) <= 2 && len(e.words) <= 4
}

// analyzeCommand finds out what a command asks for.
func (c *check) analyzeCommand(s Source) {
	line := parseShell(c.command)
	all, unread := s.expandScripts(c.command)
	if i := slices.IndexFunc(line, shellCommand.isScript); i >= 0 {
		c.script, c.scriptRead = line[i][0], !slices.Contains(unread, line[i][0])
	}
	c.commands, c.stopsKeepalived = all, slices.ContainsFunc(all, shellCommand.stopsKeepalived)
	if c.stopsKeepalived {
		c.analyzeKillScript()
		return
	}
	// A command that asks for more than one thing, or for the opposite, stays what it is.
	line = parseShell(exitSuffix.ReplaceAllString(c.command, ""))
	if c.script == "" && len(line) == 1 && !strings.Contains(c.command, "!") {
		c.recordTarget(line[0])
	}
}

// exitSuffix matches the end of a command that only passes on how it has ended.
var exitSuffix = regexp.MustCompile(`\s*(&&\s*exit 0\s*)?(\|\|\s*exit [1-9]\d*\s*)?["']?$`)

// recordTarget notes the unit, the process or the hosts that one command asks for.
func (c *check) recordTarget(x shellCommand) {
	verb, names := x.serviceAction()
	switch {
	case (verb == "is-active" || verb == "status") && len(names) == 1 && !x.runsProgram("docker", "podman", "supervisorctl", "monit"):
		c.unit = names[0]
	case x.runsProgram("ping", "ping6", "fping", "fping6"):
		for i, w := range x[1:] {
			if a, err := netip.ParseAddr(w); err == nil && x[i] != "-I" {
				c.pings = append(c.pings, a.Unmap())
			}
		}
	default:
		c.process = x.targetProcess()
	}
}

// analyzeKillScript finds out what a script asks for that ends keepalived where it fails. That counts if it is one proxy, or
// hosts and nothing else.
func (c *check) analyzeKillScript() {
	var targets []string
	var pings []netip.Addr
	for _, x := range c.commands {
		var one check
		if one.recordTarget(x); x.runsProgram("grep", "egrep") { // 'ps aux | grep [h]aproxy', and the like
			for _, w := range x.operands() {
				if w = path.Base(strings.NewReplacer("[", "", "]", "").Replace(strings.TrimSuffix(w, ":"))); proxyUnits[w] != "" {
					one.process = w
				}
			}
		}
		if name := cmp.Or(one.unit, one.process); name != "" && name != "keepalived" {
			targets = append(targets, cmp.Or(proxyUnits[name], name))
		}
		if x.runsProgram("docker", "podman", "kubectl", "ssh") {
			return // it is no unit of this machine
		}
		pings = append(pings, one.pings...)
	}
	switch targets = slices.Compact(slices.Sorted(slices.Values(targets))); {
	case len(targets) == 0:
		c.pings = pings
	case len(targets) == 1 && len(pings) == 0:
		c.process = targets[0]
	}
}

// mayTestService reports whether the check may depend on a service: it is a process, or a script that does more than to look
// at files and hosts.
func (c *check) mayTestService() bool {
	other := func(x shellCommand) bool {
		return x[0] != c.script && !x.runsProgram("test", "[", "[[", "exit", "echo", "fi", "true", "false", "ls", "cat", "grep", "ping")
	}
	return !c.reverse &&
		(c.kind == "process" || c.kind == "script" && (c.script != "" && !c.scriptRead || slices.ContainsFunc(c.commands, other)))
}

// probesAddress reports whether the check asks at an address, without looking first whether the node has it.
func (c *check) probesAddress(a netip.Addr) bool {
	has := func(w string) bool {
		return slices.Contains(strings.FieldsFunc(w, func(r rune) bool {
			return strings.ContainsRune("/[]@=", r) || a.Is4() && (r == ':' || r == 'h')
		}), a.String())
	}
	return slices.ContainsFunc(c.commands, func(x shellCommand) bool { return slices.ContainsFunc(x, has) }) &&
		!slices.ContainsFunc(c.commands, func(x shellCommand) bool { return x.runsProgram("ip", "ifconfig", "hostname") })
}

// proxyUnits are the units of servers that hold no data, by the names of their processes and units. Such a server may run
// on one node only, and be started there with the address. All others run on every node, as before.
var proxyUnits = map[string]string{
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

// proxyUnit is the unit of the proxy that a check asks for, "" if it asks for something else.
func (c *check) proxyUnit() string {
	if c.reverse {
		return ""
	}
	if u := proxyUnits[c.unit]; u != "" {
		return u
	}
	return proxyUnits[c.process]
}
