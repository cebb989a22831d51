package netlab

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sort"
	"sync"
	"time"
)

// Names of the bridges in the switch, one for each network.
const (
	bridgePublic    = "pub"
	bridgeHeartbeat = "hb"
	bridgeMgmt      = "mgmt"
)

// bridgeOf returns the bridge that a link is attached to.
func bridgeOf(link string) string {
	switch link {
	case LinkPublic:
		return bridgePublic
	case LinkHeartbeat:
		return bridgeHeartbeat
	}
	return bridgeMgmt
}

// Cut describes a fault on one link.
type Cut struct {
	Link      string    `json:"link"`
	Direction Direction `json:"direction"`
	// Carrier takes the switch port down, so that the node sees an unplugged cable. Otherwise the link keeps
	// its carrier and the switch drops the packets.
	Carrier bool `json:"carrier,omitempty"`
	// Peer, if not empty, limits the fault to packets between the node and this peer.
	Peer string `json:"peer,omitempty"`
	// What is the kind of fault. If it is empty, all packets are dropped.
	What FaultKind `json:"what,omitempty"`
	// Amount is the largest IP length in bytes that passes for FaultLargePackets, the percentage of dropped
	// packets for FaultLoss, and the maximum delay in milliseconds for FaultJitter.
	Amount int `json:"amount,omitempty"`
	// Loss and Twice are the percentages of frames that FaultJitter drops and duplicates.
	Loss  int `json:"loss,omitempty"`
	Twice int `json:"twice,omitempty"`
	// Seed seeds the random choices of FaultJitter. With the same seed, the nth frame is always treated the
	// same way.
	Seed uint64 `json:"seed,omitempty"`

	// fixedDelay is added to the delay of every frame. Only the router's links have one.
	fixedDelay time.Duration
}

// dropsEverything reports whether the fault applies to all packets in its direction, regardless of their peer
// and kind.
func (c Cut) dropsEverything() bool { return c.Peer == "" && c.What == "" }

// netswitch manages the supervisor's network namespace, which has three bridges and one port for each link. A
// fault is a rule in the switch that refers to the name of a port, never to anything on the node. It therefore
// persists across reboots of the node, and the node cannot remove it.
type netswitch struct {
	sh  *netTools
	opt Options
	mu  sync.Mutex
	// cuts holds the active faults by node and link. ports is the set of ports that currently exist, and
	// portGroups holds their cable.portGroup.
	cuts       map[string]map[string]Cut
	ports      map[string]bool
	portGroups map[string]int
	// relays holds the active relays by port. relayCount is the number of relays created so far, which gives
	// each a unique name.
	relays     map[string]*relay
	relayCount int
}

func portName(node, link string) string { return node + "-" + link }

// newSwitch creates the bridges and an empty nftables table for faults in the network namespace of the calling
// process.
func newSwitch(sh *netTools, opt Options) (*netswitch, error) {
	// The bridges must not act as hosts, so they get no addresses and send no packets of their own.
	err := os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0o644)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("disable IPv6 on the switch: %w", err)
	}
	lines := []string{"link set lo up"}
	for _, b := range []string{bridgePublic, bridgeHeartbeat, bridgeMgmt} {
		lines = append(lines,
			fmt.Sprintf("link add %s type bridge stp_state 0 forward_delay 0 mcast_snooping 0", b),
			fmt.Sprintf("link set %s up", b))
	}
	if err := sh.ip(nil, lines...); err != nil {
		return nil, err
	}
	err = sh.nft(`table bridge picketlab {
	set mute { type ifname; }
	set deaf { type ifname; }
	chain forward {
		type filter hook forward priority 0; policy accept;
		iifname @mute counter drop
		oifname @deaf counter drop
		jump impaired
	}
	chain impaired {
	}
}
`)
	if err != nil {
		return nil, fmt.Errorf("%w: the kernel must support the nftables bridge family: %w", ErrUnsupported, err)
	}
	s := &netswitch{
		sh: sh, opt: opt,
		cuts: make(map[string]map[string]Cut), ports: make(map[string]bool), portGroups: make(map[string]int), relays: make(map[string]*relay),
	}
	if opt.Routed {
		return s, s.separateSubnets()
	}
	return s, nil
}

// connect creates a veth pair from the switch into ns for each cable, then assigns the addresses inside ns and
// brings the interfaces up. Faults that are already set for these links take effect.
func (s *netswitch) connect(node string, ns *netns, cables []cable) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var add, up []string
	inside := []string{"link set lo up"}
	for _, c := range cables {
		p := portName(node, c.link)
		// gso_max_segs limits the interface to one segment at a time, because a real switch never sees a packet
		// that is larger than a frame.
		add = append(add,
			fmt.Sprintf("link add %s type veth peer name %s address %s gso_max_segs 1 netns %s", p, c.name, c.mac, ns.path()),
			fmt.Sprintf("link set %s group %d master %s", p, c.portGroup, bridgeOf(c.link)))
		if !s.cuts[node][c.link].Carrier {
			up = append(up, fmt.Sprintf("link set %s up", p))
		}
		inside = append(inside, c.interfaceCommands()...)
		s.ports[p], s.portGroups[p] = true, c.portGroup
	}
	if err := s.sh.ip(nil, append(add, up...)...); err != nil {
		return err
	}
	for _, c := range cables {
		f := s.cuts[node][c.link]
		if c.delay > 0 {
			f = Cut{Link: c.link, Direction: In, What: FaultJitter, fixedDelay: c.delay}
		}
		if f.What == FaultJitter {
			if err := s.insertRelay(node, f); err != nil {
				return err
			}
		}
	}
	return s.sh.ip(ns, inside...)
}

