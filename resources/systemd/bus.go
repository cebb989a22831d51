package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
)

// errNoSystemd means that PID 1 is not systemd, so no unit can be running.
var errNoSystemd = errors.New("systemd is not running on this node (see sd_booted(3)): use another kind of resource, " +
	"or run the group on other nodes")

// dial connects to systemd through its private socket, /run/systemd/private, which root may use. It avoids the
// system bus, because the D-Bus daemon may be stopped before picket during a shutdown.
func dial(ctx context.Context) (Manager, error) {
	if _, err := os.Stat("/run/systemd/system"); errors.Is(err, os.ErrNotExist) {
		return nil, errNoSystemd
	} else if err != nil {
		// Any other error must not be mistaken for a machine without systemd, on which every unit counts as
		// stopped.
		return nil, err
	}
	c, err := dbus.NewSystemdConnectionContext(ctx)
	if err != nil {
		return nil, err
	}
	return dbusManager{c}, nil
}

// dbusManager implements Manager over D-Bus.
type dbusManager struct{ conn *dbus.Conn }

// wrapConnectionError wraps err in errNoResponse unless it is nil or an error reply from systemd. Such an error
// means that the connection ended during the request, as happens when systemd re-executes itself.
func wrapConnectionError(err error) error {
	var dbusErr godbus.Error
	if err == nil || errors.As(err, &dbusErr) {
		return err
	}
	return fmt.Errorf("%w: %w", errNoResponse, err)
}

func (b dbusManager) Close() { b.conn.Close() }

// getProperty reads a single property of a unit into the variable that into points to. Reading all properties
// of a service is expensive: there are about three hundred, and PID 1 has to compute many of them.
func getProperty[T any](
	ctx context.Context,
	b dbusManager,
	name, property string,
	get func(*dbus.Conn, context.Context, string, string) (*dbus.Property, error),
	into *T,
) error {
	p, err := get(b.conn, ctx, name, property)
	if err != nil {
		return fmt.Errorf("property %s: %w", property, wrapConnectionError(err))
	}
	v, ok := p.Value.Value().(T)
	if !ok {
		return fmt.Errorf("property %s has the unexpected type %s", property, p.Value.Signature())
	}
	*into = v
	return nil
}

func (b dbusManager) State(ctx context.Context, name string) (Props, error) {
	readState := func() (state string, err error) {
		err = getProperty(ctx, b, name, "ActiveState", unitProperty, &state)
		return state, err
	}
	readJob := func() (id uint32, err error) {
		var job []any // job ID and object path
		err = getProperty(ctx, b, name, "Job", unitProperty, &job)
		if len(job) == 2 {
			id, _ = job[0].(uint32)
		}
		return id, err
	}
	return readStateAndJob(readState, readJob)
}

// readStateAndJob returns a state and a job that a unit had at the same time. systemd continues to work between two
// requests, so the state from the middle of a restart and the job from after it would describe a stopped unit.
func readStateAndJob(readState func() (string, error), readJob func() (uint32, error)) (Props, error) {
	var p Props
	for {
		state, err := readState()
		if err != nil || state == p.ActiveState {
			return p, err
		}
		p.ActiveState = state
		if p.Job, err = readJob(); err != nil {
			return p, err
		}
	}
}

func (b dbusManager) Group(ctx context.Context, name string) (group string, main int, err error) {
	if strings.HasSuffix(name, ".slice") {
		err = getProperty(ctx, b, name, "ControlGroup", sliceProperty, &group)
		return group, 0, err
	}
	var pid uint32
	err = errors.Join(getProperty(ctx, b, name, "ControlGroup", serviceProperty, &group),
		getProperty(ctx, b, name, "MainPID", serviceProperty, &pid))
	if err == nil && pid == 0 { // While a service of Type=forking starts, it has only a control process.
		err = getProperty(ctx, b, name, "ControlPID", serviceProperty, &pid)
	}
	return group, int(pid), err
}

func (b dbusManager) Service(ctx context.Context, name string, p *Props) error {
	err := errors.Join(
		getProperty(ctx, b, name, "Type", serviceProperty, &p.Type),
		getProperty(ctx, b, name, "Result", serviceProperty, &p.Result),
		getProperty(ctx, b, name, "Restart", serviceProperty, &p.Restart),
		getProperty(ctx, b, name, "Slice", serviceProperty, &p.Slice),
		getProperty(ctx, b, name, "KillMode", serviceProperty, &p.KillMode),
		getProperty(ctx, b, name, "ExecMainStatus", serviceProperty, &p.Exit),
		getProperty(ctx, b, name, "RemainAfterExit", serviceProperty, &p.RemainAfterExit),
	)
	p.Programs = nil
	properties := execProperties
	if !p.RemainAfterExit { // The other commands matter only for a service that stays active after they exit.
		properties = []string{"ExecStart"}
	}
	for _, k := range properties {
		var l [][]any // each entry: path, arguments including argv[0], result of the last run
		err = errors.Join(err, getProperty(ctx, b, name, k, serviceProperty, &l))
		for _, e := range l {
			if len(e) > 1 {
				argv, _ := e[1].([]string)
				p.Programs = append(p.Programs, argv)
			}
		}
	}
	return err
}

