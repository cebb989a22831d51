package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// cib is the configuration, whatever form it came in.
type cib struct {
	cluster                             pairs // the name that pcs prints
	nodes                               []*node
	resources                           []*resource // in the order of the text; those inside others are not here
	constraints                         []*constraint
	levels                              []fencingLevel
	properties, rscDefaults, opDefaults pairs
	alerts                              []alert
	tags                                map[string][]string
	quorumDevice                        bool // pcs shows a quorum device
}

type node struct {
	host, name, kind   string
	line               int
	attrs, utilization pairs
	fenceDevices       []fenceDevice
	watchdog           bool
}

// resource is a primitive, or a group, clone or bundle that holds some.
type resource struct {
	e                         *elem
	kind                      string // primitive, group, clone, master, bundle, template
	id                        string
	line                      int
	class, provider, agent    string
	template                  string
	params, meta, utilization pairs
	ops                       []op
	members                   []*resource
	parent                    *resource
	container                 string // of a bundle

	// What becomes of a primitive:
	nodes         []*node // on which it may run, or be promoted
	instanceNodes []*node // on which an instance of it may run, promoted or not
	startDecision
	disposition disposition
	exclusion   string // why it is left out, or needless
	converted   convert.Resource
	unit        *unit
}

type op struct {
	e     *elem
	name  string
	line  int
	pairs pairs
}

// primitives are the primitives of a resource, itself included.
func (r *resource) primitives() []*resource {
	if r.kind == "primitive" {
		return []*resource{r}
	}
	var out []*resource
	for _, m := range r.members {
		out = append(out, m.primitives()...)
	}
	return out
}

// root is the outermost resource around this one.
func (r *resource) root() *resource {
	for r.parent != nil {
		r = r.parent
	}
	return r
}

// isClone reports whether it runs on several nodes at once.
func (r *resource) isClone() bool { return r.kind == "clone" || r.kind == "master" }

// isPromotable reports whether some of its instances are promoted.
func (r *resource) isPromotable() bool {
	return r.kind == "master" || r.kind == "clone" && isTrue(r.meta.takeIf(isBoolean, "promotable"))
}

// isTrue reads one of Pacemaker's booleans (crm_str_to_boolean).
func isTrue(s string) bool {
	return slices.Contains([]string{"true", "on", "yes", "y", "1"}, strings.ToLower(s))
}

func isSetAndNotTrue(s string) bool { return s != "" && !isTrue(s) }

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

type fencingLevel struct {
	target, index string
	devices       []string
	line          int
}

// normalizeNames gives options the names that they have today: formerly they had underscores, and fencing was stonith.
func normalizeNames(list pairs) pairs {
	for i := range list {
		n := strings.ReplaceAll(list[i].name, "_", "-")
		if rest, ok := strings.CutPrefix(n, "stonith-"); ok {
			n = "fencing-" + rest
		}
		list[i].name = n
	}
	return list
}

