//go:build integration && slow

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// claimsUnreachable matches the statements that no heartbeats arrive from a node.
var claimsUnreachable = regexp.MustCompile(`on any link|no heartbeats arrive from|has sent no heartbeat for`)

// stubbornScript fails to stop while /etc/picket/stuck exists. While /etc/picket/broken exists, it fails even if nothing runs.
// A copy under another name is a different service.
const stubbornScript = `#!/bin/sh
marker=/run/$(basename "$0")
if [ -e /etc/picket/broken ]; then echo "the instance is in an odd state" >&2; [ "$1" = status ] && exit 4; exit 1; fi
case $1 in
start) touch $marker ;;
stop) [ -e /etc/picket/stuck -a -e $marker ] && exit 1; rm -f $marker ;;
status) [ -e $marker ] || exit 3 ;;
esac
`

// scriptedWebFile returns a cluster configuration in which web has a script before its virtual IP.
func scriptedWebFile(nodes []string, script string) string {
	return strings.Replace(clusterFile(nodes, "", ""), "    resources:\n",
		"    stop_timeout: 12s\n    resources:\n      - {script: /etc/picket/scripts/"+script+", monitor: 1s}\n", 1)
}

// statusEntry is an element of the conditions or troubles in "picket status --json".
type statusEntry struct{ Code, State, Text, Action string }

// statusReport holds the parts of "picket status --json" that TestStatusAccuracy checks.
type statusReport struct {
	State                string
	Conditions, Troubles []statusEntry
	Headlines            []struct{ Act, Text, Detail, Action, Risky string }
	Lately               []struct {
		Group  string
		DownMS int64 `json:"down_ms"`
		MostMS int64 `json:"most_ms"`
	}
}

func (st statusReport) condition(code string) (statusEntry, bool) {
	i := slices.IndexFunc(st.Conditions, func(c statusEntry) bool { return c.Code == code })
	if i < 0 {
		return statusEntry{}, false
	}
	return st.Conditions[i], true
}

// awaitStatusReport polls the status of node until it satisfies ok.
func (s *scenario) awaitStatusReport(node, what string, ok func(statusReport) bool) (st statusReport) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (string, error) {
		out, err := s.PicketQuiet(s.ctx, node, "status", "--json")
		if st = (statusReport{}); err != nil || json.Unmarshal([]byte(out.Stdout), &st) != nil || !ok(st) {
			return what + "; the status is " + out.Stdout, nil
		}
		return "", nil
	}))
	return st
}

// awaitCondition polls the status of a node until it has a condition.
func (s *scenario) awaitCondition(node, code string) (st statusReport, c statusEntry) {
	s.Helper()
	st = s.awaitStatusReport(node, node+" reports "+code, func(st statusReport) (found bool) {
		c, found = st.condition(code)
		return found
	})
	return st, c
}

// TestStatusAccuracy checks the statements of the status that depend on real scripts, BMCs and clients.
// TestStatus in the simulator checks the others.
func TestStatusAccuracy(t *testing.T) {
	tc := newCluster(t)
	tc.runScenario("setup", func(s *scenario) {
		s.setFileOnAllNodes("scripts/app", stubbornScript)
		s.setFileOnAllNodes("scripts/app2", stubbornScript)
		s.applyConfig(scriptedWebFile(s.Nodes, "app"))
	})
	tc.runScenario("the downtime after a failed stop", (*scenario).testDowntimeAfterFailedStop)
	tc.runScenario("a script blocks a rebooted node", (*scenario).testScriptBlocksRejoin)
	tc.runScenario("a service is replaced during maintenance", (*scenario).testServiceReplacedInMaintenance)
	tc.runScenario("a BMC rejects the password", (*scenario).testBMCRejectsPassword)
}

