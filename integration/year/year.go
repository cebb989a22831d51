package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/history"
	"github.com/picket-ha/picket/integration/stall"
)

// shrinkTries bounds the plays of one shrinking.
const shrinkTries = 30

// newStage builds the programs that stories need below a directory. Today's picket is built with a clock that a story
// can set, unless one is given.
func newStage(ctx context.Context, dir, picket, timing string, stories []story) (st *stage, end func(), err error) {
	st = &stage{pickets: map[string]string{"": picket}, timing: timing}
	if picket == "" {
		st.pickets[""] = filepath.Join(dir, "picket")
		build := exec.CommandContext(ctx, "go", "build", "-tags", "shiftclock", "-o", st.pickets[""], "github.com/picket-ha/picket/cmd/picket")
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			return nil, nil, fmt.Errorf("build picket: %w\n%s", err, out)
		}
	}
	for _, s := range stories {
		if _, built := st.pickets[s.release]; !built {
			if st.pickets[s.release], err = history.Build(ctx, s.release, dir); err != nil {
				return nil, nil, err
			}
		}
	}
	watch, err := stall.Open(dir, check.Now)
	if err != nil {
		return nil, nil, err
	}
	st.stood = watch.Stood
	return st, watch.Close, nil
}

// verdict is what came of a week.
type verdict struct {
	week  int // from 0
	facts *facts
	found []violation
	// sofar is what this cluster has been through, and alone the week without those before it.
	sofar, alone story
	// world is where it happened, while whoever is told of it has not returned.
	world *world
}

// tell plays a story in a directory, and tells of each week. After a week that does not end well it goes on with a new
// cluster.
func (st *stage) tell(ctx context.Context, dir string, s story, told func(verdict)) error {
	var w *world
	var sofar story
	for i, events := range s.weeks {
		if w == nil {
			var err error
			if w, err = newWorld(ctx, st, dir, s); err != nil {
				return err
			}
			sofar = story{witness: s.witness, third: s.third, release: s.release, postgres: s.postgres, placed: s.placed}
		}
		if err := w.addDatabase(ctx); err != nil { // The previous week may have finalized an upgrade.
			return errors.Join(err, w.end())
		}
		f, err := w.play(ctx, events)
		if err != nil {
			return errors.Join(err, w.end())
		}
		sofar.weeks = append(sofar.weeks, events)
		alone := story{witness: s.witness, third: s.third, postgres: f.db != nil, placed: f.placed, weeks: []week{events}}
		if f.mixed {
			alone.release = s.release
		}
		told(verdict{i, f, f.judge(), sofar, alone, w})
		if f.unwell != "" {
			if s.placed = nil; i+1 >= mixedWeeks {
				s.release = ""
			}
			if err, w = w.end(), nil; err != nil {
				return err
			}
		}
	}
	if w == nil {
		return nil
	}
	return w.end()
}

// breaks reports whether a story breaks a rule.
func (st *stage) breaks(ctx context.Context, dir string, s story, rule string) bool {
	broken := false
	_ = st.tell(ctx, dir, s, func(v verdict) { // what cannot be played has not failed
		broken = broken || slices.ContainsFunc(v.found, func(x violation) bool { return x.rule == rule })
	})
	return broken
}

// told is the week as a story that can be played again, with what came of it.
func (v verdict) told(s story) string {
	var b strings.Builder
	for _, x := range v.found {
		fmt.Fprintf(&b, "# %s\n", x)
	}
	return b.String() + s.String()
}

// keep writes down a week that failed: its story, its time line, and what the daemons have logged in it.
func (v verdict) keep(dir string) error {
	errs := []error{os.MkdirAll(dir, 0o755)}
	files := map[string]string{"week.story": v.told(v.alone), "timeline.txt": v.facts.timeline(v.found)}
	logs := map[string]string{}
	for _, n := range v.world.Nodes {
		logs[n+".log"] = filepath.Join(v.world.Dir, "nodes", n, "daemon.log")
		if v.world.db != nil && slices.Contains(v.world.members, n) {
			logs[n+"-postgresql.log"] = pgtest.LogFile(v.world.Lab, v.world.pgVersion, n)
		}
	}
	for name, path := range logs {
		log, err := os.ReadFile(path)
		lines := slices.DeleteFunc(strings.Split(string(log), "\n"), func(l string) bool { return l == "" })
		errs, files[name] = append(errs, err), strings.Join(lines[max(len(lines)-2000, 0):], "\n")+"\n"
	}
	for name, text := range files {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return errors.Join(errs...)
}
