//go:build integration

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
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
