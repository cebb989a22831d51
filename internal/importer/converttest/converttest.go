// Package converttest provides the checks that the tests of all importers share: golden files, properties that
// hold for any input, and mutation tests.
package converttest

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml/parser"
	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/importer/convert"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func compareGolden(t *testing.T, path, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(want), got); d != "" {
		t.Errorf("%s (-want +got):\n%s", path, d)
	}
}

// FormatFindings returns the findings of r, one per line.
func FormatFindings(r convert.Result) string {
	var b strings.Builder
	for _, f := range r.Findings {
		b.WriteString(f.String() + "\n")
	}
	return b.String()
}

// CheckGolden compares the outcome of an import with the files cluster.yaml and findings.txt in dir. It also
// checks that the output contains no secret; every secret in the test data contains the word "canary". It
// returns the error, if any, from parsing the generated cluster configuration.
func CheckGolden(t *testing.T, dir string, r convert.Result, err error) error {
	t.Helper()
	report, file := FormatFindings(r), ""
	if err != nil {
		report = "error:\n" + err.Error() + "\n"
	} else {
		file = r.ClusterFile()
		compareGolden(t, filepath.Join(dir, "cluster.yaml"), file)
	}
	compareGolden(t, filepath.Join(dir, "findings.txt"), report)
	if strings.Contains(report+file+strings.Join(r.MigrationSteps(), "\n"), "canary") {
		t.Error("the output contains a secret from the input files")
	}
	if err != nil {
		return nil
	}
	c, err := Parse("cluster.yaml", []byte(file))
	if len(c.Secrets) > 0 {
		t.Error("the cluster configuration contains a password")
	}
	return err
}

// CheckPrintable checks the properties that hold for any input: the generated configuration is valid YAML, and
// every finding, error and migration step is one line of printable ASCII.
func CheckPrintable(t *testing.T, r convert.Result, err error) {
	t.Helper()
	var lines []string
	if err != nil {
		lines = strings.Split(err.Error(), "\n")
	} else {
		file := r.ClusterFile()
		if _, err := parser.ParseBytes([]byte(file), 0); err != nil {
			t.Fatalf("not YAML: %v\n%s", err, file)
		}
		lines = append(strings.Split(file, "\n"), r.MigrationSteps()...)
	}
	for _, f := range r.Findings {
		lines = append(lines, f.String())
	}
	for _, l := range lines {
		if strings.IndexFunc(l, func(r rune) bool { return r < ' ' || r > '~' }) >= 0 {
			t.Fatalf("%q is not printable", l)
		}
	}
}

// openQuestion matches the advice for a service about whose data only the administrator can decide.
var openQuestion = regexp.MustCompile(`'may_run_twice: true'|'data: disposable'|move this entry below it|move the storage above it`)

// Parse is like [config.ParseCluster], but accepts a file that is refused only because of such services. An importer must not answer for
// the administrator, so "picket import" passes those errors on.
func Parse(name string, file []byte) (config.Cluster, error) {
	c, err := config.ParseCluster(name, file)
	if err == nil {
		return c, nil
	}
	stored, _ := config.ParseStoredCluster(name, file)
	if len(stored.Unsafe) == 0 || slices.ContainsFunc(stored.Unsafe, func(d config.Diag) bool { return !openQuestion.MatchString(d.Fix) }) {
		return c, err
	}
	return stored, nil
}
