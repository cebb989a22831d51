package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestDatabaseWaitsForColocatedStorage(t *testing.T) {
	const file = `cluster: demo
nodes: [n1, n2]
groups:
  disk: {nodes: [n1, n2], resources: [{filesystem: /var/lib/mysql, device: /dev/sdb, type: ext4}]}
  proxy: {nodes: [n1, n2], after: [disk], resources: [{systemd: nginx}]}
  db: {nodes: [n1, n2], %s}
`
	for group, want := range map[string]string{
		"with: [disk], resources: [{systemd: mariadb}]":                                      "add 'after: [disk]' to group db",
		"with: [disk], after: [disk], resources: [{systemd: mariadb}]":                       "<nil>",
		"with: [disk], after: [proxy], resources: [{systemd: mariadb}]":                      "<nil>",
		"resources: [{ocf: 'heartbeat:podman', params: {image: 'example.org/postgres:17'}}]": "stores data",
	} {
		if _, err := ParseCluster("", fmt.Appendf(nil, file, group)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", group, err, want)
		}
	}
}
