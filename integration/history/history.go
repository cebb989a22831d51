// Package history builds the released versions of picket from the history of this repository.
package history

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Releases are the commits whose programs and files every later version goes on working with, oldest first.
var Releases = []string{"ad1f0a1", "c1918b1"}

// ErrAbsent says that this tree has no such commit: it is a shallow clone, or none.
var ErrAbsent = errors.New("is not in the history of this clone")

// Build builds picket as it was at a commit, below dir, and returns the program. It is called from within the
// repository.
func Build(ctx context.Context, commit, dir string) (string, error) {
	run := func(name string, args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-buildvcs=false -trimpath")
		out, err := cmd.CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
		}
		return strings.TrimSpace(string(out)), nil
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	source, err := os.MkdirTemp(dir, "source-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	tar, program := filepath.Join(source, "picket.tar"), filepath.Join(dir, "picket-"+commit)
	top, err := run("git", "rev-parse", "--show-toplevel")
	if err == nil {
		_, err = run("git", "-C", top, "archive", "-o", tar, commit)
	}
	if err != nil {
		return "", fmt.Errorf("commit %s %w: %w", commit, ErrAbsent, err)
	}
	if _, err := run("tar", "-C", source, "-xf", tar); err != nil {
		return "", err
	}
	_, err = run("go", "-C", source, "build", "-o", program, "./cmd/picket")
	return program, err
}
