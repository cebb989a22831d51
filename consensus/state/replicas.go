package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// ReplicationMode applies to a resource that has a replica on each node of its group. It states how the owner's
// replica differs from the others.
type ReplicationMode string

// The values of ResourceConfig.Copies.
const (
	// Promoted means that the owner's replica is the primary, and the others replicate from it.
	Promoted ReplicationMode = "promoted"
	// Cloned means that all instances are equivalent, and the owner needs its local one.
	Cloned ReplicationMode = "cloned"
	// Followed means that another program runs the instances and elects one of them, and the group runs only on
	// the node of the elected instance.
	Followed ReplicationMode = "followed"
)

// Replica records the status of all replicas of one resource. It is keyed by the resource and not by its group,
// so that it survives a renaming of the group.
type Replica struct {
	Resource ids.Resource `json:"resource"`
	// Since is the log index of the configuration that introduced the resource.
	Since uint64 `json:"since"`
	// Complete is the in-sync set: the sorted list of nodes that have every acknowledged write (rule 24).
	// Version is the log index of the latest entry that updated the set. It is 0 before the first grant, and
	// always 0 unless the mode is Promoted.
	Complete []ids.Node `json:"complete,omitempty"`
	Version  uint64     `json:"version,omitempty"`
	// Accepted is the log index at which an operator last accepted data loss.
	Accepted uint64 `json:"accepted,omitempty"`
	// Stop is the latest position that a primary has found every node in the set to have reached, or zero. A replica in
	// the set whose data ends earlier has been replaced with an older copy. A primary records it when it stops
	// gracefully, and periodically while it writes (format 11).
	Stop Position `json:"stop,omitzero"`
	// PeakStandbys is the largest number of standbys that the set has had. It limits State.RequiredStandbys (format 11).
	PeakStandbys int `json:"peak_standbys,omitempty"`
	// Behind lists the nodes that have left the in-sync set, sorted by node.
	Behind []OutOfSyncNode `json:"behind,omitempty"`
	// Copies holds each node's latest report on its own replica, sorted by node.
	Copies []Copy `json:"copies,omitempty"`
}

// OutOfSyncNode describes a node whose replica may lack acknowledged writes.
type OutOfSyncNode struct {
	Node ids.Node `json:"node"`
	// Since is the log index at which the node left the in-sync set. An operator quotes this number to accept
	// the data loss. At is the proposer's wall-clock time of that entry in Unix milliseconds, for display only.
	Since uint64 `json:"since"`
	At    int64  `json:"at"`
	Why   string `json:"why"`
	// Bytes is the largest lag that an owner has reported for the node since then, or 0.
	Bytes int64 `json:"bytes,omitempty"`
	// Rejoined is set if the node has been removed from the cluster since then, so that its data may have been replaced.
	Rejoined bool `json:"rejoined,omitempty"`
	// Restored is set if the node left the set for CauseBehindStop, so that it also lacks writes from before At.
	Restored bool `json:"restored,omitempty"`
}

// CopyState is the status of one node's replica.
type CopyState string

// The states of a replica. A group is not placed on a node whose replica is not ready.
const (
	CopyReady   CopyState = "ready"
	CopyBusy    CopyState = "busy"    // starting, catching up, or not the elected instance; no fault
	CopyFailed  CopyState = "failed"  // failed, but its data may be intact
	CopyLost    CopyState = "lost"    // data damaged; the node leaves the in-sync set unless it is the last
	CopyStopped CopyState = "stopped" // stopped on request
)

// CopyCause is the part of the explanation of a replica's state on which other nodes base decisions.
type CopyCause string

// The causes that a replica can report.
const (
	CauseResync       CopyCause = "resync"        // It must leave the in-sync set, so that its data can be overwritten.
	CauseMissingSlots CopyCause = "missing-slots" // It has yet to copy some of the primary's replication slots.
	CauseBehindStop   CopyCause = "behind-stop"   // Its data ends before Replica.Stop.
	CauseSettings     CopyCause = "settings"      // It has not started since the cluster configuration changed its settings.
	CauseAsync        CopyCause = "async"         // It claims no Origin, because it was an asynchronous replica of an earlier cluster.
)

