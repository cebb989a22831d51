// Package drbdtool runs the programs of drbd-utils.
package drbdtool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// IDPrefix precedes the name of a DRBD resource in its resource ID.
const IDPrefix = "drbd:"

// ErrNotInstalled means that a program is missing.
var ErrNotInstalled = errors.New("drbd-utils is not installed on this node: run 'apt install drbd-utils'")

const searchPath = "/usr/sbin:/sbin:/usr/local/sbin:/usr/bin:/bin"

// Find returns the path of a drbd-utils program.
func Find(name string) (string, error) {
	for _, dir := range filepath.SplitList(searchPath) {
		if path := filepath.Join(dir, name); unix.Access(path, unix.X_OK) == nil {
			return path, nil
		}
	}
	return "", ErrNotInstalled
}

// Stream runs a drbd-utils program until it exits, and copies its standard output to out.
func Stream(ctx context.Context, out io.Writer, args ...string) error {
	path, err := Find(args[0])
	if err != nil {
		return err
	}
	env := []string{"PATH=" + searchPath, "LC_ALL=C", "DRBD_DONT_WARN_ON_VERSION_MISMATCH=1"}
	var stderr strings.Builder
	code, err := launcher.Run(ctx, launcher.Program{Path: path, Args: append([]string{path}, args[1:]...), Env: env}, "", out, &stderr)
	if err == nil && code != 0 {
		err = errors.New(cmp.Or(strings.Join(strings.Fields(stderr.String()), " "), fmt.Sprintf("exit code %d", code)))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", strings.Join(args, " "), cmp.Or(ctx.Err(), err))
	}
	return nil
}

// Run runs a drbd-utils program and returns its standard output.
func Run(ctx context.Context, args ...string) (string, error) {
	var out strings.Builder
	err := Stream(ctx, &out, args...)
	return out.String(), err
}

var deviceLine = lazyregexp.New(`(?m)^exists device name:(\S+) .*\bminor:(\d+)`)

// Devices returns the paths of the devices that the named resource has in the kernel. It fails if there are none.
func Devices(ctx context.Context, name string) (paths []string, err error) {
	text, err := Run(ctx, "drbdsetup", "events2", "--now", name)
	for _, m := range deviceLine.FindAllStringSubmatch(text, -1) {
		if m[1] == name {
			paths = append(paths, "/dev/drbd"+m[2])
		}
	}
	if err == nil && paths == nil {
		err = fmt.Errorf("the DRBD resource %s is down", name)
	}
	return paths, err
}
