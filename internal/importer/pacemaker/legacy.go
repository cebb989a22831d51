package pacemaker

import (
	"slices"
	"strconv"
	"strings"
)

// upgradeLegacyCIB rewrites a CIB of Heartbeat 2 or Pacemaker 0.6 in place to use current element and attribute names
// (see crm.dtd, and upgrade06.xsl in Pacemaker 1).
func upgradeLegacyCIB(e *elem) {
	for i := range e.attrs {
		if a := &e.attrs[i]; !strings.HasPrefix(a.name, "OCF_") {
			a.name = strings.ReplaceAll(a.name, "_", "-")
		}
	}
	rename := func(oldAndNew ...string) {
		for i := range e.attrs {
			if k := slices.Index(oldAndNew, e.attrs[i].name); k >= 0 && k%2 == 0 {
				e.attrs[i].name = oldAndNew[k+1]
			}
		}
	}
	from := e.get("from")
	switch {
	case e.name == "master_slave":
		e.name = "master"
	case e.name == "rsc_colocation" && from != "":
		rename("from", "rsc", "to", "with-rsc", "from-role", "rsc-role", "to-role", "with-rsc-role")
	case e.name == "rsc_order" && from != "":
		if e.get("to-action") == "" {
			e.attrs = append(e.attrs, e.attrs.renamed("action", "to-action")...)
		} else if e.get("action") == "" {
			e.attrs = append(e.attrs, nameValue{"action", "start", e.line, &usage{used: true}})
		}
		if e.attrs.takeIf(oneOf("before", "after"), "type") == "before" {
			rename("from", "first", "action", "first-action", "to", "then", "to-action", "then-action")
		} else {
			rename("from", "then", "action", "then-action", "to", "first", "to-action", "first-action")
		}
	}
	for _, k := range e.children {
		upgradeLegacyCIB(k)
	}
}

// legacyMetaParams lists the meta attributes that Heartbeat 2 and Pacemaker 1 also accepted as resource
// parameters or as attributes of the resource element.
var legacyMetaParams = strings.Fields(`target-role is-managed resource-stickiness resource-failure-stickiness multiple-active
	migration-threshold restart-type clone-max clone-node-max master-max master-node-max globally-unique`)

// moveLegacyMeta moves the settings in legacyMetaParams to r.meta. A group or a clone has no agent that could
// receive parameters, so a few more of its parameters count as meta attributes.
func (r *resource) moveLegacyMeta(e *elem) {
	isMeta := func(p nameValue) bool {
		name := strings.ReplaceAll(p.name, "_", "-")
		return slices.Contains(legacyMetaParams, name) ||
			r.kind != "primitive" && slices.Contains([]string{"ordered", "collocated", "notify", "interleave"}, name)
	}
	for _, p := range slices.Concat(r.params, e.attrs) {
		if isMeta(p) {
			r.meta = append(r.meta, normalizeNames(pairs{p})...)
		}
	}
	r.params = slices.DeleteFunc(r.params, isMeta)
}

// replaceHeartbeatScript replaces a Heartbeat script that only wraps an OCF agent with that agent. The script's
// positional parameters are named 1, 2, and so on.
func (im *importer) replaceHeartbeatScript(r *resource) {
	var params pairs
	switch {
	case r.class != "heartbeat":
		return
	case r.agent == "IPaddr", r.agent == "IPaddr2":
		names, values := []string{"ip", "cidr_netmask", "nic", "broadcast"}, strings.SplitN(r.params.take("1"), "/", 4)
		if len(values) == 2 && strings.Trim(values[1], "0123456789.") != "" { // ADDRESS/NIC
			names = []string{"ip", "nic"}
		}
		for i, v := range values {
			if v != "" {
				params = append(params, im.newTrackedSetting(r.e, names[i], v, r.line))
			}
		}
	case r.agent == "Filesystem":
		for i, name := range []string{"device", "directory", "fstype", "options"} {
			params = append(params, r.params.renamed(strconv.Itoa(i+1), name)...)
		}
	default:
		return
	}
	r.class, r.provider, r.params = "ocf", "heartbeat", params
}

// resolveRefs gives each element with an id-ref the attributes and children of the element that it refers to.
func resolveRefs(root *elem) {
	byID := map[string]*elem{}
	var refs []*elem
	var walk func(e *elem) (plain bool)
	walk = func(e *elem) bool {
		plain := e.get("id-ref") == ""
		if !plain {
			refs = append(refs, e)
		}
		for _, k := range e.children {
			plain = walk(k) && plain
		}
		// an element that contains references is not a valid target, because it could form a cycle
		if plain && e.get("id") != "" {
			byID[e.name+" "+e.get("id")] = e
		}
		return plain
	}
	walk(root)
	for _, e := range refs {
		if o := byID[e.name+" "+e.get("id-ref")]; o != nil {
			e.attrs, e.children = slices.Concat(e.attrs, o.attrs), o.children
		}
	}
}
