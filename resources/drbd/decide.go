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

// sight is all that a decision rests on. The view is older than the status.
type sight struct {
	status
	view resources.View
	conf config
	name string
	// origin names the data. It is asked for only before the first grant, and of an inconsistent disk.
	origin string
	// early says that the resource has just been brought up, and has had no time to connect.
	early bool
}

func (s sight) host(n ids.Node) string {
	for _, a := range s.view.Attributes {
		if a.Node == n && a.Name == hostAttribute {
			return a.Value
		}
	}
	return string(n)
}

// linkTo is the connection to a node; the zero link for none.
func (s sight) linkTo(n ids.Node) link {
	for _, l := range s.links {
		if s.conf.leadsTo(l, s.host(s.view.Self), s.host(n)) {
			return l
		}
	}
	return link{}
}

// others are the other nodes of the group.
func (s sight) others() []resources.Peer {
	return slices.DeleteFunc(slices.Clone(s.view.Nodes), func(p resources.Peer) bool { return p.Name == s.view.Self })
}

// accepted reports whether an operator has just chosen this node's data: no owner has spoken of the set since.
func (s sight) accepted() bool {
	v := s.view
	return v.Accepted != 0 && v.Accepted == v.Version && v.Node(v.Self).Complete
}

// forced reports whether DRBD's own verdict on the disk is to be overruled. The log alone is no reason for that: a disk
// is marked before the log hears of it. And a disk in the middle of a resync has no data of any moment.
func (s sight) forced() bool {
	fresh := s.disk == inconsistent && s.origin == justCreated
	return s.accepted() && !s.served() && (s.disk == outdated || fresh)
}

// discards reports whether what only this node has is to be given up, if DRBD finds a split brain. It takes an entry of
// the log against this node, and a primary that has everything on a disk of its own.
func (s sight) discards() bool {
	v := s.view
	me, owner := v.Node(v.Self), v.Node(v.Owner)
	return !s.primary && !me.Complete && (me.Behind.At != 0 && !me.Behind.Rejoined || v.Accepted != 0) &&
		owner.Up && owner.Complete && owner.Copy.Primary && owner.Copy.Is == state.CopyReady
}

// why says for people why a peer does not get the writes.
func (l link) why() string {
	switch {
	case l.connection == "":
		return "DRBD is not connected to that node"
	case !l.connected():
		return "DRBD on that node is not connected"
	}
	return "the DRBD disk state is " + l.disk
}

// copy says how this node's copy is.
func (s sight) copy() resources.ReplicaStatus {
	v := s.view
	c := resources.ReplicaStatus{Is: state.CopyReady, Primary: s.primary}
	me := v.Node(v.Self)
	var toGo int64
	target := false
	for _, l := range s.links {
		if l.target {
			target, toGo = true, max(toGo, l.behind)
		}
	}
	expected := false // a node that may have more recent data has yet to connect
	for _, p := range s.others() {
		l := s.linkTo(p.Name)
		expected = expected || !l.connected() && (p.Complete || !v.Founded)
		if s.primary && l.connection != "" {
			if c.Lag == nil {
				c.Lag = map[ids.Node]int64{}
			}
			c.Lag[p.Name] = l.behind
		}
	}
	if s.whole() {
		c.Origin = s.origin
	}
	// Without a word on its data a node is waited for before the first grant; one whose data is not whole is not.
	bad := state.CopyBusy
	if me.Complete {
		bad = state.CopyLost
	}
	switch {
	case !s.up && v.Founded:
		c.Is, c.Why = state.CopyStopped, "the DRBD resource is down"
	case !s.up:
		c.Is, c.Why = state.CopyFailed, "the DRBD resource is down, and picket may not bring it up"
	case cmp.Or(s.disk, diskless) == diskless:
		c.Is, c.Why = state.CopyLost, fmt.Sprintf("DRBD has lost its backing disk: repair the disk, then run 'drbdadm attach %s'", s.name)
		if !v.Founded && !s.served() {
			c.Is = state.CopyFailed
		}
	case s.disk == negotiating:
		c.Is, c.Why = state.CopyFailed, "DRBD is attaching the disk"
	case target:
		c.Is, c.Why, c.Progress = bad, "DRBD is resynchronizing the replica", state.FormatBytes(toGo)+" remaining"
	case s.forced():
	case s.origin == justCreated && !s.whole():
		c.Is, c.Why = bad, "the replica has never been synchronized"
	case !s.whole():
		c.Is, c.Why = bad, "the DRBD disk state is "+s.disk+", and the replica is waiting for a node with up-to-date data"
	case s.primary && s.frozen:
		c.Is, c.Why = state.CopyBusy, "writes are suspended until the loss of a peer is recorded in the Raft log"
	case s.noQuorum:
		c.Is, c.Why = state.CopyBusy, "DRBD has lost its own quorum and allows no writes: bring a peer back online, "+
			"or set quorum off in /etc/drbd.d"
	case s.disk == consistent && s.early && expected:
		c.Is, c.Why = state.CopyBusy, "DRBD is connecting to its peers"
	default:
		c.Why = s.conf.quorumWarning(s.name)
	}
	return c
}
