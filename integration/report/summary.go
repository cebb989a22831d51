package main

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/stall"
)

// modulePrefix is removed from package names in human-readable output.
const modulePrefix = "github.com/picket-ha/picket/"

func shortPackageName(pkg string) string { return strings.TrimPrefix(pkg, modulePrefix) }

// positionPrefix matches the file and line that package testing prints before a message.
var positionPrefix = regexp.MustCompile(`^\s*[\w.-]+\.go:\d+: `)

// skipReason returns the reason that a skipped test gave.
func (t *test) skipReason() string {
	var lines []string
	for _, o := range t.output {
		for _, l := range strings.Split(strings.TrimRight(o, "\n"), "\n") {
			s := strings.TrimSpace(l)
			if s == "" || strings.HasPrefix(s, "=== ") || strings.HasPrefix(s, "--- ") {
				continue
			}
			lines = append(lines, strings.TrimSpace(positionPrefix.ReplaceAllString(l, "")))
		}
	}
	if len(lines) == 0 {
		return "no reason was given"
	}
	if t.pkg != "" && !strings.Contains(t.pkg, "/") { // For a plain command, the last line is the reason.
		return lines[len(lines)-1]
	}
	return strings.Join(lines, " ")
}

// These constants limit how much of a failure's output the summary repeats: the number of messages of a test,
// the number of lines of a package, and the length of each. The excerpt tells a reader who has only the end of
// the log what to look for.
const maxExcerptLines, maxPackageExcerptLines, maxExcerptLineBytes = 3, 16, 300

// failureExcerpt returns the last messages of a failed test. The events of go test do not distinguish errors
// from other messages, but the error that ends a test comes last, followed only by the logs of its nodes, which
// are skipped. For a package that failed outside its tests, failureExcerpt returns the first lines instead,
// which show the leaked goroutine or the panic.
func (t *test) failureExcerpt() (out []string) {
	if t.name == "" {
		for l := range strings.Lines(strings.Join(t.output, "")) {
			if l = strings.TrimSpace(l); l != "" && len(out) < maxPackageExcerptLines {
				out = append(out, strings.ToValidUTF8(l[:min(len(l), maxExcerptLineBytes)], ""))
			}
		}
		return out
	}
	for _, l := range strings.Split(strings.Join(t.output, ""), "\n") {
		if at := positionPrefix.FindString(l); at != "" && !strings.HasPrefix(l[len(at):], "log of ") {
			l = strings.TrimSpace(l)
			out = append(out, strings.ToValidUTF8(l[:min(len(l), maxExcerptLineBytes)], ""))
		}
	}
	return out[max(0, len(out)-maxExcerptLines):]
}

// stallsDuring returns the pauses of the machine that the parents of a failed subtest have logged.
func (t *tier) stallsDuring(x *test) (out []string) {
	for _, p := range t.parents(x.pkg, x.name) {
		for _, l := range p.output {
			if i := strings.Index(l, stall.LogPrefix); i >= 0 {
				out = append(out, strings.TrimSpace(l[i:]))
			}
		}
	}
	return out
}

// printSummary prints the final summary. It reports whether nothing failed and every tier ran at least one
// test. The last line is meant to be parsed by programs, and has the form "N passed, N failed, N skipped".
func printSummary(w io.Writer, tiers []*tier) bool {
	ok := true
	var total counts
	var cpu float64
	var times []time.Time // Tiers can run side by side, so their times do not add up.
	var failed, skipped, notes []string
	fmt.Fprintf(w, "\n== summary\n\n%-28s %7s %7s %7s %8s %8s\n", "tier", "passed", "failed", "skipped", "time", "CPU")
	for _, t := range tiers {
		c, bad, skip := t.result()
		for _, x := range bad {
			how := "failed"
			if x.action == "" {
				how = "started but did not finish"
			}
			failed = append(failed, fmt.Sprintf("%s (%s)", x.label(), how))
			for _, l := range append(x.failureExcerpt(), t.stallsDuring(x)...) {
				failed = append(failed, "  "+l)
			}
		}
		for _, x := range skip {
			skipped = append(skipped, fmt.Sprintf("%s: %s", x.label(), x.skipReason()))
		}
		switch {
		case t.commandError != "":
			c.failed++
			failed = append(failed, fmt.Sprintf("tier %s: %s", t.name, t.commandError))
		case t.endedCommands < max(t.commands, 1):
			c.failed++
			failed = append(failed, fmt.Sprintf("tier %s was interrupted", t.name))
		case c.passed+c.failed == 0:
			c.failed++
			failed = append(failed, fmt.Sprintf("tier %s ran no test, which counts as a failure", t.name))
		}
		if len(t.packagesWithoutTests) > 0 {
			sort.Strings(t.packagesWithoutTests)
			for i, p := range t.packagesWithoutTests {
				t.packagesWithoutTests[i] = shortPackageName(p)
			}
			notes = append(notes, fmt.Sprintf("no test files (tier %s): %s", t.name, strings.Join(t.packagesWithoutTests, ", ")))
		}
		ok = ok && c.failed == 0
		total.add(c)
		cpu += t.cpu
		times = append(times, t.began, cmp.Or(t.endedAt, t.began))
		fmt.Fprintf(w, "%-28s %7d %7d %7d %7.0fs %7.0fs\n", t.name, c.passed, c.failed, c.skipped, cmp.Or(t.endedAt, t.began).Sub(t.began).Seconds(), t.cpu)
	}
	elapsed := slices.MaxFunc(times, time.Time.Compare).Sub(slices.MinFunc(times, time.Time.Compare)).Seconds()
	fmt.Fprintf(w, "%-28s %7d %7d %7d %7.0fs %7.0fs\n", "total", total.passed, total.failed, total.skipped, elapsed, cpu)
	printList(w, "skipped tests, by reason", skipped)
	printList(w, "noted", notes)
	printList(w, "failed", failed)
	fmt.Fprintf(w, "\n%d passed, %d failed, %d skipped\n", total.passed, total.failed, total.skipped)
	return ok
}

func printList(w io.Writer, head string, lines []string) {
	if len(lines) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s:\n", head)
	for _, l := range lines {
		fmt.Fprintf(w, "  %s\n", l)
	}
}
