package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

func TestPoolResource(t *testing.T) {
	const (
		head    = "cluster: demo\nnodes: {node1: {}, node2: {}, node3: {}}\ngroups:\n  db:\n    nodes: [node1, node2]\n    proof: replication\n    resources:\n      - {postgresql: 17/main, min_standbys: 0}\n"
		address = "      - {ip: 192.168.60.201/24, interface: eth0}\n"
		pool    = "      - {pgbouncer: [192.168.60.50, 'fd00::1'], databases: [shop], password_file: /etc/picket/p, ca: /etc/picket/ca}\n"
	)
	with := func(old, new string) string { return address + strings.Replace(pool, old, new, 1) }
	for text, want := range map[string]string{
		address + pool:                               "",
		with("192.168.60.50, ", ""):                  "",
		pool + address:                               "would stop before",
		with("}", ", clone: true}"):                  "cannot be a clone",
		with("}", ", max_pause: 9s}"):                "twice pause_timeout",
		with("shop", "shop, shop"):                   "listed twice",
		with("shop", `'a"b'`):                        "not a database",
		with(", ca: /etc/picket/ca", ""):             "does not verify PgBouncer",
		with("ca: /etc/picket/ca", "insecure: true"): "",
		with("}", ", insecure: true}"):               "both 'ca' and 'insecure'",
		with("shop", ""):                             "1 to 16",
	} {
		c, err := ParseCluster("c.yaml", []byte(head+text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%sgot the error %v, want %q", text, err, want)
		}
		if err != nil {
			continue
		}
		g := c.Config.Groups[0]
		delays := slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool { return r.NeedsDrain() && !r.ToleratesLateWrites() })
		if format, _ := state.RequiredFormat(&c.Config); format != 10 || delays || g.Proof().NeedsFencing() {
			t.Errorf("%sgot format %d, proof %v, drain time: %t", text, format, g.Proof(), delays)
		}
	}
}
