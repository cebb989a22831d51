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
	"strconv"
	"strings"
	"sync"
	"testing"
)

var mutantFilter = flag.String("mutant", "", "run only the mutants whose name or suite contains this text")

// searchDepths are the numbers of worlds in which each test of a suite looks for a mutant that the default tier does not detect.
var searchDepths = []string{"16", "200", "2000"}

// TestMutants removes one rule at a time from the production code, and checks that the recorded test fails without the rule and
// passes with it. With -rewrite, it searches the suite of each mutant whose record is missing or stale.
func TestMutants(t *testing.T) {
	list := slices.DeleteFunc(slices.Clone(allMutants), func(m mutant) bool { return !strings.Contains(m.name+" "+string(m.suite), *mutantFilter) })
	programs := buildMutants(t, list)
	detectors := readDetectors(t)
	controls := map[testRun]func() (string, error){}
	var mu sync.Mutex
	for i, m := range list {
		program := programs[m.suite.dir()]
		recorded, isRecorded := detectors[m.name]
		// detects runs each test without a mutant only once. One that fails anyway would make every mutant look detected.
		detects := func(t *testing.T, d detector) bool {
			run := testRun{program, d}
			mu.Lock()
			if controls[run] == nil {
				controls[run] = sync.OnceValues(func() (string, error) { return program.run(0, d.args()...) })
			}
			control := controls[run]
			mu.Unlock()
			if out, err := control(); err != nil {
				t.Fatalf("%+v fails without a mutant: %v\n%s", d, err, out)
			}
			_, hasFailed := program.firstFailure(t, i+1, d.args()...)
			return hasFailed
		}
		t.Run(m.name, func(t *testing.T) {
			t.Parallel() // Each world uses only one processor.
			if isRecorded && detects(t, recorded) {
				return
			}
			if !isRewriting() {
				t.Fatalf("%+v does not detect the mutant; %s", recorded, adviceToRecord)
			}
			found, ok := program.firstFailure(t, i+1, "-test.run", m.suite.pattern())
			for _, depth := range searchDepths {
				if !ok && m.suite.isSimulated() {
					found, ok = program.firstFailure(t, i+1, "-test.run", m.suite.pattern(), "-seeds", depth)
				}
			}
			if ok && !detects(t, found) { // A subtest may depend on those before it.
				found.test, _, _ = strings.Cut(found.test, "/")
				ok = detects(t, found)
			}
			if !ok {
				t.Fatalf("%s does not detect the mutant", m.suite)
			}
			mu.Lock()
			defer mu.Unlock()
			detectors[m.name] = found
			if err := writeDetectors(detectors); err != nil {
				t.Error(err)
			}
		})
	}
}

// isSimulated reports whether the suite belongs to this package.
func (s testSuite) isSimulated() bool { return strings.HasPrefix(string(s), "Test") }

// dir returns the directory of the suite's package.
func (s testSuite) dir() string {
	if s.isSimulated() {
		return filepath.Join("..", "sim")
	}
	return filepath.Join("../../consensus", string(s))
}

// pattern returns the value of -run that selects the suite.
func (s testSuite) pattern() string {
	if s.isSimulated() {
		return "^(" + strings.ReplaceAll(string(s), "/", ")$/^(") + ")$"
	}
	return "."
}

// args returns the arguments of a test program that select the detector.
func (d detector) args() []string {
	args := []string{"-test.run", exactPattern(d.test)}
	if d.seed != 0 {
		args = append(args, "-from", fmt.Sprint(d.seed), "-seeds", "1")
	}
	return args
}

// testProgram is the compiled default tier of the package in dir, with all mutants.
type testProgram struct{ dir, path string }

type testRun struct {
	testProgram
	detector
}

// buildMutants returns the test programs of the mutants' suites by their directory.
func buildMutants(t *testing.T, list []mutant) map[string]testProgram {
	tmp := t.TempDir()
	overlay, err := writeOverlay(tmp, list)
	if err != nil {
		t.Fatal(err)
	}
	programs := map[string]testProgram{}
	for _, m := range list {
		dir := m.suite.dir()
		if _, ok := programs[dir]; !ok {
			programs[dir] = testProgram{dir, filepath.Join(tmp, filepath.Base(dir)+".test")}
			if out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", programs[dir].path, dir).CombinedOutput(); err != nil {
				t.Fatalf("the mutants do not build: %v\n%s", err, out)
			}
		}
	}
	return programs
}

// run runs the program with mutant n enabled, until a test fails.
func (p testProgram) run(n int, args ...string) (string, error) {
	if filepath.Base(p.dir) == "sim" {
		args = append(args, "-stop", "1", "-rows", strconv.Itoa(len(componentFailures)))
	}
	cmd := exec.Command(p.path, append(args, "-test.failfast")...)
	cmd.Dir = p.dir
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", mutantEnv, n), "RAPID_SEED=1", "RAPID_CHECKS=200", "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

var (
	failedTest  = regexp.MustCompile(`(?m)^\s*--- FAIL: (\S+)`)
	failedWorld = regexp.MustCompile(`to repeat this world: .* -from (\d+)`)
)

// firstFailure runs the program with mutant n enabled, and returns the innermost test of the first failure.
func (p testProgram) firstFailure(t *testing.T, n int, args ...string) (d detector, hasFailed bool) {
	out, err := p.run(n, args...)
	if err == nil {
		return d, false
	}
	for _, m := range failedTest.FindAllStringSubmatch(out, -1) {
		if d.test == "" || strings.HasPrefix(m[1], d.test+"/") {
			d.test = m[1]
		}
	}
	if d.test == "" {
		t.Fatalf("the program ended without a failed test: %v\n%.2000s", err, out)
	}
	if m := failedWorld.FindStringSubmatch(out); m != nil {
		d.seed, _ = strconv.ParseUint(m[1], 10, 64)
	}
	return d, true
}
