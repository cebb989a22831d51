package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
)

// readFirewall reads the packet filter's rules, and returns a function that analyzes them for a port. It uses nft, or iptables-save if
// nft is not installed.
func readFirewall(ctx context.Context) func(port int) FirewallFacts {
	out, err := runTool(ctx, "nft", "-j", "list", "ruleset")
	lacksNFT := errors.Is(err, exec.ErrNotFound)
	if lacksNFT {
		out, err = runTool(ctx, "iptables-save")
	}
	return func(port int) FirewallFacts {
		switch {
		case errors.Is(err, exec.ErrNotFound):
			return FirewallFacts{Why: "cannot read the firewall rules, because neither nft nor iptables-save is installed"}
		case err != nil:
			return FirewallFacts{Why: "cannot read the firewall rules: " + firstLine(err.Error()) + "; run the command as root"}
		case lacksNFT:
			return analyzeIPTables(string(out), port)
		}
		f, err := analyzeNFT(out, port)
		if err != nil {
			return FirewallFacts{Why: "cannot parse the output of nft: " + err.Error()}
		}
		return f
	}
}

type nftRule struct {
	Family string                       `json:"family"`
	Table  string                       `json:"table"`
	Chain  string                       `json:"chain"`
	Expr   []map[string]json.RawMessage `json:"expr"`
}

type nftChain struct {
	Family string `json:"family"`
	Table  string `json:"table"`
	Name   string `json:"name"`
	Hook   string `json:"hook"`
	Policy string `json:"policy"`
}

// analyzeNFT parses a ruleset in the format of libnftables-json(5). It finds the rules that drop port, and the
// chains that drop by default while no rule in their table accepts port. A rule that drops the port after an
// earlier rule in the same chain accepted it is not reported, because its purpose is to exclude other machines.
func analyzeNFT(text []byte, port int) (FirewallFacts, error) {
	var set struct {
		List []struct {
			Chain *nftChain `json:"chain"`
			Rule  *nftRule  `json:"rule"`
		} `json:"nftables"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return FirewallFacts{}, err
	}
	f := FirewallFacts{Tool: "nft"}
	key := func(family, table, chain string) string { return family + " " + table + " " + chain }
	accepted, forward, tableAccepts := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, x := range set.List {
		if x.Chain != nil && x.Chain.Hook == "forward" {
			forward[key(x.Chain.Family, x.Chain.Table, x.Chain.Name)] = true
		}
	}
	for _, x := range set.List {
		if x.Rule == nil || forward[key(x.Rule.Family, x.Rule.Table, x.Rule.Chain)] {
			continue
		}
		k := key(x.Rule.Family, x.Rule.Table, x.Rule.Chain)
		verdict, matchesPort, summary := analyzeNFTRule(x.Rule.Expr, port)
		tableAccepts[x.Rule.Family+" "+x.Rule.Table] = tableAccepts[x.Rule.Family+" "+x.Rule.Table] || matchesPort && verdict == "accept"
		switch {
		case !matchesPort:
		case verdict == "accept":
			accepted[k] = true
		case (verdict == "drop" || verdict == "reject") && !accepted[k]:
			f.Drops = append(f.Drops, k+": "+summary)
		}
	}
	for _, x := range set.List {
		if c := x.Chain; c != nil && c.Policy == "drop" && (c.Hook == "input" || c.Hook == "output") && !tableAccepts[c.Family+" "+c.Table] {
			f.Policy = append(f.Policy, "chain "+key(c.Family, c.Table, c.Name))
		}
	}
	return f, nil
}

// analyzeNFTRule returns a rule's verdict, whether the rule applies to port, and a short summary of the rule. A
// rule that matches UDP or TCP without a port applies to every port.
func analyzeNFTRule(expr []map[string]json.RawMessage, port int) (verdict string, matchesPort bool, summary string) {
	var parts []string
	proto, ports, hit := false, false, false
	for _, e := range expr {
		for k, v := range e {
			switch k {
			case "match":
				m := parseNFTMatch(v)
				parts = append(parts, m.describe())
				switch {
				case m.field == "dport" || m.field == "sport":
					ports = true
					hit = hit || m.op != "!=" && nftValueContainsPort(m.right, port)
				case m.field == "l4proto" || m.field == "protocol" || m.field == "nexthdr":
					proto = proto || m.op != "!=" && (strings.Contains(string(m.right), "udp") || strings.Contains(string(m.right), "tcp"))
				}
			case "drop", "reject", "accept":
				verdict = k
				parts = append(parts, k)
			}
		}
	}
	return verdict, hit || proto && !ports, strings.Join(parts, " ")
}

type nftMatch struct {
	op, proto, field string
	right            json.RawMessage
}

func (m nftMatch) describe() string {
	return strings.TrimSpace(strings.Join([]string{m.proto, m.field, strings.TrimPrefix(m.op, "=="), strings.ReplaceAll(string(m.right), `"`, "")},
		" "))
}

