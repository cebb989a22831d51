package keepalived

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// Defaults of keepalived (vrrp.h, vrrp_complete_instance in vrrp.c).
const (
	ownerPriority   = 255
	defaultPriority = 100
	defaultAdvert   = time.Second
)

// instance is a vrrp_instance of a node.
type instance struct {
	at                 place
	name               string
	state              string // MASTER, BACKUP or ""
	nic                string
	vrid, priority     int
	version            int
	advert             time.Duration
	auth               string // PASS, AH, HMAC or ""
	secret             string // is compared, and never printed
	authAt             place
	addrs              []address
	routes             []route
	nopreempt          bool
	src                netip.Addr
	peers              []netip.Addr
	tracks             []track
	calls              programs
	preemptAt, stateAt place
}

// address is a virtual address.
type address struct {
	at     place
	prefix netip.Prefix
	nic    string
}

// route is a route that moves with the addresses, as parameters of the agent Route.
type route struct {
	at     place
	params map[string]string
}

// subject is what is tracked.
type subject struct {
	kind string // script, process, file, bfd or interface
	name string
}

// track is something that the place of an instance depends on.
type track struct {
	subject
	at        place
	weight    int
	hasWeight bool   // else the weight is that of the check
	reverse   string // "reverse", "noreverse", or "" for what the check says
}

// programs are what keepalived calls when the state changes.
type programs struct {
	at       place
	commands map[string]string // by their keywords, such as notify_master; those of a list 'notify' a line each
}

// syncGroup is a group of instances that stay on one node.
type syncGroup struct {
	at      place
	name    string
	members []string
	block   *entry
	// weighs says that the weights of its instances' checks count: sync_group_tracking_weight, or global_tracking.
	weighs bool
	tracks []track
	calls  programs
}

// read reads the entries of a node.
func (im *importer) read(n *node) {
	for _, o := range n.reader.odd {
		if n.reader.full && o == n.reader.odd[len(n.reader.odd)-1] {
			im.fail(o.at, o.fix, "%s", o.text)
			return
		}
		if o.lost {
			im.lost(o.at, o.fix, "%s", o.text)
		} else {
			im.todo(o.at, o.fix, "%s", o.text)
		}
	}
	if open := n.reader.stack; len(open) > 0 {
		im.todo(open[0].at, "add the missing '}'",
			"the block %s is not closed, so it extends to the end of the file", show(open[0].text))
	}
	for _, e := range n.reader.root.block {
		if !im.uses("", e) {
			continue
		}
		switch e.key() {
		case "global_defs":
			im.global(n, e)
		case "vrrp_instance":
			im.instance(n, e)
		case "vrrp_sync_group":
			im.sync(n, e)
		case "vrrp_script", "vrrp_track_process", "track_file", "vrrp_track_file", "bfd_instance":
			im.check(n, e)
		case "static_ipaddress", "static_routes", "static_rules":
			for _, b := range e.block {
				b.discard()
				im.lost(b.at, stays, "%s %s was not imported, and keepalived removes it when it stops", e.key(), show(b.text))
			}
		default:
			e.discard() // virtualServers reports that it stays with keepalived
			im.balanced = append(im.balanced, e)
			im.givesUp(n, e)
		}
	}
}

func (im *importer) global(n *node, block *entry) {
	for _, e := range block.block {
		im.smtpAlert(e)
		if !im.uses("global_defs", e) {
			continue
		}
		switch e.key() {
		case "router_id", "lvs_id":
			im.drop(e, "a node gets its name from 'picket init' or 'picket join'")
		case "notification_email", "notification_email_from", "smtp_server":
			im.mail(e)
		case "default_interface":
			n.nic, n.nicEntry = e.arg(1), e
		case "vrrp_strict":
			im.dropped(e.at, "",
				"vrrp_strict: %s; it also added a firewall rule that blocked all traffic to the virtual IPs, including ping",
				adverts)
		case "vrrp_version":
			im.drop(e, adverts)
		default:
			im.lost(e.at, "run it from a systemd unit (Type=oneshot) that starts at boot",
				"%s %s was not imported, because picket starts programs only as resources of a group",
				e.key(), show(program(e.take(1))))
		}
	}
}