// cable describes one interface in a namespace and its connection to the switch.
type cable struct {
	link, name, mac string
	addr            netip.Addr
	addr6           netip.Addr // zero if the interface has no IPv6 address
	hostPrefix      bool       // the addresses are a /32 and a /128
	// portGroup is the interface group of the switch port. See separateSubnets.
	portGroup int
	// delay is added to the frames that the interface receives.
	delay time.Duration
	// setup holds further ip(8) commands, which run when the interface is up.
	setup []string
}

// interfaceCommands returns the ip(8) commands that configure the interface.
func (c cable) interfaceCommands() []string {
	prefix4, prefix6 := "24 brd +", "64"
	if c.hostPrefix {
		prefix4, prefix6 = "32", "128"
	}
	lines := []string{fmt.Sprintf("addr add %s/%s dev %s", c.addr, prefix4, c.name), fmt.Sprintf("link set %s up", c.name)}
	if c.addr6.IsValid() { // the address is unique, so skip the second that duplicate address detection takes
		lines = append(lines, fmt.Sprintf("addr add %s/%s dev %s nodad", c.addr6, prefix6, c.name))
	}
	return append(lines, c.setup...)
}

// disconnect deletes the switch ports of the given links of a node, which also deletes the node's interfaces.
func (s *netswitch) disconnect(node string, links ...string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ports []string
	for _, l := range links {
		if p := portName(node, l); s.ports[p] {
			if err := s.removeRelay(p); err != nil {
				return err
			}
			delete(s.ports, p)
			ports = append(ports, p)
		}
	}
	// The kernel destroys a veth asynchronously with its namespace, so a port may already be partly or
	// completely removed. If it is partly removed, /proc still shows it, but ip fails to find it and skips the
	// remaining ports. Retry until all ports have disappeared.
	for deadline := time.Now().Add(portRemovalTimeout); ; time.Sleep(time.Millisecond) {
		var lines []string
		for _, p := range ports {
			if _, err := os.Stat("/proc/sys/net/ipv4/conf/" + p); err == nil {
				lines = append(lines, "link del "+p)
			}
		}
		if len(lines) == 0 {
			return nil
		}
		if err := s.sh.ip(nil, lines...); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// portRemovalTimeout limits how long the kernel may take to remove a port.
const portRemovalTimeout = 10 * time.Second

// applyLinkFault applies a fault to one link, replacing any earlier fault on that link.
func (s *netswitch) applyLinkFault(node string, c Cut) error {
	if _, err := s.removeLinkFaults(node, c.Link); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := portName(node, c.Link)
	var err error
	switch {
	case c.Carrier && s.ports[p]:
		err = s.sh.ip(nil, "link set "+p+" down")
	case c.Carrier: // connect leaves the port down when the node boots
	case c.dropsEverything():
		err = s.sh.nft(nftSetUpdate("add", p, c.Direction))
	}
	if err != nil {
		return err
	}
	if s.cuts[node] == nil {
		s.cuts[node] = make(map[string]Cut)
	}
	s.cuts[node][c.Link] = c
	switch {
	case c.Carrier || c.dropsEverything():
		return nil
	case c.What == FaultJitter:
		if err := s.insertRelay(node, c); err != nil {
			delete(s.cuts[node], c.Link)
			return err
		}
		return nil
	}
	if err := s.rewriteImpairments(); err != nil {
		delete(s.cuts[node], c.Link)
		return errors.Join(err, s.rewriteImpairments())
	}
	return nil
}

// nftSetUpdate returns the nft commands that add port p to, or delete it from, the sets of ports that are
// blocked in direction d. verb is "add" or "delete".
func nftSetUpdate(verb, p string, d Direction) string {
	script := ""
	if d != In {
		script += fmt.Sprintf("%s element bridge picketlab mute { %q }\n", verb, p)
	}
	if d != Out {
		script += fmt.Sprintf("%s element bridge picketlab deaf { %q }\n", verb, p)
	}
	return script
}

// removeLinkFaults removes the fault from one link. An empty link selects all links, and an empty node selects all nodes.
// It returns the number of links that were restored.
func (s *netswitch) removeLinkFaults(node, link string) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var nodes []string
	for n := range s.cuts {
		if node == "" || n == node {
			nodes = append(nodes, n)
		}
	}
	sort.Strings(nodes)
	healed := 0
	for _, n := range nodes {
		for _, c := range s.cutsOfLocked(n) {
			if link != "" && c.Link != link {
				continue
			}
			p := portName(n, c.Link)
			var err error
			delete(s.cuts[n], c.Link)
			switch {
			case c.What == FaultJitter:
				err = s.removeRelay(p)
			case !c.Carrier && !c.dropsEverything():
				err = s.rewriteImpairments()
			case !c.Carrier:
				err = s.sh.nft(nftSetUpdate("delete", p, c.Direction))
			case s.ports[p]:
				err = s.sh.ip(nil, "link set "+p+" up")
			}
			if err != nil {
				s.cuts[n][c.Link] = c
				return healed, err
			}
			healed++
		}
	}
	return healed, nil
}

// cutsOfLocked is like cutsOf, but the caller must hold s.mu.
func (s *netswitch) cutsOfLocked(node string) []Cut {
	var out []Cut
	for _, c := range s.cuts[node] {
		out = append(out, c)
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Link < out[j].Link })
	return out
}

// cutsOf returns the active faults of a node, sorted by link.
func (s *netswitch) cutsOf(node string) []Cut {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cutsOfLocked(node)
}
