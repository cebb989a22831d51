package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

// Kind is the resource kind for systemd service units.
var Kind = kind.Kind{
	Name:    "systemd",
	Keys:    keys.Specs(),
	Read:    func(e *clusterfile.Entry, c *state.ResourceConfig) { keys.Read(e, c) },
	Running: isRunning,
	ReadLog: readJournal,
	Process: describeProcess,
	New: func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
		return New(Options{ID: c.ID, Unit: c.Systemd.Unit, Clone: c.Copies == state.Cloned, Logger: on.Log})
	},
}

var keys = clusterfile.Keys[state.ResourceConfig]{
	{
		Name: "systemd", Default: clusterfile.Required,
		Doc:   "A systemd unit. A name without a suffix refers to a service.",
		Value: clusterfile.Custom(schema.Text, readUnit),
	},
}

func readUnit(e *clusterfile.Entry, f clusterfile.Field, res *state.ResourceConfig) {
	s, ok := e.Text(f, "systemd", "the unit name with its suffix, such as nginx.service")
	if !ok {
		return
	}
	s = withDefaultSuffix(s)
	e.FailIfError(f.Val, CheckUnit(s))
	res.ID, res.Systemd = ids.Resource("systemd:"+s), &state.SystemdResource{Unit: s}
}

// unitTypes lists the valid suffixes of a unit name (see systemd.unit(5)).
var unitTypes = []string{
	"service",
	"socket",
	"device",
	"mount",
	"automount",
	"swap",
	"target",
	"path",
	"timer",
	"slice",
	"scope",
}

// withDefaultSuffix appends ".service" to a name without a unit type, as systemctl does. For example, both
// "nginx" and "php8.2-fpm" get the suffix.
func withDefaultSuffix(s string) string {
	if s == "" || slices.Contains(unitTypes, s[strings.LastIndexByte(s, '.')+1:]) {
		return s
	}
	return s + ".service"
}

// journalDelay is the time that journald gets to store the last lines of a process that has just exited.
const journalDelay = 200 * time.Millisecond

// readJournal implements kind.Kind.ReadLog. It omits times and host names, so that the same failure reads the same on every node.
func readJournal(ctx context.Context, c state.ResourceConfig, on kind.Node, since time.Time) string {
	programs, err := on.Programs()
	if err != nil {
		return ""
	}
	if !bounded.Sleep(ctx, journalDelay) {
		return ""
	}
	// With --since, some versions apply --lines to the beginning, so the supervisor is left to keep the end.
	out, _ := programs.Run(ctx, process.Job{
		Resource: c.ID,
		Action:   "journalctl",
		Path:     "/usr/bin/env",
		Args:     []string{"journalctl", "--quiet", "--no-pager", "--output=cat", "--unit=" + c.Systemd.Unit, fmt.Sprintf("--since=@%d", since.Unix())},
		Env:      []string{"PATH=" + process.SearchPath},
	})
	return out.Stdout
}

// isRunning implements [kind.Kind.Running]. It reports whether the unit is active, regardless of who started
// it.
func isRunning(ctx context.Context, c state.ResourceConfig, _ kind.Node) (bool, error) {
	m, err := dial(ctx)
	if err != nil {
		return false, err
	}
	defer m.Close()
	return isUnitActive(ctx, m, c.Systemd.Unit)
}

func isUnitActive(ctx context.Context, m Manager, unit string) (bool, error) {
	p, err := m.State(ctx, unit)
	if err != nil {
		return false, fmt.Errorf("cannot query systemd about %s: %w", unit, err)
	}
	return p.ActiveState == "active" || p.ActiveState == "reloading" || p.ActiveState == "refreshing", nil
}

// describeProcess implements [kind.Kind.Process]. It names the unit's main process, or returns "" if that is
// unknown.
func describeProcess(ctx context.Context, c state.ResourceConfig, _ kind.Node) string {
	m, err := dial(ctx)
	if err != nil {
		return ""
	}
	defer m.Close()
	if _, pid, err := m.Group(ctx, c.Systemd.Unit); err == nil && pid > 0 {
		return "process " + strconv.Itoa(pid)
	}
	return ""
}

var _ resources.Examiner = (*Unit)(nil)

// Examine implements [resources.Examiner]. It loads the unit and applies the same checks as Start: the unit
// must be installed, must not be masked, and must not be started by anything other than picket.
func (u *Unit) Examine(ctx context.Context) *resources.Obstacle {
	m := &reconnectingManager{dial: u.opt.Dial}
	err := m.connect(ctx)
	if errors.Is(err, errNoSystemd) {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	if err != nil {
		return nil // systemd may respond by the time of the start.
	}
	defer m.Close()
	f, err := u.loadAndValidate(ctx, m)
	if err == nil {
		return u.examineContainers(f)
	}
	if f.root.LoadState == "" || errors.Is(err, errNoResponse) || ctx.Err() != nil {
		return nil
	}
	return &resources.Obstacle{
		Text:   err.Error(),
		Sure:   true,
		Absent: errors.Is(err, errNotInstalled) || errors.Is(err, errNoOwnProcess),

		Uninstalled: errors.Is(err, errNotInstalled) && !u.isUnitFileSymlink(),
	}
}

// isUnitFileSymlink reports whether the unit file, or that of its template, is a symbolic link in
// /etc/systemd/system. Such a link may point to a disk that is not mounted yet.
func (u *Unit) isUnitFileSymlink() bool {
	names := []string{u.opt.Unit}
	if prefix, _, instance := strings.Cut(u.opt.Unit, "@"); instance {
		names = append(names, prefix+"@"+filepath.Ext(u.opt.Unit))
	}
	return slices.ContainsFunc(names, func(name string) bool {
		_, err := os.Readlink(filepath.Join(u.opt.Root+configDir, name))
		return err == nil
	})
}
