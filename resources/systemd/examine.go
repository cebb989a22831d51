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

// Examine loads the unit and judges it as a start does: installed, not masked, not started by anything else.
func (u *Unit) Examine(ctx context.Context) *resources.Obstacle {
	m := &reconnectingManager{dial: u.opt.Dial}
	err := m.connect(ctx)
	if errors.Is(err, errNoSystemd) {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	if err != nil {
		return nil // it may answer the start
	}
	defer m.Close()
	f, err := u.loadAndValidate(ctx, m)
	if err == nil || f.root.LoadState == "" || errors.Is(err, errNoResponse) || ctx.Err() != nil {
		return nil
	}
	return &resources.Obstacle{
		Text:   err.Error(),
		Sure:   true,
		Absent: errors.Is(err, errNotInstalled) || errors.Is(err, errNoOwnProcess),

		Uninstalled: errors.Is(err, errNotInstalled) && !u.hasUnitFileLink(),
	}
}

// hasUnitFileLink reports whether the unit, or its template, has a link that may lead to a disk which is not mounted yet.
func (u *Unit) hasUnitFileLink() bool {
	names := []string{u.opt.Unit}
	if prefix, _, instance := strings.Cut(u.opt.Unit, "@"); instance {
		names = append(names, prefix+"@"+filepath.Ext(u.opt.Unit))
	}
	return slices.ContainsFunc(names, func(name string) bool {
		_, err := os.Readlink(filepath.Join(u.opt.Root+configDir, name))
		return err == nil
	})
}
