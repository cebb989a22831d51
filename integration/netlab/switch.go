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

// bridges of the switch; the link of a node tells its bridge.
const (
	bridgePublic    = "pub"
	bridgeHeartbeat = "hb"
	bridgeMgmt      = "mgmt"
)

func bridgeOf(link string) string {
	switch link {
	case LinkPublic:
		return bridgePublic
	case LinkHeartbeat:
		return bridgeHeartbeat
	}
	return bridgeMgmt
}

// Cut is one fault of one cable.
type Cut struct {
	Link      string    `json:"link"`
	Direction Direction `json:"direction"`
	// Carrier says the switch port is down, so that the node sees the cable unplugged. Otherwise
	// the carrier stays and packets vanish in the switch.
	Carrier bool `json:"carrier,omitempty"`
	// Peer, when set, narrows the fault to packets between the node and that one.
	Peer string `json:"peer,omitempty"`
	// What says which packets the fault is about; empty means all.
	What FaultKind `json:"what,omitempty"`
	// Amount is the length in bytes above which FaultLargePackets drops a packet (its IP length), the
	// percentage that FaultLoss drops, and the greatest delay of FaultJitter in milliseconds.
	Amount int `json:"amount,omitempty"`
	// Loss and Twice are the percentages of frames that FaultJitter loses, and delivers twice.
	Loss  int `json:"loss,omitempty"`
	Twice int `json:"twice,omitempty"`
	// Seed makes the random numbers of FaultJitter: the same seed, the same fate of the n-th frame.
	Seed uint64 `json:"seed,omitempty"`
}

// dropsEverything says that the fault drops everything on the cable in its direction.
func (c Cut) dropsEverything() bool { return c.Peer == "" && c.What == "" }

// netswitch is the supervisor's own network namespace: three bridges with one port per cable.
// A cut is a rule in the switch about a port's name, never about anything on the node, so it
// outlives the node's boots and the node cannot heal it.
type netswitch struct {
	sh *netTools
	mu sync.Mutex
	// cuts by node and link; ports that exist now.
	cuts  map[string]map[string]Cut
	ports map[string]bool
	// relays by port; relayed counts those that ever were, for their names.
	relays     map[string]*relay
	relayCount int
}

func portName(node, link string) string { return node + "-" + link }

// newSwitch builds the bridges and the empty cut table in the calling process's namespace.
func newSwitch(sh *netTools) (*netswitch, error) {
	// The bridges are a switch, not hosts: no addresses, no chatter of their own.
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
	return &netswitch{sh: sh, cuts: make(map[string]map[string]Cut), ports: make(map[string]bool), relays: make(map[string]*relay)}, nil
}

// connect lays cables from the switch into a namespace. There they are set up and get addresses
// ("192.168.60.11/24") by their place in the list.
func (s *netswitch) connect(node string, ns *netns, cables []cable) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var add, up []string
	inside := []string{"link set lo up"}
	for _, c := range cables {
		p := portName(node, c.link)
		// A card sends no more than one segment at a time: a real switch sees none that is longer than a frame.
		add = append(add,
			fmt.Sprintf("link add %s type veth peer name %s address %s gso_max_segs 1 netns %s", p, c.name, c.mac, ns.path()),
			fmt.Sprintf("link set %s master %s", p, bridgeOf(c.link)))
		if !s.cuts[node][c.link].Carrier {
			up = append(up, fmt.Sprintf("link set %s up", p))
		}
		inside = append(inside, fmt.Sprintf("addr add %s/24 brd + dev %s", c.addr, c.name), fmt.Sprintf("link set %s up", c.name))
		if c.addr6.IsValid() { // nobody else has it: a boot need not wait a second for the kernel to ask
			inside = append(inside, fmt.Sprintf("addr add %s/64 dev %s nodad", c.addr6, c.name))
		}
		s.ports[p] = true
	}
	if err := s.sh.ip(nil, append(add, up...)...); err != nil {
		return err
	}
	for _, c := range cables {
		if f := s.cuts[node][c.link]; f.What == FaultJitter {
			if err := s.insertRelay(node, f); err != nil {
				return err
			}
		}
	}
	return s.sh.ip(ns, inside...)
}

// cable is one card in a namespace and its way to the switch.
type cable struct {
	link, name, mac, addr string
	addr6                 netip.Addr // zero: none
}

// disconnect removes the ports of a node's cables; the other ends vanish with them.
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
	// A veth dies with its namespace, which the kernel clears away when it likes. A port may be gone already, or
	// half gone: ip does not find it, and skips the ports after it, while /proc still shows it.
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

// portRemovalTimeout is how long the kernel may take to remove a port.
const portRemovalTimeout = 10 * time.Second

// cut makes one cable faulty. A second cut of the same cable replaces the first.
func (s *netswitch) cut(node string, c Cut) error {
	if _, err := s.heal(node, c.Link); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := portName(node, c.Link)
	var err error
	switch {
	case c.Carrier && s.ports[p]:
		err = s.sh.ip(nil, "link set "+p+" down")
	case c.Carrier: // remembered until the node boots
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

// heal mends one cable of a node, all of them (link ""), or everything (node ""). It returns
// how many cables were mended.
func (s *netswitch) heal(node, link string) (int, error) {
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

// cutsOfLocked returns a node's cuts ordered by link; the caller holds the lock.
func (s *netswitch) cutsOfLocked(node string) []Cut {
	var out []Cut
	for _, c := range s.cuts[node] {
		out = append(out, c)
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Link < out[j].Link })
	return out
}

// cutsOf returns a node's cuts ordered by link.
func (s *netswitch) cutsOf(node string) []Cut {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cutsOfLocked(node)
}
