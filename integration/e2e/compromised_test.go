//go:build integration && slow

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestReplaceCompromisedNode follows the procedure in docs/security.md for a compromised node that runs the
// service. After the initial failover, the client must notice nothing.
func TestReplaceCompromisedNode(t *testing.T) {
	newCluster(t).runScenario("owner", func(s *scenario) {
		bad, good := s.owner, s.otherMembers()
		s.must(s.Lab.UnplugPower(s.ctx, bad))
		s.awaitStatus("the service waits for proof", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "held" })
		s.retryPicket(good[0], "fence", "confirm", bad, "--confirm", bad, "--reason", "cords pulled")
		serving, err := s.AwaitWebGroupRunning(s.ctx, actionTimeout, func(owner string) bool { return owner != bad })
		s.must(err)
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
		from := check.Now()

		whole := s.runPicket(good[0], "config", "show")
		without := regexp.MustCompile(`  `+bad+`:\n    fence:\n.*\n|`+bad+`, |, `+bad).ReplaceAllString(whole, "")
		s.must(s.Apply(s.ctx, without))
		if output := s.retryPicket(good[0], "node", "remove", bad); !strings.Contains(output, "/etc/picket/"+good[1]+".bmc") {
			s.Errorf("the removal does not name the passwords: %s", output)
		}
		s.Log(s.retryPicket(good[0], "ca", "rotate"))

		// Reinstall the machine and join it with a token from the new CA.
		s.reinstallNode(bad)
		token, i := regexp.MustCompile(`picket1\.\S+`).FindString(s.runPicket(good[0], "token", "create")), s.NodeIndex(bad)
		out, err := s.Lab.Run(s.ctx, bad, "sh", "-c", fmt.Sprintf(
			"echo %s | picket join %s --token-file - --name %s --link eth0=%s --link eth1=%s --no-start", token,
			netlab.Addr(s.NodeIndex(good[0]), netlab.LinkPublic), bad, netlab.Addr(i, netlab.LinkPublic), netlab.Addr(i, netlab.LinkHeartbeat)))
		if s.must(err); out.Code != 0 {
			s.Fatalf("the new machine cannot join: %s", out.Stderr)
		}
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, bad) }))
		s.awaitStatus(bad+" is up", func(st cluster.Status) bool { return st.NodeNamed(bad).State == "online" })
		s.must(s.Apply(s.ctx, whole))
		if now, was := s.awaitHealthy().Group(cluster.WebGroup), serving.Group(cluster.WebGroup); now.Epoch != was.Epoch {
			s.Errorf("the service moved from %s to %s", was.Owner, now.Owner)
		}
		touched, err := s.DescribeVIPChanges(s.ctx, from)
		if s.must(err); touched != "" {
			s.Errorf("the address was touched: %s", touched)
		}
	})
}
