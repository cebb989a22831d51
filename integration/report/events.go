package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"sort"
	"strings"
	"time"
)

// An event is one line of `go test -json` (see go doc test2json) or of build output (see go help buildjson).
// The Tier and CPU fields are additions of this program: the events of each command begin with one that names
// the tier, and end with one that records how the command ended.
type event struct {
	Time        time.Time `json:",omitzero"`
	Action      string
	Package     string  `json:",omitempty"`
	ImportPath  string  `json:",omitempty"` // set for build-output and build-fail
	Test        string  `json:",omitempty"`
	Output      string  `json:",omitempty"`
	Elapsed     float64 `json:",omitempty"` // seconds
	CPU         float64 `json:",omitempty"` // CPU seconds of a command and the children that it waited for
	FailedBuild string  `json:",omitempty"`
	Tier        string  `json:",omitempty"`
}

// The actions that this program adds to those of go test.
const (
	tierBegin = "tier"
	tierEnd   = "tier-end"
)

// maxLine limits the size of one event. go test emits one event for each line of output, and a test may print a
// long line.
const maxLine = 16 << 20

// maxOutputBytes limits the output that is kept for one running test.
const maxOutputBytes = 8 << 20

// A test is one test or subtest. If its name is empty, it represents a whole package.
type test struct {
	pkg, name        string
	action           string // pass, fail or skip; "" until the test ends
	output           []string
	bytes            int
	elapsed          float64
	hasSubtests      bool
	hasFailedSubtest bool // if set, the test's own failure only repeats the subtest's
}

func (t *test) appendOutput(s string) {
	if t.bytes += len(s); t.bytes <= maxOutputBytes {
		t.output = append(t.output, s)
	}
}

// A tier holds the contents of one event file.
type tier struct {
	name                    string
	tests                   map[string]*test
	builds                  map[string]*test // build output by import path
	packagesWithoutTests    []string
	began, endedAt          time.Time
	cpu                     float64
	commands, endedCommands int    // the commands of a tier may overlap
	commandError            string // set if the command could not run, or failed although no test did
}

func newTier(name string) *tier {
	return &tier{name: name, tests: map[string]*test{}, builds: map[string]*test{}}
}

func (t *tier) getOrAddTest(pkg, name string) *test {
	k := pkg + "\x00" + name
	x := t.tests[k]
	if x == nil {
		x = &test{pkg: pkg, name: name}
		t.tests[k] = x
	}
	return x
}

// handleEvent processes one event. It returns the test that the event ended, or nil.
func (t *tier) handleEvent(e event) *test {
	switch e.Action {
	case tierBegin:
		t.name, t.began = e.Tier, cmp.Or(t.began, e.Time)
		t.commands++
		return nil
	case tierEnd:
		t.endedAt, t.commandError = e.Time, cmp.Or(t.commandError, e.Output)
		t.endedCommands++
		t.cpu += e.CPU
		return nil
	case "build-output", "build-fail":
		b := t.builds[e.ImportPath]
		if b == nil {
			b = &test{pkg: e.ImportPath}
			t.builds[e.ImportPath] = b
		}
		b.appendOutput(e.Output)
		return nil
	}
	x := t.getOrAddTest(e.Package, e.Test)
	switch e.Action {
	case "run":
		for _, p := range t.parents(e.Package, e.Test) {
			p.hasSubtests = true
		}
	case "output":
		x.appendOutput(e.Output)
	case "pass", "fail", "skip":
		x.action, x.elapsed = e.Action, e.Elapsed
		t.handleEndEvent(e, x)
		return x
	}
	return nil
}

func (t *tier) handleEndEvent(e event, x *test) {
	if e.Test == "" && e.Action == "skip" {
		t.packagesWithoutTests = append(t.packagesWithoutTests, e.Package)
		return
	}
	if e.Action != "fail" {
		return
	}
	if b := t.builds[e.FailedBuild]; b != nil {
		x.output = append(b.output, x.output...)
	}
	for _, p := range t.parents(e.Package, e.Test) {
		p.hasFailedSubtest = true
	}
}

// parents returns the tests in which a subtest ran. A subtest's own name may contain slashes, so "T/01/move"
// may be a direct child of "T".
func (t *tier) parents(pkg, name string) []*test {
	var out []*test
	for i := strings.LastIndexByte(name, '/'); i > 0; i = strings.LastIndexByte(name, '/') {
		name = name[:i]
		if x := t.tests[pkg+"\x00"+name]; x != nil {
			out = append(out, x)
		}
	}
	return out
}

// counts holds the results of leaf tests. A test with subtests is counted only through them, unless it failed
// while none of them did.
type counts struct{ passed, failed, skipped int }

func (c *counts) add(o counts) {
	c.passed += o.passed
	c.failed += o.failed
	c.skipped += o.skipped
}

// result counts the tier's tests, and returns the failed and the skipped ones sorted by package and name.
func (t *tier) result() (c counts, failed, skipped []*test) {
	var all []*test
	hasFailedTest := map[string]bool{} // packages whose own failure only repeats that of a test
	for _, x := range t.tests {
		all = append(all, x)
		if x.name != "" && (x.action == "fail" || x.action == "") {
			hasFailedTest[x.pkg] = true
		}
	}
	sort.Slice(all, func(i, j int) bool {
		return all[i].pkg < all[j].pkg || all[i].pkg == all[j].pkg && all[i].name < all[j].name
	})
	for _, x := range all {
		switch {
		case x.name == "" && (x.action != "fail" || hasFailedTest[x.pkg]):
			// The package passed, has no tests, or failed only because one of its tests did.
		case x.action == "fail" && x.hasFailedSubtest:
		case x.action == "fail", x.action == "": // A test without an action never ended, because of a panic, a timeout or a kill.
			c.failed++
			failed = append(failed, x)
		case x.action == "skip":
			c.skipped++
			skipped = append(skipped, x)
		case !x.hasSubtests:
			c.passed++
		}
	}
	return c, failed, skipped
}

// readTier reads an event file.
func readTier(path string) (*tier, error) {
	events, err := readEvents(path)
	t := newTier(path)
	for _, e := range events {
		t.handleEvent(e)
	}
	return t, err
}

// readEvents returns the events in a file. It ignores an incomplete last line, which a killed run can leave behind.
func readEvents(path string) ([]event, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the events: %w", err)
	}
	var events []event
	for line := range bytes.Lines(b[:bytes.LastIndexByte(b, '\n')+1]) {
		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, fmt.Errorf("read the events: %s contains an invalid line: %w", path, err)
		}
		events = append(events, e)
	}
	return events, nil
}
