//go:build integration && slow

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestRecipes checks that the procedures in the how-to guides work when they are run line by line.
func TestRecipes(t *testing.T) {
	tc := newCluster(t)
	tc.runScenario("replace a node that serves", func(s *scenario) {
		s.moveWebTo("node3")
		s.runRecipe(s.readRecipe("nodes.md", "Replace a node"), "")
		s.moveWebTo("node3")
		s.assertNoFencing()
	})
	tc.runScenario("a machine that nobody would hear does not join", func(s *scenario) {
		token := s.runPicket("node1", "token", "create")
		join := "picket join 192.168.60.11 --token-file - --name node4 --link mgmt0=10.20.30.13 --no-start --config /tmp/node4.yaml --state-dir /tmp/node4"
		out, err := s.Lab.RunInput(s.ctx, []byte(token), "node3", strings.Fields(join)...)
		s.must(err)
		if out.Code == 0 || !strings.Contains(out.Stderr, "heartbeats cannot pass between this machine and node1") ||
			!strings.Contains(out.Stderr, "the token is still valid") {
			s.Errorf("the join ended with %d: %s%s", out.Code, out.Stdout, out.Stderr)
		}
	})
	tc.runScenario("replace a node that died with its BMC", func(s *scenario) {
		s.moveWebTo("node3")
		s.must(s.Lab.UnplugPower(s.ctx, "node3"))
		s.awaitStatus("the service waits for proof", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "held" })
		steps := s.readRecipe("nodes.md", "Replace a node")
		s.runRecipe(steps[:1], "")
		s.retryPicket("node1", "fence", "confirm", "node3", "--confirm", "node3", "--reason", "burnt")
		s.reinstallNode("node3")
		s.runRecipe(slices.DeleteFunc(steps[2:], func(x recipeStep) bool { return strings.HasPrefix(x.line, "mv ") }), "")
		s.moveWebTo("node3")
	})
	tc.runScenario("a forgotten BMC password", func(s *scenario) {
		steps := s.readRecipe("fencing.md", "Recover or change a BMC password")
		if printed := s.runRecipe(steps[:2], ""); !strings.Contains(printed, "/etc/picket/node2.bmc") || !strings.HasSuffix(strings.TrimSpace(printed), netlab.BMCPassword) {
			s.Errorf("the password is not found: %s", printed)
		}
		for _, n := range s.Nodes {
			s.runOn(n, "sh", "-c", "echo outdated >/etc/picket/node2.bmc")
		}
		if output := s.runPicketRefused("node1", "fence", "test", "node2"); !strings.Contains(output, "does not accept user") {
			s.Errorf("of a wrong password it says: %s", output)
		}
		s.awaitStatus("status says it", func(st cluster.Status) bool { return hasCondition(st, "FENCE_DEVICE_FAILED") })
		s.runRecipe(steps[2:], "s/.+/"+netlab.BMCPassword+"/")
		s.assertNotMoved(s.awaitHealthy())
		s.assertNoFencing()
	})
	tc.runScenario("a certificate has expired", func(s *scenario) {
		s.expireCertificate("node2")
		s.runRecipe(s.readRecipe("certificates.md", "Fix an expired certificate"), "")
		s.awaitCertificateRenewed("node2")
		s.assertNotMoved(s.awaitHealthy())
	})
	tc.runScenario("the site is off until its certificates have expired", func(s *scenario) {
		s.runRecipe(s.readRecipe("maintenance.md", "Shut down and start the entire cluster"), "")
		for _, n := range s.Nodes {
			s.expireCertificate(n)
		}
		late := s.owner
		for _, n := range s.otherMembers() {
			s.must(s.Lab.PlugPower(s.ctx, n))
			s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, n) }))
		}
		s.awaitStatus("a majority serves", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != late })
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
		s.healFaults()
		s.awaitHealthy()
		for _, n := range s.Nodes {
			s.awaitCertificateRenewed(n)
		}
		s.assertNoFencing()
	})
	tc.runScenario("rename a node", func(s *scenario) {
		s.moveWebTo("node3")
		steps := s.readRecipe("nodes.md", "Rename a node")
		s.runRecipe(steps, `s/node3([],:])/db3\1/`)
		s.moveWebTo("db3")
		// Restore the original name, by which the lab identifies the machine.
		back := strings.NewReplacer("remove node3", "remove db3", "--name db3", "--name node3")
		for i := range steps {
			steps[i].line = back.Replace(steps[i].line)
		}
		s.runRecipe(steps, "s/db3/node3/")
		s.moveWebTo("node3")
		s.assertNoFencing()
	})
}
