package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
)

// errNone: PID 1 is not systemd, so nothing can run as its unit.
var errNone = errors.New("systemd is not running on this node (see sd_booted(3)): use another kind of resource, " +
	"or run the group on other nodes")

// dial reaches systemd over its own socket, /run/systemd/private, which root may use: the daemon of the bus may be
// stopped before picket when the machine goes down.
func dial(ctx context.Context) (Manager, error) {
	if _, err := os.Stat("/run/systemd/system"); errors.Is(err, os.ErrNotExist) {
		return nil, errNone
	} else if err != nil { // It must not pass for a machine without systemd, on which every unit counts as stopped.
		return nil, err
	}
	c, err := dbus.NewSystemdConnectionContext(ctx)
	if err != nil {
		return nil, err
	}
	return bus{c}, nil
}

// bus is Manager over D-Bus.
type bus struct{ c *dbus.Conn }

// answered marks an error that is no answer of systemd as errLost: the connection ended during the question, as it does
// when systemd is executed anew.
func answered(err error) error {
	var said godbus.Error
	if err == nil || errors.As(err, &said) {
		return err
	}
	return fmt.Errorf("%w: %w", errLost, err)
}

func (b bus) Close() { b.c.Close() }

// property asks for one property of a unit. All of a service are some three hundred, and PID 1 has to compute many of
// them.
func property[T any](
	ctx context.Context,
	b bus,
	name, property string,
	ask func(*dbus.Conn, context.Context, string, string) (*dbus.Property, error),
	into *T,
) error {
	p, err := ask(b.c, ctx, name, property)
	if err != nil {
		return fmt.Errorf("property %s: %w", property, answered(err))
	}
	v, ok := p.Value.Value().(T)
	if !ok {
		return fmt.Errorf("property %s has the unexpected type %s", property, p.Value.Signature())
	}
	*into = v
	return nil
}

func (b bus) State(ctx context.Context, name string) (p Props, err error) {
	var job []any // its number and its path
	err = errors.Join(property(ctx, b, name, "ActiveState", unitOf, &p.ActiveState),
		property(ctx, b, name, "Job", unitOf, &job))
	if len(job) == 2 {
		p.Job, _ = job[0].(uint32)
	}
	return p, err
}

func (b bus) Group(ctx context.Context, name string) (group string, main int, err error) {
	var pid uint32
	err = errors.Join(property(ctx, b, name, "ControlGroup", serviceOf, &group),
		property(ctx, b, name, "MainPID", serviceOf, &pid))
	if err == nil && pid == 0 { // while one of type forking starts it has this alone
		err = property(ctx, b, name, "ControlPID", serviceOf, &pid)
	}
	return group, int(pid), err
}

func (b bus) Service(ctx context.Context, name string, p *Props) error {
	err := errors.Join(
		property(ctx, b, name, "Type", serviceOf, &p.Type),
		property(ctx, b, name, "Result", serviceOf, &p.Result),
		property(ctx, b, name, "Restart", serviceOf, &p.Restart),
		property(ctx, b, name, "KillMode", serviceOf, &p.KillMode),
		property(ctx, b, name, "ExecMainStatus", serviceOf, &p.Exit),
		property(ctx, b, name, "RemainAfterExit", serviceOf, &p.RemainAfterExit),
	)
	p.Programs = nil
	if !p.RemainAfterExit {
		return err // what it runs matters only where its end does not
	}
	for _, k := range programs {
		var l [][]any // a path, its arguments with argv[0], and how it last went
		err = errors.Join(err, property(ctx, b, name, k, serviceOf, &l))
		for _, e := range l {
			if len(e) > 1 {
				argv, _ := e[1].([]string)
				p.Programs = append(p.Programs, argv)
			}
		}
	}
	return err
}

// programs are the lists of what a service runs but for a reload.
var programs = []string{"ExecStartPre", "ExecStart", "ExecStartPost", "ExecStop", "ExecStopPost"}

