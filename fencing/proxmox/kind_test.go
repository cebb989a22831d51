package proxmox_test

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/internal/config"
)

const (
	tokenKeys  = "\ntoken: picket@pve!fence\ntoken_file: /etc/picket/pve.token\n"
	validEntry = "proxmox: https://pve1.example.com:8006" + tokenKeys
)

// clusterFile returns a cluster configuration in which node1 and node2 have the given fence entries.
func clusterFile(one, two string) []byte {
	entry := func(s string) string {
		return "\n    fence:\n      - " + strings.ReplaceAll(strings.TrimSpace(s), "\n", "\n        ")
	}
	return []byte("cluster: c\nnodes:\n  node1:" + entry(one) + "\n  node2:" + entry(two) +
		"\n  node3: {}\ngroups:\n  web:\n    nodes: [node1, node2]\n    resources: [{script: /etc/init.d/foo}]\n")
}

// TestClusterFile checks that valid entries are accepted and that invalid ones give a helpful error.
func TestClusterFile(t *testing.T) {
	for _, c := range []struct{ one, two, want string }{
		{validEntry + "port: 101", validEntry + "port: 102", ""},
		{validEntry, validEntry, ""}, // each machine is found by its UUID
		{"proxmox: [https://pve1, 'https://10.0.0.2:8006']" + tokenKeys, validEntry, ""},
		{validEntry + "port: 101", validEntry + "port: 101", "is already the fence device of node1"},
		{validEntry + "port: vm101", validEntry, "write the number of the virtual machine, such as 101"},
		{validEntry + "identity: trusted", validEntry, "add 'port: VMID'"},
		{"proxmox: https://pve1", validEntry, "add 'token: picket@pve!fence'"},
		{"proxmox: http://pve1" + tokenKeys, validEntry, "write https://"},
		{"proxmox: https://pve1\ntoken: root@pam\ntoken_file: /t", validEntry, "write USER@REALM!NAME"},
		{"proxmox:" + tokenKeys, validEntry, "write https://HOST:8006"},
		{validEntry + "user: root", validEntry, "'user'"},
	} {
		got, err := config.ParseCluster("c.yaml", clusterFile(c.one, c.two))
		if (c.want == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v; want %q", c.one, err, c.want)
		}
		if err == nil {
			a := devices.InfoOf(got.Config.Nodes[0].Fence[0])
			if a.Port != 8006 || len(a.Secrets) != 1 {
				t.Errorf("%s: %+v", c.one, a)
			}
		}
	}
}
