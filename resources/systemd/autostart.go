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

// loadAndValidate loads the unit with all that belongs to it, and refuses one that is not there, or that starts without picket.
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
	if err := u.checkWrapper(f); err != nil {
		return f, err
	}
	for i, n := range f.requiredServices() {
		if u.opt.Clone || i > 0 && !f.root.isWrapper {
			break // a clone, and what helps a service, may run everywhere
		}
		if err := u.checkNoAutostart(ctx, m, f, n.Props); err != nil {
			return f, err
		}
	}
	return f, nil
}

// notFoundError says what to do about a unit that is not there. An alias (Alias=) is there only while its unit is enabled,
// which one that the cluster runs must not be.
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

// hasAlias looks for a name in the Alias= lines of a unit file.
func hasAlias(text, name string) bool {
	for l := range strings.Lines(text) {
		k, v, _ := strings.Cut(l, "=")
		if strings.TrimSpace(k) == "Alias" && slices.Contains(strings.Fields(v), name) {
			return true
		}
	}
	return false
}

// maskedError says what unmasks a unit. One that its package masks is no unit at all.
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

// checkNoAutostart refuses a unit of the family that starts without picket: it would run on every node that boots.
func (u *Unit) checkNoAutostart(ctx context.Context, m Manager, f unitFamily, p Props) error {
	visited := map[string]bool{resourcesTarget: true, f.root.ID: true}
	for _, n := range f.requiredServices() {
		visited[n.ID] = true
	}
	source, err := u.findAutostart(ctx, m, p, visited)
	if err != nil || source == nil {
		return err
	}
	if source.trigger != "" {
		return fmt.Errorf("%s starts %s independently of the cluster; run on each node: %s", source.trigger, p.ID, source.fixCommand)
	}
	return fmt.Errorf("%s is %s, so every node would start it independently of the cluster; run on each node: %s", p.ID, source.description, source.fixCommand)
}

// autostartSource is how a unit is started without picket, and the command that ends that.
type autostartSource struct {
	description, fixCommand string
	trigger                 string // the socket, timer or path that does it
}

// findAutostart looks for what starts a unit: what boots does, or a socket, timer or path. Units in passed are not followed.
func (u *Unit) findAutostart(ctx context.Context, m Manager, p Props, visited map[string]bool) (*autostartSource, error) {
	if source, err := u.findBootAutostart(ctx, m, p, visited); err != nil || source != nil {
		return source, err
	}
	return u.findTrigger(ctx, m, p)
}

// findBootAutostart looks for what starts a unit with the machine: a target or a device that wants it, maybe by way of another
// service.
func (u *Unit) findBootAutostart(ctx context.Context, m Manager, p Props, visited map[string]bool) (*autostartSource, error) {
	links := u.findDependencyLinks(p.ID)
	holders := slices.Clone(p.PulledBy)
	for _, l := range links {
		if !l.masked && !slices.Contains(holders, l.holder) {
			holders = append(holders, l.holder)
		}
	}
	for _, h := range holders {
		if visited[h] {
			continue
		}
		if strings.HasSuffix(h, ".target") || strings.HasSuffix(h, ".device") {
			how := "started by " + h
			if isEnabled(p) {
				how = "enabled at boot"
			}
			return &autostartSource{description: how, fixCommand: u.unlinkCommand(p, h, links)}, nil
		}
		visited[h] = true
		hp, err := m.Unit(ctx, h)
		if err != nil {
			return nil, fmt.Errorf("cannot query systemd about %s, which may start %s: %w", h, p.ID, err)
		}
		if hp.LoadState != "loaded" {
			continue
		}
		source, err := u.findAutostart(ctx, m, hp, visited)
		if err != nil {
			return nil, err
		}
		if source != nil {
			return &autostartSource{description: "started by " + h + ", which is " + source.description, fixCommand: source.fixCommand}, nil
		}
	}
	if isEnabled(p) && len(links) == 0 { // by a name of its own (Alias=), or by what was not seen
		return &autostartSource{description: "enabled at boot", fixCommand: disableCommand(p)}, nil
	}
	return nil, nil
}

