package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// newTestDecision returns a decision by the leader of a three-node cluster with the given number of groups.
func newTestDecision(groups int) core.Decision {
	v := statustest.LeaderView(groups)
	return core.Decision{Term: 3, State: v.State, Facts: v.Facts, Plan: plan.Decide(v.State, v.Facts)}
}

// TestSavedDecisions checks that the number of saved decisions is limited, that each one can be listed and
// replays to the same result, and that a torn file is reported.
func TestSavedDecisions(t *testing.T) {
	dir := t.TempDir()
	r := newDecisionLog(dir, "node3", "v1", slog.New(slog.DiscardHandler))
	for i := range maxDecisionFiles + 5 {
		if err := r.write(queuedDecision{newTestDecision(2), time.Unix(int64(i), 0)}, i%2); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, decisionsDir, "000000000069.json"), []byte("{ torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	list, err := SavedDecisions(config.Paths{StateDir: dir})
	if err != nil || len(list) != maxDecisionFiles {
		t.Fatalf("got %d saved decisions, error %v; want maxDecisionFiles", len(list), err)
	}
	for i, d := range list[:len(list)-1] {
		if want := fmt.Sprintf("%012d.json", i+6); filepath.Base(d.File) != want || d.Broken != "" || d.Node != "node3" ||
			d.Term != 3 ||
			d.Time.UnixMilli() != int64(i+5)*1000 ||
			d.Missed != (i+5)%2 {
			t.Errorf("%+v, want %s", d, want)
		}
		p, err := replayDecisionFile("v1", config.Paths{StateDir: dir}, filepath.Base(d.File))
		if err != nil || !p.Same || len(p.Nodes) != 3 || len(p.Groups) != 2*4 || p.Groups[0].State != "running" {
			t.Fatalf("%+v, %v", p, err)
		}
	}
	if list[len(list)-1].Broken == "" {
		t.Error("a partially written decision file is not marked as broken")
	}
	if _, err := replayDecisionFile("v1", config.Paths{StateDir: dir}, "000000000069.json"); control.ExitCode(
		err,
	) != control.ExitUsage {
		t.Errorf("replaying a partially written decision file: got error %v, want ExitUsage", err)
	}
	fi, err := os.Stat(list[0].File)
	if err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", fi.Mode(), err)
	}
	// A saved result that differs from the replay, as it may with another version, is reported.
	b, err := os.ReadFile(list[0].File)
	if err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(t.TempDir(), "other.json")
	b = []byte(strings.Replace(string(b), "node node1 online", "node node1 lost", 1))
	if err := os.WriteFile(other, b, 0o600); err != nil {
		t.Fatal(err)
	}
	if p, err := replayDecisionFile("v1", config.Paths{StateDir: dir}, other); err != nil || p.Same {
		t.Errorf("%+v, %v", p, err)
	}
}

// TestSavedDecisionsSizeLimit checks that the total size of the saved decisions is limited when the state is
// large.
func TestSavedDecisionsSizeLimit(t *testing.T) {
	dir := t.TempDir()
	r := newDecisionLog(dir, "node3", "v1", slog.New(slog.DiscardHandler))
	d := newTestDecision(800)
	most, size := 0, int64(0)
	for range 30 {
		if err := r.write(queuedDecision{d, time.Unix(0, 0)}, 0); err != nil {
			t.Fatal(err)
		}
		files, err := listDecisionFiles(r.dir)
		if err != nil {
			t.Fatal(err)
		}
		size = 0
		for _, f := range files {
			size += f.size
		}
		if most = max(most, len(files)); size > maxDecisionBytes {
			t.Fatalf("the saved decisions use %d bytes in %d files, want at most maxDecisionBytes", size, len(files))
		}
	}
	if most >= 30 || size < maxDecisionBytes/2 {
		t.Fatalf("the test did not reach the size limit: at most %d files, %d bytes at the end", most, size)
	}
}

// TestSavedDecisionsNeverBlock checks that a failing or stalled disk only causes decisions to be dropped.
func TestSavedDecisionsNeverBlock(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r := newDecisionLog(file, "node3", "v1", slog.New(slog.DiscardHandler)) // The directory cannot be created below a file.
	d := newTestDecision(1)
	for range decisionQueueSize + 7 { // Nothing drains the queue, as with a stalled disk, so a blocking Offer would never return.
		r.Offer(d)
	}
	if r.missed.Load() != 7 {
		t.Fatalf("%d missed", r.missed.Load())
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	wait.Until(t, 30*time.Second, "the failed one is counted", func() bool { return r.missed.Load() >= 8 })
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestDelaysOfLargeDecisionsOverlap checks that a burst of large decisions is delayed once, and not once for each of them.
func TestDelaysOfLargeDecisionsOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDecisionLog(t.TempDir(), "node3", "v1", slog.New(slog.DiscardHandler))
		for range 5 {
			r.Offer(newTestDecision(manyGroups + 1))
		}
		go func() { _ = r.Run(t.Context()) }()
		for _, want := range []int{0, 5} {
			<-time.After(largeDecisionDelay * 3 / 4)
			if files, err := listDecisionFiles(r.dir); err != nil || len(files) != want {
				t.Fatalf("%d decisions are saved, want %d; error %v", len(files), want, err)
			}
		}
	})
}
