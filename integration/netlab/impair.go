package netlab

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
)

// FaultKind says which packets a fault of a cable is about.
type FaultKind string

// Kinds of packets, and what happens to them.
const (
	// FaultTCP drops TCP to and from picket's port: a firewall that knows half of the truth.
	FaultTCP FaultKind = "tcp"
	// FaultUDP drops UDP to and from picket's port: heartbeats.
	FaultUDP FaultKind = "udp"
	// FaultLargePackets drops packets whose IP length exceeds Amount bytes, without a word to the sender: an
	// MTU black hole.
	FaultLargePackets FaultKind = "large"
	// FaultLoss drops Amount percent of the packets, at random.
	FaultLoss FaultKind = "loss"
	// FaultDuplicate delivers every packet to the node twice. It goes in only.
	FaultDuplicate FaultKind = "double"
	// FaultJitter delays every frame for itself, by 0 to Amount milliseconds, so that frames overtake each
	// other; loses Loss percent of them and delivers Twice percent twice, both by Seed. A relay in user
	// space does it.
	FaultJitter FaultKind = "jitter"
)

// picketPort is the port that FaultTCP and FaultUDP are about.
const picketPort = 6940

// validate says what is wrong with a fault, beside its link and its direction.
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

// rewriteImpairments writes all faults that are not plain cuts into the switch anew, as one transaction. The
// caller holds the lock.
func (s *netswitch) rewriteImpairments() error {
	nodes := make([]string, 0, len(s.cuts))
	for n := range s.cuts {
		nodes = append(nodes, n)
	}
	sort.Strings(nodes)
	script := "flush chain bridge picketlab impaired\n"
	// The kernel has no duplication in the bridge family; a port's egress hook does have it.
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
				script += c.nftRules(p)
			}
		}
	}
	return s.sh.nft(script + dupScript)
}

// nftRules are the rules of one fault of the cable at port p.
func (c Cut) nftRules(p string) string {
	var b strings.Builder
	for _, d := range []Direction{In, Out} {
		if c.Direction != Both && c.Direction != d {
			continue
		}
		portMatch, peerMatch := "oifname", "iifname"
		if d == Out {
			portMatch, peerMatch = peerMatch, portMatch
		}
		match := fmt.Sprintf("%s %q", portMatch, p)
		if c.Peer != "" {
			match += fmt.Sprintf(" %s %q", peerMatch, portName(c.Peer, c.Link))
		}
		for _, m := range c.nftMatches() {
			fmt.Fprintf(&b, "add rule bridge picketlab impaired %s %s counter drop\n", match, m)
		}
	}
	return b.String()
}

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

// String says in a word what the fault does, for status and records.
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
