package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/atomicfile"
)

// finished lists, for each package, the top-level tests that have a result. The empty name stands for the package as a
// whole. Subtests are not tracked, because they often build on each other.
//
// A failure is a result too. If resuming repeated a failed test, it would hide a test that fails only sometimes.
type finished map[string][]string

// includes reports whether a test, or the top-level test or the package that contains it, has a result.
func (f finished) includes(pkg, test string) bool {
	top, _, _ := strings.Cut(test, "/")
	return slices.Contains(f[pkg], "") || slices.Contains(f[pkg], top)
}

// remaining returns the final arguments of the go test commands that run the unfinished tests of packages. A package
// that is partly finished needs a command of its own, because -skip applies to all packages of a command.
func (f finished) remaining(packages []string) (commands [][]string) {
	var untouched []string
	for _, pkg := range packages {
		switch {
		case f.includes(pkg, ""):
		case len(f[pkg]) > 0:
			commands = append(commands, []string{"-skip", "^(" + strings.Join(f[pkg], "|") + ")$", pkg})
		default:
			untouched = append(untouched, pkg)
		}
	}
	if len(untouched) > 0 {
		commands = append(commands, untouched)
	}
	return commands
}

// resume prepares an event file, which need not exist, for more events. It returns the tests that have a result.
func resume(path string) (finished, error) {
	events, err := readEvents(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	kept, done := keepFinished(events)
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	for _, e := range kept {
		if err := enc.Encode(e); err != nil {
			return nil, err
		}
	}
	return done, atomicfile.Write(path, b.Bytes(), 0o644)
}

// keepFinished drops the events of the tests that were interrupted, and ends the events of an interrupted command.
// If a subtest had already failed, its top-level test is recorded as failed instead.
func keepFinished(events []event) (kept []event, done finished) {
	done = finished{}
	for _, e := range events {
		if !strings.Contains(e.Test, "/") && (e.Action == "pass" || e.Action == "fail" || e.Action == "skip") {
			done[e.Package] = append(done[e.Package], e.Test)
		}
	}
	for _, e := range events {
		if top, _, _ := strings.Cut(e.Test, "/"); e.Action == "fail" && !done.includes(e.Package, top) {
			done[e.Package] = append(done[e.Package], top)
			events = append(slices.Clip(events), event{Action: "fail", Package: e.Package, Test: top})
		}
	}
	var began, latest time.Time // of the command that has not ended
	for _, e := range events {
		if e.Package != "" && !done.includes(e.Package, e.Test) {
			continue
		}
		kept = append(kept, e)
		switch {
		case e.Action == tierBegin:
			began, latest = e.Time, e.Time
		case e.Action == tierEnd, e.Action == tierResumed:
			began = time.Time{}
		case e.Time.After(latest):
			latest = e.Time
		}
	}
	if !began.IsZero() {
		kept = append(kept, event{Action: tierResumed, Elapsed: latest.Sub(began).Seconds()})
	}
	return kept, done
}
