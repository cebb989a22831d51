// Package history builds released versions of picket from this repository's Git history.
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

// Releases lists the released commits, oldest first. Every later version must open the data that they
// have stored. packaging/release/release.sh appends to this list and to Formats.
var Releases = []string{"ad1f0a1", "c1918b1", "31651f6", "d52cf06a", "aec86c6e"}

// Formats maps each release to the Raft log format that it writes.
var Formats = map[string]int{"ad1f0a1": 1, "c1918b1": 7, "31651f6": 8, "d52cf06a": 9, "aec86c6e": 10}

// Last returns the latest release, which is the only one that must work in a cluster together with this version.
func Last() string { return Releases[len(Releases)-1] }

// ErrCommitNotFound indicates that a commit is unavailable, because the source tree is a shallow clone or not a
// Git repository.
var ErrCommitNotFound = errors.New("is not in the history of this clone")

// Extract unpacks the source tree of a commit into the existing directory dir. The working directory must be inside
// the repository.
func Extract(ctx context.Context, commit, dir string) error {
	archive, err := filepath.Abs(filepath.Join(dir, "picket.tar"))
	if err != nil {
		return err
	}
	defer os.Remove(archive)
	top, err := run(ctx, "git", "rev-parse", "--show-toplevel")
	if err == nil {
		_, err = run(ctx, "git", "-C", top, "archive", "-o", archive, commit)
	}
	if err != nil {
		return fmt.Errorf("commit %s %w: %w", commit, ErrCommitNotFound, err)
	}
	_, err = run(ctx, "tar", "-C", dir, "-xf", archive)
	return err
}

// Build builds picket at the given commit and returns the path of the binary, which is in dir. The working
// directory must be inside the repository.
func Build(ctx context.Context, commit, dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	source, err := os.MkdirTemp(dir, "source-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	if err := Extract(ctx, commit, source); err != nil {
		return "", err
	}
	program := filepath.Join(dir, "picket-"+commit)
	_, err = run(ctx, "go", "-C", source, "build", "-o", program, "./cmd/picket")
	return program, err
}

func run(ctx context.Context, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-buildvcs=false -trimpath")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
