//go:build integration && slow

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
)

// TestOldTokens checks that "picket token create", whose output scripts parse, prints exactly the same line as
// in each release. It also checks that a token can be revoked before the upgrade is finalized, and stays
// revoked afterwards.
func TestOldTokens(t *testing.T) {
	// This matches the token and the leader's addresses.
	varying := regexp.MustCompile(`picket1\.[a-z0-9]+\.[a-z0-9]+|\d+(\.\d+){3}`)
	shape := func(line string) string { return varying.ReplaceAllString(line, "X") }
	old := lastRelease(t)
	tc := newReleaseCluster(t, old.program)
	tc.runScenario("upgraded", func(s *scenario) {
		oldLine := s.runPicket(s.owner, "token", "create")
		s.replaceAllDaemons(suite.binary, s.replaceByReload)
		s.awaitQuiescent()
		line := s.runPicket(s.owner, "token", "create")
		if shape(line) != shape(oldLine) {
			s.Errorf("it prints %q, and printed %q", line, oldLine)
		}
		// Join a second node1 with its own files. The join is refused because of the duplicate name.
		assertJoinRefused := func(line, want string) {
			s.Helper()
			script := fmt.Sprintf(`d=$(mktemp -d); echo '%s' | picket --config $d/node.yaml --state-dir $d/lib join %s --token-file - --name node1 --link eth0=%s --no-start`,
				line, netlab.Addr(0, netlab.LinkPublic), netlab.Addr(2, netlab.LinkPublic))
			out, err := s.Lab.Run(s.ctx, s.Nodes[2], "sh", "-c", script)
			if s.must(err); out.Code == 0 || !strings.Contains(out.Stderr, want) {
				s.Errorf("exit %d: %s; want %q", out.Code, out.Stderr, want)
			}
		}
		assertJoinRefused(oldLine, "the token was revoked: create a new one")
		s.replaceAllDaemons(suite.binary, s.replaceByRestart)
		s.awaitQuiescent()
		assertJoinRefused(oldLine, "it was revoked by a refused join of node1")
		s.runPicket(s.owner, "upgrade", "finalize")
		assertJoinRefused(oldLine, "it was revoked by a refused join of node1")
		assertJoinRefused(line, "the token was revoked: create a new one")
		assertJoinRefused(line, "it was revoked by a refused join of node1")
	})
}
