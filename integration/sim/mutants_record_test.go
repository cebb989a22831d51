package sim

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// detectorsFile has one line for each mutant: its name, the test that detects it and a seed, separated by tabs.
const detectorsFile = "testdata/mutants.tsv"

const adviceToRecord = "run: go test -tags slow -timeout 0 ./integration/sim -run 'TestMutants$' -rewrite"

// A detector is the smallest run that is known to detect a mutant.
type detector struct {
	test string
	seed uint64 // of the random world, or 0 if the test is scripted
}

// readDetectors returns the recorded detectors by the name of their mutant.
func readDetectors(t *testing.T) map[string]detector {
	text, err := os.ReadFile(detectorsFile)
	if err != nil {
		t.Fatal(err)
	}
	detectors := map[string]detector{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(strings.TrimSpace(line), "\t")
		seed, err := strconv.ParseUint(fields[len(fields)-1], 10, 64)
		if len(fields) != 3 || err != nil {
			t.Fatalf("%s: %q is not a name, a test and a seed", detectorsFile, line)
		}
		detectors[fields[0]] = detector{fields[1], seed}
	}
	return detectors
}

// writeDetectors records the detectors of the mutants that still exist.
func writeDetectors(detectors map[string]detector) error {
	var text []byte
	for _, m := range allMutants {
		if d, ok := detectors[m.name]; ok {
			text = fmt.Appendf(text, "%s\t%s\t%d\n", m.name, d.test, d.seed)
		}
	}
	return os.WriteFile(detectorsFile, text, 0o644)
}

// TestMutantsAreRecorded checks that the record lists exactly the mutants that exist, and that their names are unique.
func TestMutantsAreRecorded(t *testing.T) {
	detectors := readDetectors(t)
	for _, m := range allMutants {
		if _, ok := detectors[m.name]; !ok {
			t.Errorf("the mutant %q has no line of its own in %s; %s", m.name, detectorsFile, adviceToRecord)
		}
		delete(detectors, m.name)
	}
	if len(detectors) > 0 {
		t.Errorf("%s lists mutants that do not exist: %q; %s", detectorsFile, slices.Sorted(maps.Keys(detectors)), adviceToRecord)
	}
}
