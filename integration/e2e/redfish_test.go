//go:build integration && slow

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// redfishFile returns the lab's cluster configuration with Redfish instead of IPMI fence devices. pins maps
// node names to the known certificate fingerprints of their BMCs.
func redfishFile(nodes []string, pins map[string]string) string {
	file := clusterFile(nodes, "", "")
	for i, n := range nodes {
		at := netlab.Addr(i, netlab.LinkBMC)
		entry := fmt.Sprintf("redfish: https://%s\n        user: %s\n        password_file: /etc/picket/%s.bmc", at,
			netlab.BMCUser, n)
		if pins[n] != "" {
			entry += "\n        fingerprint: sha256:" + pins[n]
		}
		old := regexp.MustCompile(`ipmitool: .* -H ` + regexp.QuoteMeta(at.String()) + ` .*`)
		file = old.ReplaceAllLiteralString(file, entry)
	}
	return file
}

// TestRedfish pins the untrusted certificates of the BMCs with the fingerprints that picket reports. It then
// kills the owner's daemon, and checks that the node is powered off through Redfish and that the group fails
// over.
func TestRedfish(t *testing.T) {
	tc := newCluster(t)
	tc.runScenario("unknown-certificate-then-a-dead-owner", func(s *scenario) {
		s.must(s.Apply(s.ctx, redfishFile(s.Nodes, nil)))
		pins := map[string]string{}
		shown := regexp.MustCompile(`fingerprint: sha256:([0-9a-f]{64})`)
		for i, n := range s.Nodes {
			s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
				// The command is expected to fail and to print the fingerprint.
				out, _ := s.PicketQuiet(s.ctx, s.Nodes[(i+1)%3], "fence", "test", n)
				if m := shown.FindStringSubmatch(strings.Join(strings.Fields(out.Stdout+out.Stderr), " ")); m != nil {
					pins[n] = m[1]
					return "", nil
				}
				return "the fingerprint of the BMC of " + n + ": " + out.Stdout + out.Stderr, nil
			}))
		}
		s.must(s.Apply(s.ctx, redfishFile(s.Nodes, pins)))
		_, err := s.AwaitHealthy(s.ctx, settleTimeout)
		s.must(err)
		s.must(s.Lab.Kill(s.ctx, s.owner))
		s.awaitStatus("another node has the group", func(st cluster.Status) bool {
			g := st.Group(cluster.WebGroup)
			return isWebRunning(st) && g.Owner != s.owner
		})
		list, err := s.PowerCommands(s.ctx, s.startedAt)
		s.must(err)
		if len(list) == 0 || list[0].Node != s.owner || list[0].Op != "down" {
			s.Errorf("power commands: %+v", list)
		}
	})
}