// Copy is a node's latest report on its replica of a resource. It is valid only for the boot that made it.
type Copy struct {
	Node ids.Node  `json:"node"`
	Boot ids.Boot  `json:"boot"`
	Is   CopyState `json:"is"`
	Why  string    `json:"why,omitempty"`
	// Cause is empty if none of the values applies.
	Cause CopyCause `json:"cause,omitempty"`
	// Primary is set if the replica is promoted.
	Primary bool `json:"primary,omitempty"`
	// Origin identifies the replica's data before the first grant, if that data may be the newest. Replicas
	// with equal data report equal values.
	Origin string `json:"origin,omitempty"`
	// After is the latest epoch that the node knew to have ended when it checked the replica. Score ranks the
	// replica at that time, and a higher score means newer or better.
	After ids.Epoch `json:"after,omitempty"`
	Score int64     `json:"score,omitempty"`
	// Position is where the replica's data ended at that time, if the resource type can determine it.
	Position Position `json:"position,omitzero"`
	// Detached is the epoch of a deposed primary from which the replica will never again accept a write, or 0.
	Detached ids.Epoch `json:"detached,omitempty"`
	// Async is set, while the group has no owner, if the replica was last updated asynchronously.
	Async AsyncProgress `json:"async,omitzero"`
	// Unreplicated describes the data that only this replica has, because it is or was the latest primary (format 11).
	Unreplicated string `json:"unreplicated,omitempty"`
	// Stalled names the standbys that a primary keeps in the in-sync set although they confirm no writes, as JoinNodes does (format 11).
	Stalled string `json:"stalled,omitempty"`
}

// Position is the end of a replica's data. Unlike a score, it can be compared between replicas outside the in-sync set.
type Position struct {
	// Epoch is the epoch of the primary that made the latest write, and Offset grows with every write.
	Epoch  ids.Epoch `json:"epoch"`
	Offset int64     `json:"offset"`
}

// Known reports whether p is not the zero Position.
func (p Position) Known() bool { return p != Position{} }

// Compare returns a positive number if a replica at p has every acknowledged write that one at o has, and may have more.
func (p Position) Compare(o Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, o.Epoch), cmp.Compare(p.Offset, o.Offset))
}

// Replica returns the record of the replicas of resource r, or nil.
func (s *State) Replica(r ids.Resource) *Replica {
	i := searchByName(len(s.Replicas), string(r), func(i int) string { return string(s.Replicas[i].Resource) })
	if i < 0 {
		return nil
	}
	return &s.Replicas[i]
}

// LatestReplicaReport returns the report of the latest boot of node n on its replica of r, or nil if that boot has not
// reported.
func (s *State) LatestReplicaReport(r ids.Resource, n ids.Node) *Copy {
	x, node := s.Replica(r), s.Node(n)
	if x == nil || node == nil {
		return nil
	}
	if i := slices.IndexFunc(x.Copies, func(c Copy) bool { return c.Node == n && c.Boot == node.Up.Boot }); i >= 0 {
		return &x.Copies[i]
	}
	return nil
}

// RequiredReplicas yields the resources of which the owner of g needs a local replica: the group's own
// replicated resources, and the clones of the groups in g.Beside.
func (c *Config) RequiredReplicas(g *GroupConfig) iter.Seq[*ResourceConfig] {
	return func(yield func(*ResourceConfig) bool) {
		for i := range g.Resources {
			if r := &g.Resources[i]; r.Copies != "" && !yield(r) {
				return
			}
		}
		for _, name := range g.Beside {
			for i, o := 0, c.Group(name); o != nil && i < len(o.Resources); i++ {
				if r := &o.Resources[i]; r.Copies == Cloned && !yield(r) {
					return
				}
			}
		}
	}
}

