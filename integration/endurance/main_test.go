//go:build integration && slow

package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
)

func TestMain(m *testing.M) {
	netlab.Reexec()
	os.Exit(m.Run())
}

// TestBriefRun checks that a run executes steps, takes samples and writes its report. It is too short to detect
// a trend.
func TestBriefRun(t *testing.T) {
	o := options{picket: filepath.Join(t.TempDir(), "picket"), out: t.TempDir(), duration: 15 * time.Second, sampleInterval: 2 * time.Second, seed: 1}
	if out, err := exec.Command("go", "build", "-o", o.picket, "../../cmd/picket").CombinedOutput(); err != nil {
		t.Fatalf("build picket: %v\n%s", err, out)
	}
	r, err := runEndurance(t.Context(), o)
	if errors.Is(err, netlab.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if len(r.samples) < 2 || r.totalSteps().ok == 0 || len(r.restarted) > 0 || r.healthError != "" || !r.observed.OK() {
		t.Errorf("%d samples; %q", len(r.samples), r.failures())
	}
	for _, name := range []string{"endurance.md", "samples.csv", "node1-end.pprof", "node2-end.metrics"} {
		if st, err := os.Stat(filepath.Join(o.out, name)); err != nil || st.Size() == 0 {
			t.Errorf("%s is missing or empty: %v", name, err)
		}
	}
}
