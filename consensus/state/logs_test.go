package state_test

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestReleasedLogs replays logs that the released versions wrote. The first line of each file gives its origin.
// A line "format N" sets the format in which the empty cluster begins.
// It checks that each entry produces the same state as it did in that version, because old and new nodes read
// the same log during an upgrade. The digest is the hash of the snapshot, so this also shows that the snapshots
// of those versions can be restored.
func TestReleasedLogs(t *testing.T) {
	files, err := filepath.Glob("testdata/logs/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no logs", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			f, err := os.Open(file)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			var s state.State
			lines := bufio.NewScanner(f)
			lines.Buffer(nil, state.MaxEntry)
			for lines.Scan() {
				if _, err := fmt.Sscanf(lines.Text(), "format %d", &s.Format); err != nil && !strings.HasPrefix(lines.Text(), "#") {
					s = replayLine(t, s, lines.Text())
				}
			}
			if lines.Err() != nil || s.Index == 0 {
				t.Fatalf("the log ends at entry %d: %v", s.Index, lines.Err())
			}
		})
	}
}

// replayLine applies and checks the entry on one line of a recorded log. The line holds the index, the digest
// of the resulting state, the kind and the JSON body.
func replayLine(t *testing.T, s state.State, line string) state.State {
	t.Helper()
	var index uint64
	var kind byte
	var digest string
	if _, err := fmt.Sscan(line, &index, &digest, &kind); err != nil {
		t.Fatalf("%.60s: %v", line, err)
	}
	e, err := state.Decode(append([]byte{'P', state.Version, kind}, strings.SplitN(line, " ", 4)[3]...))
	if err != nil {
		t.Fatalf("entry %d: %v", index, err)
	}
	next, _ := state.Apply(s, index, e)
	if got := next.Digest(); !strings.HasPrefix(got, digest) {
		t.Fatalf("entry %d (%T): state digest = %.12s, want %s", index, e.Cmd, got, digest)
	}
	snapshot, err := state.EncodeState(next)
	if err != nil {
		t.Fatalf("entry %d: %v", index, err)
	}
	if restored, err := state.DecodeState(snapshot); err != nil || !strings.HasPrefix(restored.Digest(), digest) {
		t.Fatalf("the snapshot after entry %d is not restored to the same state: %v", index, err)
	}
	for _, v := range append(state.CheckStep(s, next, e.Cmd), state.Check(next)...) {
		t.Errorf("entry %d (%T): %s: %s", index, e.Cmd, v.Rule, v.Text)
	}
	return next
}