// PromotionCandidates returns the nodes on which resource r may be promoted. After the first grant, that is the
// in-sync set.
//
// Before the first grant, the replicas must agree: every admitted node must have reported, and all that claim
// to have the newest data must report the same Origin. If some of them are already primaries, only those are
// considered. unreported lists the nodes whose reports are still missing.
func (s *State) PromotionCandidates(g *GroupConfig, r ids.Resource) (nodes, unreported []ids.Node) {
	if x := s.Replica(r); x != nil && x.Version != 0 {
		return x.Complete, nil
	}
	var claims []*Copy
	for _, n := range g.Nodes {
		switch c := s.LatestReplicaReport(r, n); {
		case c == nil && s.Node(n) != nil, c != nil && c.Is == CopyFailed && c.Origin == "",
			c != nil && c.Is == CopyStopped && c.Origin == "" && s.Has(RuleFirstStartAwaitsStopped):
			unreported = append(unreported, n)
		case c != nil && c.Origin != "":
			claims = append(claims, c)
		}
	}
	for _, a := range g.Async { // Such a node is no candidate, but its data can rule the others out.
		if c := s.LatestReplicaReport(r, a.Node); c != nil && c.Origin != "" {
			claims = append(claims, c)
		}
	}
	if slices.ContainsFunc(claims, func(c *Copy) bool { return c.Primary }) {
		claims = slices.DeleteFunc(claims, func(c *Copy) bool { return !c.Primary })
	}
	if len(unreported) > 0 || slices.ContainsFunc(claims, func(c *Copy) bool { return c.Origin != claims[0].Origin }) {
		return nil, unreported
	}
	for _, c := range claims {
		if g.AsyncNode(c.Node) == nil {
			nodes = append(nodes, c.Node)
		}
	}
	slices.Sort(nodes)
	return nodes, nil
}

// OutOfSyncResource returns a resource of g whose replica on node n may lack acknowledged writes, and the record of
// that. If there are several, it returns the one that has been out of sync longest. The record is nil if the
// node has all of the group's data.
func (s *State) OutOfSyncResource(g *GroupConfig, n ids.Node) (ids.Resource, *OutOfSyncNode) {
	var which ids.Resource
	var oldest *OutOfSyncNode
	for i := range g.Resources {
		r := &g.Resources[i]
		if r.Copies != Promoted {
			continue
		}
		if nodes, _ := s.PromotionCandidates(g, r.ID); slices.Contains(nodes, n) {
			continue
		}
		if b := s.Replica(r.ID).OutOfSyncRecord(n); oldest == nil || b.Since < oldest.Since {
			which, oldest = r.ID, &b
		}
	}
	return which, oldest
}

// OutOfSyncRecord returns the record for node n, which must not be in the in-sync set. If the node never was in
// the set, At is 0. The receiver may be nil.
func (r *Replica) OutOfSyncRecord(n ids.Node) OutOfSyncNode {
	if r == nil {
		return OutOfSyncNode{Node: n}
	}
	if i := slices.IndexFunc(r.Behind, func(b OutOfSyncNode) bool { return b.Node == n }); i >= 0 {
		return r.Behind[i]
	}
	return OutOfSyncNode{Node: n, Since: r.Since}
}

// DescribeLoss describes the data that is lost if the node is promoted.
func (b OutOfSyncNode) DescribeLoss() string {
	if b.At == 0 || b.Restored {
		return "all data that other nodes have and " + string(b.Node) + " does not"
	}
	cost := "all data written since " + time.UnixMilli(b.At).UTC().Format("2006-01-02 15:04:05 UTC")
	if b.Bytes > 0 {
		cost += " (its lag reached " + FormatBytes(b.Bytes) + ")"
	}
	if b.Rejoined {
		cost += ", and more if its data was replaced when it joined again"
	}
	return cost
}

