//go:build integration && slow

package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/integration/history"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/stall"
)

func TestMain(m *testing.M) {
	netlab.Reexec()
	runProgram()
	os.Exit(m.Run())
}

// playStories plays stories side by side.
func playStories(t *testing.T, names []string, stories []story) {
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
			stall.Report(t)
			playStory(t, st, s)
		})
	}
}

func playStory(t *testing.T, st *stage, s story) {
	played := 0
	err := st.tell(t.Context(), filepath.Join(t.TempDir(), "lab"), s, func(v verdict) {
		for _, tr := range v.facts.troubles {
			if tr.err == nil {
				played++
			}
		}
		for _, found := range v.found {
			t.Errorf("week %d: %s", v.week+1, found)
		}
		if len(v.found) > 0 {
			t.Errorf("%s\n%s\n%s", v.alone, v.facts.timeline(v.found), v.world.Logs(60))
		}
	})
	switch {
	case errors.Is(err, netlab.ErrUnsupported):
		t.Skip(err)
	case err != nil:
		t.Fatal(err)
	case played < (s.events()+1)/2:
		t.Errorf("only %d of %d troubles came about", played, s.events())
	}
}

// TestYear runs eleven weeks on three nodes, the weeks in which each release is upgraded, and five weeks on each kind of
// two-node cluster.
func TestYear(t *testing.T) {
	names, stories := []string{"ten minutes"}, []story{generate(1, 11).withDatabase(1)}
	for i := range history.Releases {
		seed := 2 * uint64(i+len(history.Releases))
		s := generate(seed, mixedWeeks+1).withDatabase(seed)
		names, stories = append(names, "from "+s.release), append(stories, s)
	}
	for _, third := range thirds {
		names, stories = append(names, "two machines, "+third), append(stories, forPair(third, 1, 5).withDatabase(1))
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
	playStories(t, names, stories)
}
