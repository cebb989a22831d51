package heartbeat

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/internal/words"
)

// medium is a communication link over which Heartbeat sends its packets.
type medium struct {
	kind, device string
	line         int
}

// haConfig holds the settings of ha.cf. A line number is 0 if the directive is absent.
type haConfig struct {
	cluster string
	nodes   []node
	media   []medium
	pings   []pingNode

	keepalive, deadtime, warntime, initdead time.Duration

	failback     string // "on", "off", "legacy", or "" if not set
	failbackLine int
	watchdog     string
	watchdogLine int
	crmLine      int // the line that enables Pacemaker (crm)
	ipfailLine   int

	quorumServer bool
	stonithCount int // number of lines that define a real fence device, supported or not
	passwordLine int // a stonith_host line that contains a password
	bmcs         []bmcDevice

	lastSettings map[string]directiveOccurrence // the last occurrence of each directive in lastWins
}

// handledDirectives lists the directives that are translated, or whose value determines what is reported. All
// other known directives are in droppedDirectives.
var handledDirectives = []string{
	"auto_failback", "autojoin", "bcast", "cluster", "crm", "failfast", "mcast", "mcast6", "nice_failback", "node",
	"pacemaker", "ping", "ping6", "ping_group", "quorum_server", "realtime", "respawn", "serial", "stonith",
	"stonith_host", "ucast", "udp", "watchdog", "initdead", "deadtime",
}

// droppedDirectives maps the directives that have no equivalent to the reason.
var droppedDirectives = convert.ReasonsByKeyword("picket does not use serial links",
	"baud", "picket nodes do not forward each other's packets", "hopfudge",
	"picket uses UDP and TCP port 6940 on every node; open that port in your firewalls", "udpport",
	"the timing profile sets the heartbeat interval",
	"keepalive", "the timing profile determines when heartbeats are considered late",
	"warntime",
	"'connectivity' has its own timeout", "deadping", "picket logs to the systemd journal (journalctl -u picket)",
	"logfile debugfile logfacility use_logd conn_logd_time syslogmsgfmt",
	"picket counts invalid packets in the metric picket_heartbeats_dropped_total (see 'picket metrics')", "log_badpack",
	"set 'log_level: debug' in node.yaml if you need debug logging", "debug", "the resource limits of "+
		"picket.service control core dumps",
	"coredumps", "the kernel's core_pattern setting determines where core dumps are written",
	"coreroot", "picket sets its own scheduling priority", "rtprio",
	"picket has no equivalent option", "normalpoll", "picket locks the memory that it uses", "memreserve",
	"picket replicates its Raft log over TCP, which retransmits lost data",
	"max_rexmit_delay", "picket's packets are too small to need compression",
	"compression compression_threshold traditional_compression", "picket has a single, encrypted packet format", "msgfmt",
	"picket records each restart of a node in the Raft log",
	"hbgenmethod", "picket identifies a node by its certificate", "uuidfrom",
	"it set the environment of respawn programs, which picket does not run",
	"env", "the watchdog supervises picket, and systemd restarts it", "use_apphbd",
	"it applies only to clusters that use Pacemaker (crm)", "record_config_changes record_pengine_inputs enable_config_writes",
	"picket authorizes clients by their Unix credentials: root can change the cluster, and the group "+
		"'picket' can read its state", "apiauth",
	"picket does not check Fibre Channel adapters; use a resource's health check to detect a lost disk", "hbaping",
	"picket has its own network transport", "openais rds")

// splitDirective splits the first word of a line into the canonical name of a directive and any value attached
// with '=' or ':'. It is more lenient than Heartbeat, which accepts only a lower-case name followed by white
// space.
func splitDirective(w string) (key, value string) {
	known := func(k string) bool { return droppedDirectives[k] != "" || slices.Contains(handledDirectives, k) }
	if known(w) {
		return w, ""
	}
	i := strings.IndexAny(w+"=", "=:")
	key = strings.ReplaceAll(strings.ToLower(strings.Trim(w[:i], `"'`)), "-", "_")
	if !known(key) {
		return w, ""
	}
	return key, strings.TrimLeft(w[i:], "=:")
}

