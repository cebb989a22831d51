package netlab

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
)

// FaultKind selects the packets that a link fault affects and what happens to them.
type FaultKind string

// Kinds of link faults.
const (
	// FaultTCP drops TCP to and from picket's port, like a firewall that allows only UDP.
	FaultTCP FaultKind = "tcp"
	// FaultUDP drops UDP to and from picket's port, which blocks heartbeats.
	FaultUDP FaultKind = "udp"
	// FaultLargePackets silently drops packets whose IP length exceeds Cut.Amount bytes, like an MTU black
	// hole.
	FaultLargePackets FaultKind = "large"
	// FaultLoss drops Cut.Amount percent of the packets at random.
	FaultLoss FaultKind = "loss"
	// FaultDuplicate delivers every packet to the node twice. It supports only the direction In.
	FaultDuplicate FaultKind = "double"
	// FaultJitter delays each frame independently by 0 to Cut.Amount milliseconds, which reorders frames. It
	// also drops Cut.Loss percent of the frames and duplicates Cut.Twice percent. Cut.Seed seeds the random
	// choices. A relay in user space implements this fault.
	FaultJitter FaultKind = "jitter"
)

// picketPort is the port that FaultTCP and FaultUDP block.
const picketPort = 6940

// validate returns an error if the fault's parameters are invalid. The caller checks that the link, the
// direction and the peer exist.
func (c Cut) validate() error {
	if c.Carrier && !c.dropsEverything() {
		return errors.New("loss of carrier affects all packets and cannot be limited to a peer or a kind of packet")
	}
	if c.What != FaultJitter && (c.Loss != 0 || c.Twice != 0 || c.Seed != 0) {
		return fmt.Errorf("--loss, --twice and --seed cannot be used with %q; they apply only to %s", c.What, FaultJitter)
	}
	switch c.What {
	case "", FaultTCP, FaultUDP:
	case FaultJitter:
		if c.Peer != "" || c.Amount < 0 || c.Amount > 1000 || c.Loss < 0 || c.Loss > 99 || c.Twice < 0 || c.Twice > 99 {
			return fmt.Errorf("invalid jitter (delay %d ms, %d%% lost, %d%% duplicated): the delay must be 0 to 1000 ms, the percentages must be 0 to 99, and --peer is not supported", c.Amount, c.Loss, c.Twice)
		}
	case FaultLargePackets:
		if c.Amount < 100 || c.Amount > 65535 {
			return fmt.Errorf("invalid packet size %d: it must be 100 to 65535 bytes", c.Amount)
		}
	case FaultLoss:
		if c.Amount < 1 || c.Amount > 99 {
			return fmt.Errorf("invalid packet loss %d%%: it must be 1 to 99; to drop all packets, omit --what", c.Amount)
		}
	case FaultDuplicate:
		if c.Direction != In || c.Peer != "" {
			return errors.New("packet duplication requires --direction in and does not support --peer")
		}
	default:
		return fmt.Errorf("unknown kind of fault %q; use %s, %s, %s, %s, %s or %s", c.What, FaultTCP, FaultUDP, FaultLargePackets, FaultLoss, FaultDuplicate, FaultJitter)
	}
	return nil
}

// rewriteImpairments replaces, in one transaction, the nftables rules of all faults that affect only some
// packets. The caller must hold s.mu.
func (s *netswitch) rewriteImpairments() error {
	nodes := make([]string, 0, len(s.cuts))
	for n := range s.cuts {
		nodes = append(nodes, n)
	}
	sort.Strings(nodes)
	script := "flush chain bridge picketlab impaired\n"
	// The bridge family cannot duplicate packets, so duplication uses the port's egress hook in the netdev
	// family.
	dupScript := "table netdev picketlab {}\ndelete table netdev picketlab\n"
	dupChains := 0
	for _, n := range nodes {
		for _, c := range s.cutsOfLocked(n) {
			switch p := portName(n, c.Link); {
			case c.Carrier || c.dropsEverything() || c.What == FaultJitter:
			case c.What == FaultDuplicate && s.ports[p]:
				dupScript += fmt.Sprintf("table netdev picketlab {\n\tchain to%d {\n\t\ttype filter hook egress device %q priority 0; policy accept;\n\t\tcounter dup to %q\n\t}\n}\n", dupChains, p, p)
				dupChains++
			case c.What != FaultDuplicate:
				script += c.nftRules(p, s.opt)
			}
		}
	}
	return s.sh.nft(script + dupScript)
}

// nftRules returns the nft commands that apply the fault to switch port p.
func (c Cut) nftRules(p string, opt Options) string {
	var b strings.Builder
	for _, d := range []Direction{In, Out} {
		if c.Direction != Both && c.Direction != d {
			continue
		}
		portMatch := "oifname"
		if d == Out {
			portMatch = "iifname"
		}
		for _, peer := range opt.peerMatches(c, d) {
			for _, m := range c.nftMatches() {
				fmt.Fprintf(&b, "add rule bridge picketlab impaired %s %q %s %s counter drop\n", portMatch, p, peer, m)
			}
		}
	}
	return b.String()
}

// nftMatches returns one nft match expression for each class of packets that the fault drops.
func (c Cut) nftMatches() []string {
	switch c.What {
	case FaultTCP, FaultUDP:
		l4 := "meta l4proto " + string(c.What)
		return []string{fmt.Sprintf("%s th dport %d", l4, picketPort), fmt.Sprintf("%s th sport %d", l4, picketPort)}
	case FaultLargePackets:
		return []string{fmt.Sprintf("meta length > %d", c.Amount)}
	case FaultLoss:
		return []string{fmt.Sprintf("numgen random mod 100 < %d", c.Amount)}
	}
	return []string{""}
}

// String describes the fault briefly, for the status output and the records.
func (c Cut) String() string {
	how := string(c.Direction)
	if c.Carrier {
		how = "no carrier"
	}
	parts := []string{how}
	switch c.What {
	case FaultLargePackets:
		parts = append(parts, fmt.Sprintf("packets over %d bytes", c.Amount))
	case FaultLoss:
		parts = append(parts, fmt.Sprintf("%d %% loss", c.Amount))
	case FaultDuplicate:
		parts = append(parts, "doubled")
	case FaultJitter:
		parts = append(parts, fmt.Sprintf("0 to %d ms late, %d %% lost, %d %% twice, seed %d", c.Amount, c.Loss, c.Twice, c.Seed))
	case FaultTCP, FaultUDP:
		parts = append(parts, strings.ToUpper(string(c.What))+fmt.Sprintf(" %d", picketPort))
	}
	if c.Peer != "" {
		parts = append(parts, "with "+c.Peer)
	}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ", ")
}
