package drbd

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// hostAttribute is the node attribute that holds a node's host name, if that differs from its name in the
// cluster.
const hostAttribute = "drbd-host"

// snapshot holds all inputs for a decision. The view must be taken before the status.
type snapshot struct {
	status
	view resources.View
	conf config
	name string
	// origin identifies the data by its current UUIDs. It is read only before the first grant, and for an
	// inconsistent disk.
	origin string
	// justRaised is set if the resource was brought up so recently that it may not have connected yet.
	justRaised bool
}

// hostName returns the name by which DRBD knows a node.
func (s snapshot) hostName(n ids.Node) string {
	for _, a := range s.view.Attributes {
		if a.Node == n && a.Name == hostAttribute {
			return a.Value
		}
	}
	return string(n)
}

// linkTo returns the connection to a node, or the zero link if there is none.
func (s snapshot) linkTo(n ids.Node) link {
	for _, l := range s.links {
		if s.conf.isLinkTo(l, s.hostName(s.view.Self), s.hostName(n)) {
			return l
		}
	}
	return link{}
}

// otherNodes returns the nodes of the group other than this one.
func (s snapshot) otherNodes() []resources.Peer {
	return slices.DeleteFunc(slices.Clone(s.view.Nodes), func(p resources.Peer) bool { return p.Name == s.view.Self })
}

// isLossJustAccepted reports whether an operator has chosen this node's data by accepting data loss, and no
// owner has written an entry about the in-sync set since.
func (s snapshot) isLossJustAccepted() bool {
	v := s.view
	return v.Accepted != 0 && v.Accepted == v.Version && v.Node(v.Self).Complete
}

// needsForcedPromotion reports whether a promotion should override DRBD's own judgment of the disk. Membership
// in the in-sync set is not enough, because DRBD marks a disk before the Raft log learns of it. A disk in the
// middle of a resync is never forced, because its data does not correspond to any point in time.
func (s snapshot) needsForcedPromotion() bool {
	fresh := s.disk == diskInconsistent && s.origin == justCreatedUUID
	return s.isLossJustAccepted() && !s.hasUpToDatePeer() && (s.disk == diskOutdated || fresh)
}

// mayDiscardData reports whether writes that only this node has may be discarded if DRBD detects a split brain.
// That requires a log entry that has removed this node from the in-sync set, and a primary that has all data on
// its own disk.
func (s snapshot) mayDiscardData() bool {
	v := s.view
	me, owner := v.Node(v.Self), v.Node(v.Owner)
	return !s.primary && !me.Complete && (me.Behind.At != 0 && !me.Behind.Rejoined || v.Accepted != 0) &&
		owner.Up && owner.Complete && owner.Copy.Primary && owner.Copy.Is == state.CopyReady
}

// outOfSyncReason explains to an operator why the peer is not receiving writes.
func (l link) outOfSyncReason() string {
	switch {
	case l.connection == "":
		return "DRBD is not connected to that node"
	case !l.isConnected():
		return "DRBD on that node is not connected"
	}
	return "the DRBD disk state is " + l.disk
}

// replicaStatus returns the status of the local replica.
func (s snapshot) replicaStatus() resources.ReplicaStatus {
	v := s.view
	c := resources.ReplicaStatus{Is: state.CopyReady, Primary: s.primary}
	me := v.Node(v.Self)
	var remaining int64
	target := false
	for _, l := range s.links {
		if l.syncTarget {
			target, remaining = true, max(remaining, l.outOfSyncBytes)
		}
	}
	awaitsPeer := false // a node that may have newer data has not connected yet
	for _, p := range s.otherNodes() {
		l := s.linkTo(p.Name)
		awaitsPeer = awaitsPeer || !l.isConnected() && (p.Complete || !v.Founded)
		if s.primary && l.connection != "" {
			if c.Lag == nil {
				c.Lag = map[ids.Node]int64{}
			}
			c.Lag[p.Name] = l.outOfSyncBytes
		}
	}
	if s.hasGoodData() {
		c.Origin = s.origin
	}
	// Before the first grant, the cluster waits for a node whose data is unknown (CopyFailed), but not for one
	// whose data is known to be unusable.
	unusable := state.CopyBusy
	if me.Complete {
		unusable = state.CopyLost
	}
	switch {
	case !s.up && v.Founded:
		c.Is, c.Why = state.CopyStopped, "the DRBD resource is down"
	case !s.up:
		c.Is, c.Why = state.CopyFailed, "the DRBD resource is down, and picket may not bring it up"
	case cmp.Or(s.disk, diskDiskless) == diskDiskless:
		c.Is, c.Why = state.CopyLost, fmt.Sprintf("DRBD has lost its backing disk: repair the disk, then run 'drbdadm attach %s'", s.name)
		if !v.Founded && !s.hasUpToDatePeer() {
			c.Is = state.CopyFailed
		}
	case s.disk == diskNegotiating:
		c.Is, c.Why = state.CopyFailed, "DRBD is attaching the disk"
	case target:
		c.Is, c.Why, c.Progress = unusable, "DRBD is resynchronizing the replica", state.FormatBytes(remaining)+" remaining"
	case s.needsForcedPromotion():
	case s.origin == justCreatedUUID && !s.hasGoodData():
		c.Is, c.Why = unusable, "the replica has never been synchronized"
	case !s.hasGoodData():
		c.Is, c.Why = unusable, "the DRBD disk state is "+s.disk+", and the replica is waiting for a node with up-to-date data"
	case s.primary && s.suspendedForFencing:
		c.Is, c.Why = state.CopyBusy, "writes are suspended until the loss of a peer is recorded in the Raft log"
	case s.noQuorum:
		c.Is, c.Why = state.CopyBusy, "DRBD has lost its own quorum and allows no writes: bring a peer back online, "+
			"or set quorum off in /etc/drbd.d"
	case s.disk == diskConsistent && s.justRaised && awaitsPeer:
		c.Is, c.Why = state.CopyBusy, "DRBD is connecting to its peers"
	default:
		c.Why = s.conf.quorumWarning(s.name)
	}
	return c
}
