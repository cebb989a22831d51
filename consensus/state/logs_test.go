package state_test

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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
	for _, file := range releasedLogs(t) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			replayLog(t, file, func(assertion func() error) error { return assertion() })
		})
	}
}

func releasedLogs(t *testing.T) []string {
	files, err := filepath.Glob("testdata/logs/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no logs", err)
	}
	return files
}

// An assertionRunner runs one assertion about an entry of a log, and returns its result. It may repeat the assertion.
type assertionRunner func(assertion func() error) error

// replayLog returns the state after each entry.
func replayLog(t *testing.T, file string, run assertionRunner) (states []state.State) {
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var s state.State
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, state.MaxEntry)
	for lines.Scan() {
		if _, err := fmt.Sscanf(lines.Text(), "format %d", &s.Format); err == nil || strings.HasPrefix(lines.Text(), "#") {
			continue
		}
		if s, err = replayLine(s, lines.Text(), run); err != nil {
			t.Fatalf("%s: %.60s: %v", file, lines.Text(), err)
		}
		states = append(states, s)
	}
	if lines.Err() != nil || s.Index == 0 {
		t.Fatalf("%s ends at entry %d: %v", file, s.Index, lines.Err())
	}
	return states
}

// replayLine applies and checks the entry on one line of a recorded log. The line holds the index, the digest
// of the resulting state, the kind and the JSON body.
func replayLine(s state.State, line string, run assertionRunner) (state.State, error) {
	var index uint64
	var kind byte
	var digest string
	if _, err := fmt.Sscan(line, &index, &digest, &kind); err != nil {
		return s, err
	}
	encoded := append([]byte{'P', state.Version, kind}, strings.SplitN(line, " ", 4)[3]...)
	e, err := state.Decode(encoded)
	if err != nil {
		return s, err
	}
	next, _ := state.Apply(s, index, e)
	return next, errors.Join(
		run(func() error { return verifyEntry(s, index, encoded, digest) }),
		run(func() error { return verifySnapshot(next, digest) }),
		run(func() error { return verifyInvariants(s, next, e.Cmd) }),
	)
}

func verifyEntry(s state.State, index uint64, encoded []byte, digest string) error {
	e, err := state.Decode(encoded)
	if err != nil {
		return err
	}
	next, _ := state.Apply(s, index, e)
	if got := next.Digest(); !strings.HasPrefix(got, digest) {
		return fmt.Errorf("state digest after %T = %.12s, want %s", e.Cmd, got, digest)
	}
	return nil
}

func verifySnapshot(s state.State, digest string) error {
	snapshot, err := state.EncodeState(s)
	if err != nil {
		return err
	}
	restored, err := state.DecodeState(snapshot)
	if err == nil && !strings.HasPrefix(restored.Digest(), digest) {
		return errors.New("the snapshot is not restored to the recorded state")
	}
	return err
}

func verifyInvariants(before, after state.State, cmd state.Command) error {
	if v := append(state.CheckStep(before, after, cmd), state.Check(after)...); len(v) > 0 {
		return fmt.Errorf("%T violates invariants: %v", cmd, v)
	}
	return nil
}

// TestMigrationOfReleasedLogs checks that a Migrate is accepted after every entry that an older release has written, and
// that it violates no invariant and changes no ownership.
func TestMigrationOfReleasedLogs(t *testing.T) {
	migrated := 0
	for _, file := range releasedLogs(t) {
		for _, s := range replayLog(t, file, func(func() error) error { return nil }) {
			cmd := state.Migrate{To: state.Format}
			next, result := state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
			if result.OK() != s.NeedsMigration() || next.NeedsMigration() {
				t.Fatalf("%s: entry %d: format %d, result %v", file, s.Index, s.Format, result.Refused)
			}
			keepsOwner := func(a, b state.Group) bool { return a.Owner == b.Owner && a.Epoch == b.Epoch && a.Phase == b.Phase }
			if err := verifyInvariants(s, next, cmd); err != nil || !slices.EqualFunc(s.Groups, next.Groups, keepsOwner) {
				t.Fatalf("%s: entry %d: the migration changes an owner, or %v", file, s.Index, err)
			}
			if result.OK() {
				migrated++
			}
		}
	}
	if migrated == 0 {
		t.Error("no state was migrated")
	}
}
