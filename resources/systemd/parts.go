package systemd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// family is a unit with all that belongs to it: units that say so themselves (PartOf=), and those that it both starts
// and stops. postgresql.service of Debian runs true(1); the server is postgresql@15-main.service, which it wants, and
// which is part of it.
type family struct {
	top part
	// parts are the others, in the order in which they were found.
	parts []part
}

// part is one unit of a family.
type part struct {
	Props
	// idle says that it starts nothing itself, and represents its parts.
	idle bool
	// own says that a start of the family starts it, so it is stopped even if the unit itself does not run.
	own bool
	// needed says that the service does not run without it.
	needed bool
}

func (p part) service() bool { return strings.HasSuffix(p.ID, ".service") }

// needs are the services that have to run, the unit itself first.
func (f family) needs() []part {
	l := []part{f.top}
	for _, p := range f.parts {
		if p.needed && p.service() {
			l = append(l, p)
		}
	}
	return l
}

// running names the unit where it runs already, or what it stands for.
func (f family) running() string {
	for i, p := range f.needs() {
		if p.ActiveState == "active" && p.Job == 0 && (i == 0 || f.top.idle) {
			return p.ID
		}
	}
	return ""
}

// family finds what belongs to a unit. Whatever a part starts and stops belongs to it as well.
func (u *Unit) family(ctx context.Context, m Manager, top Props) (family, error) {
	f := family{top: part{Props: top, own: true, needed: true}}
	if err := u.service(ctx, m, &f.top); err != nil {
		return f, err
	}
	seen := map[string]bool{top.ID: true, u.opt.Unit: true, ourTarget: true, "picket.service": true}
	for next := []part{f.top}; len(next) > 0; next = next[1:] {
		of := next[0]
		pulls := slices.Concat(of.Requires, of.Wants)
		// A socket that the unit needs goes on listening after its stop, and starts it again.
		along := slices.DeleteFunc(slices.Concat(of.Stops, of.Triggers),
			func(n string) bool { return !slices.Contains(pulls, n) })
		for _, name := range slices.Concat(of.Parts, along) {
			if seen[name] {
				continue
			}
			seen[name] = true
			props, err := m.Unit(ctx, name)
			if err != nil {
				return f, fmt.Errorf("cannot query systemd about %s, which is part of %s: %w", name, u.opt.Unit, err)
			}
			if props.LoadState != "loaded" && props.rests() {
				continue
			}
			p := part{Props: props, own: of.own && slices.Contains(pulls, name)}
			p.needed = p.own && of.needed && (of.idle || slices.Contains(of.Requires, name))
			if err := u.service(ctx, m, &p); err != nil {
				return f, err
			}
			f.parts, next = append(f.parts, p), append(next, p)
		}
	}
	return f, nil
}

// service adds what only services have. A target starts nothing itself.
func (u *Unit) service(ctx context.Context, m Manager, p *part) error {
	if !p.service() {
		p.idle = strings.HasSuffix(p.ID, ".target")
		return nil
	}
	if err := m.Service(ctx, p.ID, &p.Props); err != nil {
		return fmt.Errorf("cannot query systemd about %s: %w", p.ID, err)
	}
	p.idle = p.RemainAfterExit && idle(p.Programs)
	return nil
}

// idle reports whether nothing of what a service starts does anything. One that has no program for its start but
// one for its stop does.
func idle(programs [][]string) bool {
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

// errEmpty says that a unit starts nothing itself and has no part on this node that does.
var errEmpty = errors.New("runs no process of its own")

// checkParts refuses a unit whose state says nothing: its own program does nothing, and what it starts, if anything,
// would go on when it is stopped.
func (u *Unit) checkParts(f family) error {
	if !f.top.idle || len(f.needs()) > 1 {
		return nil
	}
	var loose []string
	for _, n := range slices.Concat(f.top.Requires, f.top.Wants) {
		if strings.HasSuffix(n, ".service") {
			loose = append(loose, n)
		}
	}
	name := f.top.ID
	if len(loose) > 0 {
		slices.Sort(loose)
		loose = slices.Compact(loose)
		return fmt.Errorf(
			"%s runs no process of its own, and the units that it pulls in would keep running after it stops: "+
				"use %s in the cluster configuration instead",
			name, strings.Join(loose, ", "))
	}
	var by []string
	for _, p := range f.parts {
		if p.service() {
			by = append(by, p.ID)
		}
	}
	if len(by) > 0 {
		return fmt.Errorf("%s runs no process of its own and does not start the units that are part of it: "+
			"use %s in the cluster configuration instead", name,
			strings.Join(by, ", "))
	}
	if instance := u.template(name); instance != "" {
		return fmt.Errorf("%s %w, and no unit on this node is part of it: set up the units that it should start, "+
			"or use %s in the cluster configuration",
			name, errEmpty, instance)
	}
	return fmt.Errorf("%s %w, and no unit on this node is part of it: use the unit that runs the service in the cluster "+
		"configuration instead",
		name, errEmpty)
}

// template names an instance of the template with the same name as a service, "" if there is none.
func (u *Unit) template(name string) string {
	base := strings.TrimSuffix(name, ".service") + "@"
	if !slices.ContainsFunc(unitDirs, func(dir string) bool { return u.has(dir + "/" + base + ".service") }) {
		return ""
	}
	return "an instance such as " + base + "NAME.service"
}
