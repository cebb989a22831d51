package heartbeat

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// medium is a link that Heartbeat sends its packets over.
type medium struct {
	kind, device string
	line         int
}

// haCF is what ha.cf says. Lines are 0 where the directive is not there.
type haCF struct {
	cluster string
	nodes   []node
	media   []medium
	pings   []pingNode

	keepalive, deadtime, warntime, initdead time.Duration

	failback     string // on, off, legacy; "" where nothing is said
	failbackLine int
	watchdog     string
	watchdogLine int
	crmLine      int // crm or pacemaker, where it is on
	ipfailLine   int

	quorumServer bool
	stonith      int // how many lines name a device, whatever it is
	passwordLine int // a stonith_host with a password
	bmcs         []fence
}

// taken are the directives that become something, or whose value decides. All others are in dropped.
var taken = []string{
	"auto_failback", "autojoin", "bcast", "cluster", "crm", "failfast", "mcast", "mcast6", "nice_failback", "node",
	"pacemaker", "ping", "ping6", "ping_group", "quorum_server", "realtime", "respawn", "serial", "stonith",
	"stonith_host", "ucast", "udp", "watchdog", "initdead", "deadtime",
}

// dropped are the directives that have no counterpart, and why.
var dropped = convert.Reasons("picket uses no serial lines", "baud", "picket's packets are not forwarded", "hopfudge",
	"picket has a port of its own, UDP and TCP 6940 on every node: open that in the firewalls", "udpport",
	"the timing profile gives the interval", "keepalive", "the timing profile says when a link is late", "warntime",
	"connectivity has a timeout of its own", "deadping", "picket writes to the journal (journalctl -u picket)",
	"logfile debugfile logfacility use_logd conn_logd_time syslogmsgfmt",
	"picket counts bad packets (picket metrics: picket_heartbeats_dropped_total)", "log_badpack",
	"set log_level: debug in node.yaml where it is wanted", "debug", "the limits of picket.service decide",
	"coredumps", "the kernel decides (core_pattern)", "coreroot", "picket chooses its priority", "rtprio",
	"picket has no such choice", "normalpoll", "picket locks what it uses", "memreserve",
	"TCP repeats what the log lost", "max_rexmit_delay", "picket's packets are small",
	"compression compression_threshold traditional_compression", "picket's packets have one format, sealed", "msgfmt",
	"the log numbers every life of a node", "hbgenmethod", "a node's identity is its certificate", "uuidfrom",
	"it was for the programs of respawn", "env", "the watchdog guards picket, and systemd restarts it", "use_apphbd",
	"it means something with crm only", "record_config_changes record_pengine_inputs enable_config_writes",
	"picket's socket asks the kernel who calls: root may change, the group 'picket' may read", "apiauth",
	"picket asks hosts, not Fibre Channel adapters: let a resource's monitor find the lost disk", "hbaping",
	"picket brings its own transport", "openais rds")

