package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

var errNotInstalled = errors.New("is not installed on this node")

// loadAndValidate loads the unit and its family. It returns an error if the unit is missing, masked, an alias
// or an empty wrapper, or if something other than picket would start it.
func (u *Unit) loadAndValidate(ctx context.Context, m Manager) (unitFamily, error) {
	name := u.opt.Unit
	p, err := m.Unit(ctx, name)
	f := unitFamily{root: familyMember{Props: p}}
	if err != nil {
		return f, fmt.Errorf("cannot query systemd about %s: %w", name, err)
	}
	switch {
	case p.LoadState == "not-found":
		return f, u.notFoundError()
	case p.LoadState == "masked":
		return f, u.maskedError(p)
	case p.LoadState != "loaded":
		return f, fmt.Errorf("systemd cannot load %s (%s): see systemctl status %s", name,
			strings.TrimSpace(p.LoadState+" "+p.LoadError), name)
	case p.ID != name:
		return f, fmt.Errorf("%s is an alias of %s: use %s in the cluster configuration", name, p.ID, p.ID)
	}
	if f, err = u.loadFamily(ctx, m, p); err != nil {
		return f, err
	}
	if err := u.rejectEmptyWrapper(f); err != nil {
		return f, err
	}
	for i, n := range f.requiredServices() {
		if u.opt.Clone || i > 0 && !f.root.isWrapper {
			break // A clone, and a helper of a real service, may run on every node.
		}
		if err := u.checkNoAutostart(ctx, m, f, n.Props); err != nil {
			return f, err
		}
	}
	return f, nil
}

// notFoundError returns the error for a unit that does not exist, with advice. It also looks for a unit that
// has the name as an alias (Alias=), because an alias exists only while its unit is enabled, and a unit that
// the cluster runs must not be enabled.
func (u *Unit) notFoundError() error {
	name := u.opt.Unit
	for _, dir := range unitDirs {
		files, _ := filepath.Glob(u.opt.Root + dir + "/*.service")
		for _, f := range files {
			b, err := os.ReadFile(f)
			if err == nil && hasAlias(string(b), name) {
				realName := filepath.Base(f)
				return fmt.Errorf(
					"%s is an alias of %s that exists only while that unit is enabled: use %s in the cluster configuration",
					name, realName, realName)
			}
		}
	}
	if instance := u.suggestTemplateInstance(name); instance != "" {
		return fmt.Errorf("%s is a template on this node: use %s in the cluster configuration", name, instance)
	}
	return fmt.Errorf("%s %w: install its package", name, errNotInstalled)
}

// hasAlias reports whether the Alias= lines of a unit file contain name.
func hasAlias(text, name string) bool {
	for l := range strings.Lines(text) {
		k, v, _ := strings.Cut(l, "=")
		if strings.TrimSpace(k) == "Alias" && slices.Contains(strings.Fields(v), name) {
			return true
		}
	}
	return false
}

// maskedError returns the error for a masked unit, with the command that unmasks it. A unit that its own
// package masks cannot be used at all.
func (u *Unit) maskedError(p Props) error {
	name := u.opt.Unit
	for _, dir := range unitDirs {
		to, err := os.Readlink(u.opt.Root + filepath.Join(dir, name))
		if err != nil || to != "/dev/null" {
			continue
		}
		switch dir {
		case configDir:
		case runtimeDir:
			return fmt.Errorf("%s is masked until the next boot: run 'systemctl unmask --runtime %s'", name, name)
		default:
			return fmt.Errorf(
				"%s is masked by its package (%s) because other units replace it: use those units in the cluster configuration", name,
				filepath.Join(dir, name))
		}
		break
	}
	return fmt.Errorf("%s is masked: run 'systemctl unmask %s'", name, name)
}
