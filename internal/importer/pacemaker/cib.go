package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// cib is the parsed Pacemaker configuration, independent of the input format.
type cib struct {
	cluster                             pairs // holds the cluster name that pcs prints
	nodes                               []*node
	resources                           []*resource // top-level resources, in source order
	constraints                         []*constraint
	levels                              []fencingLevel
	properties, rscDefaults, opDefaults pairs
	alerts                              []alert
	tags                                map[string][]string
	quorumDevice                        bool // the pcs output shows a quorum device
}

// node is a node of the Pacemaker cluster. host is its original name, and name is its name in picket.
type node struct {
	host, name, kind   string
	line               int
	attrs, utilization pairs
	fenceDevices       []fenceDevice
	watchdog           bool
}

// resource is a Pacemaker primitive, a template, or a group, clone or bundle that contains primitives.
type resource struct {
	e                         *elem
	kind                      string // "primitive", "group", "clone", "master", "bundle" or "template"
	id                        string
	line                      int
	class, provider, agent    string
	template                  string
	params, meta, utilization pairs
	ops                       []op
	members                   []*resource
	leaves                    []*resource // see primitives
	parent                    *resource
	container                 string // container runtime and image of a bundle

	// The remaining fields hold the results of the import for a primitive.
	nodes         []*node // where it may run or, if it is promotable, be promoted
	instanceNodes []*node // where an instance may run in any role
	startDecision
	disposition disposition
	exclusion   string // why it is omitted or unneeded
	converted   convert.Resource
	unit        *unit
}

// op is an operation of a primitive, such as start or monitor. pairs holds its options.
type op struct {
	e     *elem
	name  string
	line  int
	pairs pairs
}

// primitives returns the primitives that r contains, or r itself if it is a primitive. The caller must not modify
// the result.
func (r *resource) primitives() []*resource { return slices.Clip(r.leaves) }

// root returns the top-level resource that contains r, which may be r itself.
func (r *resource) root() *resource {
	for r.parent != nil {
		r = r.parent
	}
	return r
}

// isClone reports whether r is a clone, which runs on several nodes at once.
func (r *resource) isClone() bool { return r.kind == "clone" || r.kind == "master" }

// isPromotable reports whether r is a promotable clone.
func (r *resource) isPromotable() bool {
	return r.kind == "master" || r.kind == "clone" && isTrue(r.meta.takeIf(isBoolean, "promotable"))
}

// isTrue reports whether s is one of Pacemaker's spellings of true (crm_str_to_boolean).
func isTrue(s string) bool {
	return slices.Contains([]string{"true", "on", "yes", "y", "1"}, strings.ToLower(s))
}

func isSetAndNotTrue(s string) bool { return s != "" && !isTrue(s) }

// isPromoted reports whether role is the promoted role, which was called Master before Pacemaker 2.1.

func isPromoted(role string) bool {
	return strings.EqualFold(role, "master") || strings.EqualFold(role, "promoted")
}

func isUnpromoted(role string) bool {
	return strings.EqualFold(role, "slave") || strings.EqualFold(role, "unpromoted")
}

// isStopOrDemote reports whether action is a stop or a demotion.
func isStopOrDemote(action string) bool {
	return strings.EqualFold(action, "stop") || strings.EqualFold(action, "demote")
}

// fencingLevel is one level of the fencing topology. target is a host name, "*" for all nodes, or "" if the
// level selects nodes by a pattern or an attribute.
type fencingLevel struct {
	target, index string
	devices       []string
	line          int
}

// normalizeNames rewrites option names in place to their current spelling. Older versions used underscores
// instead of hyphens, and the prefix "stonith-" instead of "fencing-".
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

// readElement reads an element of the CIB and its descendants into im.cib.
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
	case "nvpair": // the earliest CIBs had properties outside any set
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
			im.noteLost(e.line, "add the level to each node that it applies to",
				"fencing level %s was not imported, because it selects nodes by a pattern or an attribute, so each device "+
					"alone now counts as having fenced its node", printable(e.get("index")))
			e.markReported()
		}
	case "alert":
		im.readAlert(e)
	case "tag":
		im.cib.tags[e.get("id")] = nil // so that an empty tag is reported too
		for _, k := range e.takeChildren("obj_ref") {
			im.cib.tags[e.get("id")] = append(im.cib.tags[e.get("id")], k.get("id"))
		}
	case "acls":
		e.markReported()
		im.noteDropped(e.line, "", "access control rules: %s", reasonACLs)
	case "quorum":
		im.cib.quorumDevice = im.cib.quorumDevice || e.take("device") != ""
		im.reportUnusedAsDropped(e.attrs, "picket does not use Corosync; it computes quorum from its own voting members")
	case "cluster":
		im.cib.cluster = e.attrs
	case "corosync-node":
		im.noteDropped(e.line, "", "%s is a Corosync node but not a Pacemaker node, and was not imported", printable(e.take("uname")))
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

// wrappers lists the elements that Pacemaker's tools put around a CIB.
var wrappers = []string{
	"pacemaker-result", "crm_simulate", "crm_mon", "cib_result", "cib_update", "diff", "change-result",
}