// DataLoss describes what is lost if node n, which is outside the in-sync set, is promoted. It also returns the
// number with which an operator accepts that loss. A replica whose data is damaged may lack anything,
// regardless of when it left the set.
func (s *State) DataLoss(r ids.Resource, n ids.Node) (number uint64, cost string) {
	x := s.Replica(r)
	b := x.OutOfSyncRecord(n)
	c := s.LatestReplicaReport(r, n)
	if c != nil && c.Is != CopyLost && c.Async.CompleteAt > b.At {
		return b.Since, c.Async.DescribeLoss(n)
	}
	if c == nil || c.Is != CopyLost {
		return b.Since, b.DescribeLoss()
	}
	if s.Has(ruleDamageNumber) {
		b.Since = x.Since // The number that an operator read before the damage is no longer accepted.
	}
	return b.Since, OutOfSyncNode{Node: n}.DescribeLoss()
}

// FormatBytes formats a number of bytes with a binary unit, rounding down.
func FormatBytes(bytes int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB", "TiB"}
	for len(units) > 1 && bytes >= 10<<10 {
		bytes, units = bytes>>10, units[1:]
	}
	return fmt.Sprintf("%d %s", bytes, units[0])
}

// JoinNodes returns the node names separated by commas.
func JoinNodes(nodes []ids.Node) string {
	out := make([]string, len(nodes))
	for i, n := range nodes {
		out[i] = string(n)
	}
	return strings.Join(out, ", ")
}

// mutableReplica is like mutableNode, for the replica record of a resource.
func (c applyContext) mutableReplica(r ids.Resource) *Replica {
	if c.s.Replica(r) == nil {
		return nil
	}
	c.s.Replicas = slices.Clone(c.s.Replicas)
	return c.s.Replica(r)
}

// cloneWithout returns a copy of list without the elements that match. It returns nil if none remain, so that
// the state is identical after a snapshot is restored.
func cloneWithout[T any](list []T, match func(T) bool) []T {
	if list = slices.DeleteFunc(slices.Clone(list), match); len(list) == 0 {
		return nil
	}
	return list
}

// upsertByNode returns a copy of list, sorted by node, in which x replaces any element for the same node.
func upsertByNode[T any](list []T, x T, node func(T) ids.Node) []T {
	list = append(cloneWithout(list, func(o T) bool { return node(o) == node(x) }), x)
	slices.SortFunc(list, func(a, b T) int { return cmp.Compare(node(a), node(b)) })
	return list
}

// removeFromSync removes node n from the in-sync set, or updates its lag if it is already out of sync.
func (c applyContext) removeFromSync(r *Replica, n ids.Node, why string, bytes int64) {
	b := r.OutOfSyncRecord(n)
	if slices.Contains(r.Complete, n) {
		b = OutOfSyncNode{Node: n, Since: c.index, At: c.at}
	}
	b.Why, b.Bytes = cmp.Or(b.Why, clip(why)), max(b.Bytes, bytes)
	r.Complete, r.Version = cloneWithout(r.Complete, func(x ids.Node) bool { return x == n }), c.index
	r.Behind = upsertByNode(r.Behind, b, func(b OutOfSyncNode) ids.Node { return b.Node })
}

// addToSync adds node n to the in-sync set.
func (c applyContext) addToSync(r *Replica, n ids.Node) {
	r.Complete, r.Version = upsertByNode(r.Complete, n, func(n ids.Node) ids.Node { return n }), c.index
	r.Behind = cloneWithout(r.Behind, func(b OutOfSyncNode) bool { return b.Node == n })
	c.raisePeakStandbys(r)
}

// initInSyncSets creates the first in-sync set for each promotable resource of g from the replicas that agree
// on their data.
func (c applyContext) initInSyncSets(g *GroupConfig) {
	for _, r := range g.Resources {
		if r.Copies == Promoted && c.s.Replica(r.ID).Version == 0 {
			nodes, _ := c.s.PromotionCandidates(g, r.ID)
			for _, n := range nodes {
				c.addToSync(c.mutableReplica(r.ID), n)
			}
		}
	}
}

