//go:build integration

package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/cli"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// commandResult is the exit code and the JSON output of a changing command.
type commandResult struct {
	control.Answer
	Error       *control.Error
	Differences []config.Difference
	exit        int
}

// runJSON runs a picket command with --json on the machine. It retries while there is no leader.
func (m *testMachine) runJSON(format string, a ...any) (res commandResult) {
	m.t.Helper()
	args := append(strings.Fields(fmt.Sprintf(format, a...)),
		"--json", "--socket", m.paths.Socket, "--config", m.paths.ConfigPath, "--state-dir", m.paths.StateDir)
	eventually(m.t, waitTimeout, format+" is answered", func() bool {
		var stdout, stderr bytes.Buffer
		res = commandResult{exit: cli.Run(timeoutContext(m.t, waitTimeout), args, strings.NewReader(""), &stdout, &stderr,
			cli.Hooks{Init: members.Init, Join: members.Join})}
		if err := json.Unmarshal(stdout.Bytes(), &res); err != nil {
			m.t.Errorf("picket %q printed %q (%v); stderr: %s", args, &stdout, err, &stderr)
		}
		return res.Error == nil || res.Error.Class != control.ClassUnavailable
	})
	return res
}

// expectChanged runs a command that must succeed and report the given value of "changed".
func (m *testMachine) expectChanged(want bool, format string, a ...any) commandResult {
	m.t.Helper()
	res := m.runJSON(format, a...)
	if res.exit != 0 || res.Changed != want {
		m.t.Fatalf("%s on %s: exit code %d, changed %t, want %t: %s %v", fmt.Sprintf(format, a...), m.name, res.exit, res.Changed, want, res.Text, res.Error)
	}
	return res
}

// expectConflict runs a command that must be refused because of exactly one setting.
func (m *testMachine) expectConflict(setting, line string) {
	m.t.Helper()
	if res := m.runJSON("%s", line); res.exit != 1 || res.Changed || len(res.Differences) != 1 || res.Differences[0].Setting != setting {
		m.t.Errorf("%s on %s: got %+v (%v), want a conflict in %s", line, m.name, res, res.Error, setting)
	}
}

// setupFlags returns the flags of init and join for the machine.
func (m *testMachine) setupFlags() string {
	return fmt.Sprintf(" --name %s --link lo=%s --port %d --no-start", m.name, m.addr, m.port)
}

// recordedCommands describes what operators' commands have left in the leader's state. The log index is unsuitable,
// because the cluster writes entries of its own.
func (tc *testCluster) recordedCommands() string {
	s := tc.waitForLeader().runningNode().replica.State()
	return fmt.Sprint(s.Revision, s.AppliedCommands, len(s.Tokens))
}

