package machine

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
)

// rightfulNode is the node that an address belongs to by the log: the owner of its group, or the node with that
// link; "" for none.
func rightfulNode(s *state.State, addr netip.Addr) ids.Node {
	for _, gc := range s.Config.Groups {
		for _, r := range gc.Resources {
			if r.IP == nil || r.IP.Prefix.Addr() != addr {
				continue
			}
			if g := s.Group(gc.Name); g != nil {
				return g.Owner.Node
			}
		}
	}
	for _, x := range s.Nodes {
		if slices.ContainsFunc(x.Links, func(l state.LinkAddr) bool { return l.Addr == addr.String() }) {
			return x.Name
		}
	}
	return ""
}

// belongsElsewhere reports whether an address belongs to another node. That node then reports the conflict.
func (w *Links) belongsElsewhere(addr netip.Addr) bool {
	s := w.o.State()
	x := rightfulNode(&s, addr)
	return x != "" && x != w.o.Self
}

// conflictReason names the machine that uses an address of this one, and the command that removes it there.
func (w *Links) conflictReason(c clash) reason.Reason {
	s := w.o.State()
	args := []string{"node", string(w.o.Self), "interface", c.nic, "address", c.addr.String()}
	if node, nic := nodeWithAddr(&s, w.neighbours(c.mac)); node != "" {
		// Without a prefix length the command finds the address whatever length it has (ip-address(8)).
		args = append(args, "mac", fmt.Sprintf("%s (%s of %s)", c.mac, nic, node),
			"do", fmt.Sprintf("on %s: ip address del %s dev %s", node, c.addr, nic))
	} else if args = append(args, "mac", c.mac); rightfulNode(&s, c.addr) == "" {
		args = append(args, "do", fmt.Sprintf("find the machine with MAC address %s, decide which of the two machines should have %s, and remove the address from the other", c.mac, c.addr))
	}
	return reason.New(reason.LinkConflict, args...)
}

// nodeWithAddr finds the node, and its NIC, that has one of these addresses.
func nodeWithAddr(s *state.State, addrs []string) (node ids.Node, nic string) {
	for _, x := range s.Nodes {
		for _, l := range x.Links {
			if slices.Contains(addrs, l.Addr) {
				return x.Name, l.Interface
			}
		}
	}
	return "", ""
}

// clash is another machine that uses an address of this one.
type clash struct {
	nic  string
	addr netip.Addr
	mac  string
	same bool // it has our MAC, not our address
}

// seenAt is when something was first and last seen.
type seenAt struct{ first, last time.Duration }

// counts reports whether it was seen recently, and more than once.
func (s seenAt) counts(now time.Duration) bool {
	return now-s.last < clashFresh && s.last-s.first >= clashAgain
}

// maxClashes bounds what strangers can make a node remember.
const maxClashes = 64

// noteClash notes a packet that shows another machine with an address or the MAC of this one.
func (w *Links) noteClash(now time.Duration, c linkmon.Clash) {
	w.mu.Lock()
	defer w.mu.Unlock()
	k := clash{c.Interface, c.Addr, c.MAC, c.SameMAC}
	old, known := w.macs[k]
	if !known || now-old.last >= clashFresh {
		old.first = now
	}
	if old.last = now; known || len(w.macs) < maxClashes {
		w.macs[k] = old
	}
}

// addClashes names the machines that use a service address of this node, or its MAC.
func (w *Links) addClashes(now time.Duration, out map[string]reason.Reason) {
	for c, at := range w.macs {
		switch {
		case now-at.last >= clashFresh:
			delete(w.macs, c)
		case !at.counts(now):
		case c.same:
			out[string(w.o.Self)+":"+c.nic+"/mac"] = reason.New(reason.LinkSameMAC,
				"node", string(w.o.Self),
				"interface", c.nic,
				"address", c.addr.String(),
				"mac", c.mac,
			)
		case c.addr != w.addrOn(c.nic) && !w.belongsElsewhere(c.addr):
			out[string(w.o.Self)+":"+c.nic+"/"+c.addr.String()] = w.conflictReason(c)
		}
	}
}

// Clashes listens on a NIC for machines that use addresses of this one, until ctx ends. If it may not listen,
// the node goes on without it.
func (w *Links) Clashes(ctx context.Context, nic string) error {
	err := linkmon.WatchClashes(ctx, linkmon.ClashOptions{
		Interface: nic,
		Logger:    w.o.Log,
		OnClash:   func(c linkmon.Clash) { w.noteClash(w.o.Clock(), c) },
	})
	if err != nil {
		w.o.Log.Warn("failed to start address conflict detection", "code", reason.NetworkWatchFailed, "err", err)
	}
	return nil
}

// AddressTaken reports once that the kernel refuses a link's address because another machine has it.
func (w *Links) AddressTaken(e linkmon.Event) {
	for _, l := range w.o.Links {
		if l.Interface != e.Interface {
			continue
		}
		i := slices.IndexFunc(e.Duplicate, func(p netip.Prefix) bool { return p.Addr() == l.Addr })
		w.mu.Lock()
		news := i >= 0 && !w.taken[l.Interface]
		w.taken[l.Interface] = i >= 0
		w.mu.Unlock()
		if news {
			why := reason.New(reason.LinkDuplicate,
				"node", string(w.o.Self),
				"interface", l.Interface,
				"address", l.Addr.String(),
				"prefix", e.Duplicate[i].String(),
			)
			w.o.Tell(core.Journal{Kind: "node", Subject: string(w.o.Self), Reason: why, Text: why.Text()})
		}
	}
}