var (
	unitOf    = (*dbus.Conn).GetUnitPropertyContext
	serviceOf = (*dbus.Conn).GetServicePropertyContext
)

func (b bus) Unit(ctx context.Context, name string) (p Props, err error) {
	m, err := b.c.GetUnitPropertiesContext(ctx, name) // the general ones, which PID 1 has at hand
	if err != nil {
		return p, answered(err)
	}
	var job, problem []any // a number and a path; the name and the text of a D-Bus error
	var left uint64
	err = errors.Join(
		take(m, "Id", &p.ID),
		take(m, "LoadState", &p.LoadState),
		take(m, "ActiveState", &p.ActiveState),
		take(m, "UnitFileState", &p.UnitFileState),
		take(m, "Job", &job),
		take(m, "LoadError", &problem),
		take(m, "DropInPaths", &p.DropIns),
		take(m, "NeedDaemonReload", &p.NeedReload),
		take(m, "FragmentPath", &p.File),
		take(m, "SourcePath", &p.Source),
		take(m, "ConditionResult", &p.Condition),
		take(m, "InactiveExitTimestampMonotonic", &left),
	)
	p.Tried = left != 0
	if len(job) == 2 {
		p.Job, _ = job[0].(uint32)
	}
	if len(problem) == 2 {
		p.LoadError, _ = problem[1].(string)
	}
	for _, r := range relations {
		for _, k := range r.names {
			var l []string
			if _, has := m[k]; has { // some came with systemd 246 and 249
				err = errors.Join(err, take(m, k, &l))
			}
			into := r.into(&p)
			*into = append(*into, l...)
		}
	}
	return p, err
}

// relations are the dependencies that matter, by the names of systemd's properties (org.freedesktop.systemd1(5)).
var relations = []struct {
	into  func(*Props) *[]string
	names []string
}{
	{func(p *Props) *[]string { return &p.PulledBy }, []string{"WantedBy", "RequiredBy", "UpheldBy"}},
	{func(p *Props) *[]string { return &p.Triggers }, []string{"TriggeredBy"}},
	{func(p *Props) *[]string { return &p.Requires }, []string{"Requires", "BindsTo"}},
	{func(p *Props) *[]string { return &p.Wants }, []string{"Wants", "Upholds"}},
	{func(p *Props) *[]string { return &p.Parts }, []string{"ConsistsOf"}},
	{func(p *Props) *[]string { return &p.Stops }, []string{"BoundBy", "RequiredBy", "PropagatesStopTo"}},
}

// take takes one of the properties that came together.
func take[T any](m map[string]any, property string, into *T) error {
	v, ok := m[property].(T)
	if !ok {
		return fmt.Errorf("property %s has the unexpected type %T", property, m[property])
	}
	*into = v
	return nil
}

func (b bus) Start(ctx context.Context, name string) (<-chan string, error) {
	c := make(chan string, 1) // the connection stands still while nobody takes a result
	_, err := b.c.StartUnitContext(ctx, name, modeReplace, c)
	return c, answered(err)
}

func (b bus) Stop(ctx context.Context, name, mode string) (<-chan string, error) {
	c := make(chan string, 1)
	_, err := b.c.StopUnitContext(ctx, name, mode, c)
	return c, answered(err)
}

func (b bus) Kill(ctx context.Context, name string) error {
	return answered(b.c.KillUnitWithTarget(ctx, name, dbus.All, 9))
}

func (b bus) ResetFailed(ctx context.Context, name string) error {
	return answered(b.c.ResetFailedUnitContext(ctx, name))
}

func (b bus) Reload(ctx context.Context) error { return answered(b.c.ReloadContext(ctx)) }

func (b bus) Stopping(ctx context.Context) (bool, error) {
	p, err := b.c.SystemStateContext(ctx)
	if err != nil {
		return false, answered(err)
	}
	s, _ := p.Value.Value().(string)
	return s == "stopping", nil
}
