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
	maxForeignHosts           = 16              // machines that are remembered at once
	foreignHostShowFor        = time.Minute     // how long status shows one after its newest packet
	foreignHostForgetAfter    = time.Hour       // how long one has to be silent to be reported again
	foreignHostUpdateInterval = 5 * time.Second // the least time between two updates of one
)

// foreignHost is a machine of another cluster that talks to this node.
type foreignHost struct {
	lastSeen time.Time
	via      string
}

// ForeignHostTracker are the machines of other clusters that talk to this node.
type ForeignHostTracker struct {
	self      ids.Node
	emitEvent func(reason.Reason)
	mu        sync.Mutex
	hosts     map[netip.Addr]foreignHost
}

// NewForeignHostTracker makes an empty list. tell reports something about this node in the log and in the events.
func NewForeignHostTracker(self ids.Node, emitEvent func(reason.Reason)) *ForeignHostTracker {
	return &ForeignHostTracker{self: self, emitEvent: emitEvent, hosts: map[netip.Addr]foreignHost{}}
}

// RecordTraffic records that a machine of another cluster talks to this node, and reports it once. It shows that two
// clusters use one address, or that a machine was moved between them. Otherwise that is only a count of dropped
// packets.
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

// Conditions lists the strangers that were heard recently, and whose address has not come up as one of the nodes since.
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
