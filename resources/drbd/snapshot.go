package drbd

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// hostAttribute has the host name of a node that is called otherwise in the cluster.
const hostAttribute = "drbd-host"

// snapshot is all that a decision rests on. The view is older than the status.
type snapshot struct {
	status
	view resources.View
	conf config
	name string
	// origin names the data. It is asked for only before the first grant, and of an inconsistent disk.
	origin string
	// justRaised says that the resource has just been brought up, and has had no time to connect.
	justRaised bool
}

func (s snapshot) hostName(n ids.Node) string {
	for _, a := range s.view.Attributes {
		if a.Node == n && a.Name == hostAttribute {
			return a.Value
		}
	}
	return string(n)
}

// linkTo is the connection to a node; the zero link for none.
func (s snapshot) linkTo(n ids.Node) link {
	for _, l := range s.links {
		if s.conf.isLinkTo(l, s.hostName(s.view.Self), s.hostName(n)) {
			return l
		}
	}
	return link{}
}

// otherNodes are the other nodes of the group.
func (s snapshot) otherNodes() []resources.Peer {
	return slices.DeleteFunc(slices.Clone(s.view.Nodes), func(p resources.Peer) bool { return p.Name == s.view.Self })
}

// isLossJustAccepted reports whether an operator has just chosen this node's data: no owner has spoken of the set since.
func (s snapshot) isLossJustAccepted() bool {
	v := s.view
	return v.Accepted != 0 && v.Accepted == v.Version && v.Node(v.Self).Complete
}

// needsForcedPromotion reports whether DRBD's own verdict on the disk is to be overruled. The log alone is no reason for that: a disk
// is marked before the log hears of it. And a disk in the middle of a resync has no data of any moment.
func (s snapshot) needsForcedPromotion() bool {
	fresh := s.disk == diskInconsistent && s.origin == justCreatedUUID
	return s.isLossJustAccepted() && !s.hasUpToDatePeer() && (s.disk == diskOutdated || fresh)
}

// mayDiscardData reports whether what only this node has is to be given up, if DRBD finds a split brain. It takes an entry of
// the log against this node, and a primary that has everything on a disk of its own.
func (s snapshot) mayDiscardData() bool {
	v := s.view
	me, owner := v.Node(v.Self), v.Node(v.Owner)
	return !s.primary && !me.Complete && (me.Behind.At != 0 && !me.Behind.Rejoined || v.Accepted != 0) &&
		owner.Up && owner.Complete && owner.Copy.Primary && owner.Copy.Is == state.CopyReady
}

// outOfSyncReason says for people why a peer does not get the writes.
func (l link) outOfSyncReason() string {
	switch {
	case l.connection == "":
		return "DRBD is not connected to that node"
	case !l.isConnected():
		return "DRBD on that node is not connected"
	}
	return "the DRBD disk state is " + l.disk
}

// replicaStatus says how this node's copy is.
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
	awaitsPeer := false // a node that may have more recent data has yet to connect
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
	// Without a word on its data a node is waited for before the first grant; one whose data is not whole is not.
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