// readElement reads an element of the CIB.
func (im *importer) readElement(e *elem) {
	e.read = true
	switch e.name {
	case "", "cib", "configuration", "resources", "constraints", "nodes", "crm_config", "alerts", "tags",
		"fencing-topology":
		im.readChildren(e)
	case "node":
		im.readNode(e)
	case "primitive", "group", "clone", "master", "bundle", "template":
		if r := im.readResource(e, nil); r != nil {
			im.cib.resources = append(im.cib.resources, r)
		}
	case "nvpair": // the first CIBs had properties outside of any set
		im.cib.properties = append(im.cib.properties, normalizeNames(im.readNVPair(e, e))...)
	case "cluster_property_set":
		im.cib.properties = append(im.cib.properties, normalizeNames(im.readNVPairs(e))...)
	case "rsc_defaults", "op_defaults":
		list := &im.cib.rscDefaults
		if e.name == "op_defaults" {
			list = &im.cib.opDefaults
		}
		for _, k := range e.takeChildren("meta_attributes") {
			*list = append(*list, normalizeNames(im.readNVPairs(k))...)
		}
	case "rsc_location", "rsc_colocation", "rsc_order", "rsc_ticket":
		im.cib.constraints = append(im.cib.constraints, &constraint{e: e})
	case "fencing-level":
		im.cib.levels = append(im.cib.levels, fencingLevel{
			target: e.take("target"), index: e.attrs.takeIf(isInteger, "index"), line: e.line,
			devices: strings.FieldsFunc(e.take("devices"), func(r rune) bool { return r == ',' || r == ' ' }),
		})
		if e.get("target") == "" {
			im.todo(e.line, "add the level to each node that it applies to",
				"fencing level %s was not imported, because it selects nodes by a pattern or an attribute", printable(e.get("index")))
			e.discard()
		}
	case "alert":
		im.readAlert(e)
	case "tag":
		im.cib.tags[e.get("id")] = nil // so that an empty tag is reported too
		for _, k := range e.takeChildren("obj_ref") {
			im.cib.tags[e.get("id")] = append(im.cib.tags[e.get("id")], k.get("id"))
		}
	case "acls":
		e.discard()
		im.dropped(e.line, "", "access control rules: %s", reasonACLs)
	case "quorum":
		im.cib.quorumDevice = im.cib.quorumDevice || e.take("device") != ""
		im.drop(e.attrs, "picket does not use Corosync; it computes quorum from its own voting members")
	case "cluster":
		im.cib.cluster = e.attrs
	case "corosync-node":
		im.dropped(e.line, "", "%s is a Corosync node but not a Pacemaker node, and was not imported", printable(e.take("uname")))
	default:
		if slices.Contains(wrappers, e.name) {
			im.readChildren(e)
		} else {
			im.reportUnknownElement(e)
		}
	}
}

func (im *importer) readChildren(e *elem) {
	for _, k := range e.children {
		im.readElement(k)
	}
}

// wrappers are elements that the tools put around a CIB.
var wrappers = []string{
	"pacemaker-result", "crm_simulate", "crm_mon", "cib_result", "cib_update", "diff", "change-result",
}

// reportUnknownElement notes an element that no configuration has.
func (im *importer) reportUnknownElement(e *elem) {
	e.discard()
	im.lost(e.line, "check whether the cluster configuration needs it",
		"the element %s was not imported, because the importer does not recognize it here", printable(e.name))
}

// runStateSettings are the settings that say whether something is started.
var runStateSettings = []string{"target-role", "is-managed", "maintenance", "maintenance-mode", "stop-all-resources"}

// readNVPairs are the values of a block.
func (im *importer) readNVPairs(e *elem) (out pairs) {
	hasRule := false
	if id := e.get("id-ref"); id != "" && len(e.children) == 0 {
		im.lost(e.line, "import the complete configuration", "these values refer to %s, which is not in the input", printable(id))
	}
	for _, k := range e.takeChildren("nvpair", "rule", "attributes") {
		switch k.name {
		case "nvpair":
			out = append(out, im.readNVPair(e, k)...)
		case "rule":
			hasRule = true
			k.discard()
		case "attributes": // of Heartbeat 2
			out = append(out, im.readNVPairs(k)...)
		}
	}
	if hasRule {
		report := im.todo
		if e.name == "instance_attributes" || out.get(runStateSettings...) != "" {
			report = im.lost
		}
		report(e.line, "check that the imported values are the ones you want",
			"these values apply only when a rule matches, but picket has no rules, so they are imported unconditionally")
	}
	return out
}

// readNVPair returns the setting that an nvpair element gives to a block. Blocks share such elements by id-ref, so each block
// tracks a copy.
func (im *importer) readNVPair(block, e *elem) pairs {
	if e.take("name") == "" {
		im.lost(e.line, "import the complete configuration", "this value refers to another value that is not in the input")
		return nil
	}
	return pairs{im.track(block, e.get("name"), e.take("value"), e.line)}
}

