package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// cib is the configuration, whatever form it came in.
type cib struct {
	cluster                             string
	nodes                               []*node
	resources                           []*resource // in the order of the text; those inside others are not here
	constraints                         []*constraint
	levels                              []level
	properties, rscDefaults, opDefaults pairs
	alerts                              []alert
	tags                                map[string][]string
	quorum                              pairs // as in corosync.conf, which pcs shows
}

type node struct {
	host, name, kind   string
	line               int
	attrs, utilization pairs
	fence              []fence
	watchdog           bool
}

// resource is a primitive, or a group, clone or bundle that holds some.
type resource struct {
	kind                      string // primitive, group, clone, master, bundle, template
	id                        string
	line                      int
	class, provider, agent    string
	template                  string
	params, meta, utilization pairs
	ops                       []op
	members                   []*resource
	in                        *resource
	container                 string // of a bundle

	// What becomes of a primitive:
	nodes  []*node // on which it may run, or be promoted
	copies []*node // on which an instance of it may run, promoted or not
	halt
	fate   fate
	reason string // why it is left out, or needless
	out    convert.Resource
	unit   *unit
}

type op struct {
	name  string
	line  int
	pairs pairs
}

// all are the primitives of a resource, itself included.
func (r *resource) all() []*resource {
	if r.kind == "primitive" {
		return []*resource{r}
	}
	var out []*resource
	for _, m := range r.members {
		out = append(out, m.all()...)
	}
	return out
}

// top is the outermost resource around this one.
func (r *resource) top() *resource {
	for r.in != nil {
		r = r.in
	}
	return r
}

// isClone reports whether it runs on several nodes at once.
func (r *resource) isClone() bool { return r.kind == "clone" || r.kind == "master" }

// promotable reports whether some of its instances are promoted.
func (r *resource) promotable() bool {
	return r.kind == "master" || r.kind == "clone" && yes(r.meta.get("promotable"))
}

// yes reads one of Pacemaker's booleans (crm_str_to_boolean).
func yes(s string) bool {
	return slices.Contains([]string{"true", "on", "yes", "y", "1"}, strings.ToLower(s))
}

func no(s string) bool { return s != "" && !yes(s) }

// Roles have other names since Pacemaker 2.1.

func isPromoted(role string) bool {
	return strings.EqualFold(role, "master") || strings.EqualFold(role, "promoted")
}

func isUnpromoted(role string) bool {
	return strings.EqualFold(role, "slave") || strings.EqualFold(role, "unpromoted")
}

// isStop reports whether an action ends something.
func isStop(action string) bool {
	return strings.EqualFold(action, "stop") || strings.EqualFold(action, "demote")
}

type level struct {
	target, index string
	devices       []string
}

// currentNames gives options the names that they have today: formerly they had underscores, and fencing was stonith.
func currentNames(list pairs) pairs {
	for i := range list {
		n := strings.ReplaceAll(list[i].name, "_", "-")
		if rest, ok := strings.CutPrefix(n, "stonith-"); ok {
			n = "fencing-" + rest
		}
		list[i].name = n
	}
	return list
}

// read reads an element of the CIB.
func (im *importer) read(e *elem) {
	switch e.name {
	case "", "cib", "configuration", "resources", "constraints", "nodes", "crm_config", "alerts", "tags",
		"fencing-topology":
		im.readAll(e)
	case "node":
		im.readNode(e)
	case "primitive", "group", "clone", "master", "bundle", "template":
		if r := im.resource(e, nil); r != nil {
			im.cib.resources = append(im.cib.resources, r)
		}
	case "nvpair": // the first CIBs had properties outside of any set
		im.cib.properties = append(im.cib.properties, currentNames(pairs{{e.get("name"), e.get("value"), e.line}})...)
	case "cluster_property_set":
		im.cib.properties = append(im.cib.properties, currentNames(im.nvpairs(e))...)
	case "rsc_defaults", "op_defaults":
		list := &im.cib.rscDefaults
		if e.name == "op_defaults" {
			list = &im.cib.opDefaults
		}
		for _, k := range e.kids {
			*list = append(*list, currentNames(im.nvpairs(k))...)
		}
	case "rsc_location", "rsc_colocation", "rsc_order", "rsc_ticket":
		im.cib.constraints = append(im.cib.constraints, &constraint{e: e})
	case "fencing-level":
		im.cib.levels = append(im.cib.levels, level{
			target: e.get("target"), index: e.get("index"),
			devices: strings.FieldsFunc(e.get("devices"), func(r rune) bool { return r == ',' || r == ' ' }),
		})
		if e.get("target") == "" {
			im.todo(e.line, "write the level under each node that it is for",
				"fencing level %s is for nodes by a pattern or an attribute", show(e.get("id")))
		}
	case "alert":
		im.readAlert(e)
	case "tag":
		for _, k := range e.kids {
			im.cib.tags[e.get("id")] = append(im.cib.tags[e.get("id")], k.get("id"))
		}
	case "acls":
		im.dropped(e.line, "",
			"access rules: root may change the cluster, and the Unix group 'picket' may read its state ('group' in node.yaml)")
	case "quorum":
		im.cib.quorum = append(im.cib.quorum, e.attrs...)
	case "cluster":
		im.cib.cluster = e.get("name")
	default:
		im.unknownElement(e)
	}
}

