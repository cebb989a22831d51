package config

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Default timeouts of a group, and the default monitor interval of a resource.
const (
	DefaultStartTimeout = 20 * time.Second
	DefaultStopTimeout  = 10 * time.Second
	DefaultMonitor      = 5 * time.Second
)

const keepStoppedAdvice = "to keep a group stopped, give it 'start: false'"

var groupKeyAdvice = keySet{
	planned: []string{"failure_limit", "managed"},
	hints: map[string]string{"stopped": keepStoppedAdvice, "disabled": keepStoppedAdvice, "clone": cloneHint, "follow": followHint,
		"max_lag": replicaOfHint, "spread": replicaOfHint},
}

func (r *clusterReader) readGroups(f field) {
	r.hasGroupsValue = !isNull(f.val)
	if !r.hasGroupsValue {
		r.warn(f.key, "check that the file is complete; if the cluster is to have no groups, write 'groups: {}'", "'groups' has no value")
	}
	fields := r.readMapping(f.val, "groups", "one key per group, such as 'web: {nodes: [node1, node2], resources: [...]}'")
	if len(fields) > MaxGroups {
		r.fail(f.key, "", "'groups' lists %d groups, but the maximum is %d", len(fields), MaxGroups)
		return
	}
	if r.rejectOutdentedKeys(fields, groupKeys.Names()) {
		return
	}
	for _, g := range fields {
		if r.checkNameKey(g, "group name") {
			r.readGroup(g)
		}
	}
	sort.Slice(r.cfg.Groups, func(i, j int) bool { return r.cfg.Groups[i].Name < r.cfg.Groups[j].Name })
	r.warnAboutClientChecks()
	if r.totalResources > r.maxTotalResources {
		r.fail(f.key, "remove resources that are not needed, or split the cluster in two",
			"the groups have %d resources in total, but the maximum is %d", r.totalResources, r.maxTotalResources)
	}
	if r.constraintRefs > r.maxConstraintRefs {
		r.fail(f.key, "only one group of each pair needs to list the other under 'apart'",
			"'with', 'apart' and 'after' list %d groups in total, but the maximum is %d", r.constraintRefs, r.maxConstraintRefs)
	}
}

func (r *clusterReader) readGroup(f field) {
	subject := "group " + f.name
	errsBefore := len(r.errs) + r.omittedErrs
	var fields []field
	for _, k := range r.readMapping(f.val, subject, "a mapping with the keys 'nodes' and 'resources'") {
		switch value, _ := scalarText(k.val); {
		case k.name == "fallback" && (value == "primary" || value == "none"): // Not a misspelled "failback".
			r.fail(k.key, replicaOfHint, "unknown key 'fallback' in %s", subject)
		case k.name == "deadline_covers":
			r.readDeadlineCovers(ids.Group(f.name), k)
		case r.checkKey(k, subject, groupKeyAdvice.with(groupKeys.Names())):
			fields = append(fields, k)
			r.nodeAt[k.name+"/"+f.name] = k.key
		}
	}
	reader := groupReader{r, state.GroupConfig{Name: ids.Group(f.name), StartTimeout: DefaultStartTimeout, StopTimeout: DefaultStopTimeout}, subject}
	readKeys(r.document, groupKeys, "%s of "+subject, fields, &reader)
	g, byName := reader.group, fieldsByName(fields)
	if len(r.errs)+r.omittedErrs == errsBefore {
		if byName["nodes"].key == nil {
			r.fail(f.key, "add 'nodes: "+r.formatAllNodes()+"' in order of preference", "%s has no key 'nodes'", subject)
		}
		if byName["resources"].key == nil {
			r.fail(f.key, "add its resources, for example 'resources: [{ip: 192.168.60.200/24, interface: eth0}]'", "%s has no key 'resources'", subject)
		}
	}
	r.readAsyncNodes(&g, byName["async_nodes"], byName["replay_delay"])
	if checks, ok := byName["checks"]; ok {
		r.readChecks(&g, checks, len(r.errs)+r.omittedErrs == errsBefore)
	}
	r.deriveGroupTimeouts(f.key, &g, byName)
	r.rejectSlowRise(&g)
	if len(g.Nodes) == 1 && len(r.errs)+r.omittedErrs == errsBefore {
		r.warn(f.key, "", "%s can run only on %s, so it cannot fail over", subject, g.Nodes[0])
	}
	r.cfg.Groups = append(r.cfg.Groups, g)
}

// formatAllNodes returns a YAML list of all nodes defined in the file, for use in advice. If there are none, it
// uses example names.
func (r *clusterReader) formatAllNodes() string {
	var names []string
	for _, n := range r.cfg.Nodes {
		names = append(names, string(n.Name))
	}
	if len(names) == 0 {
		names = []string{"node1", "node2"}
	}
	return "[" + strings.Join(names, ", ") + "]"
}

func (r *clusterReader) readGroupNodes(group ids.Group, f field) []ids.Node {
	subject := "nodes of group " + string(group)
	items := r.readNames(f.val, subject, r.formatAllNodes()+" in order of preference", "a node's name")
	if len(items) > MaxNodes {
		r.fail(f.key, "", "%s lists %d nodes, but the maximum is %d", subject, len(items), MaxNodes)
		return nil
	}
	if len(items) == 0 && (isNull(f.val) || isList(f.val)) {
		r.fail(f.valueOrKey(), "write "+r.formatAllNodes()+" in order of preference", "%s is empty, so no node can run the group", subject)
	}
	var out []ids.Node
	seen := map[ids.Node]bool{}
	for _, it := range items {
		n := ids.Node(it.text)
		if !r.checkName(it.at, subject+": ", "node name", it.text) {
			continue
		}
		if seen[n] {
			r.fail(it.at, "remove one", "%s lists %s twice", subject, n)
			continue
		}
		seen[n] = true
		out = append(out, n)
		r.nodeRefs = append(r.nodeRefs, nodeRef{group: group, node: n, at: it.at})
	}
	return out
}

// readConstraint reads a constraint or a preference of a group, whose value is one group name or a
// list of them.
func (r *clusterReader) readConstraint(g ids.Group, f field) []ids.Group {
	subject := f.name + " of group " + string(g)
	items := r.readNames(f.val, subject, "a list of other groups in this file", "a group's name")
	if len(items) > MaxGroups {
		r.fail(f.key, "", "%s lists %d groups, but the maximum is %d", subject, len(items), MaxGroups)
		return nil
	}
	if r.constraintRefs += len(items); r.constraintRefs > r.maxConstraintRefs {
		return nil // Beyond the limit, names are only counted. readGroups reports the error.
	}
	var out []ids.Group
	seen := make(map[string]bool, len(items))
	for _, it := range items {
		if !r.checkName(it.at, subject+": ", "group name", it.text) {
			continue
		}
		if seen[it.text] {
			r.fail(it.at, "remove one", "%s lists %s twice", subject, it.text)
			continue
		}
		seen[it.text] = true
		out = append(out, ids.Group(it.text))
	}
	slices.Sort(out)
	return out
}

func (r *clusterReader) readRecoverWith(g ids.Group, f field) ids.Group {
	named := r.readConstraint(g, f)
	if len(named) > 1 {
		r.fail(f.key, "name only one group", "recover_with of group %s lists %d groups, which may be on different nodes", g, len(named))
	}
	return cmp.Or(named...)
}

// checkConstraints rejects contradictory constraints between groups.
func (r *clusterReader) checkConstraints() {
	if err := state.CheckPolicies(&r.cfg); err != nil {
		r.fail(r.nodeAt[err.Key+"/"+string(err.Group)], "", "%s", err)
	}
}