// reconcileReplicas rebuilds State.Replicas, so that it has exactly one record for each replicated resource
// that is configured or that an owner may still be running.
func (c applyContext) reconcileReplicas() {
	var list []Replica
	add := func(resources []ResourceConfig) {
		for i := range resources {
			if id := resources[i].ID; resources[i].Copies != "" {
				list = append(list, *cmp.Or(c.s.Replica(id), &Replica{Resource: id, Since: c.index}))
			}
		}
	}
	for i := range c.s.Config.Groups {
		add(c.s.Config.Groups[i].Resources)
	}
	for i := range c.s.Groups {
		add(c.s.Groups[i].Held)
		add(c.s.Groups[i].Dropped)
	}
	slices.SortFunc(list, func(a, b Replica) int { return cmp.Compare(a.Resource, b.Resource) })
	same := func(a, b Replica) bool { return a.Resource == b.Resource }
	if list = slices.CompactFunc(list, same); !slices.EqualFunc(list, c.s.Replicas, same) {
		c.s.Replicas = list
	}
}

// dropNodeReplicas removes a node that leaves the cluster from every in-sync set, because another machine may
// join under its name. It also drops the node's reports and attributes. While the configuration lists the node,
// the state remembers when it left the set, because it may return with the best data.
func (c applyContext) dropNodeReplicas(n ids.Node) {
	for _, old := range c.s.Replicas {
		r := c.mutableReplica(old.Resource)
		if slices.Contains(r.Complete, n) {
			c.removeFromSync(r, n, "", 0)
		} else if c.has(ruleRejoinedReplicas) && r.Version != 0 {
			r.Version = c.index // Invalidate any addition in flight, which was meant for the old machine.
		}
		gc := c.s.Config.Group(c.s.GroupOf(r.Resource))
		r.Behind = cloneWithout(r.Behind, func(b OutOfSyncNode) bool {
			return c.s.Node(b.Node) == nil && !(c.has(ruleRejoinedReplicas) && b.At != 0 && gc != nil && slices.Contains(gc.Nodes, b.Node))
		})
		if i := slices.IndexFunc(r.Behind, func(b OutOfSyncNode) bool { return b.Node == n }); i >= 0 {
			r.Behind[i].Rejoined, r.Behind[i].Why = true, cmp.Or(r.Behind[i].Why, "it was removed from the cluster")
		}
		r.Copies = cloneWithout(r.Copies, func(x Copy) bool { return x.Node == n })
	}
	c.s.Attributes = cloneWithout(c.s.Attributes, func(a Attribute) bool { return a.Node == n })
}

// BlocksWrites reports whether a primary with the given number of in-sync standbys must acknowledge nothing.
func BlocksWrites(standbys, required int) bool { return max(standbys, 0) < required }

// hasPromotable reports whether list contains the given resource with the mode Promoted.
func hasPromotable(list []ResourceConfig, id ids.Resource) bool {
	return slices.ContainsFunc(list, func(r ResourceConfig) bool { return r.ID == id && r.Copies == Promoted })
}

// addsPromotable reports whether now contains a promotable resource that old does not. Only a grant checks the
// in-sync set, so such a change is never applied to a running group.
func addsPromotable(old, now []ResourceConfig) bool {
	return slices.ContainsFunc(now, func(r ResourceConfig) bool { return r.Copies == Promoted && !hasPromotable(old, r.ID) })
}

// GroupOf returns the group to which resource r belongs in the configuration or, failing that, the group whose
// owner may still be running it. It returns "" if there is none.
func (s *State) GroupOf(r ids.Resource) ids.Group {
	matches := func(c ResourceConfig) bool { return c.ID == r }
	for i := range s.Config.Groups {
		if g := &s.Config.Groups[i]; slices.ContainsFunc(g.Resources, matches) {
			return g.Name
		}
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; slices.ContainsFunc(g.Held, matches) || slices.ContainsFunc(g.Dropped, matches) {
			return g.Name
		}
	}
	return ""
}
