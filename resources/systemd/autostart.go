package systemd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// checkNoAutostart returns an error if something other than picket would start the family member p, because it
// would then run on every node that boots.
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

// autostartSource describes how a unit is started independently of picket, and gives the command that prevents
// it.
type autostartSource struct {
	description, fixCommand string
	trigger                 string // the socket, timer or path unit that starts it, if any
}

// findAutostart returns what starts the unit p independently of picket: the boot process, or a socket, timer or
// path unit. It returns nil if nothing does. Units in visited are not followed.
func (u *Unit) findAutostart(ctx context.Context, m Manager, p Props, visited map[string]bool) (*autostartSource, error) {
	if source, err := u.findBootAutostart(ctx, m, p, visited); err != nil || source != nil {
		return source, err
	}
	return u.findActivatingUnit(ctx, m, p)
}

// findBootAutostart looks for a target or a device that pulls in the unit p, directly or through other units.
// It returns nil if there is none. It skips the units in visited, and adds those that it follows.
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
			return &autostartSource{description: how, fixCommand: u.removeDependencyCommand(p, h, links)}, nil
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
	// The unit is enabled only through an alias (Alias=), or through a link that was not found.
	if isEnabled(p) && len(links) == 0 {
		return &autostartSource{description: "enabled at boot", fixCommand: disableCommand(p)}, nil
	}
	return nil, nil
}

// findActivatingUnit looks for a socket, timer or path unit that can start the unit p now or after the next boot. It
// returns nil if there is none.
func (u *Unit) findActivatingUnit(ctx context.Context, m Manager, p Props) (*autostartSource, error) {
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
		case source != nil && slices.Contains(p.Requires, t): // Masking a required trigger would keep the unit from starting.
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

// disableCommand returns the command that disables p. "systemctl disable" does not undo "systemctl enable
// --runtime", nor the other way around.
func disableCommand(p Props) string {
	if p.UnitFileState == "enabled-runtime" {
		return "systemctl disable --runtime " + p.ID
	}
	return "systemctl disable " + p.ID
}

// These are systemd's directories for local and for runtime units.
const (
	configDir  = "/etc/systemd/system"
	runtimeDir = "/run/systemd/system"
)

// unitDirs lists the unit directories in order of decreasing precedence (see "Unit File Load Path" in
// systemd.unit(5)).
var unitDirs = []string{"/run/systemd/generator.early", configDir, runtimeDir, "/run/systemd/generator",
	"/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system", "/run/systemd/generator.late"}

// dependencyLink is an entry HOLDER.wants/UNIT, HOLDER.requires/UNIT or HOLDER.upholds/UNIT, through which the
// holder pulls in the unit.
type dependencyLink struct {
	holder, path string
	dir          string // one of unitDirs
	// masked is set if the link points to /dev/null, which cancels the dependency even if a later directory
	// declares it.
	masked bool
}

// findDependencyLinks returns the links that point to a unit. For each holder, it returns only the link with
// the highest precedence.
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

// removeDependencyCommand returns the command that keeps target from starting the unit p. The command depends on what
// created the link: "systemctl enable", a package, or a generator, which recreates it at every reload.
func (u *Unit) removeDependencyCommand(p Props, target string, links []dependencyLink) string {
	i := slices.IndexFunc(links, func(l dependencyLink) bool { return l.holder == target && !l.masked })
	if i < 0 { // The link may use another name of the target, such as default.target.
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

// pathExists reports whether path exists below Options.Root.
func (u *Unit) pathExists(path string) bool {
	_, err := os.Stat(u.opt.Root + path)
	return err == nil
}
