package ocf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// clusterView interprets a view of the Raft log for the replicas of one agent instance.
type clusterView struct {
	resources.View
	instance string
}

// clusterView returns the current view of the Raft log. The agent must have a Cluster.
func (a *Agent) clusterView() clusterView { return clusterView{a.opt.Cluster.View(), a.opt.Instance} }

// These constants describe the node attributes that hold the state of a replica. An attribute's name is one of
// the prefixes followed by the instance name:
//
//   - The score attribute is the promotion score, which the agent sets.
//   - The role attribute is unpromotedRole or a promotion ID. It is absent if the replica is not running.
//   - The follows attribute is the ID of the promotion that the node's agent knows about.
const (
	scorePrefix   = "master-"
	rolePrefix    = "picket-role-"
	followsPrefix = "picket-follows-"

	unpromotedRole = "unpromoted"
)

// promotionID identifies the promotion of node n in an epoch. The epoch is 0 for a primary that was found
// already running.
func promotionID(n ids.Node, epoch ids.Epoch) string { return fmt.Sprintf("%s %d", n, epoch) }

// promotedNode returns the node of a promotion ID.
func promotedNode(promotion string) ids.Node {
	node, _, _ := strings.Cut(promotion, " ")
	return ids.Node(node)
}

// attribute returns the value of a node attribute and reports whether it exists. If forever is set, it looks up
// the permanent attribute; otherwise it looks up the one that lasts until the node reboots.
func (b clusterView) attribute(n ids.Node, name string, forever bool) (string, bool) {
	i := slices.IndexFunc(b.Attributes, func(a state.Attribute) bool {
		return a.Node == n && a.Name == name && (a.Boot == "") == forever
	})
	if i < 0 {
		return "", false
	}
	return b.Attributes[i].Value, true
}

// role returns the role attribute of node n, or "" if its replica is not running.
func (b clusterView) role(n ids.Node) string {
	s, _ := b.attribute(n, rolePrefix+b.instance, false)
	return s
}

// followedPromotion returns the ID of the promotion that the agent on node n knows about, or "" if there is
// none.
func (b clusterView) followedPromotion(n ids.Node) string {
	s, _ := b.attribute(n, followsPrefix+b.instance, false)
	return s
}

// score returns the promotion score of node n and reports whether the node has one. A score set for the current
// boot takes precedence over a permanent one.
func (b clusterView) score(n ids.Node) (int64, bool) {
	s, ok := b.attribute(n, scorePrefix+b.instance, false)
	if !ok {
		s, ok = b.attribute(n, scorePrefix+b.instance, true)
	}
	return parseScore(s), ok
}

// parseScore parses a score in Pacemaker's notation, in which INFINITY is one million. It returns 0 if s is not
// a number.
func parseScore(s string) int64 {
	n, _ := strconv.ParseInt(strings.Replace(strings.TrimSpace(s), "INFINITY", "1000000", 1), 10, 64)
	return n
}

// primary returns the node whose replica is promoted and the ID of that promotion, or empty strings if there is
// no primary. Once the in-sync set exists, only the owner's role counts, because a former primary that was cut
// off could not reset its role attribute. Before that, a primary without data does not count, so that no replica copies it.
func (b clusterView) primary() (ids.Node, string) {
	for _, p := range b.Nodes {
		if role := b.role(p.Name); role != "" && role != unpromotedRole && (p.Name == b.Owner || !b.Founded && !b.initialData(p.Name).Empty) {
			return p.Name, role
		}
	}
	return "", ""
}

// reachableReplicaNodes returns the nodes that are reachable and run a replica.
func (b clusterView) reachableReplicaNodes() (nodes []ids.Node) {
	for _, p := range b.Nodes {
		isRunning := b.role(p.Name) != "" || b.Config.Copies == state.Cloned && p.Copy.Is == state.CopyReady
		if isRunning && (p.Up || p.Name == b.Self) {
			nodes = append(nodes, p.Name)
		}
	}
	return nodes
}

// appearsOnlineToAgents reports whether agents should see p as a cluster member. Agents do not update the score of an
// offline node, so the owner presents an in-sync node as online until it has left the in-sync set.
func (b clusterView) appearsOnlineToAgents(p resources.Peer) bool {
	return p.Up || p.Name == b.Self || p.Complete && b.Owner == b.Self
}

