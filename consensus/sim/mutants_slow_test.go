//go:build slow

package sim

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var mutantFilter = flag.String("mutant", "", "run only the mutants whose name or suite contains this text")

// knownSeeds maps the names of mutants that take a long search to a seed that has detected them. That seed is
// tried first. If a change to picket makes it ineffective, the search only takes longer, and the log of
// TestMutants shows a new seed.
var knownSeeds = map[string]uint64{
	"an interrupted adoption stops only the resources that it had reached":                 359,
	"a power-on may overlap with the power-off of another fence":                           186,
	"a boot that is marked for fencing may announce itself and does not reset":             48,
	"a released group may start again under the same epoch":                                1,
	"a node is declared lost without the agreement of a second node":                       27,
	"a power-off is permitted after its fence has closed":                                  23,
	"the restart grace ends when the peer accepts connections, before its first heartbeat": 19,

	"availability: a node with an unfinished stop gets no lease":                      525,
	"availability: a kept group is not restarted without quorum":                      152,
	"availability: a kept group stops without quorum":                                 43,
	"availability with constraints: dependents stop for a release that cannot happen": 69,
	"availability: the report of a former primary blocks a renamed group":             207,
	"availability: a node that cannot stop a renamed group is not fenced":             185,
	"availability: a kept group fails over by expiry before its owner knows":          109,
	"stacks: a running group waits for a disk that its node cannot stop":              861,
	"preferences: a group is stopped again for a node on which it cannot start":       123,

	"replicas: an owner cannot return to the in-sync set":                                            116,
	"replicas: a failover waits for every replica report without a timeout":                          484,
	"replicas: a primary on another node does not block a promotion":                                 64,
	"replicas: status ranks replicas only by when they left the in-sync set":                         300,
	"replicas: a group is released before a lagging standby has left the in-sync set":                301,
	"replicas on two nodes: the log's record of an overrule is ignored":                              535,
	"replicas on two nodes: the leader writes a void vote without confirming that its peer is alive": 135,
}

// TestMutants removes one rule at a time from the production code, and checks that the tests detect each
// removal. The same tests must pass without a mutant.
func TestMutants(t *testing.T) {
	dir := t.TempDir()
	list := slices.DeleteFunc(slices.Clone(allMutants), func(m mutant) bool { return !strings.Contains(m.name+" "+string(m.suite), *mutantFilter) })
	files, err := writeOverlay(dir, list)
	if err != nil {
		t.Fatal(err)
	}
	programs := map[testSuite]string{}
	for _, m := range list {
		if programs[m.suite] == "" {
			if programs[m.suite], err = buildTestProgram(dir, files, m.dir()); err != nil {
				t.Fatal(err)
			}
			// A test that fails without any mutant would make every mutant look detected.
			product := mutant{suite: m.suite, seeds: 1}
			if how, err := product.run(0, programs[m.suite]); how != "" || err != nil {
				t.Fatalf("the tests of %s fail without any mutation: %s %v", m.dir(), how, err)
			}
		}
	}
	for i, m := range list {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel() // Each simulation uses only one processor.
			switch how, err := m.run(i+1, programs[m.suite]); {
			case err != nil:
				t.Error(err)
			case how == "":
				t.Error("the mutant was not detected")
			default:
				t.Logf("caught: %s", how)
			}
		})
	}
}

func (s testSuite) isOneTest() bool { return strings.HasPrefix(string(s), "Test") }

// dir returns the directory of the package whose tests must detect the mutant.
func (m mutant) dir() string {
	if m.suite.isOneTest() {
		return filepath.Join("..", "sim")
	}
	switch m.suite {
	case "", caughtByPower, caughtByPairs, caughtByReplicas, caughtByDetach, caughtByDeadline, caughtByDivergence, caughtByConfirmation, caughtByStatus, caughtByServing, caughtByDrain, caughtByClientCheck,
		caughtByReservedDisks, caughtByUnreached, caughtByStorageDrain, caughtByIsolation, caughtByStalledNode, caughtByPool, caughtByAlerts, caughtByAvailability:
		return filepath.Join("..", "sim")
	default:
		return filepath.Join("..", string(m.suite))
	}
}