// directive returns the name of the directive that a line begins with, in the spelling of Heartbeat, and a value that
// is written against it. Heartbeat itself takes names in lower case with a blank behind them only.
func directive(w string) (key, value string) {
	known := func(k string) bool { return dropped[k] != "" || slices.Contains(taken, k) }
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

// readCF reads ha.cf as Heartbeat does: a directive per line, '#' begins a comment anywhere.
func (im *importer) readCF() {
	file, ok := im.Read("ha.cf", "ha.cf", im.files.HACF)
	if !ok {
		return
	}
	for i, raw := range file.Lines {
		words := strings.Fields(withoutComment(raw))
		if len(words) == 0 {
			continue
		}
		if c := foreignRune(words[0]); c != "" {
			im.Fail("ha.cf", i+1, "remove it, or begin a comment with '#'",
				"the line begins with a word that holds the character %s", c)
			continue
		}
		key, value := directive(words[0])
		args := words[1:]
		if len(args) > 0 && (args[0] == "=" || args[0] == ":") {
			args = args[1:]
		}
		if value != "" {
			args = append([]string{value}, args...)
		}
		if len(args) == 0 {
			im.Fail("ha.cf", i+1, "", "%s has no value", show(key))
			continue
		}
		im.directive(i+1, key, args)
	}
	im.giveBMCs()
}

// directive reads one line. The values of most directives may have commas between them, too (Heartbeat's DELIMS).
func (im *importer) directive(line int, key string, args []string) {
	list := strings.FieldsFunc(strings.Join(args, " "), func(r rune) bool { return r == ' ' || r == ',' })
	for i, v := range list {
		if t := strings.Trim(v, `"';`); t != "" {
			list[i] = t
		}
	}
	if len(list) == 0 {
		im.Fail("ha.cf", line, "", "%s has no value", show(key))
		return
	}
	switch key {
	case "node":
		for _, h := range list {
			im.addNode(line, h)
		}
	case "bcast", "udp", "mcast", "mcast6", "ucast", "serial":
		im.medium(line, key, list)
	case "keepalive", "deadtime", "warntime", "initdead", "deadping":
		im.time(line, key, list)
	case "auto_failback", "nice_failback":
		im.failback(line, key, list)
	case "ping", "ping6":
		for _, h := range list {
			im.ping(line, "", h)
		}
	case "ping_group":
		im.ping(line, list[0], list[1:]...)
	case "respawn", "failfast":
		im.respawn(line, key, args)
	case "stonith", "stonith_host":
		im.stonith(line, key, args)
	case "watchdog":
		im.cf.watchdog, im.cf.watchdogLine = list[0], line
		im.Mapped("ha.cf", line,
			"give '--watchdog "+show(list[0])+"' to picket init and join, or let them choose (auto)",
			"watchdog %s becomes 'watchdog: {}' of every node", show(list[0]))
	case "crm", "pacemaker":
		im.pacemaker(line, key, list)
	case "cluster":
		im.cf.cluster = list[0]
		im.Mapped("ha.cf", line, "give the same name to picket init --cluster",
			"cluster %s becomes 'cluster: %s'", show(list[0]), im.clusterName())
	case "realtime":
		if on, ok := boolean(list[0]); ok && !on {
			im.Todo("ha.cf", line, "write 'realtime: off' into node.yaml on the nodes where that is still wanted",
				"realtime was off")
		} else {
			im.Mapped("ha.cf", line, "", "realtime becomes 'realtime: auto' of node.yaml, the default")
		}
	case "autojoin":
		const token = "a node of picket joins with a token that works once"
		if strings.EqualFold(list[0], "none") {
			im.Dropped("ha.cf", line, "", "autojoin none: %s", token)
		} else {
			im.Todo("ha.cf", line,
				"look into /var/lib/heartbeat/hostcache for nodes that no 'node' line names, and add them",
				"autojoin %s: nodes may have joined by themselves; %s", show(list[0]), token)
		}
	case "quorum_server":
		im.cf.quorumServer = true
		im.Todo("ha.cf", line, "join a third machine with --role witness",
			"quorum_server: a witness does that in picket, as a voter of the log")
	default:
		if why := dropped[key]; why != "" {
			im.Dropped("ha.cf", line, "", "%s: %s", key, why)
			return
		}
		im.Dropped("ha.cf", line, "",
			"%s is no directive of Heartbeat 3 that is known here: nothing was made of it", show(key))
	}
}

// pacemaker reads who has the resources, in all the words of set_pcmk_support (config.c). Once it is on, it stays on.
func (im *importer) pacemaker(line int, key string, list []string) {
	for _, v := range list {
		on, ok := boolean(v)
		switch {
		case slices.Contains([]string{"respawn", "manual", "minimal", "valgrind"}, strings.ToLower(v)) || on:
			if im.cf.crmLine == 0 {
				im.cf.crmLine = line
			}
		case !ok:
			im.Fail("ha.cf", line,
				"write '"+key+" off' where haresources names the resources, and '"+key+" on' where Pacemaker has them",
				"%s is %s, which Heartbeat does not take", key, show(v))
		default:
			im.Dropped("ha.cf", line, "", "%s %s: resources are those of haresources", key, show(v))
		}
	}
}

// medium notes the links. They are not in the cluster file, but in the commands that make the nodes.
func (im *importer) medium(line int, key string, list []string) {
	add := func(device string) {
		if key != "serial" {
			device, _, _ = strings.Cut(device, ":") // an alias is an address of its NIC
		}
		im.cf.media = append(im.cf.media, medium{kind: key, device: device, line: line})
	}
	switch key {
	case "bcast", "udp", "serial":
		for _, d := range list {
			add(d)
		}
	case "mcast", "mcast6":
		add(list[0])
	case "ucast":
		if len(list) < 2 {
			im.Fail("ha.cf", line, "write 'ucast eth1 10.10.10.12'", "ucast needs a NIC and an address")
			return
		}
		if _, err := netip.ParseAddr(list[0]); err == nil {
			list[0] = list[1] // the other way round
		}
		add(list[0])
	}
	if key == "serial" {
		im.Dropped("ha.cf", line, "give the nodes a second network instead",
			"serial %s: the log does not go over serial lines", show(list[0]))
		return
	}
	links := ""
	for _, m := range im.cf.media {
		if m.line == line {
			links += " --link " + show(m.device) + "=ADDRESS"
		}
	}
	im.Mapped("ha.cf", line, "",
		"%s becomes '%s' of picket init and join: heartbeats go to the address of each node on each NIC",
		key, links[1:])
}

// time reads one of Heartbeat's times. The unit may be a word of its own.
func (im *importer) time(line int, key string, list []string) {
	value := list[len(list)-1]
	if len(list) > 1 && !strings.ContainsAny(value, "0123456789") {
		value = list[len(list)-2] + value
	}
	d, ok := convert.Duration(value)
	if !ok {
		im.Fail("ha.cf", line, "write seconds, such as 30, or 1500ms", "%s %s is no time", key, show(value))
		return
	}
	switch key {
	case "keepalive":
		im.cf.keepalive = d
	case "deadtime":
		im.cf.deadtime = d
		return // judge says what becomes of it
	case "warntime":
		im.cf.warntime = d
	case "initdead":
		im.cf.initdead = d
		return
	}
	im.Dropped("ha.cf", line, "", "%s %s: %s", key, show(value), dropped[key])
}

// failback reads auto_failback, and its old negative nice_failback. The last word counts, but Heartbeat has to know all
// of them.
func (im *importer) failback(line int, key string, list []string) {
	for _, value := range list {
		on, ok := boolean(value)
		switch {
		case !ok && key == "auto_failback" && strings.EqualFold(value, "legacy"):
			im.cf.failback = "legacy"
		case !ok:
			im.Fail("ha.cf", line, "write on, off or legacy, and '#' before a comment", "%s is %s", key, show(value))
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

// respawn reads a program that Heartbeat starts: its own, or a service that something else has to run from now on.
func (im *importer) respawn(line int, key string, args []string) {
	if len(args) < 2 || !strings.HasPrefix(args[1], "/") {
		im.Fail("ha.cf", line, "write '"+key+" USER /PATH ...'", "%s needs a user and an absolute path", key)
		return
	}
	base := args[1][strings.LastIndexByte(args[1], '/')+1:]
	switch base {
	case "ipfail":
		im.cf.ipfailLine = line
	case "dopd":
		im.Dropped("ha.cf", line, "", "dopd marked the copy of DRBD's peer as old, over Heartbeat's links: picket's log does that")
	case "crmd": // 'crm on' stands for this line, among others
		im.cf.crmLine = cmp.Or(im.cf.crmLine, line)
	case "ccm", "cib", "lrmd", "stonithd", "attrd", "pengine", "hbagent", "mgmtd", "pingd", "apphbd":
		im.Dropped("ha.cf", line, "", "%s %s is a part of Heartbeat or Pacemaker", key, base)
	default:
		im.Lost("ha.cf", line,
			"make it a unit of systemd with Restart=always, or a resource of a group ('systemd: NAME.service')",
			"%s %s: nothing runs it, since picket starts no programs beside its groups", key, show(args[1]))
	}
}

// boolean reads Heartbeat's words for yes and no.
func boolean(s string) (v, ok bool) {
	switch strings.ToLower(s) {
	case "true", "on", "yes", "y", "1":
		return true, true
	case "false", "off", "no", "n", "0":
		return false, true
	}
	return false, false
}
