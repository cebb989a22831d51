package process

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestFileArgs checks that a program receives the contents of a file, that the secret in them is hidden even if it is
// printed alone, and that only a start depends on the file's presence.
func TestFileArgs(t *testing.T) {
	for _, content := range []string{"canary", "--pin=canary", "-pcanary", "notify --token canary --quiet"} {
		sv, path := &Supervisor{}, filepath.Join(t.TempDir(), "secret")
		job := Job{Action: "stop", Args: []string{"r0", path}, FileArgs: []int{1}}
		if _, err := sv.withFileArgs(job); !errors.As(err, new(NotRunError)) {
			t.Errorf("without the file: got %v, want a NotRunError", err)
		}
		if err := os.WriteFile(path, []byte(content+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, step := range []string{"with the file", "after its removal"} {
			got, err := sv.withFileArgs(job)
			if err != nil || !slices.Equal(got.Args, []string{"r0", content}) || !slices.Contains(got.Hide, "canary") || job.Args[1] != path {
				t.Errorf("%s: got %+v, %v; want the argument %q, and the secret hidden", step, got, err, content)
			}
			_ = os.Remove(path)
		}
		job.Action = "start"
		if _, err := sv.withFileArgs(job); err == nil {
			t.Error("a start used the contents of a deleted file")
		}
	}
}

func TestKeeperShowsNoArguments(t *testing.T) {
	a, b := keeperArgs("s", "script:/s/app::canary", classService), keeperArgs("s", "script:/s/app::other", classService)
	if line := strings.Join(a, " "); strings.Contains(line, "canary") || strings.Contains(line, "app") || slices.Equal(a, b) {
		t.Errorf("the keepers of two resources are %q and %q", a, b)
	}
}
