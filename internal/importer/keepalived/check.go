package keepalived

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// check is the definition of a vrrp_script, vrrp_track_process, track_file or bfd_instance.
type check struct {
	trackedObject
	at                 position
	command            string // shell command; exit status 0 means success
	interval, timeout  time.Duration
	weight, rise, fall int
	user               []string       // the user and the optional group who run a script
	quorum             map[string]int // the values of quorum and quorum_max, which limit the number of processes
	reverse            bool           // success counts as failure
	commands           []shellCommand // simple commands in command and in the scripts that it calls
	// process, unit and pings identify what the command tests: whether a process or a systemd unit is running,
	// or whether hosts answer.
	process, unit string
	pings         []netip.Addr
	// script is the path of the script that the command calls, if any.
	script                      string
	stopsKeepalived, scriptRead bool
	// block is the entry that defines the check. Whether its interval, timeout and weight are imported depends
	// on how the check is used.
	block *entry
}

func (im *importer) parseCheck(n *node, block *entry) {
	if block.arg(1) == "" {
		im.noteUnsafe(block.at, "add the name that track_script uses",
			"%s has no name, so keepalived ignored it", block.key())
		block.markReported()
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
	if c.command != "" && len(c.quorum) > 0 {
		c.countProcesses()
	}
	if n.findCheck(c.trackedObject) == nil {
		n.checks = append(n.checks, c)
	} else {
		im.noteDropped(c.at, "remove or rename one of them", "%s %s is defined twice, and the first definition is used", c.kind, printable(c.name))
		block.markReported()
	}
}

func (im *importer) parseCheckSetting(c *check, e *entry) {
	switch e.key() {
	case "script":
		// Other quotes and braces truncate the command. A check that ends up without a command is reported as a
		// loss.
		if e.take(1); !hasQuotedCommand(e) || !strings.Contains(e.text, `"`) {
			e.markReported()
		}
		if !e.hasBlock && (hasQuotedCommand(e) || !strings.Contains(e.text, `"`)) {
			c.command = entryCommand(e, false)
		}
	case "process":
		if c.command == "" { // keepalived ignores a second 'process' line
			c.process = path.Base(e.take(1))
			c.command = "pidof " + shellQuote(c.process)
		}
	case "file":
		if c.command == "" {
			c.command = "! grep -qs '[1-9]' " + shellQuote(e.take(1)) // a missing file counts as 0
		}
	case "init_file":
		if v, _ := strconv.Atoi(e.arg(1)); v != 0 {
			e.take(1)
			im.noteTodo(e.at, "write the value to the file at boot", "init_file: keepalived wrote %d to the file at "+
				"startup, but picket does not", v)
		} else {
			im.noteDropped(e.at, "", "init_file %s: the check treats a missing file as 0", printable(e.take(1)))
		}
	case "neighbor_ip", "neighbour_ip":
		if a, err := netip.ParseAddr(e.arg(1)); err == nil {
			e.take(1)
			c.pings = append(c.pings, a)
		}
	case "interval":
		if d, ok := parseSeconds(e.arg(1)); ok && d > 0 { // otherwise keepalived also uses the default
			c.interval = d
		}
	case "timeout":
		c.timeout, _ = parseSeconds(e.arg(1))
	case "weight":
		// a script uses its last weight; other checks use their first
		if c.kind == "script" || e == c.block.children("weight")[0] {
			c.weight, _ = strconv.Atoi(e.arg(1))
			c.reverse = e.arg(2) == "reverse"
		}
	case "fall":
		c.fall, _ = strconv.Atoi(e.arg(1))
	case "rise":
		c.rise, _ = strconv.Atoi(e.arg(1))
	case "user":
		c.user = parseUser(e)
	case "quorum", "quorum_max":
		if count, err := strconv.Atoi(e.arg(1)); err == nil && count >= 0 {
			if c.quorum == nil {
				c.quorum = map[string]int{}
			}
			c.quorum[e.key()] = count
		}
	}
}

// countProcesses makes the command of a process check test the number of processes.
func (c *check) countProcesses() {
	least, hasLeast := c.quorum["quorum"]
	most, hasMost := c.quorum["quorum_max"]
	if hasMost && most == 0 { // The process must not run, so it is no service that picket could start.
		c.process = ""
	} else if !hasLeast {
		least = 1
	}
	if least == 1 && !hasMost {
		return
	}
	c.command = "n=$(" + c.command + " | wc -w); test $n -ge " + strconv.Itoa(least)
	if hasMost {
		c.command += " && test $n -le " + strconv.Itoa(most)
	}
}

// entryCommand returns the shell command that an entry runs. If notify is true, the entry is a notify line, in
// which a user and a group may follow the program.
func entryCommand(e *entry, notify bool) string {
	if notify || strings.Contains(e.text, `"`) {
		return strings.TrimSpace(e.arg(1))
	}
	return strings.Join(e.words[1:], " ")
}

// hasQuotedCommand reports whether the entry's command is enclosed in one pair of double quotes and is followed
// by at most a user and a group.
func hasQuotedCommand(e *entry) bool {
	before, _, _ := strings.Cut(e.text, `"`)
	return strings.TrimSpace(before) == e.key() && strings.Count(e.text, `"`) <= 2 && len(e.words) <= 4
}

// analyzeCommand determines what the check's command tests, using the scripts that s provides.
func (c *check) analyzeCommand(s Source) {
	line := parseShell(c.command)
	all, unread := s.expandScripts(c.command)
	if i := slices.IndexFunc(line, shellCommand.isCustomScript); i >= 0 {
		c.script, c.scriptRead = line[i][0], !slices.Contains(unread, line[i][0])
	}
	c.commands, c.stopsKeepalived = all, slices.ContainsFunc(all, shellCommand.stopsKeepalived)
	if c.stopsKeepalived {
		c.analyzeKillScript()
		return
	}
	// A command that tests several things, or negates its test, is not analyzed further and is imported
	// unchanged.
	line = parseShell(exitSuffix.ReplaceAllString(c.command, ""))
	if c.script == "" && len(line) == 1 && !strings.Contains(c.command, "!") {
		c.recordTarget(line[0])
	}
}

// exitSuffix matches a suffix of a command that only passes on the exit status, such as '&& exit 0 || exit 1'.
var exitSuffix = lazyregexp.New(`\s*(&&\s*exit 0\s*)?(\|\|\s*exit [1-9]\d*\s*)?["']?$`)

// recordTarget records the unit, process or hosts that the simple command x tests.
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

// analyzeKillScript determines what is tested by a script that stops keepalived on failure. It records the
// target only if the script tests exactly one service, or only hosts.
func (c *check) analyzeKillScript() {
	var targets []string
	var pings []netip.Addr
	for _, x := range c.commands {
		var one check
		if one.recordTarget(x); x.runsProgram("grep", "egrep") { // for example, 'ps aux | grep [h]aproxy'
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
			return // the service is not a unit on this machine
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

// mayTestService reports whether the check may depend on a service. That is the case for a process check, and
// for a script that could not be read or does more than examine files and hosts.
func (c *check) mayTestService() bool {
	other := func(x shellCommand) bool {
		return x[0] != c.script && !x.runsProgram("test", "[", "[[", "exit", "echo", "fi", "true", "false", "ls", "cat", "grep", "ping")
	}
	return !c.reverse &&
		(c.kind == "process" || c.kind == "script" && (c.script != "" && !c.scriptRead || slices.ContainsFunc(c.commands, other)))
}

// probesAddressUnguarded reports whether the check refers to the address a without first testing whether the node has
// that address.
func (c *check) probesAddressUnguarded(a netip.Addr) bool {
	has := func(w string) bool {
		return slices.ContainsFunc(strings.FieldsFunc(w, func(r rune) bool {
			return strings.ContainsRune("/[]@=", r) || a.Is4() && (r == ':' || r == 'h')
		}), func(part string) bool { b, err := netip.ParseAddr(part); return err == nil && b.WithZone("") == a })
	}
	return slices.ContainsFunc(c.commands, func(x shellCommand) bool { return slices.ContainsFunc(x, has) }) &&
		!slices.ContainsFunc(c.commands, func(x shellCommand) bool { return x.runsProgram("ip", "ifconfig", "hostname") })
}

// proxyUnits maps the process and unit names of stateless servers to their systemd units. Such a server can run
// on only one node and be started together with the virtual IP. All other servers keep running on every node.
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

// proxyUnit returns the unit of the proxy that the check tests, or "" if it tests something else.
func (c *check) proxyUnit() string {
	if c.reverse {
		return ""
	}
	if u := proxyUnits[c.unit]; u != "" {
		return u
	}
	return proxyUnits[c.process]
}
