package drbd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/launcher"
)

var (
	errNoTools  = errors.New("drbd-utils is not installed on this node: run 'apt install drbd-utils'")
	errNoModule = errors.New("the DRBD kernel module is not loaded on this node: run 'modprobe drbd', " +
		"and add the module to /etc/modules-load.d")
)

const searchPath = "/usr/sbin:/sbin:/usr/local/sbin:/usr/bin:/bin"

// isModuleV9 reports whether the loaded kernel module is DRBD 9 or later. It returns errNoModule if none is
// loaded.
func isModuleV9() (isV9 bool, err error) {
	text, err := os.ReadFile("/proc/drbd")
	if errors.Is(err, os.ErrNotExist) {
		return false, errNoModule
	}
	return !strings.HasPrefix(string(text), "version: 8."), err
}

// checkNoDevices returns nil if /sys/block lists no DRBD device. Without drbd-utils, that is the only way to
// prove that no resource is a primary.
func checkNoDevices(sysBlock fs.FS) error {
	devices, err := fs.ReadDir(sysBlock, ".")
	for _, d := range devices {
		if strings.HasPrefix(d.Name(), "drbd") {
			return fmt.Errorf("cannot determine whether /dev/%s is a primary: %w", d.Name(), errNoTools)
		}
	}
	return err
}

// findTool returns the path of a drbd-utils program.
func findTool(name string) (string, error) {
	for _, dir := range filepath.SplitList(searchPath) {
		if path := filepath.Join(dir, name); unix.Access(path, unix.X_OK) == nil {
			return path, nil
		}
	}
	return "", errNoTools
}

// streamTool runs a drbd-utils program until it exits, and copies its standard output to out.
func streamTool(ctx context.Context, out io.Writer, args ...string) error {
	path, err := findTool(args[0])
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

// runTool runs a drbd-utils program and returns its standard output.
func runTool(ctx context.Context, args ...string) (string, error) {
	var out strings.Builder
	err := streamTool(ctx, &out, args...)
	return out.String(), err
}

// runDrbdadm runs drbdadm with the given arguments, followed by the name of the resource.
func (r *replica) runDrbdadm(ctx context.Context, args ...string) error {
	_, err := runTool(ctx, append(append([]string{"drbdadm"}, args...), r.name)...)
	return err
}

// readStatus reads the status of the resource from the kernel. It reads none of DRBD's files, so it works even
// if they are invalid.
func (r *replica) readStatus(ctx context.Context) (status, error) {
	if _, err := isModuleV9(); errors.Is(err, errNoModule) {
		return status{}, nil
	}
	text, err := runTool(ctx, "drbdsetup", "events2", "--now", "--statistics", r.name)
	if err != nil {
		return status{}, err
	}
	return parseStatus(r.name, text)
}

// readConfig reads and checks DRBD's files. If they are readable but unsafe, it returns both the config and an
// error.
func (r *replica) readConfig(ctx context.Context) (config, error) {
	if _, err := findTool("drbdadm"); err != nil {
		return config{}, err
	}
	isV9, err := isModuleV9()
	if err != nil {
		return config{}, err
	}
	text, err := runTool(ctx, "drbdadm", "--dry-run", "dump-xml", r.name) // --dry-run merges in the "common" section.
	if err != nil {
		return config{}, err
	}
	c := parseConfig(text)
	program, _ := os.Executable()
	return c, c.checkSafety(r.name, isV9, cmp.Or(program, "/usr/bin/picket"))
}

// wakeWriter is an io.Writer that calls itself on every write and discards the data.
type wakeWriter func()

func (w wakeWriter) Write(p []byte) (int, error) {
	w()
	return len(p), nil
}

// watchEvents triggers Tend at every change in the kernel until ctx ends, because DRBD calls no handler for
// some changes.
func (r *replica) watchEvents(ctx context.Context) {
	for ctx.Err() == nil {
		if _, err := isModuleV9(); err == nil {
			// Tend encounters the same error and reports it.
			_ = streamTool(ctx, wakeWriter(r.cluster.Wake), "drbdsetup", "events2", r.name)
		}
		sleep(ctx, retryDelay)
	}
}

// sleep waits for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
