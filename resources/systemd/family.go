package systemd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// unitFamily is a unit together with all units that belong to it: those that declare PartOf= it, and those that
// it both starts and stops. For example, Debian's postgresql.service only runs true(1). The actual server is
// postgresql@15-main.service, which postgresql.service wants and which is part of it.
type unitFamily struct {
	root familyMember
	// parts holds the members other than root, in the order of discovery.
	parts []familyMember
}

// familyMember is one unit of a unitFamily.
type familyMember struct {
	Props
	// isWrapper is set if the unit runs nothing itself and only represents its parts.
	isWrapper bool
	// startedWithRoot is set if starting the root unit also starts this one. Such a member is stopped even if
	// the root unit is not running.
	startedWithRoot bool
	// required is set if the resource does not count as running without this unit.
	required bool
}

func (p familyMember) isService() bool { return strings.HasSuffix(p.ID, ".service") }

// requiredServices returns the services that must be running, starting with the root unit.
func (f unitFamily) requiredServices() []familyMember {
	l := []familyMember{f.root}
	for _, p := range f.parts {
		if p.required && p.isService() {
			l = append(l, p)
		}
	}
	return l
}

// firstActiveService returns the name of the root unit if that is already active or, if the root is a wrapper,
// the name of an active required service. It returns "" if there is none.
func (f unitFamily) firstActiveService() string {
	for i, p := range f.requiredServices() {
		if p.ActiveState == "active" && p.Job == 0 && (i == 0 || f.root.isWrapper) {
			return p.ID
		}
	}
	return ""
}

// loadFamily returns the family of the unit root. The search is transitive: whatever belongs to a member also
// belongs to the family.
func (u *Unit) loadFamily(ctx context.Context, m Manager, root Props) (unitFamily, error) {
	f := unitFamily{root: familyMember{Props: root, startedWithRoot: true, required: true}}
	if err := u.loadServiceProps(ctx, m, &f.root); err != nil {
		return f, err
	}
	seen := map[string]bool{root.ID: true, u.opt.Unit: true, resourcesTarget: true, "picket.service": true}
	for next := []familyMember{f.root}; len(next) > 0; next = next[1:] {
		parent := next[0]
		pulls := slices.Concat(parent.Requires, parent.Wants)
		// Triggers count too, because a socket that the unit pulls in would keep listening after the stop and
		// start the unit again.
		startedAndStopped := slices.DeleteFunc(slices.Concat(parent.Stops, parent.Triggers),
			func(n string) bool { return !slices.Contains(pulls, n) })
		for _, name := range slices.Concat(parent.Parts, startedAndStopped) {
			if seen[name] {
				continue
			}
			seen[name] = true
			props, err := m.Unit(ctx, name)
			if err != nil {
				return f, fmt.Errorf("cannot query systemd about %s, which is part of %s: %w", name, u.opt.Unit, err)
			}
			if props.LoadState != "loaded" && props.isStopped() {
				continue
			}
			p := familyMember{Props: props, startedWithRoot: parent.startedWithRoot && slices.Contains(pulls, name)}
			p.required = p.startedWithRoot && parent.required && (parent.isWrapper || slices.Contains(parent.Requires, name))
			if err := u.loadServiceProps(ctx, m, &p); err != nil {
				return f, err
			}
			f.parts, next = append(f.parts, p), append(next, p)
		}
	}
	return f, nil
}

// loadServiceProps loads the service properties of p, if it is a service, and determines whether p is a
// wrapper. A target is always a wrapper.
func (u *Unit) loadServiceProps(ctx context.Context, m Manager, p *familyMember) error {
	if !p.isService() {
		p.isWrapper = strings.HasSuffix(p.ID, ".target")
		return nil
	}
	if err := m.Service(ctx, p.ID, &p.Props); err != nil {
		return fmt.Errorf("cannot query systemd about %s: %w", p.ID, err)
	}
	p.isWrapper = p.RemainAfterExit && areNoOpCommands(p.Programs)
	return nil
}

// areNoOpCommands reports whether a service has commands and none of them has any effect. A service whose only
// real command is its stop command does have an effect.
func areNoOpCommands(programs [][]string) bool {
	for _, argv := range programs {
		if len(argv) == 0 {
			return false
		}
		switch path.Base(argv[0]) {
		case "true", "echo":
		case "sh", "bash", "dash":
			if len(argv) != 3 || argv[1] != "-c" ||
				!slices.Contains([]string{":", "true", "/bin/true", "exit 0"}, strings.TrimSpace(argv[2])) {
				return false
			}
		default:
			return false
		}
	}
	return len(programs) > 0
}

// errNoOwnProcess means that a unit runs nothing itself and has no part on this node that does.
var errNoOwnProcess = errors.New("runs no process of its own")

// rejectEmptyWrapper rejects a wrapper unit without required services. The state of such a unit is meaningless: its
// own commands do nothing, and any units that it starts would keep running after it stops.
func (u *Unit) rejectEmptyWrapper(f unitFamily) error {
	if !f.root.isWrapper || len(f.requiredServices()) > 1 {
		return nil
	}
	var pulledIn []string
	for _, n := range slices.Concat(f.root.Requires, f.root.Wants) {
		if strings.HasSuffix(n, ".service") {
			pulledIn = append(pulledIn, n)
		}
	}
	name := f.root.ID
	if len(pulledIn) > 0 {
		slices.Sort(pulledIn)
		pulledIn = slices.Compact(pulledIn)
		return fmt.Errorf(
			"%s runs no process of its own, and the units that it pulls in would keep running after it stops: "+
				"use %s in the cluster configuration instead",
			name, strings.Join(pulledIn, ", "))
	}
	var partNames []string
	for _, p := range f.parts {
		if p.isService() {
			partNames = append(partNames, p.ID)
		}
	}
	if len(partNames) > 0 {
		return fmt.Errorf("%s runs no process of its own and does not start the units that are part of it: "+
			"use %s in the cluster configuration instead", name,
			strings.Join(partNames, ", "))
	}
	if instance := u.suggestTemplateInstance(name); instance != "" {
		return fmt.Errorf("%s %w, and no unit on this node is part of it: set up the units that it should start, "+
			"or use %s in the cluster configuration",
			name, errNoOwnProcess, instance)
	}
	return fmt.Errorf("%s %w, and no unit on this node is part of it: use the unit that runs the service in the cluster "+
		"configuration instead",
		name, errNoOwnProcess)
}

// suggestTemplateInstance returns a phrase that suggests an instance of the template with the same base name as
// the service, or "" if there is no such template.
func (u *Unit) suggestTemplateInstance(name string) string {
	base := strings.TrimSuffix(name, ".service") + "@"
	if !slices.ContainsFunc(unitDirs, func(dir string) bool { return u.pathExists(dir + "/" + base + ".service") }) {
		return ""
	}
	return "an instance such as " + base + "NAME.service"
}
