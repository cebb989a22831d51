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

// ReplicationMode says of a resource that each node of its group has a copy, and what the owner's has that the others have not.
type ReplicationMode string

// The values of ResourceConfig.Copies.
const (
	// Promoted: the owner's copy is the primary, and the others replicate it.
	Promoted ReplicationMode = "promoted"
	// Cloned: all copies are alike, and the owner needs its own.
	Cloned ReplicationMode = "cloned"
	// Followed: somebody else runs the copies and elects one, and the group is only where that one is.
	Followed ReplicationMode = "followed"
)

// Replica is what the log knows of the copies of one resource. It belongs to the resource and not to its group, so that
// it outlasts a group's new name.
type Replica struct {
	Resource ids.Resource `json:"resource"`
	// Since is the log index of the configuration that brought the resource.
	Since uint64 `json:"since"`
	// Complete are the nodes that have every acknowledged write, sorted (rule 24). Version is the log index of the newest entry
	// that spoke of it; 0 before the first grant, and for ever where nothing is promoted.
	Complete []ids.Node `json:"complete,omitempty"`
	Version  uint64     `json:"version,omitempty"`
	// Accepted is the log index at which an operator last gave writes up.
	Accepted uint64 `json:"accepted,omitempty"`
	// Behind are the nodes that have left that set, sorted.
	Behind []OutOfSyncNode `json:"behind,omitempty"`
	// Copies are what the nodes say of their own, sorted by node.
	Copies []Copy `json:"copies,omitempty"`
}

// OutOfSyncNode is a node that may lack acknowledged writes.
type OutOfSyncNode struct {
	Node ids.Node `json:"node"`
	// Since is the log index at which it left the set: the number by which an operator accepts the loss. At is the
	// proposer's wall clock then (ms since 1970), for display only.
	Since uint64 `json:"since"`
	At    int64  `json:"at"`
	Why   string `json:"why"`
	// Bytes is the largest lag that an owner has reported for it since, or 0.
	Bytes int64 `json:"bytes,omitempty"`
	// Rejoined says that the node was removed from the cluster since, so its data may have been replaced (format 9).
	Rejoined bool `json:"rejoined,omitempty"`
}

// CopyState is how a copy is on its node.
type CopyState string

// The states of a copy. The group goes to no node whose copy is not ready.
const (
	CopyReady   CopyState = "ready"
	CopyBusy    CopyState = "busy"    // no fault: it starts or catches up, or another one leads
	CopyFailed  CopyState = "failed"  // its data may be whole
	CopyLost    CopyState = "lost"    // its data is not whole: the node leaves the set, unless it is the last one
	CopyStopped CopyState = "stopped" // as was ordered
)

// Copy is the newest word of a node on its copy. It holds for that boot.
type Copy struct {
	Node ids.Node  `json:"node"`
	Boot ids.Boot  `json:"boot"`
	Is   CopyState `json:"is"`
	Why  string    `json:"why,omitempty"`
	// Primary says that it is promoted.
	Primary bool `json:"primary,omitempty"`
	// Origin names its data before the first grant, if that may be the newest: equal copies have equal names.
	Origin string `json:"origin,omitempty"`
	// After is the newest epoch whose end it had seen when it was looked at, Score how it compared then: higher is newer,
	// or better.
	After ids.Epoch `json:"after,omitempty"`
	Score int64     `json:"score,omitempty"`
	// Position is where its data ended at that time, if the resource type can tell (format 9).
	Position Position `json:"position,omitzero"`
}

// Position is the end of a replica's data. Unlike a score, it can be compared between replicas outside the in-sync set.
type Position struct {
	// Epoch is that of the primary that made the newest write, and Offset grows with every write.
	Epoch  ids.Epoch `json:"epoch"`
	Offset int64     `json:"offset"`
}

// Known reports whether p is not the zero Position.
func (p Position) Known() bool { return p != Position{} }

// Compare returns a positive number if a replica at p has every acknowledged write that one at o has, and may have more.
func (p Position) Compare(o Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, o.Epoch), cmp.Compare(p.Offset, o.Offset))
}