// exclusionReason returns why the owner cannot rely on node n to receive its writes, or "" if it can. A missing
// score counts against the node only if hadScore is set, because some agents set no score while there is a
// primary.
func (b clusterView) exclusionReason(n ids.Node, hadScore bool) string {
	_, promotion := b.primary()
	f := b.recordedReplicationFault(n)
	switch score, has := b.score(n); {
	case !b.Node(n).Up:
		return "the node is not sending heartbeats"
	case b.role(n) == "":
		return "the replica is not running"
	case f.isConfirmed(), f.unconfirmed && !b.Node(n).Complete:
		return f.reason
	case score <= 0 && (has || hadScore):
		return noScoreReason
	case promotion != "" && b.followedPromotion(n) != promotion:
		return "the replica is not following the primary yet"
	}
	return ""
}

const noScoreReason = "the agent has not given the replica a promotion score above 0"

// unpromotedStatus returns the status of the local replica, which must be running unpromoted. The status is
// ready if the replica may be promoted.
func (b clusterView) unpromotedStatus() resources.ReplicaStatus {
	score, has := b.score(b.Self)
	complete := b.Node(b.Self).Complete
	switch {
	case score > 0:
		return resources.ReplicaStatus{Is: state.CopyReady, Score: score}
	case complete && b.Accepted == b.Version: // An operator has chosen this replica.
	case complete && !has && b.Owner != "": // The agent will set a score once there is no primary.
	default:
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: noScoreReason}
	}
	return resources.ReplicaStatus{Is: state.CopyReady}
}

// notifyEvent is an action on one node that all replicas are notified of. If nextAction is not empty, it is the
// action that will follow on the same node.
type notifyEvent struct {
	action     string
	node       ids.Node
	nextAction string
}

// notifyEnv returns the environment variables with which Pacemaker describes an event to agents (see
// add_notif_keys in Pacemaker's lib/pengine/pe_notif.c). The node lists describe the state before the event,
// even in a post notification, and an empty list is a single space. The phase is "pre" or "post" for a
// notification, and empty for the action itself.
func (b clusterView) notifyEnv(phase string, e notifyEvent) []string {
	lists := map[string][]ids.Node{e.action: {e.node}, e.nextAction: {e.node}}
	primary, _ := b.primary()
	active := b.reachableReplicaNodes()
	for _, p := range b.Nodes {
		isRunning, isPrimary := slices.Contains(active, p.Name), p.Name == primary
		if p.Name == e.node {
			isRunning, isPrimary = e.action != "start", e.action == "demote"
		}
		memberOf := []string{"inactive"}
		if isPrimary {
			memberOf = []string{"active", "promoted", "master"}
		} else if isRunning {
			memberOf = []string{"active", "unpromoted", "slave"}
		}
		for _, list := range append(memberOf, "available", "all") {
			lists[list] = append(lists[list], p.Name)
		}
	}
	var env []string
	add := func(key string, values []string) {
		if len(values) == 0 {
			values = []string{" "}
		}
		env = append(env, metaPrefix+"notify_"+key+"="+strings.Join(values, " "))
	}
	for _, list := range strings.Fields("start stop promote demote active inactive promoted master unpromoted slave available all") {
		var names, instances []string
		for _, n := range lists[list] {
			names, instances = append(names, string(n)), append(instances, fmt.Sprintf("%s:%d", b.instance, b.cloneNumber(n)))
		}
		add(list+"_uname", names)
		add(list+"_resource", instances)
	}
	if phase != "" {
		add("type", []string{phase})
		add("operation", []string{e.action})
	}
	return env
}

// cloneNumber returns the clone instance number of node n. Nodes are numbered from 0 in name order, so that a
// change in the order of preference does not renumber them.
func (b clusterView) cloneNumber(n ids.Node) (before int) {
	for _, p := range b.Nodes {
		if p.Name < n {
			before++
		}
	}
	return before
}

// nodeIDPrefix, followed by the instance name, names the attribute that records a node's ID.
const nodeIDPrefix = "picket-node-id-"

// nodeID returns the ID that the replacements for Pacemaker's tools show for node n. Nodes without a recorded
// ID get the unused numbers from 1 upward, in name order.
func (b clusterView) nodeID(n ids.Node) int {
	recorded, taken := map[ids.Node]int{}, map[int]bool{}
	for _, a := range b.Attributes {
		if id, err := strconv.Atoi(a.Value); err == nil && a.Name == nodeIDPrefix+b.instance {
			recorded[a.Node], taken[id] = id, true
		}
	}
	if id, ok := recorded[n]; ok {
		return id
	}
	earlier := 0
	for _, p := range b.Nodes {
		if _, ok := recorded[p.Name]; !ok && p.Name < n {
			earlier++
		}
	}
	for id := 1; ; id++ {
		if taken[id] {
			continue
		}
		if earlier == 0 {
			return id
		}
		earlier--
	}
}
