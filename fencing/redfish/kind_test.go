package redfish_test

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/internal/config"
)

// clusterFile returns a cluster configuration in which node1 has the given fence entry.
func clusterFile(entry string) []byte {
	return []byte("cluster: c\nnodes:\n  node1:\n    fence:\n      - " + strings.ReplaceAll(entry, "\n", "\n        ") +

		"\n  node2: {}\n  node3: {}\ngroups:\n" +
		"  web:\n    nodes: [node1, node2]\n    resources: [{script: /etc/init.d/foo}]\n")
}

const validEntry = "redfish: https://10.20.30.101\nuser: picket\npassword_file: /etc/picket/node1.bmc\n"

// TestClusterFile checks that valid entries are accepted and that invalid ones give a helpful error.
func TestClusterFile(t *testing.T) {
	pin := "fingerprint: sha256:" + strings.Repeat("ab", 32)
	for entry, want := range map[string]string{
		validEntry + pin: "",
		validEntry + "port: System.Embedded.1\nca_file: /etc/picket/bmc-ca.pem\nidentity: trusted": "is trusted, not verified",
		validEntry + "fingerprint: [" + strings.TrimSpace(strings.Repeat("AB:", 31)) + "AB]":       "",
		validEntry + "insecure: true":                                 "could read the password",
		"redfish: 10.20.30.101:8443\nuser: picket\npassword_file: /p": "",
		"redfish: http://10.20.30.101\nuser: a\npassword_file: /p":    "write https://",
		"redfish: https://a:canary@b\nuser: a\npassword_file: /p":     "specify the user",
		"redfish: https://b/redfish/v1\nuser: a\npassword_file: /p":   "write https://b",
		"redfish: https://b:0\nuser: a\npassword_file: /p":            "from 1 to 65535",
		"redfish: https://10.20.30.101\nuser: picket":                 "password_file: /etc/picket/node1.bmc",
		"redfish: https://b\nuser: a\npassword_file: pass":            "write the full path, such as /etc/picket/pass",
		validEntry + "fingerprint: " + strings.Repeat("ab", 20):       "use the SHA-256 fingerprint",
		validEntry + "fingerprint: sha256:abcd":                       "64 hexadecimal digits",
		validEntry + "insecure: true\n" + pin:                         "remove 'insecure'",
		validEntry + "ca_file: /ca\n" + pin:                           "keep one of them",
		"redfish: https://b\nuser: 'a:b'\npassword_file: /p":          "use an account whose name has no colon",
		validEntry + "identity: certain":                              "write 'identity: trusted'",
		validEntry + "timeout: 5s":                                    "15s",
		validEntry + "insecure: maybe":                                "write true or false",
		"user: picket\npassword_file: /p":                             "",
	} {
		c, err := config.ParseCluster("c.yaml", clusterFile(entry))
		good := want == "" || strings.Contains(want, "trusted, not") || strings.Contains(want, "could read")
		switch {
		case !strings.HasPrefix(entry, "redfish"):
			if err == nil {
				t.Errorf("%s: accepted", entry)
			}
		case good != (err == nil):
			t.Errorf("%s: %v", entry, err)
		case err != nil && !strings.Contains(err.Error(), want):
			t.Errorf("%s: %v; want %q", entry, err, want)
		case err == nil:
			var warned strings.Builder
			for _, w := range c.Warnings {
				warned.WriteString(w)
			}
			if !strings.Contains(warned.String(), want) {
				t.Errorf("%s: warnings = %q, want %q", entry, warned.String(), want)
			}
			d := c.Config.Nodes[0].Fence[0]
			if a := devices.InfoOf(d); a.Port == 0 || len(a.Secrets) != 1 || d.ID != "redfish-1" {
				t.Errorf("%s: %+v, %+v", entry, d, a)
			}
		}
	}
}

// TestTimeout checks that the 'timeout' key extends the time limits of both a power operation and each request.
func TestTimeout(t *testing.T) {
	for entry, want := range map[string][2]time.Duration{
		validEntry:                  {0, 5 * time.Second},
		validEntry + "timeout: 30s": {30 * time.Second, 7500 * time.Millisecond},
		validEntry + "timeout: 60s": {time.Minute, 15 * time.Second},
	} {
		c, err := config.ParseCluster("c.yaml", clusterFile(entry))
		if err != nil {
			t.Fatal(err)
		}
		d := c.Config.Nodes[0].Fence[0]
		if got := devices.InfoOf(d).CheckTime; d.Other.Timeout != want[0] || got != want[1] {
			t.Errorf("%s: %v and %v, want %v", entry, d.Other.Timeout, got, want)
		}
	}
}