func (s *scenario) testDowntimeAfterFailedStop() {
	defer s.setFileOnAllNodes("stuck", "")
	next := s.otherMembers()[0]
	s.tryShell(s.owner, "touch /etc/picket/stuck")
	moved := make(chan struct{})
	go func() {
		defer close(moved)
		_, _ = s.PicketQuiet(s.ctx, next, "group", "move", cluster.WebGroup, "--to", next) // Its result does not matter here.
	}()
	defer func() { <-moved }()
	st := s.awaitStatusReport(next, "web is down before its stop has failed", func(st statusReport) bool {
		return slices.ContainsFunc(st.Troubles, func(t statusEntry) bool {
			return t.State == "down" && (t.Code == "RELEASING" || t.Code == "STOP_LASTS")
		})
	})
	if st.State == "ok" {
		s.Errorf("the state is ok while web is down: %+v", st)
	}
	st = s.awaitStatusReport(next, "the outage is reported", func(st statusReport) bool {
		return len(st.Lately) > 0 && st.Lately[0].Group == cluster.WebGroup
	})
	s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	gap, err := s.LongestOutage(s.ctx, s.startedAt, check.Now())
	s.must(err)
	// The tolerance is half of the outage, which grows with the delays of a busy machine.
	least, most := time.Duration(st.Lately[0].DownMS)*time.Millisecond, time.Duration(st.Lately[0].MostMS)*time.Millisecond
	if actual := gap.Length(); least < actual/2 || most < least || most > actual*3/2 {
		s.Errorf("the client had no service for %v, and status reports %v to %v", actual, least, most)
	}
}

func (s *scenario) testScriptBlocksRejoin() {
	defer s.setFileOnAllNodes("broken", "")
	// Unplugging also cuts off the BMC, so the node is not fenced before it returns.
	s.must(s.Lab.UnplugPower(s.ctx, s.owner))
	s.must(os.WriteFile(filepath.Join(s.Lab.Dir(), "nodes", s.owner, "etc", "broken"), nil, 0o644))
	s.awaitStatus("web is held", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "held" })
	s.cutLinks(s.owner, netlab.Both, netlab.LinkBMC)
	s.must(s.Lab.PlugPower(s.ctx, s.owner))
	for _, node := range []string{s.otherMembers()[0], s.owner} {
		st, c := s.awaitCondition(node, "CLEANUP_BLOCKS_REJOIN")
		if !strings.Contains(c.Text, "/etc/picket/scripts/app") {
			s.Errorf("%s does not name the script: %s", node, c.Text)
		}
		for _, h := range st.Headlines {
			if strings.Contains(h.Action+h.Risky, "fence confirm") || claimsUnreachable.MatchString(h.Text+h.Detail) {
				s.Errorf("%s treats the running %s as unreachable: %+v", node, s.owner, h)
			}
		}
	}
}

func (s *scenario) testServiceReplacedInMaintenance() {
	s.runPicket(s.owner, "node", "maintenance", s.owner)
	defer s.runPicket(s.owner, "node", "online", s.owner)
	s.tryShell(s.owner, "/etc/picket/scripts/app stop && /etc/picket/scripts/app2 start")
	s.applyConfig(scriptedWebFile(s.Nodes, "app2"))
	st, _ := s.awaitCondition(s.owner, "CHECK_OUTDATED")
	if len(st.Troubles) > 0 || st.Headlines[0].Act == "now" {
		s.Errorf("status demands action: %+v", st)
	}
}

func (s *scenario) testBMCRejectsPassword() {
	target, asked := s.owner, s.otherMembers()[0]
	password, err := os.ReadFile(filepath.Join(s.Lab.Dir(), "nodes", asked, "etc", target+".bmc"))
	s.must(err)
	s.setFileOnAllNodes(target+".bmc", "not-the-password\n")
	defer func() {
		s.setFileOnAllNodes(target+".bmc", string(password))
		s.runPicket(asked, "fence", "test", target)
	}()
	_, err = s.PicketQuiet(s.ctx, asked, "fence", "test", target)
	s.must(err)
	if _, c := s.awaitCondition(asked, "FENCE_DEVICE_FAILED"); !strings.Contains(c.Text, "rejected the credentials") {
		s.Errorf("status does not say that the login was rejected: %s", c.Text)
	}
}
