//go:build integration

package e2e

import (
	"strings"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// assertOutput runs picket on node3, and checks its exit code and that its output contains want.
func (s *dbScenario) assertOutput(code int, want, input string, args ...string) {
	s.Helper()
	out, err := s.Lab.RunInput(s.ctx, []byte(input), "node3", append([]string{"picket"}, args...)...)
	s.must(err)
	s.Logf("picket %s\n%s%s", strings.Join(args, " "), out.Stderr, out.Stdout)
	if out.Code != code || !strings.Contains(strings.Join(strings.Fields(out.Stdout+out.Stderr), " "), want) {
		s.Fatalf("got exit code %d, want %d and %q", out.Code, code, want)
	}
}

func (s *dbScenario) awaitDBCondition(code string) {
	s.Helper()
	s.awaitStatus(code, func(st cluster.Status) bool { return hasCondition(st, code) })
}

func (s *dbScenario) awaitSettingEverywhere(name, want string) {
	s.Helper()
	for _, n := range s.db.dbNodes {
		s.pollUntil(name+" is "+want+" on "+n, func() bool { return s.query(n, "show "+name) == want })
	}
}

// testDBLowerLimit declares settings, of which one needs only a reload, and one a restart that begins with the primary.
func testDBLowerLimit(s *dbScenario) {
	before := s.serverStartTime(s.primary)
	s.assertOutput(4, `rejects the parameters: unrecognized configuration parameter "work_men"`, s.db.configFile(", parameters: {work_men: 8MB}"), "apply", "-")
	s.assertOutput(0, "parameters", s.db.configFile(", parameters: {work_mem: 8MB, max_connections: 60}"), "apply", "-")
	s.awaitSettingEverywhere("work_mem", "8MB")
	s.assertOutput(0, "max_connections", "", "postgresql", "status")
	if s.serverStartTime(s.primary) != before {
		s.Error("the change has restarted the primary")
	}
	s.Logf("the client waited %s", s.measureOutage(func() {
		s.assertOutput(0, "restarted "+s.primary+", then", "", "postgresql", "restart", "db", "--pending")
	}))
	s.awaitSettingEverywhere("max_connections", "60")
	s.assertOutput(0, `"changed": false`, "", "postgresql", "restart", "--pending", "--json")
	s.assertNoEvent("COPY_ANEW")
	s.assertNoFencing()
}