func (im *importer) instance(n *node, block *entry) {
	i := &instance{at: block.at, name: block.take(1), advert: defaultAdvert}
	if slices.ContainsFunc(n.instances, func(o *instance) bool { return o.name == i.name }) {
		im.unsafe(i.at, "remove its group unless you want it",
			"%s is defined twice: keepalived ignores the second definition, but picket runs it", show(i.name))
	}
	if i.name == "" {
		i.name = "VI"
	}
	for _, e := range block.block {
		im.smtpAlert(e)
		if im.uses("vrrp_instance", e) && !im.tracking(e, &i.tracks, &i.calls) {
			im.setting(i, e)
		}
	}
	if i.vrid == 0 && !im.Failed() {
		im.unsafe(i.at, "remove its group unless you want it",
			"%s has no virtual_router_id, so keepalived does not run it, but picket does", show(i.name))
	}
	if i.priority == 0 {
		if i.priority = defaultPriority; i.state == "MASTER" {
			i.priority = ownerPriority
		}
	}
	im.withoutVMAC(n, i, block)
	n.instances = append(n.instances, i)
}

// withoutVMAC puts the NIC of an instance in the place of the macvlan that keepalived makes on it, and removes as it ends.
func (im *importer) withoutVMAC(n *node, i *instance, block *entry) {
	for _, e := range slices.Concat(block.each("use_vmac"), block.each("use_ipvlan")) {
		replace := func(nic string) string {
			if nic == "" || nic != e.arg(1) && nic != "vrrp."+strconv.Itoa(i.vrid) {
				return nic
			}
			im.todo(e.at, "check that no firewall rule or script refers to it",
				"the interface %s exists only while keepalived runs, so picket uses the underlying interface of %s",
				show(nic), show(i.name))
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

// number reads a number from 1 to most.
func (im *importer) number(e *entry, most int) int {
	v, err := strconv.Atoi(e.take(1))
	if err != nil || v < 1 || v > most {
		im.fail(e.at, "replace it with the actual number",
			"%s is %s, but must be a number from 1 to %d", e.key(), cmp.Or(show(e.arg(1)), "empty"), most)
		return 0
	}
	return v
}

// seconds reads a time such as 2 or 0.5. It is an hour at most.
func seconds(s string) (time.Duration, bool) {
	d, err := time.ParseDuration(s + "s")
	return min(d, time.Hour), err == nil && strings.Trim(s, "0123456789.") == ""
}

// setting reads a keyword of an instance, apart from those that it shares with sync groups.
func (im *importer) setting(i *instance, e *entry) {
	switch e.key() {
	case "state":
		i.state, i.stateAt = e.take(1), e.at
		if e.arg(1) != "MASTER" && e.arg(1) != "BACKUP" {
			i.state = "BACKUP"
			im.dropped(e.at, "",
				"state %s is neither MASTER nor BACKUP, so keepalived treats it as BACKUP", show(e.arg(1)))
		}
	case "priority":
		i.priority = im.number(e, ownerPriority)
	case "virtual_router_id":
		i.vrid = im.number(e, 255)
		im.drop(e, adverts)
	case "advert_int":
		if e.arg(1) == "" {
			im.dropped(e.at, "", "advert_int has no value, so the default of %v applies", defaultAdvert)
			break
		}
		d, ok := seconds(e.arg(1))
		if !ok || d == 0 || d > 255*time.Second {
			im.fail(e.at, "write a number of seconds, such as 1", "advert_int has the invalid value %s", show(e.arg(1)))
			break
		}
		i.advert = d
		im.drop(e, adverts)
	case "version":
		i.version, _ = strconv.Atoi(e.arg(1))
		im.drop(e, adverts)
	case "nopreempt":
		i.nopreempt, i.preemptAt = true, e.at
	case "preempt":
		i.nopreempt = false
	case "preempt_delay":
		im.dropped(e.at, "",
			"preempt_delay %s: a group fails back when the preferred node has rejoined the cluster and has reached the "+
				"client network for the 'damping' time of 'connectivity'", show(e.take(1)))
	case "unicast_src_ip", "mcast_src_ip":
		i.src, _ = netip.ParseAddr(e.arg(1))
		im.drop(e, adverts)
	case "unicast_peer":
		for _, p := range e.block {
			if a, err := netip.ParseAddr(p.key()); err == nil {
				i.peers = append(i.peers, a)
			}
		}
		im.drop(e, adverts)
	case "authentication", "auth_type", "auth_pass", "auth_hmac":
		im.authentication(i, e)
	case "strict_mode":
		im.drop(e, adverts)
	case "interface":
		i.nic = e.take(1)
	case "virtual_ipaddress", "virtual_ipaddress_excluded":
		for _, b := range e.block {
			im.address(i, b)
		}
	case "virtual_routes":
		for _, b := range e.block {
			im.route(i, b)
		}
	case "virtual_rules":
		for _, b := range e.block {
			b.discard()
			im.lost(b.at,
				"write a script with start, stop and status actions that sets the rule, and add it to the group "+
					"('script: /etc/picket/scripts/NAME')",
				"the rule %s was not imported, because picket does not manage routing rules", show(b.text))
		}
	}
}

func (im *importer) authentication(i *instance, e *entry) {
	for _, a := range append([]*entry{e}, e.block...) {
		switch a.key() {
		case "auth_type":
			i.auth, i.authAt = strings.ToUpper(a.take(1)), a.at
		case "auth_pass":
			i.secret = a.take(1)
		case "auth_hmac":
			i.auth, i.authAt = "HMAC", a.at
			a.discard()
		default:
			continue
		}
		a.take(0)
	}
}

// tracking reads the keywords that instances and sync groups share: what they depend on, and which programs are called.
// It reports whether the keyword is one of them.
func (im *importer) tracking(e *entry, tracks *[]track, c *programs) bool {
	kind, ok := strings.CutPrefix(e.key(), "track_")
	if ok {
		for _, b := range e.block {
			t := track{at: b.at, subject: subject{kind, b.take(0)}}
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
			for k, w := range b.words { // several on one line
				if k > 0 && kind != "interface" && !t.hasWeight && w != "reverse" && w != "noreverse" && w != "no_reverse" {
					*tracks = append(*tracks, track{at: b.at, subject: subject{kind, b.take(k)}})
				}
			}
		}
		return true
	}
	if !strings.HasPrefix(e.key(), "notify") {
		return false
	}
	e.discard()
	line, ok := notifyCommand(e)
	if user := e.words[min(2, len(e.words)):]; ok && slices.ContainsFunc(user, func(w string) bool { return w != "root" }) {
		im.todo(e.at, "use runuser in the command if it must not run as root",
			"'%s' ran as %s, but picket runs it as root", e, show(strings.Join(user, ":")))
	}
	switch {
	case !ok:
		im.lost(e.at, "write it as "+e.key()+" \"PROGRAM ARGUMENTS\" with no other quotes, and import again",
			"%s was not imported, because its syntax is ambiguous", e.key())
	case line == "":
		im.dropped(e.at, "", "%s does not specify a program", e.key())
	case c.commands[e.key()] != "":
		im.dropped(e.at, "if you need both, call them from one script",
			"%s %s was not imported, because keepalived runs only the first of several such lines", e.key(), show(program(line)))
	case c.commands == nil:
		*c = programs{e.at, map[string]string{e.key(): line}}
	default:
		c.commands[e.key()] = line
	}
	return true
}

// notifyCommand is what a notify line runs. Some versions take a list of programs in braces behind 'notify'. It is not ok
// for other braces, nor for words behind a program without quotes: they may be meant as arguments, or be a user.
func notifyCommand(e *entry) (string, bool) {
	if !e.open {
		asRoot := !slices.ContainsFunc(e.words[min(2, len(e.words)):], func(w string) bool { return w != "root" })
		return command(e, true), asRoot || quoted(e)
	}
	var list []string
	for _, b := range e.block {
		if len(b.words) > 1 || b.open {
			return "", false
		}
		list = append(list, b.key())
	}
	return strings.Join(list, "\n"), e.text == "notify"
}

func (im *importer) sync(n *node, block *entry) {
	g := &syncGroup{at: block.at, name: block.take(1), block: block}
	for _, e := range block.block {
		im.smtpAlert(e)
		g.weighs = g.weighs || e.key() == "sync_group_tracking_weight" || e.key() == "global_tracking"
		if !im.uses("vrrp_sync_group", e) || im.tracking(e, &g.tracks, &g.calls) {
			continue
		}
		for _, m := range e.block {
			g.members = append(g.members, m.usage.TakeFrom(0)...)
		}
	}
	n.syncs = append(n.syncs, g)
}

// show makes a word of the files printable.
func show(s string) string { return convert.Printable(s) }
