package systemd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/resources"
)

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
