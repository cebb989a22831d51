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

// clusterView reads in a view of the log how the copies of one agent stand.
type clusterView struct {
	resources.View
	instance string
}

func (a *Agent) clusterView() clusterView { return clusterView{a.opt.Cluster.View(), a.opt.Instance} }

// Three attributes of a node, each before the name of the instance, say how its copy stands. The score is the agent's.
// The role is unpromotedRole or the mark of a promotion, and missing where nothing runs. follows is the mark of the
// promotion that the agent there knows of.
const (
	scorePrefix   = "master-"
	rolePrefix    = "picket-role-"
	followsPrefix = "picket-follows-"

	unpromotedRole = "unpromoted"
)

// promotionID names a promotion. Its epoch is 0 for a primary that was found running.
func promotionID(n ids.Node, epoch ids.Epoch) string { return fmt.Sprintf("%s %d", n, epoch) }

// attribute returns that of one lifetime.
func (b clusterView) attribute(n ids.Node, name string, forever bool) (string, bool) {
	i := slices.IndexFunc(b.Attributes, func(a state.Attribute) bool {
		return a.Node == n && a.Name == name && (a.Boot == "") == forever
	})
	if i < 0 {
		return "", false
	}
	return b.Attributes[i].Value, true
}

func (b clusterView) role(n ids.Node) string {
	s, _ := b.attribute(n, rolePrefix+b.instance, false)
	return s
}

func (b clusterView) followedPromotion(n ids.Node) string {
	s, _ := b.attribute(n, followsPrefix+b.instance, false)
	return s
}

// score is the promotion score of a node, and whether it has one. That of this boot comes first.
func (b clusterView) score(n ids.Node) (int64, bool) {
	s, ok := b.attribute(n, scorePrefix+b.instance, false)
	if !ok {
		s, ok = b.attribute(n, scorePrefix+b.instance, true)
	}
	return parseScore(s), ok
}

// parseScore reads a number as Pacemaker does, whose infinity is a million. What is none is 0.
func parseScore(s string) int64 {
	n, _ := strconv.ParseInt(strings.Replace(strings.TrimSpace(s), "INFINITY", "1000000", 1), 10, 64)
	return n
}

// primary is the node whose copy is promoted, and the mark of that; empty for none. Once there is a set only the owner
// counts: a node that was cut off could not take its mark back.
func (b clusterView) primary() (ids.Node, string) {
	for _, p := range b.Nodes {
		if role := b.role(p.Name); role != "" && role != unpromotedRole && (p.Name == b.Owner || !b.Founded) {
			return p.Name, role
		}
	}
	return "", ""
}

// activeNodes are the nodes that are heard and run a copy.
func (b clusterView) activeNodes() (nodes []ids.Node) {
	for _, p := range b.Nodes {
		isRunning := b.role(p.Name) != "" || b.Config.Copies == state.Cloned && p.Copy.Is == state.CopyReady
		if isRunning && (p.Up || p.Name == b.Self) {
			nodes = append(nodes, p.Name)
		}
	}
	return nodes
}

// isOnline says whether agents are to take a node for a member. They leave the score of others alone, so one of the set is
// a member until it is out of that.
func (b clusterView) isOnline(p resources.Peer) bool {
	return p.Up || p.Name == b.Self || p.Complete && b.Owner == b.Self
}

// exclusionReason says why the owner cannot count on a node to get its writes; "" if it can. A node without a score is fit unless
// it has had one: some agents give none while there is a primary.
func (b clusterView) exclusionReason(n ids.Node, hadScore bool) string {
	_, promotion := b.primary()
	f := b.fault(n)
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

// unpromotedStatus says whether this node's copy, which runs unpromoted, could be promoted.
func (b clusterView) unpromotedStatus() resources.ReplicaStatus {
	score, has := b.score(b.Self)
	complete := b.Node(b.Self).Complete
	switch {
	case score > 0:
		return resources.ReplicaStatus{Is: state.CopyReady, Score: score, Origin: b.origin()}
	case complete && b.Accepted == b.Version: // an operator has chosen it
	case complete && !has && b.Owner != "": // the agent will say when there is no primary
	default:
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: noScoreReason}
	}
	return resources.ReplicaStatus{Is: state.CopyReady}
}

// origin claims for this node the data that counts at the first start: all copies run, and it is the first with the
// highest score. No second node claims the same, since nothing says that its data is.
func (b clusterView) origin() string {
	best, bestScore := ids.Node(""), int64(0)
	for _, p := range b.Nodes {
		if b.role(p.Name) == "" {
			return ""
		}
		if score, _ := b.score(p.Name); score > bestScore {
			best, bestScore = p.Name, score
		}
	}
	if best != b.Self {
		return ""
	}
	return string(best)
}

// notifyEvent is an action on one node that all copies are told of. again is one that follows it there.
type notifyEvent struct {
	action     string
	node       ids.Node
	nextAction string
}

// notifyEnv is what Pacemaker tells agents of an event (add_notif_keys in its lib/pengine/pe_notif.c): the lists describe
// the time before it, also afterwards, and an empty one is a blank. when is pre or post, and empty for the action itself.
func (b clusterView) notifyEnv(phase string, e notifyEvent) []string {
	lists := map[string][]ids.Node{e.action: {e.node}, e.nextAction: {e.node}}
	primary, _ := b.primary()
	active := b.activeNodes()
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

// cloneNumber counts the nodes from 0, by name: another order of preference changes nothing.
func (b clusterView) cloneNumber(n ids.Node) (before int) {
	for _, p := range b.Nodes {
		if p.Name < n {
			before++
		}
	}
	return before
}

// nodeIDPrefix, before the name of the instance, is the attribute that records a node's ID.
const nodeIDPrefix = "picket-node-id-"

// nodeID returns the ID that Pacemaker's tools show for a node. Nodes without a recorded ID get the free numbers from 1 on,
// in the order of their names.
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
