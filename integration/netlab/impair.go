package netlab

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
)

// What says which packets a fault of a cable is about.
type What string

// Kinds of packets, and what happens to them.
const (
	// WhatTCP drops TCP to and from picket's port: a firewall that knows half of the truth.
	WhatTCP What = "tcp"
	// WhatUDP drops UDP to and from picket's port: heartbeats.
	WhatUDP What = "udp"
	// WhatLarge drops packets whose IP length exceeds Amount bytes, without a word to the sender: an
	// MTU black hole.
	WhatLarge What = "large"
	// WhatLoss drops Amount percent of the packets, at random.
	WhatLoss What = "loss"
	// WhatDouble delivers every packet to the node twice. It goes in only.
	WhatDouble What = "double"
	// WhatJitter delays every frame for itself, by 0 to Amount milliseconds, so that frames overtake each
	// other; loses Loss percent of them and delivers Twice percent twice, both by Seed. A relay in user
	// space does it.
	WhatJitter What = "jitter"
)

// picketPort is the port that WhatTCP and WhatUDP are about.
const picketPort = 6940

// check says what is wrong with a fault, beside its link and its direction.
func (c Cut) check() error {
	if c.Carrier && !c.plain() {
		return errors.New("loss of carrier affects all packets and cannot be limited to a peer or a kind of packet")
	}
	if c.What != WhatJitter && (c.Loss != 0 || c.Twice != 0 || c.Seed != 0) {
		return fmt.Errorf("--loss, --twice and --seed cannot be used with %q; they apply only to %s", c.What, WhatJitter)
	}
	switch c.What {
	case "", WhatTCP, WhatUDP:
	case WhatJitter:
		if c.Peer != "" || c.Amount < 0 || c.Amount > 1000 || c.Loss < 0 || c.Loss > 99 || c.Twice < 0 || c.Twice > 99 {
			return fmt.Errorf("invalid jitter (delay %d ms, %d%% lost, %d%% duplicated): the delay must be 0 to 1000 ms, the percentages must be 0 to 99, and --peer is not supported", c.Amount, c.Loss, c.Twice)
		}
	case WhatLarge:
		if c.Amount < 100 || c.Amount > 65535 {
			return fmt.Errorf("invalid packet size %d: it must be 100 to 65535 bytes", c.Amount)
		}
	case WhatLoss:
		if c.Amount < 1 || c.Amount > 99 {
			return fmt.Errorf("invalid packet loss %d%%: it must be 1 to 99; to drop all packets, omit --what", c.Amount)
		}
	case WhatDouble:
		if c.Direction != In || c.Peer != "" {
			return errors.New("packet duplication requires --direction in and does not support --peer")
		}
	default:
		return fmt.Errorf("unknown kind of fault %q; use %s, %s, %s, %s, %s or %s", c.What, WhatTCP, WhatUDP, WhatLarge, WhatLoss, WhatDouble, WhatJitter)
	}
	return nil
}

// impair writes all faults that are not plain cuts into the switch anew, as one transaction. The
// caller holds the lock.
func (s *netswitch) impair() error {
	nodes := make([]string, 0, len(s.cuts))
	for n := range s.cuts {
		nodes = append(nodes, n)
	}
	sort.Strings(nodes)
	script := "flush chain bridge picketlab impaired\n"
	// The kernel has no duplication in the bridge family; a port's egress hook does have it.
	doubles := "table netdev picketlab {}\ndelete table netdev picketlab\n"
	doubled := 0
	for _, n := range nodes {
		for _, c := range s.list(n) {
			switch p := port(n, c.Link); {
			case c.Carrier || c.plain() || c.What == WhatJitter:
			case c.What == WhatDouble && s.ports[p]:
				doubles += fmt.Sprintf("table netdev picketlab {\n\tchain to%d {\n\t\ttype filter hook egress device %q priority 0; policy accept;\n\t\tcounter dup to %q\n\t}\n}\n", doubled, p, p)
				doubled++
			case c.What != WhatDouble:
				script += c.rules(p)
			}
		}
	}
	return s.sh.nft(script + doubles)
}

// rules are the rules of one fault of the cable at port p.
func (c Cut) rules(p string) string {
	var b strings.Builder
	for _, d := range []Direction{In, Out} {
		if c.Direction != Both && c.Direction != d {
			continue
		}
		here, there := "oifname", "iifname"
		if d == Out {
			here, there = there, here
		}
		match := fmt.Sprintf("%s %q", here, p)
		if c.Peer != "" {
			match += fmt.Sprintf(" %s %q", there, port(c.Peer, c.Link))
		}
		for _, m := range c.matches() {
			fmt.Fprintf(&b, "add rule bridge picketlab impaired %s %s counter drop\n", match, m)
		}
	}
	return b.String()
}

func (c Cut) matches() []string {
	switch c.What {
	case WhatTCP, WhatUDP:
		l4 := "meta l4proto " + string(c.What)
		return []string{fmt.Sprintf("%s th dport %d", l4, picketPort), fmt.Sprintf("%s th sport %d", l4, picketPort)}
	case WhatLarge:
		return []string{fmt.Sprintf("meta length > %d", c.Amount)}
	case WhatLoss:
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
	case WhatLarge:
		parts = append(parts, fmt.Sprintf("packets over %d bytes", c.Amount))
	case WhatLoss:
		parts = append(parts, fmt.Sprintf("%d %% loss", c.Amount))
	case WhatDouble:
		parts = append(parts, "doubled")
	case WhatJitter:
		parts = append(parts, fmt.Sprintf("0 to %d ms late, %d %% lost, %d %% twice, seed %d", c.Amount, c.Loss, c.Twice, c.Seed))
	case WhatTCP, WhatUDP:
		parts = append(parts, strings.ToUpper(string(c.What))+fmt.Sprintf(" %d", picketPort))
	}
	if c.Peer != "" {
		parts = append(parts, "with "+c.Peer)
	}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ", ")
}
