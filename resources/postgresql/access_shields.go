package postgresql

import (
	"fmt"
	"iter"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// A rule of pg_hba.conf matches the client's address, but never the server's. A rule for a wide range, such as 0.0.0.0/0,
// is therefore limited only by listen_addresses, and must not begin to apply to a network because picket listens there.

// networkRule is a rule of pg_hba.conf that admits clients from a range of addresses.
type networkRule struct {
	// selector has the type, the databases and the users, and method has the method and its options.
	selector, method string
	// clients is invalid if the rule may cover any network.
	clients         netip.Prefix
	needsNoPassword bool
}

// needsNoPassword includes ident, with which the client's machine vouches for itself.
func needsNoPassword(method string) bool { return method == "trust" || method == "ident" }

// parseNetworkRule returns false for any other line, and for a rule that names its hosts.
func parseNetworkRule(line string) (r networkRule, ok bool) {
	if strings.HasPrefix(strings.TrimSpace(line), "include") { // The other file may have any rule.
		return networkRule{selector: "host all,replication all"}, true
	}
	fields, problem := parseHBARule(strings.TrimSpace(continuation.Replace(line)))
	if problem != "" || fields[0] == "local" {
		return r, false
	}
	method := fields[4:]
	r.clients, _ = netip.ParsePrefix(fields[3])
	if a, err := netip.ParseAddr(fields[3]); err == nil {
		bits, _ := net.IPMask(netip.MustParseAddr(fields[4]).AsSlice()).Size() // parseHBARule has checked it.
		r.clients, method = netip.PrefixFrom(a, bits), fields[5:]
	}
	r.selector, r.method = strings.Join(fields[:3], " "), strings.Join(method, " ")
	r.needsNoPassword = needsNoPassword(method[0])
	return r, method[0] != "reject" && (r.clients.IsValid() || fields[3] == "all" || fields[3] == "samenet")
}

// parseNetworkRules returns the networkRules in the text of pg_hba.conf.
func parseNetworkRules(text string) (rules []networkRule) {
	for line := range logicalLines(text) {
		if r, ok := parseNetworkRule(line); ok {
			rules = append(rules, r)
		}
	}
	return rules
}

// usersNetworkRules returns the networkRules that the user has written into this node's pg_hba.conf.
func (s *diskState) usersNetworkRules() []networkRule {
	text, _ := readFileIn(s.accessRulesFile(hbaFile)) // writeAccessRules reports an error.
	return parseNetworkRules(withoutMarkedLines(withoutMarkedLines(text, ownRuleMarker), copiedRuleMarker))
}

// logicalLines yields the lines of pg_hba.conf, each with the lines that continue it.
func logicalLines(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		pending := ""
		for line := range strings.Lines(text) {
			if pending += line; strings.HasSuffix(strings.TrimRight(line, "\r\n"), `\`) {
				continue
			}
			if !yield(pending) {
				return
			}
			pending = ""
		}
		if pending != "" {
			yield(pending)
		}
	}
}

// exceeds reports whether the rule covers a subnet and more. A rule for the subnet itself, or for a part of it, is meant for it.
func (r networkRule) exceeds(subnet netip.Prefix) bool {
	return !r.clients.IsValid() || r.clients.Bits() < subnet.Bits() && r.clients.Contains(subnet.Addr())
}

// shield keeps a subnet that picket has added from the rules that exceed it.
type shield struct {
	subnet netip.Prefix
	// isTotal is set if that includes the rules that authenticate their clients.
	isTotal bool
}

// withShields returns the text of pg_hba.conf with a reject above each rule that a shield applies to.
func withShields(text string, shields []shield) string {
	var b strings.Builder
	for line := range logicalLines(text) {
		r, ok := parseNetworkRule(line)
		for _, s := range shields {
			if ok && r.exceeds(s.subnet) && (s.isTotal || r.needsNoPassword) {
				fmt.Fprintf(&b, "%s %s reject%s\n", r.selector, s.subnet, shieldRuleMarker)
			}
		}
		b.WriteString(line)
	}
	return b.String()
}

// withoutTrustInTLS returns the text of pg_hba.conf with a reject above each hostssl rule that needs no password. Such a rule has
// had no effect while the user kept TLS off, and must not get one because picket turns TLS on.
func withoutTrustInTLS(text string) string {
	var b strings.Builder
	for line := range logicalLines(text) {
		fields, _ := parseHBARule(strings.TrimSpace(continuation.Replace(line))) // An invalid rule has no fields.
		if len(fields) > 0 && fields[0] == "hostssl" {
			if method := 4 + slices.IndexFunc(fields[4:], func(f string) bool { return slices.Contains(hbaMethods, f) }); needsNoPassword(fields[method]) {
				b.WriteString(strings.Join(fields[:method], " ") + " reject" + dormantRuleMarker + "\n")
			}
		}
		b.WriteString(line)
	}
	return b.String()
}

// narrowRules limits each rule without a password to the networks on which the primary listens, for a standby that listens on all.
func narrowRules(rules []string, networks []netip.Prefix) []string {
	narrowed := make([]string, 0, len(rules))
	for _, rule := range rules {
		r, ok := parseNetworkRule(rule)
		if !ok || !r.needsNoPassword || !slices.ContainsFunc(networks, r.exceeds) {
			narrowed = append(narrowed, rule)
			continue
		}
		for _, n := range networks {
			if part := fmt.Sprint(r.selector, " ", n.Masked(), " ", r.method); r.exceeds(n) && !slices.Contains(narrowed, part) {
				narrowed = append(narrowed, part)
			}
		}
	}
	return narrowed
}
