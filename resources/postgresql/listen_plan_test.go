package postgresql

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func prefixes(list string) (out []netip.Prefix) {
	for _, s := range strings.Fields(list) {
		out = append(out, netip.MustParsePrefix(s))
	}
	return out
}

func TestListenPlan(t *testing.T) {
	const (
		links     = "192.168.60.11/24 10.10.10.11/24"
		vip       = "192.168.60.201/24"
		trustAll  = "host all all 0.0.0.0/0 trust"
		scramAll  = "host all all all scram-sha-256"
		bothLinks = "192.168.60.11,10.10.10.11"
	)
	for name, c := range map[string]struct {
		chosen, networks, links, vips, rule string
		want, rejected, closed              string
		lacksLinks, isDeclared              bool
	}{
		"default": {chosen: "localhost", networks: "127.0.0.1/8", links: links, vips: vip, rule: "host all all 192.168.60.0/24 md5",
			want: "localhost," + bothLinks + ",192.168.60.201"},
		"nothing chosen": {links: links, want: bothLinks},
		"a wide rule is kept from the heartbeat network": {chosen: "db1", networks: "192.168.60.11/24", links: links, vips: vip, rule: scramAll,
			want: "db1,10.10.10.11,192.168.60.201", rejected: "10.10.10.0/24"},
		"a rule for the heartbeat network applies": {links: links, vips: vip, rule: "host all all 10.10.10.0/24 trust",
			want: bothLinks + ",192.168.60.201"},
		"trust keeps the server off the heartbeat network": {chosen: "192.168.60.11", networks: "192.168.60.11/24", links: links, vips: vip, rule: trustAll,
			want: "192.168.60.11,192.168.60.201", rejected: "10.10.10.0/24"},
		"trust closes the only link": {chosen: "192.168.60.11", networks: "192.168.60.11/24", links: "10.10.10.11/24", rule: "host all all 10.0.0.0 255.0.0.0 ident",
			want: "192.168.60.11", rejected: "10.10.10.0/24", lacksLinks: true},
		"another node's address": {chosen: "192.168.60.12", networks: "192.168.60.12/32", links: links, rule: trustAll,
			want: "192.168.60.12,192.168.60.11", rejected: "10.10.10.0/24"},
		"a virtual IP in another network": {chosen: "10.10.10.11", networks: "10.10.10.11/24", links: "10.10.10.11/24", vips: vip, rule: trustAll,
			want: "10.10.10.11", rejected: "192.168.60.0/24", closed: "192.168.60.201"},
		"nor does it open its link": {chosen: "10.10.10.11", networks: "10.10.10.11/24", links: links, vips: vip, rule: trustAll, isDeclared: true,
			want: "10.10.10.11", rejected: "192.168.60.0/24", closed: "192.168.60.201"},
		"passwords in another network":               {chosen: "10.10.10.11", networks: "10.10.10.11/24", vips: vip, rule: scramAll, want: "10.10.10.11,192.168.60.201"},
		"trust for the subnet of an agent's address": {vips: "10.20.30.200/32", rule: "host all all 10.20.30.0/24 trust", want: "10.20.30.200"},
		"trust without a chosen network":             {vips: vip, rule: trustAll, closed: "192.168.60.201"},
		"declared trust without a chosen network":    {vips: vip, rule: trustAll, isDeclared: true, want: "192.168.60.201"},
		"clients behind a load balancer":             {chosen: "localhost", networks: "127.0.0.1/8", links: links, rule: scramAll, want: "localhost," + bothLinks},
		"clients of a routed virtual IP":             {links: links, vips: "203.0.113.1/32", rule: scramAll, want: bothLinks + ",203.0.113.1"},
		"a wildcard covers one family": {chosen: "0.0.0.0", networks: "0.0.0.0/32", links: links, vips: vip + " fd00::1/64", rule: trustAll,
			want: "0.0.0.0,fd00::1"},
		"an included file": {links: links, vips: vip, rule: "include more.conf", want: bothLinks + ",192.168.60.201", rejected: "10.10.10.0/24"},
	} {
		f := listenFacts{c.chosen, prefixes(c.networks), prefixes(c.links), prefixes(c.vips), parseNetworkRules(c.rule), nil, prefixes("10.20.30.11/24")}
		if !c.isDeclared {
			f.undeclaredRules = f.rules
		}
		p := f.plan()
		if fmt.Sprint(p.closed) != "["+c.closed+"]" {
			t.Errorf("%s: closes %v", name, p.closed)
		}
		var rejected []string
		for line := range strings.Lines(withShields(c.rule+"\n", p.shields)) {
			if isMarked(line, shieldRuleMarker) {
				rejected = append(rejected, strings.Fields(line)[3])
			}
		}
		if p.value != c.want || strings.Join(rejected, " ") != c.rejected || p.lacksLinks != c.lacksLinks {
			t.Errorf("%s: listens on %q, rejects %q, lacks links: %t", name, p.value, rejected, p.lacksLinks)
		}
	}
}

func TestShieldsPrecedeOnlyTheirRules(t *testing.T) {
	const (
		first  = "local all all trust\nhost shop app 10.10.10.5/32 md5\nhost all all db.example md5\nhost all guest all reject\n"
		second = "hostssl \"a b\",c \\\n +staff 0.0.0.0/0 md5 # wide\n"
	)
	shields := []shield{{netip.MustParsePrefix("10.10.10.0/24"), true}, {netip.MustParsePrefix("fd00::/64"), true}}
	got := withShields(first+second, shields)
	if want := first + `hostssl "a b",c +staff 10.10.10.0/24 reject` + shieldRuleMarker + "\n" + second; got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	if !slices.Equal(parseRules(got), parseRules(first+second)) || withShields(mergeRules(got, nil, nil, nil), shields) != got {
		t.Error("a shield would be copied to the standbys, or be added twice")
	}
}

func TestNarrowRules(t *testing.T) {
	got := narrowRules([]string{"host all all 0.0.0.0/0 ident map=m", "host all all all md5", "host all all 10.1.1.1/32 trust", "local all all trust"},
		prefixes("::1/128 192.168.60.11/24 192.168.60.5/24"))
	if want := "[host all all 192.168.60.0/24 ident map=m host all all all md5 host all all 10.1.1.1/32 trust local all all trust]"; fmt.Sprint(got) != want {
		t.Errorf("%q", got)
	}
}
