//go:build integration

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// recipeStep is one command of a documented procedure, with the node to run it on.
type recipeStep struct{ node, line string }

// readRecipe returns the commands under a heading of a page in docs/how-to.
func (s *scenario) readRecipe(file, heading string) (steps []recipeStep) {
	s.Helper()
	page, err := os.ReadFile(filepath.Join("../../docs/how-to", file))
	s.must(err)
	_, text, _ := strings.Cut(string(page), "# "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n#")
	for _, m := range regexp.MustCompile(`(?m)^ {4,}(node\d)# (.*?)(?:   .*)?$`).FindAllStringSubmatch(text, -1) {
		steps = append(steps, recipeStep{m[1], m[2]})
	}
	if len(steps) == 0 {
		s.Fatalf("%s has no commands below %q", file, heading)
	}
	return steps
}

// runRecipe runs the steps and returns their output. Lab operations replace systemctl, and the sed program in
// sed replaces editing with vi. A command that fails is retried, with the same join token.
func (s *scenario) runRecipe(steps []recipeStep, sed string) (printed string) {
	s.Helper()
	token := ""
	for _, x := range steps {
		if strings.HasPrefix(x.line, "systemctl ") {
			s.must(s.Lab.StopDaemon(s.ctx, x.node))
			if x.line == "systemctl poweroff" {
				s.must(s.Lab.UnplugPower(s.ctx, x.node))
			}
			continue
		}
		if file, ok := strings.CutPrefix(x.line, "vi "); ok {
			x.line = "sed -i -E '" + sed + "' " + file
		}
		s.must(cluster.PollUntil(s.ctx, 3*settleTimeout, func() (string, error) {
			out, err := s.Lab.RunInput(s.ctx, []byte(token+"\n"), x.node, "sh", "-c", "cd /tmp; "+x.line)
			if err == nil && out.Code != 0 {
				s.Logf("%s# %s\n%s", x.node, x.line, out.Stderr)
				s.sleep(time.Second)
				return x.line + ": " + out.Stderr, nil
			}
			printed += out.Stdout
			if t := regexp.MustCompile(`picket1\.\S+`).FindString(out.Stdout); t != "" {
				token = t
			}
			return "", err
		}))
		if strings.HasPrefix(x.line, "picket join") || strings.HasPrefix(x.line, "picket init") {
			s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, x.node) }))
		}
	}
	return printed
}

// moveWebTo moves the group web to node and waits until the client is served.
func (s *scenario) moveWebTo(node string) {
	s.Helper()
	s.retryPicket("node1", "group", "move", cluster.WebGroup, "--to", node)
	s.awaitStatus(node+" has the service", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner == node })
	s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
}

func (s *scenario) pkiDir(node string) string {
	return filepath.Join(s.Lab.Dir(), "nodes", node, "lib", "pki")
}

// expireCertificate replaces the certificate of node with one that has already expired.
func (s *scenario) expireCertificate(node string) {
	s.Helper()
	dir := s.pkiDir(node)
	ca, err := pki.LoadCA(dir)
	s.must(err)
	old, err := pki.LoadNode(dir)
	s.must(err)
	key, err := pki.ReadSecret(dir, pki.NodeKeyFile)
	s.must(err)
	request, err := pki.NewCSR(key, old.Node)
	s.must(err)
	cert, err := ca.SignNode(request, old.Node, old.Role, time.Now().Add(-2*time.Second), time.Second)
	s.must(err)
	expired, err := pki.NewIdentity(cert, key, ca.Cert)
	s.must(err)
	s.must(pki.SaveNodeCert(dir, old, expired))
}

func (s *scenario) awaitCertificateRenewed(node string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		id, err := pki.LoadNode(s.pkiDir(node))
		if err == nil && time.Until(id.Expires) < pki.NodeLife/2 {
			return "a new certificate on " + node, nil
		}
		return "", err
	}))
}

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
	tc.runSlowScenario("replace a node that died with its BMC", func(s *scenario) {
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
	tc.runSlowScenario("rename a node", func(s *scenario) {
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
