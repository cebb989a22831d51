package plan

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file chooses the node that status recommends for accept-loss. That command overwrites all other replicas, so the
// choice must be the best one that is known, and status names every replica that might be better.

// The grades of a replica outside the in-sync set, from worst to best.
const (
	gradeLost    = iota // Its data is incomplete.
	gradeUnknown        // It cannot be examined.
	gradeIntact
	gradeAsync   // Before the first grant, it has the data of an asynchronous replica.
	gradeClaimed // Before the first grant, it claims the newest data.
	gradePrimary // It also runs as a primary.
)

// fallback describes a replica outside the in-sync set, whose data an operator could choose to continue with.
type fallback struct {
	resource ids.Resource
	behind   state.OutOfSyncNode
	// the node is present, and is neither lost nor marked for fencing
	available bool
	grade     int
	// position is zero unless the node has reported it since the last owner ended, and it can be compared with others.
	position state.Position
	// unmanagedWrites says that the newest write was made by a primary that picket did not promote, at an unknown time.
	unmanagedWrites bool
	// inSyncUntil is the log index at which the node left the in-sync set, or zero if it was never a member.
	inSyncUntil uint64
	// unreported says that the node is up, and has not checked its replica since the last owner ended.
	unreported bool
}

// compare returns a positive number if f is the better choice and a negative number if o is. It compares
// grades, then positions if both are known, and then how long each replica stayed in sync.
func (f fallback) compare(o fallback) int {
	if f.grade == o.grade && f.position.Known() && o.position.Known() {
		return cmp.Or(f.position.Compare(o.position), cmp.Compare(f.inSyncUntil, o.inSyncUntil))
	}
	return cmp.Or(cmp.Compare(f.grade, o.grade), cmp.Compare(f.inSyncUntil, o.inSyncUntil))
}

// outdatedReplicaFallbacks lists the group's nodes that may lack acknowledged writes, regardless of any other reason that
// excludes them.
func (p *placement) outdatedReplicaFallbacks(s *state.State, views nodeViews) (out []fallback) {
	for _, v := range p.verdicts {
		r, b := s.OutOfSyncResource(p.conf, v.Node)
		x := views.get(v.Node)
		if b == nil || x == nil || x.node.Role != state.Member {
			continue
		}
		f := fallback{resource: r, behind: *b, available: x.present && !x.lost && !x.isMarkedForFencing(), grade: gradeUnknown}
		replica, c := s.Replica(r), s.LatestReplicaReport(r, v.Node)
		if b.At != 0 {
			f.inSyncUntil = b.Since
		} else if replica.Version != 0 && len(replica.Complete) == 0 && x.node.Admitted > replica.Since {
			f.inSyncUntil = x.node.Admitted // A migrated log may have no record of when the node left the set.
		}
		f.unreported = f.available && replica.Version != 0 && (c == nil || c.After != p.group.LastEpoch)
		switch {
		case c != nil && c.Is == state.CopyLost:
			f.grade = gradeLost
		case c != nil && c.Origin != "" && c.Primary:
			f.grade = gradePrimary
		case c != nil && c.Origin != "":
			f.grade, f.position = gradeClaimed, c.Position
		case c != nil && c.Cause == state.CauseAsync:
			f.grade, f.position = gradeAsync, c.Position
		case c != nil && f.available && !f.unreported && c.Is != state.CopyFailed && c.Is != state.CopyStopped:
			f.grade, f.unmanagedWrites = gradeIntact, c.Position.Known() && c.Position.Epoch == 0
			if !f.unmanagedWrites {
				f.position = c.Position
			}
		}
		out = append(out, f)
	}
	return out
}

// bestFallback returns the best replica on an available node, and the nodes whose replicas might be better. It
// returns nil unless some node is excluded only because it may lack writes.
func (p *placement) bestFallback(list []fallback) (best *fallback, maybeBetter []ids.Node) {
	if !slices.ContainsFunc(p.verdicts, func(v Verdict) bool { return v.Reason.Code == reason.CopyBehind }) {
		return nil, nil
	}
	for i := range list {
		if f := &list[i]; f.available && (best == nil || f.compare(*best) > 0) {
			best = f
		}
	}
	for i := range list {
		f := &list[i]
		if best == nil || f == best || p.group.LastEpoch == 0 && f.inSyncUntil == 0 {
			continue
		}
		if f.grade == gradeUnknown || f.grade == gradeIntact && (f.position.Known() != best.position.Known() || f.unmanagedWrites) {
			maybeBetter = append(maybeBetter, f.behind.Node)
		}
	}
	return best, maybeBetter
}

// leastLossNode returns the node of best, unless the last node of the in-sync set has been restored too and has newer data.
func (p *placement) leastLossNode(s *state.State, views nodeViews, best *fallback) ids.Node {
	for _, n := range p.conf.Nodes {
		x := views.get(n)
		if x == nil || !x.present || x.lost || x.isMarkedForFencing() || s.ResourceBehindStop(p.conf, n) != best.resource {
			continue
		}
		other := s.LatestReplicaReport(best.resource, best.behind.Node)
		if other != nil && other.Position.Known() && s.LatestReplicaReport(best.resource, n).Position.Compare(other.Position) > 0 {
			return n
		}
	}
	return best.behind.Node
}

// uncertaintyNote returns a message suffix that names the replicas that might be better than the recommended
// one, or "" if there are none.
func uncertaintyNote(best *fallback, maybeBetter []ids.Node) string {
	if len(maybeBetter) == 0 {
		return ""
	}
	return "; picket cannot tell whether the data on " + state.JoinNodes(maybeBetter) + " is newer than that on " + string(best.behind.Node)
}

// asyncNote returns a message suffix that says what each asynchronous replica of r lacks, because accept-loss overwrites those too.
func (p *placement) asyncNote(s *state.State, r ids.Resource) (note string) {
	for _, a := range p.conf.Async {
		if c := s.LatestReplicaReport(r, a.Node); c != nil && c.Async.CompleteAt != 0 {
			note += "; promoting the asynchronous replica on " + string(a.Node) + " would lose " + c.Async.DescribeLoss(a.Node)
		}
	}
	return note
}