func parseNFTMatch(raw json.RawMessage) nftMatch {
	var m struct {
		Op   string `json:"op"`
		Left struct {
			Payload *struct {
				Protocol string `json:"protocol"`
				Field    string `json:"field"`
			} `json:"payload"`
			Meta *struct {
				Key string `json:"key"`
			} `json:"meta"`
		} `json:"left"`
		Right json.RawMessage `json:"right"`
	}
	if json.Unmarshal(raw, &m) != nil {
		return nftMatch{}
	}
	out := nftMatch{op: m.Op, right: m.Right}
	switch {
	case m.Left.Payload != nil:
		out.proto, out.field = m.Left.Payload.Protocol, m.Left.Payload.Field
	case m.Left.Meta != nil:
		out.field = m.Left.Meta.Key
	}
	return out
}

// nftValueContainsPort reports whether the right-hand side of a match includes port. The value is a number, a
// range, or a set of numbers and ranges.
func nftValueContainsPort(raw json.RawMessage, port int) bool {
	var n int
	if json.Unmarshal(raw, &n) == nil {
		return n == port
	}
	var x struct {
		Range []int             `json:"range"`
		Set   []json.RawMessage `json:"set"`
	}
	if json.Unmarshal(raw, &x) != nil {
		return false
	}
	if len(x.Range) == 2 {
		return x.Range[0] <= port && port <= x.Range[1]
	}
	for _, e := range x.Set {
		if nftValueContainsPort(e, port) {
			return true
		}
	}
	return false
}

var iptablesPortPattern = regexp.MustCompile(`--(?:dport|sport|dports|sports) ([0-9:,]+)`)

// analyzeIPTables is like analyzeNFT for the output of iptables-save(8).
func analyzeIPTables(text string, port int) FirewallFacts {
	f := FirewallFacts{Tool: "iptables-save"}
	accepted, anyAccepts := map[string]bool{}, false
	var policy []string
	for _, line := range strings.Split(text, "\n") {
		w := strings.Fields(line)
		switch {
		case len(w) > 1 && (w[0] == ":INPUT" || w[0] == ":OUTPUT") && w[1] == "DROP":
			policy = append(policy, "chain "+w[0][1:])
		case len(w) < 4 || w[0] != "-A" || w[1] == "FORWARD":
		default:
			m := iptablesPortPattern.FindStringSubmatch(line)
			if m == nil || !portListContains(m[1], port) {
				continue
			}
			switch {
			case strings.Contains(line, "-j ACCEPT"):
				accepted[w[1]], anyAccepts = true, true
			case !accepted[w[1]] && (strings.Contains(line, "-j DROP") || strings.Contains(line, "-j REJECT")):
				f.Drops = append(f.Drops, line)
			}
		}
	}
	if !anyAccepts {
		f.Policy = policy
	}
	return f
}

func portListContains(list string, port int) bool {
	for _, p := range strings.Split(list, ",") {
		var from, to int
		if n, _ := fmt.Sscanf(p, "%d:%d", &from, &to); n == 1 {
			to = from
		}
		if from <= port && port <= to {
			return true
		}
	}
	return false
}
