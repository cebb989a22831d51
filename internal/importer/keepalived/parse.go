package keepalived

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// keepalived's defaults (see vrrp.h, and vrrp_complete_instance in vrrp.c).
const (
	ownerPriority   = 255
	defaultPriority = 100
	defaultAdvert   = time.Second
)

// instance is a vrrp_instance on one node.
type instance struct {
	at                 position
	name               string
	state              string // "MASTER", "BACKUP" or ""
	nic                string
	vrid, priority     int
	version            int
	advert             time.Duration
	auth               string // "PASS", "AH", "HMAC" or ""
	secret             string // only compared, never printed
	authAt             position
	addrs              []address
	routes             []route
	nopreempt          bool
	src                netip.Addr
	peers              []netip.Addr
	tracks             []track
	notify             notifyPrograms
	preemptAt, stateAt position
}

// address is a virtual IP of an instance.
type address struct {
	at     position
	prefix netip.Prefix
	nic    string
}

// route is a route that moves with the virtual IPs, expressed as parameters of the Route agent.
type route struct {
	at     position
	params map[string]string
}

// trackedObject identifies something that an instance or a sync group can track.
type trackedObject struct {
	kind string // "script", "process", "file", "bfd" or "interface"
	name string
}

// track is an entry of a track_* block. It makes the placement of an instance depend on a tracked object.
type track struct {
	trackedObject
	at        position
	weight    int
	hasWeight bool   // if false, the check's own weight applies
	reverse   string // "reverse", "noreverse", or "" to use the check's setting
}

// notifyPrograms holds the programs that keepalived calls on state changes.
type notifyPrograms struct {
	at       position
	commands map[string]string // keyed by keyword, such as notify_master; a 'notify' list has one program per line
}

// syncGroup is a vrrp_sync_group: a set of instances that stay on the same node.
type syncGroup struct {
	at      position
	name    string
	members []string
	block   *entry
	// usesWeights is true if the weights of the instances' checks take effect, which requires
	// sync_group_tracking_weight or global_tracking.
	usesWeights bool
	tracks      []track
	notify      notifyPrograms
}

// parseNode reports the syntax problems in a node's file and interprets its top-level entries.
func (im *importer) parseNode(n *node) {
	for _, o := range n.parsed.problems {
		if o.lost {
			im.noteLost(o.at, o.fix, "%s", o.text)
		} else {
			im.noteTodo(o.at, o.fix, "%s", o.text)
		}
	}
	if open := n.parsed.stack; len(open) > 0 {
		im.noteTodo(open[0].at, "add the missing '}'",
			"the block %s is not closed, so it extends to the end of the file", printable(open[0].text))
	}
	for _, e := range n.parsed.root.block {
		if !im.acceptKeyword("", e) {
			continue
		}
		switch e.key() {
		case "global_defs":
			im.parseGlobalDefs(n, e)
		case "vrrp_instance":
			im.parseInstance(n, e)
		case "vrrp_sync_group":
			im.parseSyncGroup(n, e)
		case "vrrp_script", "vrrp_track_process", "track_file", "vrrp_track_file", "bfd_instance":
			im.parseCheck(n, e)
		case "static_ipaddress", "static_routes", "static_rules":
			for _, b := range e.block {
				b.markReported()
				im.noteLost(b.at, staticNetworkRemedy, "%s %s was not imported, and keepalived removes it when it stops", e.key(), printable(b.text))
			}
		default:
			e.markReported() // reportVirtualServers reports that the block stays with keepalived
			im.lvsBlocks, n.lvsBlocks = append(im.lvsBlocks, e), append(n.lvsBlocks, e)
		}
	}
}

func (im *importer) parseGlobalDefs(n *node, block *entry) {
	for _, e := range block.block {
		im.recordSMTPAlert(e)
		if e.key() == "script_user" {
			n.scriptUser = parseUser(e)
		}
		if !im.acceptKeyword("global_defs", e) {
			continue
		}
		switch e.key() {
		case "router_id", "lvs_id":
			im.reportDroppedEntry(e, "a node gets its name from 'picket init' or 'picket join'")
		case "notification_email", "notification_email_from", "smtp_server":
			im.parseMailSetting(e)
		case "default_interface":
			n.nic, n.nicEntry = e.arg(1), e
		case "vrrp_strict":
			im.noteDropped(e.at, "",
				"vrrp_strict: %s; it also added a firewall rule that blocked all traffic to the virtual IPs, including ping",
				reasonVRRP)
		case "vrrp_version":
			im.reportDroppedEntry(e, reasonVRRP)
		default:
			im.noteLost(e.at, "run it from a systemd unit (Type=oneshot) that starts at boot",
				"%s %s was not imported, because picket starts programs only as resources of a group",
				e.key(), printable(programName(e.take(1))))
		}
	}
}