// TestRepeatedCommands runs each state-setting command twice, first on a follower and then on the leader. The
// second run must succeed without a command in the Raft log.
func TestRepeatedCommands(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	write := func(groups ...string) {
		if err := os.WriteFile(file, []byte(tc.clusterFile("prod", groups...)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	twice := func(format string, a ...any) commandResult {
		t.Helper()
		first := tc.follower().expectChanged(true, format, a...)
		before := tc.recordedCommands()
		tc.waitForLeader().expectChanged(false, format, a...)
		tc.follower().expectChanged(false, format, a...)
		if after := tc.recordedCommands(); after != before {
			t.Errorf("repeating %q changed the state from %s to %s", format, before, after)
		}
		return first
	}
	atOnce := func(line string) {
		t.Helper()
		results := make([]commandResult, len(tc.machines))
		var wg sync.WaitGroup
		for i, m := range tc.machines {
			wg.Go(func() { results[i] = m.runJSON("%s", line) })
		}
		wg.Wait()
		failed := slices.ContainsFunc(results, func(r commandResult) bool { return r.exit != 0 })
		if changed := slices.DeleteFunc(slices.Clone(results), func(r commandResult) bool { return !r.Changed }); failed || len(changed) != 1 {
			t.Errorf("%s on all nodes at once: want no failure and one change, got %+v", line, results)
		}
	}

	write("web")
	tc.follower().expectChanged(true, "apply %s --dry-run", file)
	original := twice("apply %s", file).Revision
	tc.follower().expectChanged(false, "apply %s --dry-run", file)
	tc.waitForGroup("web", tc.machines[0])
	write("web", "db")
	atOnce("apply " + file)
	twice("config rollback %d", original)
	atOnce("node standby node3")
	for _, line := range []string{
		"node standby node3 --for 1h", "node maintenance node3", "node online node3",
		"group ban web --node node3", "group unban web --node node3", "group ban web --node node3 --for 1h", "group cleanup web",
		"group unmanage web", "group manage web",
		"group move web --to node2", "group move web --to node1 --for 1h", "group stop web", "group start web",
		"witness use bmc", "witness use none",
	} {
		twice("%s", line)
	}
	for _, line := range []string{"upgrade finalize", "node clear node2"} {
		tc.follower().expectChanged(false, "%s", line)
	}
	twice("token revoke %s", tc.follower().expectChanged(true, "token create").TokenID)
	twice("web revoke %s", tc.follower().expectChanged(true, "web --token").TokenID)
	tc.follower().expectChanged(false, "fence test node2")
}

// TestRepeatedSetup runs init and join again on the nodes of a running cluster.
func TestRepeatedSetup(t *testing.T) {
	t.Parallel()
	tc, foreign := newTestCluster(t, 3), newTestCluster(t, 1)
	foreign.machines[0].port = tc.port
	foreignToken := foreign.bootstrap("prod")
	first, second, third := tc.machines[0], tc.machines[1], tc.machines[2]
	initLine := "init --cluster prod" + first.setupFlags()
	joinLine := func(m, to *testMachine, token string) string {
		return fmt.Sprintf("join %s --token %s%s", to.addr, token, m.setupFlags())
	}

	token := first.expectChanged(true, "%s", initLine).Token
	first.expectChanged(false, "%s", initLine)
	first.start()
	secondJoin := joinLine(second, first, token)
	second.expectChanged(true, "%s", secondJoin)
	second.expectChanged(false, "%s", secondJoin)
	second.start()
	tc.join(third)
	tc.waitForVoters(3)

	before := tc.recordedCommands()
	if res := first.expectChanged(false, "%s --witness none", initLine); res.Token != "" || res.JoinCommand != "" {
		t.Errorf("a repeated init returned a token: %+v", res)
	}
	first.expectChanged(false, "init --cluster prod --no-start")
	second.expectChanged(false, "%s", secondJoin)
	first.expectConflict("witness", initLine+" --witness bmc")
	second.expectConflict("role", secondJoin+" --role witness")
	second.expectConflict("cluster", joinLine(second, foreign.machines[0], token))
	second.expectConflict("cluster", joinLine(second, first, strings.Fields(foreignToken.JoinCommand)[4]))
	if after := tc.recordedCommands(); after != before {
		t.Errorf("the state changed from %s to %s", before, after)
	}

	// The third node misses a rotation of the CA, after which old and new tokens must both be accepted.
	third.shutdown()
	first.expectChanged(true, "ca rotate")
	second.expectChanged(false, "%s", secondJoin)
	thirdJoin := joinLine(third, first, first.expectChanged(true, "token create").Token)
	third.expectChanged(false, "%s", thirdJoin)

	first.expectChanged(true, "node remove node3")
	second.expectChanged(false, "node remove node3")
	tc.waitForSameState()
	if res := third.runJSON("%s", thirdJoin); res.exit != 1 || res.Changed {
		t.Errorf("a join on a removed node returned %+v, want a failure", res)
	}
	if res := third.runJSON("init --cluster prod%s", third.setupFlags()); res.exit != 1 || res.Changed {
		t.Errorf("an init on a removed node returned %+v, want a failure", res)
	}
	_, err := bootstrap.Run(t.Context(), config.BootstrapOptions{Paths: third.paths, DryRun: true,
		Bootstrap: config.Bootstrap{Cluster: "prod", Omitted: []string{"name", "port"}}})
	if control.ExitCode(err) != control.ExitRefused {
		t.Errorf("a bootstrap on a removed node returned %v, want a refusal", err)
	}
}
