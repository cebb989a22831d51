package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/integration/wait"
)

// resumedTests is the test file of each package of the module in TestResume. Every test appends its name to a journal.
// TestQuickly of package b waits until the file "block" has been removed.
const resumedTests = `package p

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func note(t *testing.T) (pkg string) {
	dir, _ := os.Getwd()
	f, _ := os.OpenFile("../journal", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	defer f.Close()
	f.WriteString(filepath.Base(dir) + "." + t.Name() + " ")
	return filepath.Base(dir)
}

func TestQuick(t *testing.T) { note(t) }

func TestBroken(t *testing.T) {
	if note(t) == "b" {
		t.Error("broken")
	}
}

func TestQuickly(t *testing.T) {
	t.Run("first", func(t *testing.T) {})
	for pkg := note(t); pkg == "b"; time.Sleep(10 * time.Millisecond) {
		if _, err := os.Stat("../block"); err != nil {
			break
		}
	}
}
`

// TestResume interrupts go test in the second of three packages. The next run must repeat only the test that was
// interrupted, and must not repeat or forget the one that failed.
func TestResume(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for name, text := range map[string]string{"go.mod": "module m\n", "block": "",
		"a/p_test.go": resumedTests, "b/p_test.go": resumedTests, "c/p_test.go": resumedTests} {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	read := func(name string) string {
		b, _ := os.ReadFile(name) // A missing file is empty.
		return string(b)
	}
	runTests := func(ctx context.Context) int {
		var out bytes.Buffer
		return run(ctx, strings.Split("run,-out,x.json,-tier,x,-packages,m/a m/b m/c,--,go,test,-json,-count=1,-vet=off,-p,1", ","), &out, &out)
	}

	ctx, interrupt := context.WithCancel(t.Context())
	code := make(chan int, 1)
	go func() { code <- runTests(ctx) }()
	wait.Until(t, 5*time.Minute, "the tests block", func() bool {
		return strings.Contains(read("journal"), "b.TestQuickly") && strings.Contains(read("x.json"), `"m/b","Test":"TestQuickly/first"`)
	})
	interrupt()
	if <-code == 0 {
		t.Error("the interrupted run exited with 0")
	}
	if text, code := summarize(t, "x.json"); code != 1 || !strings.Contains(text, "tier x was interrupted") {
		t.Errorf("the summary of the interrupted run exited with %d:\n%s", code, text)
	}
	// A run that is killed can leave half a line.
	if err := os.WriteFile("x.json", []byte(read("x.json")+`{"Action":"pa`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove("block"); err != nil {
		t.Fatal(err)
	}

	for range 2 { // The second run has nothing left to do.
		if code := runTests(t.Context()); code != 0 {
			t.Fatalf("the resumed run exited with %d", code)
		}
		want := "a.TestQuick a.TestBroken a.TestQuickly b.TestQuick b.TestBroken b.TestQuickly " +
			"b.TestQuickly c.TestQuick c.TestBroken c.TestQuickly "
		if diff := cmp.Diff(want, read("journal")); diff != "" {
			t.Errorf("tests that ran (-want +got):\n%s", diff)
		}
		text, code := summarize(t, "x.json")
		if code != 1 || !strings.HasSuffix(text, "\n8 passed, 1 failed, 0 skipped\n") ||
			!strings.Contains(text, "m/b TestBroken (failed)") || !strings.Contains(text, "(interruptions: 1)") {
			t.Errorf("the summary exited with %d:\n%s", code, text)
		}
	}
}

// TestResumeKeepsFailedSubtest checks that a failure is not forgotten because its top-level test was interrupted, and
// that the time of the interrupted command counts up to its last result.
func TestResumeKeepsFailedSubtest(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	kept, done := keepFinished([]event{
		{Time: at(100), Action: tierBegin, Tier: "x"},
		{Time: at(101), Action: "run", Package: "p", Test: "TestA"},
		{Time: at(102), Action: "run", Package: "p", Test: "TestA/one"},
		{Time: at(130), Action: "fail", Package: "p", Test: "TestA/one"},
		{Time: at(190), Action: "run", Package: "p", Test: "TestB"},
	})
	if diff := cmp.Diff([][]string{{"-skip", "^(TestA)$", "p"}, {"q"}}, done.remaining([]string{"p", "q"})); diff != "" {
		t.Errorf("remaining commands (-want +got):\n%s", diff)
	}
	x := newTier("")
	for _, e := range kept {
		x.handleEvent(e)
	}
	if c, failed, _ := x.result(); c != (counts{failed: 1}) || failed[0].name != "TestA/one" || x.elapsed != 30 {
		t.Errorf("counts = %+v after %v s, want only the failure of TestA/one after 30 s", c, x.elapsed)
	}
}

// TestResumeSteps checks that a step that has a result does not run again.
func TestResumeSteps(t *testing.T) {
	file := filepath.Join(t.TempDir(), "v.json")
	for _, command := range []string{"false", "true"} {
		var out bytes.Buffer
		if code := run(t.Context(), []string{"step", "-out", file, "-tier", "verify", "-name", "vet", "--", command}, &out, &out); code != 0 {
			t.Fatalf("step exited with %d: %s", code, &out)
		}
	}
	if text, _ := summarize(t, file); !strings.HasSuffix(text, "\n0 passed, 1 failed, 0 skipped\n") {
		t.Errorf("the failure was not kept:\n%s", text)
	}
}