// parseHAConfig parses ha.cf. As in Heartbeat, each line holds one directive, and '#' begins a comment
// anywhere.
func (im *importer) parseHAConfig() {
	lines, ok := im.ReadConfig("ha.cf", im.files.HACF, fileSyntax)
	if !ok {
		return
	}
	wordCount := 0
	for i, raw := range lines {
		code := withoutComment(raw)
		fields := strings.Fields(code)
		if wordCount += len(fields) + strings.Count(code, ","); wordCount > maxConfigWords {
			im.FailTooCostly("ha.cf", i+1, "remove the directives that are not needed", "the file has more than %d directives and values", maxConfigWords)
		}
		if im.IsOversized() {
			return
		}
		if len(fields) == 0 {
			continue
		}
		if c := firstInvalidRune(fields[0]); c != "" {
			im.Fail("ha.cf", i+1, "remove the character, or start the line with '#' if it is a comment",
				"the first word of the line contains the invalid character %s", c)
			continue
		}
		key, value := splitDirective(fields[0])
		args := fields[1:]
		if len(args) > 0 && (args[0] == "=" || args[0] == ":") {
			args = args[1:]
		}
		if value != "" {
			args = append([]string{value}, args...)
		}
		if len(args) == 0 {
			im.Fail("ha.cf", i+1, "", "%s has no value", printable(key))
			continue
		}
		im.parseDirective(i+1, key, args)
	}
	im.assignBMCs()
}

// parseDirective parses one line of ha.cf. The values of most directives may also be separated by commas
// (DELIMS in Heartbeat's source).
func (im *importer) parseDirective(line int, key string, args []string) {
	list := strings.FieldsFunc(strings.Join(args, " "), func(r rune) bool { return r == ' ' || r == ',' })
	for i, v := range list {
		if t := strings.Trim(v, `"';`); t != "" {
			list[i] = t
		}
	}
	if len(list) == 0 {
		im.Fail("ha.cf", line, "", "%s has no value", printable(key))
		return
	}
	if key == "respawn" || key == "failfast" || key == "stonith" || key == "stonith_host" {
		list = args
	}
	values := words.New(list)
	im.translateDirective(line, key, values)
	im.reportUnused(line, key, values)
	if slices.Contains(lastWins, key) {
		im.recordLastWinsDirective(line, key, list)
	}
}

// translateDirective translates or reports a directive, and marks the values that it handles as used.
func (im *importer) translateDirective(line int, key string, values *words.List) {
	switch key {
	case "node":
		for _, h := range values.TakeFrom(0) {
			im.addNode(line, h)
		}
	case "bcast", "udp", "mcast", "mcast6", "ucast", "serial":
		im.parseLinkDirective(line, key, values)
	case "keepalive", "deadtime", "warntime", "initdead", "deadping":
		im.parseTimeDirective(line, key, values)
	case "auto_failback", "nice_failback":
		im.parseFailback(line, key, values)
	case "ping", "ping6":
		for _, h := range values.TakeFrom(0) {
			im.addPingNode(line, "", h)
		}
	case "ping_group":
		if values.Len() > 1 {
			im.addPingNode(line, values.Take(0), values.TakeFrom(1)...)
		}
	case "respawn", "failfast":
		im.parseRespawn(line, key, values)
	case "stonith", "stonith_host":
		im.parseStonith(line, key, values)
	case "watchdog":
		im.cf.watchdog, im.cf.watchdogLine = values.Take(0), line
		im.NoteMapped("ha.cf", line,
			"pass '--watchdog "+printable(im.cf.watchdog)+"' to 'picket init' and 'picket join', or let them detect the device",
			"watchdog %s becomes the fence device 'watchdog: {}' on every node", printable(im.cf.watchdog))
	case "crm", "pacemaker":
		im.parseCRMDirective(line, key, values.TakeFrom(0))
	case "cluster":
		im.cf.cluster = values.Take(0)
		im.NoteMapped("ha.cf", line, "pass the same name to 'picket init --cluster'",
			"cluster %s becomes 'cluster: %s'", printable(im.cf.cluster), im.clusterName())
	case "realtime":
		switch on, ok := parseBool(values.Peek(0)); {
		case ok && on:
			im.NoteMapped("ha.cf", line, "", "realtime %s becomes 'realtime: auto' in node.yaml, which is the default", values.Take(0))
		case ok:
			im.NoteTodo("ha.cf", line, "set 'realtime: off' in node.yaml on the nodes that still need it",
				"realtime %s disabled real-time scheduling, which picket uses by default", values.Take(0))
		}
	case "autojoin":
		const token = "a node joins a picket cluster with a single-use token"
		if mode := values.Take(0); strings.EqualFold(mode, "none") {
			im.NoteDropped("ha.cf", line, "", "autojoin none: %s", token)
		} else {
			im.NoteTodo("ha.cf", line, "check /var/lib/heartbeat/hostcache for nodes that have no 'node' line, and add them",
				"autojoin %s allowed nodes to join automatically, whereas %s", printable(mode), token)
		}
	case "quorum_server":
		im.cf.quorumServer = true
		im.NoteTodo("ha.cf", line, "join a third machine with --role witness",
			"quorum_server %s was not imported: picket uses a witness node as a tie-breaker", printable(values.Take(0)))
	default:
		text := key + " " + printable(strings.Join(values.TakeFrom(0), " "))
		switch why := droppedDirectives[key]; {
		case why == "": // the values of an unknown directive may be secrets
			im.NoteDropped("ha.cf", line, "", "%s is not a known Heartbeat 3 directive, and was ignored", printable(key))
		case key == "env": // environment variables may be secrets
			im.NoteDropped("ha.cf", line, "", "%s: %s", key, why)
		default:
			im.NoteDropped("ha.cf", line, "", "%s: %s", text, why)
		}
	}
}