func (im *importer) parseInstance(n *node, block *entry) {
	i := &instance{at: block.at, name: block.take(1), advert: defaultAdvert}
	if slices.ContainsFunc(n.instances, func(o *instance) bool { return o.name == i.name }) {
		im.noteUnsafe(i.at, "remove its group unless you want it",
			"%s is defined twice: keepalived ignores the second definition, but picket runs it", printable(i.name))
	}
	if i.name == "" {
		i.name = "VI"
	}
	for _, e := range block.block {
		im.recordSMTPAlert(e)
		if im.acceptKeyword("vrrp_instance", e) && !im.parseTrackOrNotify(e, &i.tracks, &i.notify) {
			im.parseInstanceSetting(i, e)
		}
	}
	if i.vrid == 0 && !im.Failed() {
		im.noteUnsafe(i.at, "remove its group unless you want it",
			"%s has no virtual_router_id, so keepalived does not run it, but picket does", printable(i.name))
	}
	if i.priority == 0 {
		if i.priority = defaultPriority; i.state == "MASTER" {
			i.priority = ownerPriority
		}
	}
	im.replaceVMAC(n, i, block)
	n.instances = append(n.instances, i)
}

// replaceVMAC replaces references to the instance's macvlan or ipvlan interface with the underlying interface.
// keepalived creates that virtual interface and removes it when it exits.
func (im *importer) replaceVMAC(n *node, i *instance, block *entry) {
	for _, e := range slices.Concat(block.children("use_vmac"), block.children("use_ipvlan")) {
		replace := func(nic string) string {
			if nic == "" || nic != e.arg(1) && nic != "vrrp."+strconv.Itoa(i.vrid) {
				return nic
			}
			im.noteTodo(e.at, "check that no firewall rule or script refers to it",
				"the interface %s exists only while keepalived runs, so picket uses the underlying interface of %s",
				printable(nic), printable(i.name))
			return cmp.Or(i.nic, n.nic)
		}
		for k, a := range i.addrs {
			i.addrs[k].nic = replace(a.nic)
		}
		for _, r := range i.routes {
			r.params["device"] = replace(r.params["device"])
		}
		for k, t := range i.tracks {
			if t.kind == "interface" {
				i.tracks[k].name = replace(t.name)
			}
		}
	}
}

// parseNumber parses the entry's argument as a number from 1 to limit. If that fails, it records an error and
// returns 0.
func (im *importer) parseNumber(e *entry, limit int) int {
	v, err := strconv.Atoi(e.take(1))
	if err != nil || v < 1 || v > limit {
		im.fail(e.at, "replace it with the actual number",
			"%s is %s, but must be a number from 1 to %d", e.key(), cmp.Or(printable(e.arg(1)), "empty"), limit)
		return 0
	}
	return v
}

// parseSeconds parses a number of seconds, such as 2 or 0.5. The result is capped at one hour.
func parseSeconds(s string) (time.Duration, bool) {
	d, err := time.ParseDuration(s + "s")
	return min(d, time.Hour), err == nil && strings.Trim(s, "0123456789.") == ""
}

// parseInstanceSetting parses an entry of an instance, other than those that parseTrackOrNotify handles.
func (im *importer) parseInstanceSetting(i *instance, e *entry) {
	switch e.key() {
	case "state":
		i.state, i.stateAt = e.take(1), e.at
		if e.arg(1) != "MASTER" && e.arg(1) != "BACKUP" {
			i.state = "BACKUP"
			im.noteDropped(e.at, "",
				"state %s is neither MASTER nor BACKUP, so keepalived treats it as BACKUP", printable(e.arg(1)))
		}
	case "priority":
		i.priority = im.parseNumber(e, ownerPriority)
	case "virtual_router_id":
		i.vrid = im.parseNumber(e, 255)
		im.reportDroppedEntry(e, reasonVRRP)
	case "advert_int":
		if e.arg(1) == "" {
			im.noteDropped(e.at, "", "advert_int has no value, so the default of %v applies", defaultAdvert)
			break
		}
		d, ok := parseSeconds(e.arg(1))
		if !ok || d == 0 || d > 255*time.Second {
			im.fail(e.at, "write a number of seconds, such as 1", "advert_int has the invalid value %s", printable(e.arg(1)))
			break
		}
		i.advert = d
		im.reportDroppedEntry(e, reasonVRRP)
	case "version":
		i.version, _ = strconv.Atoi(e.arg(1))
		im.reportDroppedEntry(e, reasonVRRP)
	case "nopreempt":
		i.nopreempt, i.preemptAt = true, e.at
	case "preempt":
		i.nopreempt = false
	case "preempt_delay":
		im.noteDropped(e.at, "",
			"preempt_delay %s: a group fails back when the preferred node has rejoined the cluster and has reached the "+
				"client network for the 'damping' time of 'connectivity'", printable(e.take(1)))
	case "unicast_src_ip", "mcast_src_ip":
		i.src, _ = netip.ParseAddr(e.arg(1))
		im.reportDroppedEntry(e, reasonVRRP)
	case "unicast_peer":
		for _, p := range e.block {
			if a, err := netip.ParseAddr(p.key()); err == nil {
				i.peers = append(i.peers, a)
			}
		}
		im.reportDroppedEntry(e, reasonVRRP)
	case "authentication", "auth_type", "auth_pass", "auth_hmac":
		im.parseAuthentication(i, e)
	case "strict_mode":
		im.reportDroppedEntry(e, reasonVRRP)
	case "interface":
		i.nic = e.take(1)
	case "virtual_ipaddress", "virtual_ipaddress_excluded":
		for _, b := range e.block {
			im.parseAddress(i, b)
		}
	case "virtual_routes":
		for _, b := range e.block {
			im.parseRoute(i, b)
		}
	case "virtual_rules":
		for _, b := range e.block {
			b.markReported()
			im.noteLost(b.at,
				"write a script with start, stop and status actions that sets the rule, and add it to the group "+
					"('script: /etc/picket/scripts/NAME')",
				"the rule %s was not imported, because picket does not manage routing rules", printable(b.text))
		}
	}
}

