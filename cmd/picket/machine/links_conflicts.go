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

// addressOwner is the node that an address belongs to by the log: the owner of its group, or the node with that
// link; "" for none.
func addressOwner(s *state.State, addr netip.Addr) ids.Node {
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

// belongsToOtherNode reports whether an address belongs to another node. That node then reports the conflict.
func (ls *Links) belongsToOtherNode(addr netip.Addr) bool {
	s := ls.opts.State()
	x := addressOwner(&s, addr)
	return x != "" && x != ls.opts.Self
}

// conflictReason names the machine that uses an address of this one, and the command that removes it there.
func (ls *Links) conflictReason(c addrConflict) reason.Reason {
	s := ls.opts.State()
	args := []string{"node", string(ls.opts.Self), "interface", c.nic, "address", c.addr.String()}
	if node, nic := nodeWithAddr(&s, ls.addrsForMAC(c.mac)); node != "" {
		// Without a prefix length the command finds the address whatever length it has (ip-address(8)).
		args = append(args, "mac", fmt.Sprintf("%s (%s of %s)", c.mac, nic, node),
			"do", fmt.Sprintf("on %s: ip address del %s dev %s", node, c.addr, nic))
	} else if args = append(args, "mac", c.mac); addressOwner(&s, c.addr) == "" {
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

// addrConflict is another machine that uses an address of this one.
type addrConflict struct {
	nic     string
	addr    netip.Addr
	mac     string
	sameMAC bool // it has our MAC, not our address
}

// sighting is when something was first and last seen.
type sighting struct{ first, last time.Duration }

// isConfirmed reports whether it was seen recently, and more than once.
func (s sighting) isConfirmed(now time.Duration) bool {
	return now-s.last < conflictTTL && s.last-s.first >= minConflictSpan
}

// maxConflicts bounds what strangers can make a node remember.
const maxConflicts = 64

// recordConflict notes a packet that shows another machine with an address or the MAC of this one.
func (ls *Links) recordConflict(now time.Duration, c linkmon.Clash) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	k := addrConflict{c.Interface, c.Addr, c.MAC, c.SameMAC}
	old, known := ls.conflicts[k]
	if !known || now-old.last >= conflictTTL {
		old.first = now
	}
	if old.last = now; known || len(ls.conflicts) < maxConflicts {
		ls.conflicts[k] = old
	}
}

// addConflictFindings names the machines that use a service address of this node, or its MAC.
func (ls *Links) addConflictFindings(now time.Duration, out map[string]reason.Reason) {
	for c, at := range ls.conflicts {
		switch {
		case now-at.last >= conflictTTL:
			delete(ls.conflicts, c)
		case !at.isConfirmed(now):
		case c.sameMAC:
			out[string(ls.opts.Self)+":"+c.nic+"/mac"] = reason.New(reason.LinkSameMAC,
				"node", string(ls.opts.Self),
				"interface", c.nic,
				"address", c.addr.String(),
				"mac", c.mac,
			)
		case c.addr != ls.localAddr(c.nic) && !ls.belongsToOtherNode(c.addr):
			out[string(ls.opts.Self)+":"+c.nic+"/"+c.addr.String()] = ls.conflictReason(c)
		}
	}
}

// WatchAddressConflicts listens on a NIC for machines that use addresses of this one, until ctx ends. If it may not listen,
// the node goes on without it.
func (ls *Links) WatchAddressConflicts(ctx context.Context, nic string) error {
	err := linkmon.WatchClashes(ctx, linkmon.ClashOptions{
		Interface: nic,
		Logger:    ls.opts.Log,
		OnClash:   func(c linkmon.Clash) { ls.recordConflict(ls.opts.Clock(), c) },
	})
	if err != nil {
		ls.opts.Log.Warn("failed to start address conflict detection", "code", reason.NetworkWatchFailed, "err", err)
	}
	return nil
}

// ReportDuplicateAddress reports once that the kernel refuses a link's address because another machine has it.
func (ls *Links) ReportDuplicateAddress(e linkmon.Event) {
	for _, l := range ls.opts.Links {
		if l.Interface != e.Interface {
			continue
		}
		i := slices.IndexFunc(e.Duplicate, func(p netip.Prefix) bool { return p.Addr() == l.Addr })
		ls.mu.Lock()
		isNew := i >= 0 && !ls.addrTaken[l.Interface]
		ls.addrTaken[l.Interface] = i >= 0
		ls.mu.Unlock()
		if isNew {
			why := reason.New(reason.LinkDuplicate,
				"node", string(ls.opts.Self),
				"interface", l.Interface,
				"address", l.Addr.String(),
				"prefix", e.Duplicate[i].String(),
			)
			ls.opts.Tell(core.Journal{Kind: "node", Subject: string(ls.opts.Self), Reason: why, Text: why.Text()})
		}
	}
}
