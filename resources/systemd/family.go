package systemd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// unitFamily is a unit with all that belongs to it: units that say so themselves (PartOf=), and those that it both starts
// and stops. postgresql.service of Debian runs true(1); the server is postgresql@15-main.service, which it wants, and
// which is part of it.
type unitFamily struct {
	root familyMember
	// parts are the others, in the order in which they were found.
	parts []familyMember
}

// familyMember is one unit of a family.
type familyMember struct {
	Props
	// isWrapper says that it starts nothing itself, and represents its parts.
	isWrapper bool
	// startedWithRoot says that a start of the family starts it, so it is stopped even if the unit itself does not run.
	startedWithRoot bool
	// required says that the service does not run without it.
	required bool
}

func (p familyMember) isService() bool { return strings.HasSuffix(p.ID, ".service") }

// requiredServices are the services that have to run, the unit itself first.
func (f unitFamily) requiredServices() []familyMember {
	l := []familyMember{f.root}
	for _, p := range f.parts {
		if p.required && p.isService() {
			l = append(l, p)
		}
	}
	return l
}

// firstActiveService names the unit where it runs already, or what it stands for.
func (f unitFamily) firstActiveService() string {
	for i, p := range f.requiredServices() {
		if p.ActiveState == "active" && p.Job == 0 && (i == 0 || f.root.isWrapper) {
			return p.ID
		}
	}
	return ""
}

// loadFamily finds what belongs to a unit. Whatever a part starts and stops belongs to it as well.
func (u *Unit) loadFamily(ctx context.Context, m Manager, root Props) (unitFamily, error) {
	f := unitFamily{root: familyMember{Props: root, startedWithRoot: true, required: true}}
	if err := u.loadServiceProps(ctx, m, &f.root); err != nil {
		return f, err
	}
	seen := map[string]bool{root.ID: true, u.opt.Unit: true, resourcesTarget: true, "picket.service": true}
	for next := []familyMember{f.root}; len(next) > 0; next = next[1:] {
		parent := next[0]
		pulls := slices.Concat(parent.Requires, parent.Wants)
		// A socket that the unit needs goes on listening after its stop, and starts it again.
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

// loadServiceProps adds what only services have. A target starts nothing itself.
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

// areNoOpCommands reports whether nothing of what a service starts does anything. One that has no program for its start but
// one for its stop does.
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

// errNoOwnProcess says that a unit starts nothing itself and has no part on this node that does.
var errNoOwnProcess = errors.New("runs no process of its own")

// checkWrapper refuses a unit whose state says nothing: its own program does nothing, and what it starts, if anything,
// would go on when it is stopped.
func (u *Unit) checkWrapper(f unitFamily) error {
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

// suggestTemplateInstance names an instance of the template with the same name as a service, "" if there is none.
func (u *Unit) suggestTemplateInstance(name string) string {
	base := strings.TrimSuffix(name, ".service") + "@"
	if !slices.ContainsFunc(unitDirs, func(dir string) bool { return u.pathExists(dir + "/" + base + ".service") }) {
		return ""
	}
	return "an instance such as " + base + "NAME.service"
}
