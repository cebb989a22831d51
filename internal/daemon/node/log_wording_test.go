//go:build integration

package node

import (
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

// checkLogOrder checks that the patterns match log in the given order.
func checkLogOrder(t *testing.T, where, log string, patterns ...string) {
	t.Helper()
	rest := log
	for _, p := range patterns {
		at := regexp.MustCompile(p).FindStringIndex(rest)
		if at == nil {
			t.Errorf("%s does not match %q after the preceding patterns:\n%s", where, p, rest)
			return
		}
		rest = rest[at[1]:]
	}
}

// TestHeartbeatStyleLogLines replays the first of the old acceptance tests, in which the nodes start and one
// acquires a group, and then puts the owner on standby. It checks that the daemons log the phrases that an
// administrator of Linux-HA Heartbeat searches for, in the expected order.
func TestHeartbeatStyleLogLines(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.bootstrap("prod")
	tc.join(tc.machines[1])
	eventually(t, waitTimeout, "node2 is up, so that node3 finds it at its start", func() bool {
		s := tc.machines[0].runningNode().replica.State()
		return !s.Node("node2").Up.IsZero()
	})
	tc.join(tc.machines[2])
	tc.waitForVoters(3)
	tc.apply(tc.clusterFile("prod", "web"))
	old := tc.waitForGroup("web")
	eventually(t, waitTimeout, "its log is written", func() bool {
		return strings.Contains(old.log.String(), "group web runs on "+old.name)
	})
	checkLogOrder(t, "the owner", old.log.String(), `Status update for node `+old.name+`: status active`, `group web granted to `+old.name,
		`acquiring .*web`, `acquired .* in \d+ ms.*web`, `group web runs on `+old.name)
	for _, p := range tc.machines[:2] {
		eventually(t, waitTimeout, "node3 says that it found "+p.name+" at its start", func() bool {
			return strings.Contains(tc.machines[2].log.String(), "Status update for node "+p.name+`: status active"`)
		})
	}
	for _, p := range tc.machines {
		if p != old && !strings.Contains(old.log.String(), "Link "+p.name+":lo up.") {
			t.Errorf("%s did not log that its link to %s came up", old.name, p.name)
		}
	}
	tc.follower().mustOperate(control.Operation{Kind: "node-standby", Node: old.name})
	eventually(t, waitTimeout, "the group moves", func() bool {
		l := tc.leader()
		if l == nil {
			return false
		}
		s := l.runningNode().replica.State()
		g := s.Group("web")
		return g != nil && g.Phase == state.PhaseStarted && string(g.Owner.Node) != old.name
	})
	now := tc.waitForGroup("web")
	eventually(t, waitTimeout, "both logs are written", func() bool {
		return strings.Contains(now.log.String(), "group web runs on "+now.name) && strings.Contains(old.log.String(), "group web released by "+old.name)
	})
	checkLogOrder(t, "the old owner", old.log.String(), old.name+` wants to go standby, by root`, `group web will be stopped and released`, `releasing .*web`, `released .* in \d+ ms.*web`, `group web released by `+old.name)
	checkLogOrder(t, "the new owner", now.log.String(), old.name+` wants to go standby, by root`, `group web released by `+old.name, `group web granted to `+now.name, `acquiring .*web`, `acquired .* in \d+ ms.*web`, `group web runs on `+now.name)
	lost := tc.machines[0]
	if lost == now {
		lost = tc.machines[1]
	}
	lost.crash()
	eventually(t, waitTimeout, "its link is late, then dead", func() bool { return strings.Contains(now.log.String(), "Link "+lost.name+":lo dead.") })
	checkLogOrder(t, "who is left", now.log.String(), `late heartbeat: link `+lost.name+`:lo`, `Link `+lost.name+`:lo dead\.`)
}
