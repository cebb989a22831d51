package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/history"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/trial"
)

func TestMain(m *testing.M) {
	netlab.Reexec()
	runProgram()
	os.Exit(m.Run())
}

// thorough is true in make test-all.
func thorough() bool { return os.Getenv("PICKET_STORIES_LONG") != "" }

// playStories plays stories side by side. One that fails while this computer stands still is played again.
func playStories(t *testing.T, names []string, stories []story) {
	if testing.Short() {
		t.Skip("a week lasts a minute: not with -short")
	}
	st, end, err := newStage(t.Context(), t.TempDir(), "", patient, stories)
	if errors.Is(err, history.ErrAbsent) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(end)
	labs := make(chan struct{}, 3) // each takes a quarter of a processor
	for i, s := range stories {
		t.Run(names[i], func(t *testing.T) {
			t.Parallel()
			labs <- struct{}{}
			defer func() { <-labs }()
			trial.Play(t, check.Now, st.stood, func(x *trial.T) { playStory(x, st, s) })
		})
	}
}

func playStory(x *trial.T, st *stage, s story) {
	played := 0
	err := st.tell(x.Context(), filepath.Join(x.TempDir(), "lab"), s, func(v verdict) {
		for _, tr := range v.facts.troubles {
			if tr.err == nil {
				played++
			}
		}
		for _, found := range v.found {
			complain := x.Errorf
			if found.rule == ruleTwo {
				complain = x.Broken
			}
			complain("week %d: %s", v.week+1, found)
		}
		if len(v.found) > 0 {
			x.Errorf("%s\n%s\n%s", v.alone, v.facts.timeline(v.found), v.world.Logs(60))
		}
	})
	switch {
	case errors.Is(err, netlab.ErrUnsupported):
		x.Skip(err)
	case err != nil:
		x.Fatal(err)
	case played < (s.events()+1)/2:
		x.Errorf("only %d of %d troubles came about", played, s.events())
	}
}

// A minute of ordinary life; in make test-all ten, the weeks in which each release is upgraded, and some of two machines.
func TestYear(t *testing.T) {
	if !thorough() {
		playStories(t, []string{"a week"}, []story{generate(1, 1)})
		return
	}
	names, stories := []string{"ten minutes"}, []story{generate(1, 11)}
	for i := range history.Releases {
		s := generate(2*uint64(i+len(history.Releases)), mixedWeeks+1)
		names, stories = append(names, "from "+s.release), append(stories, s)
	}
	for _, third := range thirds {
		names, stories = append(names, "two machines, "+third), append(stories, forPair(third, 1, 5))
	}
	playStories(t, names, stories)
}

// What years have found stays mended.
func TestFound(t *testing.T) {
	files, err := filepath.Glob("testdata/*.story")
	if err != nil || len(files) == 0 {
		t.Fatalf("no stories: %v", err)
	}
	names, stories, err := chosen(options{}, files)
	if err != nil {
		t.Fatal(err)
	}
	if !thorough() {
		t.Skip("plays for minutes: set PICKET_STORIES_LONG")
	}
	playStories(t, names, stories)
}
