package config

import (
	"fmt"
	"slices"
	"testing"
)

func TestNodePeers(t *testing.T) {
	const base = "cluster: a\ncluster_id: 0123abcd\nname: n1\nlinks: [{interface: eth0, address: 10.0.0.1}]\n"
	const refused = ""
	for value, want := range map[string]string{
		"":                           "[]",
		"[]":                         "[]",
		"10.0.0.2":                   "[10.0.0.2]",
		`[10.0.0.2, "fd00::"]`:       "[10.0.0.2 fd00::]",
		"\n  - ::ffff:10.0.0.2":      "[10.0.0.2]",
		"[node2]":                    refused,
		"[10.0.0.2/24]":              refused,
		"[10.0.0.2:6940]":            refused,
		"[0.0.0.0]":                  refused,
		`["fe80::1"]`:                refused,
		"{node2: 10.0.0.2}":          refused,
		"\n  - [10.0.0.2, 10.0.0.3]": refused,
	} {
		n, err := ParseNode("node.yaml", []byte(base+"peers: "+value+"\n"))
		if (err != nil) != (want == refused) || err == nil && fmt.Sprint(n.Peers) != want {
			t.Errorf("peers: %s gives %v, error %v", value, n.Peers, err)
		}
		if err != nil {
			continue
		}
		if again, err := ParseNode("node.yaml", n.Encode()); err != nil || !slices.Equal(again.Peers, n.Peers) {
			t.Errorf("peers: %s was written as %v, error %v", value, again.Peers, err)
		}
	}
}
