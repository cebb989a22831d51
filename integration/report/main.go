// Command report runs the tiers of `make test` and summarizes them at the end. The summary shows how many tests
// passed, failed and were skipped in each tier, and the reason for each skip.
//
//	report run  -out FILE -tier NAME -- go test -json ...    run tests and append their events to FILE
//	report step -out FILE -tier NAME -name CHECK -- CMD ...  run a plain command as one test of a tier
//	report sum  FILE...                                      print the final summary
//	report release FILE...                                   like sum, but also require the tests of a release
//
// The run and step commands exit with 0 even if tests fail, so that every tier gets to run. The sum command
// exits with 1 if anything failed or a tier ran no test. All commands exit with 2 if they cannot do their work,
// and with 130 if they are interrupted.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Exit codes other than 0 and 1.
const (
	exitError       = 2
	exitInterrupted = 130
	// exitSkip is the code with which a step's command reports that it was skipped, following automake's
	// convention for test programs. The last line of its output is the reason.
	exitSkip = 77
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	if ctx.Err() != nil {
		code = exitInterrupted
	}
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if len(args) == 0 {
		fmt.Fprintln(stderr, "usage: report run|step|sum|release ...")
		return exitError
	}
	var err error
	switch verb, rest := args[0], args[1:]; verb {
	case "run", "step":
		err = runTier(ctx, verb, rest, stdout, stderr)
	case "sum", "release":
		var ok bool
		if ok, err = summarizeFiles(rest, verb == "release", stdout); err == nil && !ok {
			return 1
		}
	default:
		err = fmt.Errorf("unknown command %q: use run, step, sum or release", verb)
	}
	if err != nil {
		fmt.Fprintln(stderr, "report:", err)
		return exitError
	}
	return 0
}

// summarizeFiles prints the summary of the event files, and reports whether all tiers passed.
func summarizeFiles(files []string, isRelease bool, w io.Writer) (bool, error) {
	if len(files) == 0 {
		return false, errors.New("no event file was given")
	}
	var tiers []*tier
	for _, f := range files {
		t, err := readTier(f)
		if err != nil {
			return false, err
		}
		tiers = append(tiers, t)
	}
	ok := printSummary(w, tiers)
	if !isRelease {
		return ok, nil
	}
	missing := missingForRelease(tiers)
	printList(w, "a release requires these results (see docs/releasing.md)", missing)
	return ok && len(missing) == 0, nil
}

// runTier implements the run and step commands.
func runTier(ctx context.Context, verb string, args []string, stdout, stderr io.Writer) error {
	fs := flag.NewFlagSet(verb, flag.ContinueOnError)
	fs.SetOutput(stderr)
	out := fs.String("out", "", "file of events")
	name := fs.String("tier", "", "name of the tier")
	check := fs.String("name", "", "name of the check (step)")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if *out == "" || *name == "" || fs.NArg() == 0 || (verb == "step") != (*check != "") {
		return fmt.Errorf("%s requires -out FILE, -tier NAME and -- COMMAND; step also requires -name CHECK", verb)
	}
	if err := os.MkdirAll(filepath.Dir(*out), 0o755); err != nil {
		return fmt.Errorf("save the events: %w", err)
	}
	f, err := os.OpenFile(*out, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("save the events: %w", err)
	}
	defer f.Close()

	if verb == "step" {
		return runStep(ctx, newRecorder(f, *name, stdout), *check, newCommand(ctx, fs.Args()))
	}
	fmt.Fprintf(stdout, "\n== tier %s\n", *name)
	return runGoTest(ctx, newRecorder(f, *name, stdout), newCommand(ctx, fs.Args()))
}

// newCommand returns a command that receives SIGTERM when ctx is done and is killed 20 s later. The delay lets
// tests that use namespaces tear down their labs.
func newCommand(ctx context.Context, argv []string) *exec.Cmd {
	c := exec.CommandContext(ctx, argv[0], argv[1:]...)
	c.Cancel = func() error { return c.Process.Signal(syscall.SIGTERM) }
	c.WaitDelay = 20 * time.Second
	return c
}

// cpuTime returns the processor time that a finished command used, including the children that it waited for.
func cpuTime(c *exec.Cmd) time.Duration {
	if c.ProcessState == nil {
		return 0
	}
	return c.ProcessState.UserTime() + c.ProcessState.SystemTime()
}

// runGoTest runs `go test -json`. It prints each package as it ends, and the whole log of each failure.
func runGoTest(ctx context.Context, rec *recorder, c *exec.Cmd) error {
	begin := time.Now()
	r, w := io.Pipe()
	c.Stdout, c.Stderr = w, w // The go command's own errors are recorded too, as lines that are not JSON.
	done := make(chan error, 1)
	go func() {
		err := c.Run()
		w.Close()
		done <- err
	}()
	readErr := rec.recordEvents(ctx, r)
	r.CloseWithError(readErr)
	err := <-done
	return errors.Join(readErr, rec.recordEnd(ctx, err, time.Since(begin), cpuTime(c)))
}

// runStep runs a plain command as one test.
func runStep(ctx context.Context, rec *recorder, check string, c *exec.Cmd) error {
	begin := time.Now()
	var out bytes.Buffer
	c.Stdout, c.Stderr = &out, &out
	err := c.Run()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	action := "pass"
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit) && exit.ExitCode() == exitSkip:
		action = "skip"
	case err != nil:
		action = "fail"
		fmt.Fprintf(&out, "%s: %v\n", strings.Join(c.Args, " "), err)
	}
	return rec.recordStep(check, action, out.String(), time.Since(begin), cpuTime(c))
}

// releaseTiers are the tiers of make test-all and make vm.
var releaseTiers = []string{"checks", "big-endian", "race", "slow", "simulation", "labs", "vm"}

// upgradeTests are the labels of the tests that show the compatibility with the last release.
var upgradeTests = []string{
	"packaging/internal/apicheck TestReleasedAPI", "integration/packages TestUnitsAfterUpgrade", "integration/packages TestAnsibleUpgrade",
	"integration/e2e TestUpgrade", "integration/e2e TestUpgradeOfSnapshots", "integration/e2e TestOldCommands", "integration/e2e TestOldScripts",
	"integration/e2e TestPostgreSQLFromRelease", "integration/year TestYear/upgrade",
}

// missingForRelease lists the results that a release requires and the tiers lack. The absence of failures is not
// enough, because tests skip in a shallow clone, without root, and on a host that is too slow for virtual machines.
func missingForRelease(tiers []*tier) (missing []string) {
	for _, name := range releaseTiers {
		if !slices.ContainsFunc(tiers, func(t *tier) bool { return t.name == name }) {
			missing = append(missing, "tier "+name+" did not run")
		}
	}
	passed := map[string]bool{}
	for _, t := range tiers {
		for _, x := range t.tests {
			isUpgrade := slices.ContainsFunc(upgradeTests, func(label string) bool { return strings.HasPrefix(x.label()+"/", label+"/") })
			if x.action == "skip" && (isUpgrade || t.name == "vm") {
				missing = append(missing, x.label()+" was skipped")
			}
			passed[x.label()] = x.action == "pass"
		}
	}
	for _, label := range upgradeTests {
		if !passed[label] {
			missing = append(missing, label+" did not pass")
		}
	}
	slices.Sort(missing)
	return missing
}
