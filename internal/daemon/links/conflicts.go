package links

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

// addressOwner returns the node to which an address belongs according to the Raft log: the owner of the virtual
// IP's group, or the node that uses the address for a link. It returns "" if there is no such node.
func addressOwner(s *state.State, addr netip.Addr) ids.Node {
	if g := groupWithAddress(s, addr); g != nil {
		return g.Owner.Node
	}
	for _, x := range s.Nodes {
		if slices.ContainsFunc(x.Links, func(l state.LinkAddr) bool { return l.Addr == addr.String() }) {
			return x.Name
		}
	}
	return ""
}

// groupWithAddress returns the group that has addr as a virtual IP, or nil.
func groupWithAddress(s *state.State, addr netip.Addr) *state.Group {
	for _, gc := range s.Config.Groups {
		if slices.ContainsFunc(gc.Resources, func(r state.ResourceConfig) bool { return r.IP != nil && r.IP.Prefix.Addr() == addr }) {
			return s.Group(gc.Name)
		}
	}
	return nil
}

// belongsToOtherNode reports whether an address belongs to another node, which is then responsible for
// reporting a conflict.
func (ls *Links) belongsToOtherNode(addr netip.Addr) bool {
	s := ls.opts.State()
	x := addressOwner(&s, addr)
	return x != "" && x != ls.opts.Self
}

// conflictReason describes an address conflict. It identifies the other machine and, if that machine is a node,
// gives the command that removes the address there.
func (ls *Links) conflictReason(c addrConflict) reason.Reason {
	s := ls.opts.State()
	args := []string{"node", string(ls.opts.Self), "interface", c.nic, "address", c.addr.String()}
	if node, nic := nodeWithAddr(&s, ls.addrsForMAC(c.mac)); node != "" {
		// Without a prefix length, the command matches the address with any length (ip-address(8)).
		args = append(args, "mac", fmt.Sprintf("%s (%s of %s)", c.mac, nic, node),
			"do", fmt.Sprintf("on %s: ip address del %s dev %s", node, c.addr, nic))
	} else if args = append(args, "mac", c.mac); addressOwner(&s, c.addr) == "" {
		args = append(args, "do", fmt.Sprintf("find the machine with MAC address %s, decide which of the two machines should have %s, and remove the address from the other", c.mac, c.addr))
	}
	if g := groupWithAddress(&s, c.addr); g != nil && g.Owner.Node != "" {
		args = append(args, "group", string(g.Name), "impact", ", and may receive the clients of "+string(g.Name))
	}
	return reason.New(reason.LinkConflict, args...)
}

// nodeWithAddr returns the node and NIC that use one of the given addresses for a link, or empty strings if no
// node does.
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

// addrConflict identifies another machine that uses an IP address or the MAC address of this machine.
type addrConflict struct {
	nic     string
	addr    netip.Addr
	mac     string
	sameMAC bool // the MAC address is in conflict, not the IP address
}

// sighting holds the times at which a conflict was first and last seen.
type sighting struct {
	first, last   time.Duration
	answersProbes bool
}

func (s sighting) isExpired(now time.Duration) bool {
	return now-s.last >= conflictTTL || s.answersProbes && now-s.last >= probedConflictTTL
}

// isConfirmed reports whether the conflict was seen recently, and over a period of at least minConflictSpan.
func (s sighting) isConfirmed(now time.Duration) bool {
	return !s.isExpired(now) && s.last-s.first >= minConflictSpan
}

// maxConflicts limits the number of conflicts that foreign machines can make a node store.
const maxConflicts = 64

// recordConflict records a packet that shows another machine with an IP address or the MAC address of this
// machine.
func (ls *Links) recordConflict(now time.Duration, c linkmon.Clash) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	k := addrConflict{c.Interface, c.Addr, c.MAC, c.SameMAC}
	old, known := ls.conflicts[k]
	if !known || old.isExpired(now) {
		old = sighting{first: now}
	}
	old.last, old.answersProbes = now, old.answersProbes || c.AnswersProbes
	if known || len(ls.conflicts) < maxConflicts {
		ls.conflicts[k] = old
	}
}

// addConflictFindings adds a finding to out for each machine that uses a virtual IP or the MAC address of this
// node, and drops expired conflicts. nicFacts handles conflicts with link addresses. The caller must hold
// ls.mu.
func (ls *Links) addConflictFindings(now time.Duration, out map[string]reason.Reason) {
	for c, at := range ls.conflicts {
		switch {
		case at.isExpired(now):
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

// WatchAddressConflicts listens on a NIC for other machines that use this machine's addresses, until ctx is
// done. If it cannot listen, it logs a warning and returns nil, so that the node continues without conflict
// detection.
func (ls *Links) WatchAddressConflicts(ctx context.Context, nic string) error {
	err := linkmon.WatchAddrConflicts(ctx, linkmon.ClashOptions{
		Interface: nic,
		Logger:    ls.opts.Log,
		OnClash:   func(c linkmon.Clash) { ls.recordConflict(ls.opts.Clock(), c) },
	})
	if err != nil {
		ls.opts.Log.Warn("failed to start address conflict detection", "code", reason.NetworkWatchFailed, "err", err)
	}
	return nil
}

// ReportDuplicateAddress logs an event if e shows that the kernel has rejected a link's address because another
// machine has it. Each occurrence is reported once.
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
