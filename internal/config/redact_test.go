package config

import (
	"strings"
	"testing"
)

// TestPasswordsInURLs checks that a source line quoted in an error does not show the password of a URL.
func TestPasswordsInURLs(t *testing.T) {
	for _, device := range []string{"redfish: https://picket:geheim@10.0.0.1", "redfish: 'https://picket:ge heim@10.0.0.1'",
		"proxmox: https://picket:ge@heim@pve1:8006", "libvirt: qemu+ssh://picket:geheim@hv1/system",
		"libvirt: qemu+ssh://:geheim@hv1/system"} {
		_, err := ParseCluster("c.yaml", []byte("cluster: c\nnodes:\n  n1:\n    fence:\n      - "+device+"\n"))
		if err == nil || strings.Contains(err.Error(), "heim") || !strings.Contains(err.Error(), "c.yaml:5:") {
			t.Errorf("%s: %v", device, err)
		}
	}
}
