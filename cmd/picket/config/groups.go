package config

import (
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

var groupKeys = keySet{
	known: []string{"nodes", "failback", "start_timeout", "stop_timeout", "connectivity", "resources", "with", "apart", "after",
		"parallel", "restarts", "on_stop_fail", "on_quorum_loss", "connection_drain", "proof", "deadline_covers", "start",
		"beside", "checks", "client_check", "replica_of", "prefer_apart", "recover_with", "async_nodes", "replay_delay"},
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
	if r.rejectOutdentedKeys(fields, groupKeys) {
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
	g := state.GroupConfig{Name: ids.Group(f.name), StartTimeout: DefaultStartTimeout, StopTimeout: DefaultStopTimeout}
	seen := map[string]bool{}
	var checks, asyncNodes, delays field
	errsBefore := len(r.errs) + r.omittedErrs
	for _, k := range r.readMapping(f.val, subject, "a mapping with the keys 'nodes' and 'resources'") {
		if value, _ := scalarText(k.val); k.name == "fallback" && (value == "primary" || value == "none") { // Not a misspelled "failback".
			r.fail(k.key, replicaOfHint, "unknown key 'fallback' in %s", subject)
			continue
		}
		if !r.checkKey(k, subject, groupKeys) {
			continue
		}
		seen[k.name] = true
		switch k.name {
		case "nodes":
			g.Nodes = r.readGroupNodes(g.Name, k)
		case "start":
			g.Stopped = !r.readBool(k, "start of "+subject)
		case "failback":
			g.Failback = r.readBool(k, "failback of "+subject)
		case "start_timeout":
			g.StartTimeout = r.readDuration(k, "start_timeout of "+subject, DefaultStartTimeout, time.Second, time.Hour)
		case "stop_timeout":
			g.StopTimeout = r.readDuration(k, "stop_timeout of "+subject, DefaultStopTimeout, time.Second, time.Hour)
		case "connection_drain":
			g.ConnectionDrain = r.readDuration(k, "connection_drain of "+subject, 5*time.Second, 0, state.MaxConnectionDrain)
		case "parallel":
			g.Parallel = r.readBool(k, "parallel of "+subject)
		case "connectivity":
			if s, ok := r.readText(k, "connectivity of "+subject, state.ConnectivityIgnore); ok && s != state.ConnectivityIgnore {
				r.fail(k.val, "write 'connectivity: ignore', or remove the line to let the ping targets affect placement",
					"connectivity of %s is '%s', but the only valid value is ignore", subject, clip(s))
			}
			g.Connectivity = state.ConnectivityIgnore
		case "restarts":
			g.Restarts = r.readRateLimit("restarts of "+subject, k, state.MaxRestarts, state.MaxRestartWindow)
		case "on_stop_fail":
			g.OnStopFail = r.readOnStopFail(subject, k)
		case "on_quorum_loss":
			g.KeepWithoutQuorum = r.readOnQuorumLoss(subject, g.Name, k)
		case "proof":
			r.readProof(subject, g.Name, k)
		case "deadline_covers":
			r.readDeadlineCovers(subject, g.Name, k)
		case "resources":
			g.Resources = r.readResources(subject, k)
		case "checks":
			checks = k
		case "client_check":
			g.ClientCheck, r.nodeAt["client_check/"+f.name] = r.readClientCheck(subject, k), k.key
		case "async_nodes":
			asyncNodes = k
		case "replay_delay":
			delays = k
		case "replica_of":
			g.ReplicaOf = r.readReplicaOf(f.name, k)
		case "with", "apart", "after", "beside", "prefer_apart", "recover_with":
			r.readConstraint(&g, k)
		}
	}
	if len(r.errs)+r.omittedErrs == errsBefore {
		if !seen["nodes"] {
			r.fail(f.key, "add 'nodes: "+r.formatAllNodes()+"' in order of preference", "%s has no key 'nodes'", subject)
		}
		if !seen["resources"] {
			r.fail(f.key, "add its resources, for example 'resources: [{ip: 192.168.60.200/24, interface: eth0}]'", "%s has no key 'resources'", subject)
		}
	}
	r.readAsyncNodes(&g, asyncNodes, delays)
	if seen["checks"] {
		r.readChecks(&g, checks, len(r.errs)+r.omittedErrs == errsBefore)
	}
	r.deriveGroupTimeouts(f.key, &g, seen)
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
func (r *clusterReader) readConstraint(g *state.GroupConfig, f field) {
	subject := f.name + " of group " + string(g.Name)
	items := r.readNames(f.val, subject, "a list of other groups in this file", "a group's name")
	if len(items) > MaxGroups {
		r.fail(f.key, "", "%s lists %d groups, but the maximum is %d", subject, len(items), MaxGroups)
		return
	}
	if r.constraintRefs += len(items); r.constraintRefs > r.maxConstraintRefs {
		return // Beyond the limit, names are only counted. readGroups reports the error.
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
	r.nodeAt[f.name+"/"+string(g.Name)] = f.key
	switch f.name {
	case "with":
		g.With = out
	case "apart":
		g.Apart = out
	case "beside":
		g.Beside = out
	case "prefer_apart":
		g.PreferApart = out
	case "recover_with":
		if len(out) > 1 {
			r.fail(f.key, "name only one group", "%s lists %d groups, which may be on different nodes", subject, len(out))
		} else if len(out) == 1 {
			g.RecoverWith = out[0]
		}
	default:
		g.After = out
	}
}

// checkConstraints rejects contradictory constraints between groups.
func (r *clusterReader) checkConstraints() {
	if err := state.CheckPolicies(&r.cfg); err != nil {
		r.fail(r.nodeAt[err.Key+"/"+string(err.Group)], "", "%s", err)
	}
}
