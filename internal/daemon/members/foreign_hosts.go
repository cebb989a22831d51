package members

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	maxForeignHosts           = 16              // maximum number of tracked hosts
	foreignHostShowFor        = time.Minute     // how long status shows a host after its last packet
	foreignHostForgetAfter    = time.Hour       // silence after which a host is reported again
	foreignHostUpdateInterval = 5 * time.Second // minimum time between updates of a host
)

// foreignHost is a machine of another cluster that has sent traffic to this node.
type foreignHost struct {
	lastSeen time.Time
	via      string
}

// ForeignHostTracker tracks the machines of other clusters that send traffic to this node. Such traffic
// indicates that two clusters use the same address, or that a machine was moved from one cluster to another.
// Without the tracker it would appear only as a count of dropped packets.
type ForeignHostTracker struct {
	self      ids.Node
	emitEvent func(reason.Reason)
	mu        sync.Mutex
	hosts     map[netip.Addr]foreignHost
}

// NewForeignHostTracker returns an empty tracker. emitEvent must write an event about this node to the daemon's
// log and to the event history.
func NewForeignHostTracker(self ids.Node, emitEvent func(reason.Reason)) *ForeignHostTracker {
	return &ForeignHostTracker{self: self, emitEvent: emitEvent, hosts: map[netip.Addr]foreignHost{}}
}

// RecordTraffic records that a machine of another cluster has contacted this node from addr, and emits an event
// the first time. via names the interface or protocol over which the traffic arrived.
func (t *ForeignHostTracker) RecordTraffic(addr netip.Addr, via string) {
	now := time.Now()
	t.mu.Lock()
	old, known := t.hosts[addr]
	if known && now.Sub(old.lastSeen) < foreignHostUpdateInterval {
		t.mu.Unlock()
		return
	}
	for a, s := range t.hosts {
		if now.Sub(s.lastSeen) > foreignHostForgetAfter {
			delete(t.hosts, a)
		}
	}
	isNew := (!known || now.Sub(old.lastSeen) > foreignHostForgetAfter) && len(t.hosts) < maxForeignHosts
	if known || isNew {
		t.hosts[addr] = foreignHost{now, via}
	}
	t.mu.Unlock()
	if isNew {
		t.emitEvent(t.newReason(addr, via))
	}
}

func (t *ForeignHostTracker) newReason(addr netip.Addr, via string) reason.Reason {
	return reason.New(reason.ForeignCluster, "node", string(t.self), "address", addr.String(), "how", via)
}

// Conditions returns a condition for each recently seen foreign host, unless one of nodes has come up with that
// host's address since.
func (t *ForeignHostTracker) Conditions(nodes []state.Node) []plan.Condition {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []plan.Condition
	for a, s := range t.hosts {
		joined := slices.ContainsFunc(nodes, func(n state.Node) bool {
			return n.UpAt > s.lastSeen.UnixMilli() && slices.ContainsFunc(n.Links, func(l state.LinkAddr) bool { return l.Addr == a.String() })
		})
		if time.Since(s.lastSeen) < foreignHostShowFor && !joined {
			out = append(out, plan.Condition{Subject: a.String(), Reason: t.newReason(a, s.via)})
		}
	}
	slices.SortFunc(out, func(a, b plan.Condition) int { return cmp.Compare(a.Subject, b.Subject) })
	return out
}
