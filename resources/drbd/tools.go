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

// module reports whether the loaded module is DRBD 9 or later.
func module() (nine bool, err error) {
	text, err := os.ReadFile("/proc/drbd")
	if errors.Is(err, os.ErrNotExist) {
		return false, errNoModule
	}
	return !strings.HasPrefix(string(text), "version: 8."), err
}

// noDevices returns nil if /sys/block lists no DRBD device. Without drbd-utils, nothing else shows that no resource is the
// primary.
func noDevices(sysBlock fs.FS) error {
	devices, err := fs.ReadDir(sysBlock, ".")
	for _, d := range devices {
		if strings.HasPrefix(d.Name(), "drbd") {
			return fmt.Errorf("cannot determine whether /dev/%s is a primary: %w", d.Name(), errNoTools)
		}
	}
	return err
}

// find returns the path of a program of drbd-utils.
func find(name string) (string, error) {
	for _, dir := range filepath.SplitList(searchPath) {
		if path := filepath.Join(dir, name); unix.Access(path, unix.X_OK) == nil {
			return path, nil
		}
	}
	return "", errNoTools
}

// stream runs a program of drbd-utils to its end.
func stream(ctx context.Context, out io.Writer, args ...string) error {
	path, err := find(args[0])
	if err != nil {
		return err
	}
	env := []string{"PATH=" + searchPath, "LC_ALL=C", "DRBD_DONT_WARN_ON_VERSION_MISMATCH=1"}
	var said strings.Builder
	code, err := launcher.Run(ctx, launcher.Program{Path: path, Args: append([]string{path}, args[1:]...), Env: env}, "", out, &said)
	if err == nil && code != 0 {
		err = errors.New(cmp.Or(strings.Join(strings.Fields(said.String()), " "), fmt.Sprintf("exit code %d", code)))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", strings.Join(args, " "), cmp.Or(ctx.Err(), err))
	}
	return nil
}

// run returns what a program of drbd-utils prints.
func run(ctx context.Context, args ...string) (string, error) {
	var out strings.Builder
	err := stream(ctx, &out, args...)
	return out.String(), err
}

// adm has drbdadm do something with the resource.
func (r *replica) adm(ctx context.Context, args ...string) error {
	_, err := run(ctx, append(append([]string{"drbdadm"}, args...), r.name)...)
	return err
}

// look asks the kernel. It reads none of DRBD's files, so it works whatever they say.
func (r *replica) look(ctx context.Context) (status, error) {
	if _, err := module(); errors.Is(err, errNoModule) {
		return status{}, nil
	}
	text, err := run(ctx, "drbdsetup", "events2", "--now", "--statistics", r.name)
	if err != nil {
		return status{}, err
	}
	return parseStatus(r.name, text)
}

// readConfig reads DRBD's files. A config that comes with an error is there, and unsafe.
func (r *replica) readConfig(ctx context.Context) (config, error) {
	if _, err := find("drbdadm"); err != nil {
		return config{}, err
	}
	nine, err := module()
	if err != nil {
		return config{}, err
	}
	text, err := run(ctx, "drbdadm", "--dry-run", "dump-xml", r.name) // --dry-run merges the section 'common' in
	if err != nil {
		return config{}, err
	}
	c := parseConfig(text)
	program, _ := os.Executable()
	return c, c.check(r.name, nine, cmp.Or(program, "/usr/bin/picket"))
}

// waker is a writer that calls a function for whatever is written.
type waker func()

func (w waker) Write(p []byte) (int, error) {
	w()
	return len(p), nil
}

// watch has the copy tended at each change in the kernel, until ctx ends: for some of them DRBD calls no handler.
func (r *replica) watch(ctx context.Context) {
	for ctx.Err() == nil {
		if _, err := module(); err == nil {
			_ = stream(ctx, waker(r.cluster.Wake), "drbdsetup", "events2", r.name) // Tend meets the same fault, and tells it
		}
		pause(ctx, retryPause)
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