// Replica returns what is known of the copies of a resource, or nil.
func (s *State) Replica(r ids.Resource) *Replica {
	i := searchByName(len(s.Replicas), string(r), func(i int) string { return string(s.Replicas[i].Resource) })
	if i < 0 {
		return nil
	}
	return &s.Replicas[i]
}

// Copy returns what the newest boot of a node has said of its copy, or nil.
func (s *State) Copy(r ids.Resource, n ids.Node) *Copy {
	x, node := s.Replica(r), s.Node(n)
	if x == nil || node == nil {
		return nil
	}
	if i := slices.IndexFunc(x.Copies, func(c Copy) bool { return c.Node == n && c.Boot == node.Up.Boot }); i >= 0 {
		return &x.Copies[i]
	}
	return nil
}

// RequiredReplicas yields the resources of which a group needs the copy on its owner: its own, and the clones that it runs beside.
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

// PromotionCandidates are the nodes that may be promoted. Before the first grant the copies have to agree: every node has spoken,
// and all that claim the newest data claim the same. Where some are promoted, only those count. unheard are the nodes that
// have yet to speak.
func (s *State) PromotionCandidates(g *GroupConfig, r ids.Resource) (nodes, unreported []ids.Node) {
	if x := s.Replica(r); x != nil && x.Version != 0 {
		return x.Complete, nil
	}
	var claims []*Copy
	for _, n := range g.Nodes {
		switch c := s.Copy(r, n); {
		case c == nil && s.Node(n) != nil, c != nil && c.Is == CopyFailed && c.Origin == "":
			unreported = append(unreported, n)
		case c != nil && c.Origin != "":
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
		nodes = append(nodes, c.Node)
	}
	slices.Sort(nodes)
	return nodes, nil
}

// MissingWrites says what a node may lack of the data of a group, or nil if it has all of it. Of several resources it is the
// one that the node has lacked longest.
func (s *State) MissingWrites(g *GroupConfig, n ids.Node) (ids.Resource, *OutOfSyncNode) {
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

// OutOfSyncRecord is what is known of a node that is not in the set. Of one that never was, At is zero.
func (r *Replica) OutOfSyncRecord(n ids.Node) OutOfSyncNode {
	if r == nil {
		return OutOfSyncNode{Node: n}
	}
	if i := slices.IndexFunc(r.Behind, func(b OutOfSyncNode) bool { return b.Node == n }); i >= 0 {
		return r.Behind[i]
	}
	return OutOfSyncNode{Node: n, Since: r.Since}
}

// DescribeLoss says what is lost if the node is promoted.
func (b OutOfSyncNode) DescribeLoss() string {
	if b.At == 0 {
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

// DataLoss returns what is lost if a node outside the in-sync set is promoted, and the number by which an operator accepts
// that. A replica whose data is damaged may lack anything, whenever it left the set.
func (s *State) DataLoss(r ids.Resource, n ids.Node) (number uint64, cost string) {
	x := s.Replica(r)
	b := x.OutOfSyncRecord(n)
	if c := s.Copy(r, n); c == nil || c.Is != CopyLost {
		return b.Since, b.DescribeLoss()
	}
	if s.FormatEnabled(9) {
		b.Since = x.Since // The number that an operator read before the damage is no longer accepted.
	}
	return b.Since, OutOfSyncNode{Node: n}.DescribeLoss()
}

// FormatBytes is a number of bytes for people, rounded down.
func FormatBytes(bytes int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB", "TiB"}
	for len(units) > 1 && bytes >= 10<<10 {
		bytes, units = bytes>>10, units[1:]
	}
	return fmt.Sprintf("%d %s", bytes, units[0])
}

// JoinNodes lists nodes in a sentence.
func JoinNodes(nodes []ids.Node) string {
	out := make([]string, len(nodes))
	for i, n := range nodes {
		out[i] = string(n)
	}
	return strings.Join(out, ", ")
}

// mutableReplica returns one of a cloned list, ready to be changed.
func (c applyContext) mutableReplica(r ids.Resource) *Replica {
	if c.s.Replica(r) == nil {
		return nil
	}
	c.s.Replicas = slices.Clone(c.s.Replicas)
	return c.s.Replica(r)
}

// cloneWithout is a list less what matches, and nil where nothing is left: a state is the same after a snapshot.
func cloneWithout[T any](list []T, match func(T) bool) []T {
	if list = slices.DeleteFunc(slices.Clone(list), match); len(list) == 0 {
		return nil
	}
	return list
}

// upsertByNode adds to a list that is sorted by node, in the place of what it has of that node.
func upsertByNode[T any](list []T, x T, node func(T) ids.Node) []T {
	list = append(cloneWithout(list, func(o T) bool { return node(o) == node(x) }), x)
	slices.SortFunc(list, func(a, b T) int { return cmp.Compare(node(a), node(b)) })
	return list
}

// removeFromSync takes a node out of the set, or says anew how much it lacks.
func (c applyContext) removeFromSync(r *Replica, n ids.Node, why string, bytes int64) {
	b := r.OutOfSyncRecord(n)
	if slices.Contains(r.Complete, n) {
		b = OutOfSyncNode{Node: n, Since: c.index, At: c.at}
	}
	b.Why, b.Bytes = cmp.Or(b.Why, clip(why)), max(b.Bytes, bytes)
	r.Complete, r.Version = cloneWithout(r.Complete, func(x ids.Node) bool { return x == n }), c.index
	r.Behind = upsertByNode(r.Behind, b, func(b OutOfSyncNode) ids.Node { return b.Node })
}

// addToSync puts a node into the set.
func (c applyContext) addToSync(r *Replica, n ids.Node) {
	r.Complete, r.Version = upsertByNode(r.Complete, n, func(n ids.Node) ids.Node { return n }), c.index
	r.Behind = cloneWithout(r.Behind, func(b OutOfSyncNode) bool { return b.Node == n })
}

// initInSyncSets makes the first sets of a group of what its copies have agreed on.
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

// reconcileReplicas keeps one Replica for each resource with copies that the configuration names or an owner may run.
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
	c.s.Replicas = slices.CompactFunc(list, func(a, b Replica) bool { return a.Resource == b.Resource })
}

// dropNodeReplicas takes a node that leaves the cluster out of every in-sync set, because another machine may join under its
// name. While the configuration lists the node, the log remembers when it left the set: it may come back with the best data.
func (c applyContext) dropNodeReplicas(n ids.Node) {
	for _, old := range c.s.Replicas {
		r := c.mutableReplica(old.Resource)
		if slices.Contains(r.Complete, n) {
			c.removeFromSync(r, n, "", 0)
		} else if c.formatEnabled(9) && r.Version != 0 {
			r.Version = c.index // An Include that is on its way was meant for the old machine.
		}
		gc := c.s.Config.Group(c.s.GroupOf(r.Resource))
		r.Behind = cloneWithout(r.Behind, func(b OutOfSyncNode) bool {
			return c.s.Node(b.Node) == nil && !(c.formatEnabled(9) && b.At != 0 && gc != nil && slices.Contains(gc.Nodes, b.Node))
		})
		if i := slices.IndexFunc(r.Behind, func(b OutOfSyncNode) bool { return b.Node == n }); i >= 0 {
			r.Behind[i].Rejoined, r.Behind[i].Why = true, cmp.Or(r.Behind[i].Why, "it was removed from the cluster")
		}
		r.Copies = cloneWithout(r.Copies, func(x Copy) bool { return x.Node == n })
	}
	c.s.Attributes = cloneWithout(c.s.Attributes, func(a Attribute) bool { return a.Node == n })
}

// hasPromotable reports whether a list has that resource as one that is promoted.
func hasPromotable(list []ResourceConfig, id ids.Resource) bool {
	return slices.ContainsFunc(list, func(r ResourceConfig) bool { return r.ID == id && r.Copies == Promoted })
}

// addsPromotable reports whether a new list of a group has something to promote that the old one has not. Only a grant
// asks who may be promoted, so an owner never takes that over while it runs.
func addsPromotable(old, now []ResourceConfig) bool {
	return slices.ContainsFunc(now, func(r ResourceConfig) bool { return r.Copies == Promoted && !hasPromotable(old, r.ID) })
}

// GroupOf names the group that has a resource: by the configuration, or else by what its owner may still run.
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