// reportUnknownElement reports an unrecognized element as a loss.
func (im *importer) reportUnknownElement(e *elem) {
	e.markReported()
	im.noteLost(e.line, "check whether the cluster configuration needs it",
		"the element %s was not imported, because the importer does not recognize it here", printable(e.name))
}

// runStateSettings lists the settings that determine whether a resource is started.
var runStateSettings = []string{"target-role", "is-managed", "maintenance", "maintenance-mode", "stop-all-resources"}

// readNVPairs returns the settings in a block such as instance_attributes. If the block has a rule, it reports
// that the settings are imported unconditionally.
func (im *importer) readNVPairs(e *elem) (out pairs) {
	hasRule := false
	if id := e.get("id-ref"); id != "" && len(e.children) == 0 {
		im.noteLost(e.line, "import the complete configuration", "these values refer to %s, which is not in the input", printable(id))
	}
	for _, k := range e.takeChildren("nvpair", "rule", "attributes") {
		switch k.name {
		case "nvpair":
			out = append(out, im.readNVPair(e, k)...)
		case "rule":
			hasRule = true
			k.markReported()
		case "attributes": // Heartbeat 2 syntax
			out = append(out, im.readNVPairs(k)...)
		}
	}
	if hasRule {
		report := im.noteTodo
		if e.name == "instance_attributes" || out.get(runStateSettings...) != "" {
			report = im.noteLost
		}
		report(e.line, "check that the imported values are the ones you want",
			"these values apply only when a rule matches, but picket has no rules, so they are imported unconditionally")
	}
	return out
}

// readNVPair returns the setting that an nvpair element gives to a block. Blocks share such elements by id-ref,
// so each block tracks a copy.
func (im *importer) readNVPair(block, e *elem) pairs {
	if e.take("name") == "" {
		im.noteLost(e.line, "import the complete configuration", "this value refers to another value that is not in the input")
		return nil
	}
	return pairs{im.newTrackedSetting(block, e.get("name"), e.take("value"), e.line)}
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

// findNode returns the node with the given host name, or nil. Unlike findMember, it also finds remote nodes.
func (im *importer) findNode(host string) *node {
	for _, n := range im.cib.nodes {
		if strings.EqualFold(n.host, host) {
			return n
		}
	}
	return nil
}

// readResource reads a resource element and its members. It returns nil if the ID is already defined.
func (im *importer) readResource(e *elem, parent *resource) *resource {
	r := &resource{
		e: e, kind: e.name, id: e.get("id"), line: e.line, parent: parent,
	}
	if r.kind == "primitive" || r.kind == "template" {
		r.class, r.provider, r.agent, r.template = e.take("class"), e.get("provider"), e.take("type"), e.take("template")
		e.attrs.takeIf(r.supportsProvider, "provider")
	}
	if old := im.byID[r.id]; old != nil {
		e.markReported()
		if r.class == "stonith" && old.class == r.class && old.agent == r.agent {
			return nil // pcs 0.11.5 shows a cloned fence device twice: inside its clone and on its own
		}
		im.noteLost(e.line, "remove one of the definitions", "%s is also defined on line %d, and only the first definition is used",
			printable(r.id), old.line)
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
				r.members, r.leaves = append(r.members, m), append(r.leaves, m.leaves...)
			}
		case "docker", "podman", "rkt":
			k.read = r.kind == "bundle"
			r.container = k.name + " " + k.get("image")
		case "crmsh-ref":
			im.noteLost(k.line, "import the complete configuration",
				"%s, a member of %s, is not defined in the input or already belongs to another resource",
				printable(k.get("id")), printable(r.id))
		case "network", "storage": // the whole bundle is omitted
			k.read = r.kind == "bundle"
		default:
			im.reportUnknownElement(k)
		}
	}
	r.moveLegacyMeta(e)
	im.replaceHeartbeatScript(r)
	// Sort the parameters, because the tools print them in different orders.
	slices.SortStableFunc(r.params, func(a, b nameValue) int { return strings.Compare(a.name, b.name) })
	if r.kind == "primitive" {
		im.primitives, r.leaves = append(im.primitives, r), []*resource{r}
	}
	return r
}

func (im *importer) readOperation(e *elem) op {
	o := op{e: e, name: e.take("name"), line: e.line}
	o.pairs = e.attrs.unused()
	for _, k := range e.takeChildren("instance_attributes", "meta_attributes", "nvpair") {
		if k.name == "nvpair" { // pcs 0.9 wrote OCF_CHECK_LEVEL this way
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

// inheritedMeta returns the meta attributes of a resource, followed by those of the resources that contain it.
func (r *resource) inheritedMeta() (out pairs) {
	for o := r; o != nil; o = o.parent {
		out = append(out, o.meta...)
	}
	return out
}

// effectiveMeta returns all meta attributes that apply to a resource, including the defaults, in order of
// precedence.
func (im *importer) effectiveMeta(r *resource) pairs {
	return append(r.inheritedMeta(), im.cib.rscDefaults...)
}