func (im *importer) readNode(e *elem) {
	n := &node{host: e.take("uname"), kind: e.attrs.takeIf(oneOf("member", "normal", "remote", "ping"), "type"), line: e.line}
	if n.host == "" {
		n.host = e.get("id")
	}
	for _, k := range e.takeChildren("instance_attributes", "utilization") {
		switch k.name {
		case "instance_attributes":
			n.attrs = append(n.attrs, im.readNVPairs(k)...)
		case "utilization":
			n.utilization = append(n.utilization, im.readNVPairs(k)...)
		}
	}
	if old := im.findNode(n.host); old != nil {
		old.attrs = append(old.attrs, n.attrs...)
		old.utilization = append(old.utilization, n.utilization...)
		return
	}
	im.cib.nodes = append(im.cib.nodes, n)
}

// findNode finds a node by its name.
func (im *importer) findNode(host string) *node {
	for _, n := range im.cib.nodes {
		if strings.EqualFold(n.host, host) {
			return n
		}
	}
	return nil
}

func (im *importer) readResource(e *elem, parent *resource) *resource {
	r := &resource{
		e: e, kind: e.name, id: e.get("id"), line: e.line, parent: parent,
	}
	if r.kind == "primitive" || r.kind == "template" {
		r.class, r.provider, r.agent, r.template = e.take("class"), e.get("provider"), e.take("type"), e.take("template")
		e.attrs.takeIf(r.supportsProvider, "provider")
	}
	if old := im.byID[r.id]; old != nil {
		e.discard()
		if r.class == "stonith" && old.class == r.class && old.agent == r.agent {
			return nil // pcs 0.11.5 shows a fence device within its clone, and once more
		}
		im.lost(e.line, "remove one of the definitions", "%s is also defined on line %d, and only the first definition is used",
			printable(r.id), im.SourceLine("", old.line))
		return nil
	}
	im.byID[r.id] = r
	for _, k := range e.children {
		k.read = true
		switch k.name {
		case "instance_attributes":
			r.params = append(r.params, im.readNVPairs(k)...)
		case "meta_attributes":
			r.meta = append(r.meta, normalizeNames(im.readNVPairs(k))...)
		case "utilization":
			r.utilization = append(r.utilization, im.readNVPairs(k)...)
		case "operations":
			for _, o := range k.takeChildren("op") {
				r.ops = append(r.ops, im.readOperation(o))
			}
		case "op":
			r.ops = append(r.ops, im.readOperation(k))
		case "primitive", "group":
			if r.kind == "primitive" || r.kind == "template" {
				im.reportUnknownElement(k)
				continue
			}
			if m := im.readResource(k, r); m != nil {
				r.members = append(r.members, m)
			}
		case "docker", "podman", "rkt":
			k.read = r.kind == "bundle"
			r.container = k.name + " " + k.get("image")
		case "crmsh-ref":
			im.lost(k.line, "import the complete configuration",
				"%s, a member of %s, is not defined in the input or already belongs to another resource",
				printable(k.get("id")), printable(r.id))
		case "network", "storage": // the bundle is left out as a whole
			k.read = r.kind == "bundle"
		default:
			im.reportUnknownElement(k)
		}
	}
	r.moveLegacyMeta(e)
	im.replaceHeartbeatScript(r)
	// The tools print them in different orders.
	slices.SortStableFunc(r.params, func(a, b nameValue) int { return strings.Compare(a.name, b.name) })
	if r.kind == "primitive" {
		im.primitives = append(im.primitives, r)
	}
	return r
}

func (im *importer) readOperation(e *elem) op {
	o := op{e: e, name: e.take("name"), line: e.line}
	o.pairs = e.attrs.unused()
	for _, k := range e.takeChildren("instance_attributes", "meta_attributes", "nvpair") {
		if k.name == "nvpair" { // as pcs 0.9 wrote OCF_CHECK_LEVEL
			o.pairs = append(o.pairs, im.readNVPair(e, k)...)
		} else {
			o.pairs = append(o.pairs, im.readNVPairs(k)...)
		}
	}
	if len(o.pairs) == 0 { // nothing else would mention the operation in the report
		im.notes = append(im.notes, note{convert.Dropped, e.parent, e.line, "the operation " + printable(o.name), "it has no options to import"})
	}
	return o
}