// findTrigger looks for a socket, timer or path that starts the unit, or will at the next boot.
func (u *Unit) findTrigger(ctx context.Context, m Manager, p Props) (*autostartSource, error) {
	for _, t := range p.Triggers {
		tp, err := m.Unit(ctx, t)
		if err != nil {
			return nil, fmt.Errorf("cannot query systemd about %s, which may start %s: %w", t, p.ID, err)
		}
		if tp.LoadState != "loaded" && tp.isStopped() {
			continue
		}
		source, err := u.findAutostart(ctx, m, tp, map[string]bool{p.ID: true})
		if err != nil {
			return nil, err
		}
		found := &autostartSource{description: "started by " + t, trigger: t}
		switch {
		case isEnabled(tp) || source == nil && !tp.isStopped():
			found.fixCommand = strings.Replace(disableCommand(tp), "disable", "disable --now", 1)
		case source != nil && slices.Contains(p.Requires, t): // masked, it would keep the unit from starting
			found.fixCommand = source.fixCommand + " && systemctl stop " + t
		case source != nil:
			found.fixCommand = "systemctl mask --now " + t
		default:
			continue
		}
		return found, nil
	}
	return nil, nil
}

func isEnabled(p Props) bool {
	return p.UnitFileState == "enabled" || p.UnitFileState == "enabled-runtime"
}

// disableCommand is the command that undoes systemctl enable, or enable --runtime: neither undoes the other.
func disableCommand(p Props) string {
	if p.UnitFileState == "enabled-runtime" {
		return "systemctl disable --runtime " + p.ID
	}
	return "systemctl disable " + p.ID
}

// The directories of units, first come, first served (systemd.unit(5), Unit File Load Path).
const (
	configDir  = "/etc/systemd/system"
	runtimeDir = "/run/systemd/system"
)

var unitDirs = []string{"/run/systemd/generator.early", configDir, runtimeDir, "/run/systemd/generator",
	"/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system", "/run/systemd/generator.late"}

// dependencyLink is a file HOLDER.wants/UNIT, or .requires or .upholds, by which the holder pulls the unit in.
type dependencyLink struct {
	holder, path string
	dir          string // one of unitDirs
	masked       bool   // it goes to /dev/null: the holder does not, whatever directories that come later say
}

// findDependencyLinks finds those of a unit, only the first of each holder's.
func (u *Unit) findDependencyLinks(name string) (found []dependencyLink) {
	for _, dir := range unitDirs {
		for _, kind := range []string{".wants", ".requires", ".upholds"} {
			paths, _ := filepath.Glob(u.opt.Root + dir + "/*" + kind + "/" + strings.ReplaceAll(name, `\`, `\\`))
			for _, p := range paths {
				l := dependencyLink{
					holder: strings.TrimSuffix(filepath.Base(filepath.Dir(p)), kind),
					path:   p[len(u.opt.Root):],
					dir:    dir,
				}
				if slices.ContainsFunc(found, func(o dependencyLink) bool { return o.holder == l.holder }) {
					continue
				}
				to, _ := os.Readlink(p)
				l.masked = to == "/dev/null"
				found = append(found, l)
			}
		}
	}
	return found
}

// unlinkCommand is the command after which a target does not start the unit any more. It depends on who made the link:
// systemctl enable, a package, or a generator, which makes it again at every reload.
func (u *Unit) unlinkCommand(p Props, target string, links []dependencyLink) string {
	i := slices.IndexFunc(links, func(l dependencyLink) bool { return l.holder == target && !l.masked })
	if i < 0 { // a link of another name of the target, such as default.target
		i = slices.IndexFunc(links, func(l dependencyLink) bool { return !l.masked })
	}
	script, byScript := strings.CutPrefix(p.Source, "/etc/init.d/")
	switch {
	case i < 0 && isEnabled(p):
		return disableCommand(p)
	case i >= 0 && links[i].dir == configDir:
		return "systemctl disable " + p.ID
	case i >= 0 && links[i].dir == runtimeDir:
		return "systemctl disable --runtime " + p.ID
	case byScript && u.pathExists("/usr/sbin/update-rc.d"):
		return "update-rc.d " + script + " disable && systemctl daemon-reload"
	case byScript:
		return "chkconfig " + script + " off && systemctl daemon-reload"
	case i < 0:
		return fmt.Sprintf("systemctl edit --full %s, and remove %s from its Wants= or Requires=", target, p.ID)
	}
	mask := filepath.Join(configDir, filepath.Base(filepath.Dir(links[i].path)))
	return fmt.Sprintf("mkdir -p %s && ln -s /dev/null %s/%s && systemctl daemon-reload", mask, mask, p.ID)
}

func (u *Unit) pathExists(path string) bool {
	_, err := os.Stat(u.opt.Root + path)
	return err == nil
}