// run runs the tests that must detect the mutant, which is number n in the test binary program. It returns the
// first failure, or an empty string if the mutant was not detected.
func (m mutant) run(n int, program string) (string, error) {
	tries := [][]string{{"-test.run", "TestScenarios"}, {"-test.run", "TestSeeds", "-seeds", fmt.Sprint(m.seeds), "-stop", "1"}}
	switch seed := knownSeeds[m.name]; {
	case m.suite.isOneTest():
		tries = [][]string{{"-test.run", string(m.suite) + "$"}}
	case m.suite == caughtByPower:
		tries = [][]string{{"-test.run", "TestPower", "-from", fmt.Sprint(max(1, seed)), "-power-runs", fmt.Sprint(m.seeds), "-stop", "1"}}
	case m.suite == caughtByPairs:
		tries = [][]string{
			{"-test.run", "TestRegressionPairs|TestPairs.|TestTableOfFailures", "-pairs", "100", "-rows", fmt.Sprint(len(componentFailures))},
			{"-test.run", "TestPairs$", "-from", fmt.Sprint(max(1, seed)), "-pairs", fmt.Sprint(m.seeds), "-stop", "1"},
		}
	case m.suite == caughtByReplicas:
		test := "TestReplicas"
		if strings.HasPrefix(m.name, "replicas on two nodes") {
			test += "/2-nodes"
		}
		tries = [][]string{{"-test.run", test, "-runs", fmt.Sprint(m.seeds), "-stop", "1"}}
		if seed != 0 {
			tries = slices.Insert(tries, 0, []string{"-test.run", test, "-from", fmt.Sprint(seed), "-runs", "1"})
		}
	case m.suite == caughtByDetach:
		tries = [][]string{{"-test.run", "TestFencingByReplication", "-detach-runs", fmt.Sprint(m.seeds), "-stop", "1"}}
	case m.suite == caughtByAvailability:
		test := "TestAvailability"
		if strings.HasPrefix(m.name, "availability with constraints") {
			test = "TestConstrainedAvailability"
		} else if strings.HasPrefix(m.name, "preferences") {
			test = "TestPreferences"
		} else if strings.HasPrefix(m.name, "durability") {
			test = "TestDurability"
		} else if strings.HasPrefix(m.name, "stacks") {
			test = "TestStackAvailability"
		} else if strings.HasPrefix(m.name, "second site") {
			test = "TestSecondSite"
		} else if strings.HasPrefix(m.name, "firewalls") {
			test = "TestFirewallAvailability"
		}
		tries = [][]string{{"-test.run", test, "-from", fmt.Sprint(max(1, seed)), "-availability-runs", fmt.Sprint(m.seeds), "-stop", "1"}}
	case m.suite == caughtByDeadline:
		tries = [][]string{{"-test.run", "TestDeadline", "-test.failfast", "-deadline-runs", fmt.Sprint(m.seeds), "-stop", "1"}}
	case m.suite == caughtByStatus:
		tries = [][]string{{"-test.run", "TestStatus$", "-status-seeds", fmt.Sprint(m.seeds)}}
	case m.suite == caughtByAlerts:
		tries = [][]string{{"-test.run", "TestAlerts$", "-test.failfast", "-alert-seeds", fmt.Sprint(m.seeds)}}
	case m.suite == caughtByDrain:
		tries = [][]string{{"-test.run", "TestDrain", "-drain-runs", fmt.Sprint(m.seeds), "-stop", "1"}}
	case m.suite == caughtByServing:
		tries = [][]string{{"-test.run", "TestServing", "-test.failfast", "-serving-runs", fmt.Sprint(m.seeds), "-stop", "1"}}
	case m.suite == caughtByClientCheck:
		tries = [][]string{{"-test.run", "TestClientCheckFaults"}, {"-test.run", "TestClientCheck(Recovery|Seeds)", "-client-check-runs", fmt.Sprint(m.seeds)}}
	case m.suite == caughtByStorageDrain:
		tries = [][]string{{"-test.run", "TestStorageDrain$"}}
	case m.suite == caughtByIsolation:
		tries = [][]string{{"-test.run", "TestIsolatedPrimary"}}
	case m.suite == caughtByStalledNode:
		tries = [][]string{{"-test.run", "TestStalledNode"}}
	case m.suite == caughtByPool:
		tries = [][]string{{"-test.run", "TestPool"}}
	case m.suite == caughtByDivergence:
		tries = [][]string{{"-test.run", "TestDivergence"}}
	case m.suite == caughtByConfirmation:
		tries = [][]string{{"-test.run", "TestConfirmation", "-confirm-runs", "8"}}
	case m.suite == caughtByReservedDisks:
		tries = [][]string{{"-test.run", "TestReservedDisk"}}
	case m.suite == caughtByUnreached:
		tries = [][]string{{"-test.run", "TestUnreached"}}
	case m.suite == caughtByState:
		tries = [][]string{{"-rapid.checks", "100"}}
	case m.suite != "":
		tries = [][]string{{}}
	case m.seeds == 0:
		tries = [][]string{{"-test.run", "TestScenarios/watchdog"}}
	case seed != 0:
		tries = append([][]string{{"-test.run", "TestSeeds", "-from", fmt.Sprint(seed), "-seeds", "1"}}, tries...)
	}
	for _, args := range tries {
		if how, err := m.runProgram(n, program, args...); how != "" || err != nil {
			return how, err
		}
	}
	return "", nil
}