// execProperties lists the properties that hold the commands for starting and stopping a service.
var execProperties = []string{"ExecStartPre", "ExecStart", "ExecStartPost", "ExecStop", "ExecStopPost"}

var (
	unitProperty    = (*dbus.Conn).GetUnitPropertyContext
	serviceProperty = (*dbus.Conn).GetServicePropertyContext
)

func sliceProperty(c *dbus.Conn, ctx context.Context, name, property string) (*dbus.Property, error) {
	return c.GetUnitTypePropertyContext(ctx, name, "Slice", property)
}

func (b dbusManager) Unit(ctx context.Context, name string) (p Props, err error) {
	// These are the generic unit properties, which are cheap for PID 1 to return.
	m, err := b.conn.GetUnitPropertiesContext(ctx, name)
	if err != nil {
		return p, wrapConnectionError(err)
	}
	var job, loadError []any // job ID and path; name and message of a D-Bus error
	var inactiveExitTime uint64
	err = errors.Join(
		extractProperty(m, "Id", &p.ID),
		extractProperty(m, "LoadState", &p.LoadState),
		extractProperty(m, "ActiveState", &p.ActiveState),
		extractProperty(m, "UnitFileState", &p.UnitFileState),
		extractProperty(m, "Job", &job),
		extractProperty(m, "LoadError", &loadError),
		extractProperty(m, "DropInPaths", &p.DropIns),
		extractProperty(m, "NeedDaemonReload", &p.NeedReload),
		extractProperty(m, "FragmentPath", &p.File),
		extractProperty(m, "SourcePath", &p.Source),
		extractProperty(m, "ConditionResult", &p.Condition),
		extractProperty(m, "InactiveExitTimestampMonotonic", &inactiveExitTime),
	)
	p.Tried = inactiveExitTime != 0
	if len(job) == 2 {
		p.Job, _ = job[0].(uint32)
	}
	if len(loadError) == 2 {
		p.LoadError, _ = loadError[1].(string)
	}
	for _, r := range dependencyProperties {
		for _, k := range r.names {
			var l []string
			if _, has := m[k]; has { // Some properties exist only since systemd 246 or 249.
				err = errors.Join(err, extractProperty(m, k, &l))
			}
			into := r.into(&p)
			*into = append(*into, l...)
		}
	}
	return p, err
}

// dependencyProperties maps each dependency list in Props to the systemd properties that fill it (see
// org.freedesktop.systemd1(5)).
var dependencyProperties = []struct {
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

// extractProperty stores the named entry of the property map m in the variable that into points to.
func extractProperty[T any](m map[string]any, property string, into *T) error {
	v, ok := m[property].(T)
	if !ok {
		return fmt.Errorf("property %s has the unexpected type %T", property, m[property])
	}
	*into = v
	return nil
}

func (b dbusManager) Start(ctx context.Context, name string) (<-chan string, error) {
	c := make(chan string, 1) // The channel is buffered because the connection blocks until the result is delivered.
	_, err := b.conn.StartUnitContext(ctx, name, modeReplace, c)
	return c, wrapConnectionError(err)
}

func (b dbusManager) Stop(ctx context.Context, name, mode string) (<-chan string, error) {
	c := make(chan string, 1)
	_, err := b.conn.StopUnitContext(ctx, name, mode, c)
	return c, wrapConnectionError(err)
}

func (b dbusManager) Kill(ctx context.Context, name string) error {
	return wrapConnectionError(b.conn.KillUnitWithTarget(ctx, name, dbus.All, 9))
}

func (b dbusManager) ResetFailed(ctx context.Context, name string) error {
	return wrapConnectionError(b.conn.ResetFailedUnitContext(ctx, name))
}

func (b dbusManager) Reload(ctx context.Context) error {
	return wrapConnectionError(b.conn.ReloadContext(ctx))
}

func (b dbusManager) Stopping(ctx context.Context) (bool, error) {
	p, err := b.conn.SystemStateContext(ctx)
	if err != nil {
		return false, wrapConnectionError(err)
	}
	s, _ := p.Value.Value().(string)
	return s == "stopping", nil
}