func (im *importer) readAll(e *elem) {
	for _, k := range e.kids {
		im.read(k)
	}
}

// wrappers are elements that the tools put around a CIB.
var wrappers = []string{
	"pacemaker-result", "crm_simulate", "crm_mon", "cib_result", "cib_update", "diff", "change-result",
}

// unknownElement notes an element that no configuration has.
func (im *importer) unknownElement(e *elem) {
	if slices.Contains(wrappers, e.name) {
		im.readAll(e)
		return
	}
	im.lost(e.line, "see whether the cluster file needs it",
		"%s is no element of a configuration that is known here: nothing was made of it", show(e.name))
}

// whetherItRuns are the settings that say whether something is started.
var whetherItRuns = []string{"target-role", "is-managed", "maintenance", "maintenance-mode", "stop-all-resources"}

// nvpairs are the values of a block.
func (im *importer) nvpairs(e *elem) (out pairs) {
	ruled := false
	if id := e.get("id-ref"); id != "" && len(e.kids) == 0 {
		im.lost(e.line, "give the whole configuration", "these values are those of %s, which is not in the text", show(id))
	}
	for _, k := range e.kids {
		switch k.name {
		case "nvpair":
			if n := k.get("name"); n != "" {
				out = append(out, nv{n, k.get("value"), k.line})
			} else {
				im.lost(k.line, "give the whole configuration", "a value is that of another one, which is not in the text")
			}
		case "rule":
			ruled = true
		case "attributes": // of Heartbeat 2
			out = append(out, im.nvpairs(k)...)
		}
	}
	if ruled {
		say := im.todo
		if e.name == "instance_attributes" || out.get(whetherItRuns...) != "" {
			say = im.lost
		}
		say(e.line, "choose one of the values",
			"these values count only where a rule holds, and picket has none: they are taken as if it always held")
	}
	return out
}

func (im *importer) readNode(e *elem) {
	n := &node{host: e.get("uname"), kind: e.get("type"), line: e.line}
	if n.host == "" {
		n.host = e.get("id")
	}
	for _, k := range e.kids {
		switch k.name {
		case "instance_attributes":
			n.attrs = append(n.attrs, im.nvpairs(k)...)
		case "utilization":
			n.utilization = im.nvpairs(k)
		}
	}
	if old := im.node(n.host); old != nil {
		old.attrs = append(old.attrs, n.attrs...)
		old.utilization = append(old.utilization, n.utilization...)
		return
	}
	im.cib.nodes = append(im.cib.nodes, n)
}

// node finds a node by its name.
func (im *importer) node(host string) *node {
	for _, n := range im.cib.nodes {
		if strings.EqualFold(n.host, host) {
			return n
		}
	}
	return nil
}

func (im *importer) resource(e *elem, in *resource) *resource {
	r := &resource{
		kind: e.name, id: e.get("id"), line: e.line, class: e.get("class"), provider: e.get("provider"),
		agent: e.get("type"), template: e.get("template"), in: in,
	}
	if old := im.byID[r.id]; old != nil {
		if r.class == "stonith" && old.class == r.class && old.agent == r.agent {
			return nil // pcs 0.11.5 shows a fence device within its clone, and once more
		}
		im.lost(e.line, "keep one", "%s is defined on line %d, too: the first one counts", show(r.id), im.Number("", old.line))
		return nil
	}
	im.byID[r.id] = r
	for _, k := range e.kids {
		switch k.name {
		case "instance_attributes":
			r.params = append(r.params, im.nvpairs(k)...)
		case "meta_attributes":
			r.meta = append(r.meta, currentNames(im.nvpairs(k))...)
		case "utilization":
			r.utilization = append(r.utilization, im.nvpairs(k)...)
		case "operations":
			for _, o := range k.kids {
				r.ops = append(r.ops, im.operation(o))
			}
		case "op":
			r.ops = append(r.ops, im.operation(k))
		case "primitive", "group":
			if r.kind == "primitive" || r.kind == "template" {
				im.unknownElement(k)
				continue
			}
			if m := im.resource(k, r); m != nil {
				r.members = append(r.members, m)
			}
		case "docker", "podman", "rkt":
			r.container = k.name + " " + k.get("image")
		case "crmsh-ref":
			im.lost(k.line, "give the whole configuration",
				"%s, a member of %s, is not defined in the text, or is a member of something else", show(k.get("id")), show(r.id))
		case "network", "storage": // the bundle is left out as a whole
		default:
			im.unknownElement(k)
		}
	}
	r.moveMeta(e)
	r.asAgent()
	// The tools print them in different orders.
	slices.SortStableFunc(r.params, func(a, b nv) int { return strings.Compare(a.name, b.name) })
	if r.kind == "primitive" {
		im.primitives = append(im.primitives, r)
	}
	return r
}

func (im *importer) operation(e *elem) op {
	o := op{name: e.get("name"), line: e.line, pairs: e.attrs}
	for _, k := range e.kids {
		o.pairs = append(o.pairs, im.nvpairs(k)...)
		if k.name == "nvpair" { // as pcs 0.9 wrote OCF_CHECK_LEVEL
			o.pairs = append(o.pairs, nv{k.get("name"), k.get("value"), k.line})
		}
	}
	return o
}