// runProgram runs the test binary with mutant n enabled. It returns the first failure, or an empty string if
// the tests pass.
func (m mutant) runProgram(n int, program string, args ...string) (string, error) {
	cmd := exec.Command(program, append(args, "-test.failfast", "-test.timeout", "10m")...)
	cmd.Dir = m.dir()
	cmd.Env = append(os.Environ(), "PICKET_SIM_SEEDS=", fmt.Sprintf("%s=%d", mutantEnv, n))
	out, err := cmd.CombinedOutput()
	if err == nil {
		return "", nil
	}
	return firstFailure(string(out))
}

var seedLine = regexp.MustCompile(`((?:seed|world) \d+) \(`)

// firstFailure extracts the first violation from test output or, if there is none, the first failed test. It
// returns an error if the output contains neither.
func firstFailure(out string) (string, error) {
	seed := ""
	for line := range strings.Lines(out) {
		if m := seedLine.FindStringSubmatch(line); m != nil {
			seed = m[1]
		}
		if _, v, ok := strings.Cut(line, "VIOLATION "); ok {
			return seed + ": " + strings.TrimSpace(v), nil
		}
	}
	for line := range strings.Lines(out) {
		if strings.Contains(line, "--- FAIL: Test") && !strings.Contains(line, "TestSeeds") && strings.TrimSpace(line) != "" && !strings.Contains(line, "TestScenarios (") {
			return strings.TrimSpace(line), nil
		}
	}
	return "", fmt.Errorf("it failed in another way:\n%.2000s", out)
}

// buildTestProgram compiles the default-tier tests of pkg with all mutants, and returns the path of the binary.
// pkg is relative to this package.
func buildTestProgram(dir, overlay, pkg string) (string, error) {
	program := filepath.Join(dir, filepath.Base(pkg)+".test")
	if _, err := os.Stat(program); err == nil { // Many suites share a package.
		return program, nil
	}
	out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", program, pkg).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("the mutants do not build: %w\n%s", err, out)
	}
	return program, nil
}
