package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sort"
	"strings"
	"time"
)

// A recorder writes events to a file, adds them to a tier, and prints progress and failures to the console.
type recorder struct {
	enc     *json.Encoder
	tier    *tier
	console io.Writer
}

func newRecorder(w io.Writer, name string, console io.Writer) *recorder {
	return &recorder{enc: json.NewEncoder(w), tier: newTier(name), console: console}
}

// recordEvents records the events of one `go test -json` command. Lines that are not events are kept as output
// of the command itself. Events that arrive after ctx is done are discarded, because the interruption makes tests fail.
func (r *recorder) recordEvents(ctx context.Context, in io.Reader) error {
	if err := r.enc.Encode(event{Time: time.Now(), Action: tierBegin, Tier: r.tier.name}); err != nil {
		return err
	}
	sc := bufio.NewScanner(in)
	sc.Buffer(make([]byte, 64<<10), maxLine)
	for sc.Scan() {
		var e event
		err := json.Unmarshal(sc.Bytes(), &e)
		if ctx.Err() != nil {
			continue
		}
		if err != nil || e.Action == "" {
			if strings.HasPrefix(sc.Text(), "go: downloading ") {
				continue
			}
			e = event{Action: "build-output", ImportPath: "go", Output: sc.Text() + "\n"}
			fmt.Fprintf(r.console, "   %s\n", sc.Text())
		}
		if err := r.enc.Encode(e); err != nil {
			return err
		}
		if x := r.tier.handleEvent(e); x != nil {
			r.printResult(x, e)
		}
	}
	return sc.Err()
}

// printResult prints the result of a package that has ended, or the whole log of a test that has failed. The
// log of a test that passed is never printed.
func (r *recorder) printResult(x *test, e event) {
	switch {
	case e.Test == "" && e.Action == "skip":
	case e.Test == "":
		fmt.Fprintf(r.console, "   %-5s %s  %.1fs\n", e.Action, shortPackageName(e.Package), e.Elapsed)
		if e.Action == "fail" {
			// Also print the logs of the tests that never ended, which contain the panic or the timeout.
			for _, y := range sortedTests(r.tier.tests) {
				if y.pkg == x.pkg && y.name != "" && y.action == "" {
					printLog(r.console, y)
				}
			}
			printLog(r.console, x)
		}
	case e.Action == "fail":
		printLog(r.console, x)
	}
	if e.Test != "" && e.Action != "skip" {
		x.output = nil
	}
}

func sortedTests(m map[string]*test) []*test {
	var keys []string
	for k := range m {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	var out []*test
	for _, k := range keys {
		out = append(out, m[k])
	}
	return out
}

// printLog writes the log of a test to w.
func printLog(w io.Writer, x *test) {
	var b strings.Builder
	fmt.Fprintf(&b, "-- log of %s\n", x.label())
	for _, o := range x.output {
		fmt.Fprintf(&b, "   | %s\n", strings.TrimRight(o, "\n"))
	}
	fmt.Fprint(w, b.String())
}

func (t *test) label() string { return strings.TrimSpace(shortPackageName(t.pkg) + " " + t.name) }

// recordEnd records how the command ended. If it failed although no test did, that counts as a failure of the
// tier, so that a tier whose tests never started cannot appear to pass.
func (r *recorder) recordEnd(ctx context.Context, err error, took, cpu time.Duration) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	e := event{Time: time.Now(), Action: tierEnd, Elapsed: took.Seconds(), CPU: cpu.Seconds()}
	if c, _, _ := r.tier.result(); err != nil && c.failed == 0 {
		e.Output = err.Error()
		if g := r.tier.builds["go"]; g != nil {
			e.Output += ": " + strings.TrimSpace(strings.Join(g.output, " "))
		}
	}
	r.tier.handleEvent(e)
	return r.enc.Encode(e)
}

// recordStep records a plain command as one test.
func (r *recorder) recordStep(check, action, out string, took, cpu time.Duration) error {
	fmt.Fprintf(r.console, "   %-5s %s: %s  %.1fs\n", action, r.tier.name, check, took.Seconds())
	if action == "fail" {
		x := &test{pkg: r.tier.name, name: check, output: strings.SplitAfter(strings.TrimRight(out, "\n"), "\n")}
		printLog(r.console, x)
	}
	var errs []error
	for _, e := range []event{
		{Time: time.Now().Add(-took), Action: tierBegin, Tier: r.tier.name},
		{Action: "run", Package: r.tier.name, Test: check},
		{Action: "output", Package: r.tier.name, Test: check, Output: out},
		{Action: action, Package: r.tier.name, Test: check, Elapsed: took.Seconds()},
		{Time: time.Now(), Action: tierEnd, Elapsed: took.Seconds(), CPU: cpu.Seconds()},
	} {
		errs = append(errs, r.enc.Encode(e))
	}
	return errors.Join(errs...)
}