func (im *importer) parseAuthentication(i *instance, e *entry) {
	for _, a := range append([]*entry{e}, e.block...) {
		switch a.key() {
		case "auth_type":
			i.auth, i.authAt = strings.ToUpper(a.take(1)), a.at
		case "auth_pass":
			i.secret = a.take(1)
		case "auth_hmac":
			i.auth, i.authAt = "HMAC", a.at
			a.markReported()
		default:
			continue
		}
		a.take(0)
	}
}

// parseTrackOrNotify parses the track_* and notify* entries that instances and sync groups have in common. It
// reports whether e is such an entry.
func (im *importer) parseTrackOrNotify(e *entry, tracks *[]track, c *notifyPrograms) bool {
	kind, ok := strings.CutPrefix(e.key(), "track_")
	if ok {
		for _, b := range e.block {
			t := track{at: b.at, trackedObject: trackedObject{kind, b.take(0)}}
			for k, w := range b.words {
				if w == "weight" {
					var err error
					if t.weight, err = strconv.Atoi(b.arg(k + 1)); err == nil {
						b.take(k)
						b.take(k + 1)
					}
					t.hasWeight = true
				} else if (w == "reverse" || w == "noreverse" || w == "no_reverse") && k > 0 && t.hasWeight {
					t.reverse = b.take(k)
				}
			}
			*tracks = append(*tracks, t)
			for k, w := range b.words { // a line may list several names
				if k > 0 && kind != "interface" && !t.hasWeight && w != "reverse" && w != "noreverse" && w != "no_reverse" {
					*tracks = append(*tracks, track{at: b.at, trackedObject: trackedObject{kind, b.take(k)}})
				}
			}
		}
		return true
	}
	if !strings.HasPrefix(e.key(), "notify") {
		return false
	}
	e.markReported()
	line, ok := notifyCommand(e)
	if user := e.words[min(2, len(e.words)):]; ok && slices.ContainsFunc(user, func(w string) bool { return w != "root" }) {
		im.noteTodo(e.at, "use runuser in the command if it must not run as root",
			"'%s' ran as %s, but picket runs it as root", e, printable(strings.Join(user, ":")))
	}
	switch {
	case !ok:
		im.noteLost(e.at, "write it as "+e.key()+" \"PROGRAM ARGUMENTS\" with no other quotes, and import again",
			"%s was not imported, because its syntax is ambiguous", e.key())
	case line == "":
		im.noteDropped(e.at, "", "%s does not specify a program", e.key())
	case c.commands[e.key()] != "":
		im.noteDropped(e.at, "if you need both, call them from one script",
			"%s %s was not imported, because keepalived runs only the first of several such lines", e.key(), printable(programName(line)))
	case c.commands == nil:
		*c = notifyPrograms{e.at, map[string]string{e.key(): line}}
	default:
		c.commands[e.key()] = line
	}
	return true
}

// notifyCommand returns the command that a notify entry runs. Some keepalived versions accept a list of
// programs in braces after 'notify'. It returns false for any other use of braces, and for words after an
// unquoted program, which could be either arguments or a user.
func notifyCommand(e *entry) (string, bool) {
	if !e.hasBlock {
		asRoot := !slices.ContainsFunc(e.words[min(2, len(e.words)):], func(w string) bool { return w != "root" })
		return entryCommand(e, true), asRoot || hasQuotedCommand(e)
	}
	var list []string
	for _, b := range e.block {
		if len(b.words) > 1 || b.hasBlock {
			return "", false
		}
		list = append(list, b.key())
	}
	return strings.Join(list, "\n"), e.text == "notify"
}

func (im *importer) parseSyncGroup(n *node, block *entry) {
	g := &syncGroup{at: block.at, name: block.take(1), block: block}
	for _, e := range block.block {
		im.recordSMTPAlert(e)
		g.usesWeights = g.usesWeights || e.key() == "sync_group_tracking_weight" || e.key() == "global_tracking"
		if !im.acceptKeyword("vrrp_sync_group", e) || im.parseTrackOrNotify(e, &g.tracks, &g.notify) {
			continue
		}
		for _, m := range e.block {
			g.members = append(g.members, m.usage.TakeFrom(0)...)
		}
	}
	n.syncGroups = append(n.syncGroups, g)
}

// printable prepares a value from the input for use in a message.
func printable(s string) string { return convert.Printable(s) }