// parseCRMDirective parses the crm or pacemaker directive, which says whether Pacemaker manages the resources.
// It accepts the same values as set_pcmk_support in Heartbeat's config.c. Once Pacemaker is enabled, a later
// value cannot disable it.
func (im *importer) parseCRMDirective(line int, key string, list []string) {
	for _, v := range list {
		on, ok := parseBool(v)
		switch {
		case slices.Contains([]string{"respawn", "manual", "minimal", "valgrind"}, strings.ToLower(v)) || on:
			if im.cf.crmLine == 0 {
				im.cf.crmLine = line
			}
		case !ok:
			im.Fail("ha.cf", line,
				"write '"+key+" off' if haresources defines the resources, or '"+key+" on' if Pacemaker manages them",
				"%s has the value %s, which Heartbeat does not accept", key, printable(v))
		default:
			im.NoteDropped("ha.cf", line, "", "%s %s: the resources are imported from haresources", key, printable(v))
		}
	}
}

// parseLinkDirective records the communication links of a directive. Links are not part of the cluster configuration;
// they become --link flags of 'picket init' and 'picket join'.
func (im *importer) parseLinkDirective(line int, key string, values *words.List) {
	var devices []string
	switch key {
	case "bcast", "udp", "serial":
		devices = values.TakeFrom(0)
	case "mcast", "mcast6":
		devices = []string{values.Take(0)}
	case "ucast":
		if values.Len() < 2 {
			im.Fail("ha.cf", line, "write 'ucast eth1 10.10.10.12'", "ucast requires an interface and an address")
			return
		}
		nic := 0
		if _, err := netip.ParseAddr(values.Peek(0)); err == nil {
			nic = 1 // the values are swapped
		}
		devices = []string{values.Take(nic)}
	}
	if rest := values.Unused(); len(rest) > 0 {
		values.TakeFrom(0)
		im.NoteDropped("ha.cf", line, "", "'%s' in %s %s: picket sends heartbeats to the addresses that each node specifies with --link",
			printable(strings.Join(rest, " ")), key, printable(devices[0]))
	}
	for _, device := range devices {
		if nic, _, alias := strings.Cut(device, ":"); alias && key != "serial" {
			im.NoteMapped("ha.cf", line, "", "%s is an alias, so picket uses the interface %s", printable(device), printable(nic))
			device = nic
		}
		im.cf.media = append(im.cf.media, medium{kind: key, device: device, line: line})
	}
	if key == "serial" {
		im.NoteDropped("ha.cf", line, "connect the nodes with a second network instead",
			"serial %s: picket does not support serial links", printable(strings.Join(devices, " ")))
		return
	}
	links := ""
	for _, m := range im.cf.media {
		if m.line == line {
			links += " --link " + printable(m.device) + "=ADDRESS"
		}
	}
	im.NoteMapped("ha.cf", line, "",
		"%s becomes '%s' for 'picket init' and 'picket join': picket sends heartbeats to each node's address on each link",
		key, links[1:])
}

// parseTimeDirective parses a directive whose value is a duration. The unit may be a separate word.
func (im *importer) parseTimeDirective(line int, key string, values *words.List) {
	last := values.Len() - 1
	value := values.Take(last)
	if !strings.ContainsAny(value, "0123456789") {
		value = values.Take(last-1) + value
	}
	d, ok := convert.ParseDuration(value)
	if !ok {
		im.Fail("ha.cf", line, "write a number of seconds, such as 30, or a value with a unit, such as 1500ms",
			"%s %s is not a valid duration", key, printable(value))
		return
	}
	switch key {
	case "keepalive":
		im.cf.keepalive = d
	case "deadtime":
		im.cf.deadtime = d
		return // auditTiming reports how it is translated
	case "warntime":
		im.cf.warntime = d
	case "initdead":
		im.cf.initdead = d
		return
	}
	im.NoteDropped("ha.cf", line, "", "%s %s: %s", key, printable(value), droppedDirectives[key])
}

// parseFailback parses auto_failback or its obsolete inverse, nice_failback. The last value wins, but every
// value must be one that Heartbeat accepts.
func (im *importer) parseFailback(line int, key string, values *words.List) {
	values.Take(values.Len() - 1)
	for i := range values.Len() {
		value := values.Peek(i)
		on, ok := parseBool(value)
		switch {
		case !ok && key == "auto_failback" && strings.EqualFold(value, "legacy"):
			im.cf.failback = "legacy"
		case !ok:
			im.Fail("ha.cf", line, "write on, off or legacy, and start any comment with '#'", "%s is %s", key, printable(value))
			return
		case key == "auto_failback" && on:
			im.cf.failback = "on"
		case key == "auto_failback", on:
			im.cf.failback = "off"
		default:
			im.cf.failback = "legacy"
		}
	}
	im.cf.failbackLine = line
}

// parseRespawn parses a respawn or failfast directive. The program is either a component of Heartbeat or a
// service that must now be started in another way.
func (im *importer) parseRespawn(line int, key string, values *words.List) {
	user, program := values.Take(0), values.Take(1)
	if !strings.HasPrefix(program, "/") {
		im.Fail("ha.cf", line, "write '"+key+" USER /PATH ...'", "%s requires a user and an absolute path", key)
		return
	}
	base := program[strings.LastIndexByte(program, '/')+1:]
	switch base {
	case "ipfail":
		im.cf.ipfailLine = line
	case "dopd":
		im.NoteDropped("ha.cf", line, "", "dopd is not needed: it marked the peer's DRBD data as outdated, which picket "+
			"records in its Raft log")
	case "crmd": // 'crm on' is shorthand for this respawn line and several others
		im.cf.crmLine = cmp.Or(im.cf.crmLine, line)
	case "ccm", "cib", "lrmd", "stonithd", "attrd", "pengine", "hbagent", "mgmtd", "pingd", "apphbd":
		im.NoteDropped("ha.cf", line, "", "%s %s is not needed, because the program is part of Heartbeat or Pacemaker", key, base)
	default:
		im.NoteLost("ha.cf", line,
			"run it as a systemd unit with Restart=always, or add it to a group as a resource ('systemd: NAME.service')",
			"%s %s %s was not imported, because picket starts programs only as resources of a group", key, printable(user), printable(program))
	}
}

// parseBool parses a boolean in any of the spellings that Heartbeat accepts.
func parseBool(s string) (v, ok bool) {
	switch strings.ToLower(s) {
	case "true", "on", "yes", "y", "1":
		return true, true
	case "false", "off", "no", "n", "0":
		return false, true
	}
	return false, false
}
