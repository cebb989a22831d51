// Package systemd runs a systemd service unit as a picket resource. It starts, monitors and stops the unit over
// D-Bus, and relies on the results of systemd's jobs and on the contents of the unit's cgroup, never on an exit
// code of systemctl(1).
package systemd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

// Manager is a connection to systemd (see org.freedesktop.systemd1(5)). Each operation opens its own Manager
// and closes it afterward. An error that wraps errNoResponse means that systemd did not respond.
type Manager interface {
	// Unit loads a unit if necessary and returns its properties, except for those that Service and Group
	// provide.
	Unit(ctx context.Context, name string) (Props, error)
	// State returns only the ActiveState and Job of a unit. It is meant for frequent polling, because every
	// property that is read costs PID 1 time.
	State(ctx context.Context, name string) (Props, error)
	// Service fills in the properties of p that only services have, except for the cgroup.
	Service(ctx context.Context, name string, p *Props) error
	// Group returns the cgroup of a service or a slice relative to the root of the hierarchy, or "" if it has none. It
	// also returns the PID of the main process or, failing that, of the process that is starting the service,
	// or 0 if there is neither.
	Group(ctx context.Context, name string) (group string, main int, err error)
	// Limits returns the start and stop timeouts of a service. Zero means that there is none.
	Limits(ctx context.Context, name string) (start, stop time.Duration, err error)
	// Start queues a start job. The job's result is sent on the channel, but may be lost if the connection
	// ends.
	Start(ctx context.Context, name string) (<-chan string, error)
	// Stop is like Start, but queues a stop job with the given job mode.
	Stop(ctx context.Context, name, mode string) (<-chan string, error)
	// Kill sends SIGKILL to every process of a unit.
	Kill(ctx context.Context, name string) error
	// ResetFailed resets the failed state and the start limit of a unit.
	ResetFailed(ctx context.Context, name string) error
	// Reload makes systemd reread all unit files.
	Reload(ctx context.Context) error
	// Stopping reports whether the machine is shutting down.
	Stopping(ctx context.Context) (bool, error)
	// Close closes the connection.
	Close()
}

// Props holds the properties of a unit that this package uses. A field without a comment has the name of the
// systemd property.
type Props struct {
	ID, LoadState, LoadError, ActiveState, SubState, UnitFileState string
	// File is the path of the unit file. Source is the file from which a generator created it, such as
	// /etc/init.d/web.
	File, Source string
	// Job is the ID of the unit's queued or running job, or 0 if there is none.
	Job uint32
	// DropIns lists the unit's loaded drop-in files, in the order in which they are applied.
	DropIns []string
	// NeedReload is set if a file of the unit has changed since systemd read it.
	NeedReload bool
	// PulledBy lists the units that pull this one in (WantedBy, RequiredBy and UpheldBy). Triggers lists the
	// units that start it on an event (TriggeredBy).
	PulledBy, Triggers []string
	// Requires and Wants list the units that are started with this one. Requires holds the mandatory ones
	// (Requires and BindsTo), and Wants the optional ones (Wants and Upholds).
	Requires, Wants []string
	// Parts lists the units that declare PartOf= this one (ConsistsOf). Stops lists the other units that are
	// stopped with it (BoundBy, RequiredBy and PropagatesStopTo).
	Parts, Stops []string
	// Tried is set if the unit has left the inactive state since the machine booted. Condition is set if its
	// conditions were met when they were last checked.
	Tried, Condition bool
	// Type is the service's start-up type, and Result says how its last run ended.
	Type, Result string
	// Exit is the exit status of the service's main process (ExecMainStatus).
	Exit int32
	// RemainAfterExit is set if the service stays active after its processes have exited.
	RemainAfterExit bool
	// KillMode specifies which processes systemd kills during a stop.
	KillMode string
	// Restart specifies when systemd restarts the service automatically.
	Restart string
	// Slice is the slice unit in which the service runs.
	Slice string
	// Programs holds the command lines that start and stop the service. Unless RemainAfterExit is set, it holds
	// only those of ExecStart.
	Programs [][]string
}

// Options configures a [Unit].
type Options struct {
	ID   ids.Resource
	Unit string // unit name; must pass CheckUnit
	// Clone is set if every node runs the unit, in which case the unit may also be started at boot.
	Clone bool
	// Root is prepended to all file system paths, such as those under /run, /proc and /sys. It is empty except
	// in tests.
	Root   string
	Dial   func(ctx context.Context) (Manager, error) // nil means the local systemd
	Logger *slog.Logger
}

// Unit is a resource that is backed by a systemd service unit. It implements [resources.Resource].
type Unit struct {
	opt Options
	log *slog.Logger
	mu  sync.Mutex // serializes operations; acquired through lock
	// lastRefresh is when refreshServiceInfoIfDue last queried systemd.
	lastRefresh time.Time
	// autostartWarned is set once picket has warned that something else may start the unit.
	autostartWarned bool
	// running holds the services that were running when the unit was started or first monitored. It is nil if
	// they are unknown.
	running []runningService
	// writeMeter measures how much the unit's processes write during a stop, so that grace can extend the stop.
	// It is nil before the first stop.
	writeMeter *meter.Meter
	// needsSettling is set if the latest start included a service that systemd counts as started without a
	// readiness notification.
	needsSettling atomic.Bool
	grace         meter.Grace
	confinement   confinement
}

// pollInterval is the time between two queries of a unit's state, for example while the result of its job has
// not arrived.
const pollInterval = 200 * time.Millisecond

// refreshInterval is the time between two checks of whether a running unit has a new main process or has been
// enabled at boot.
const refreshInterval = time.Minute

// New validates the options and returns a Unit. It does not contact systemd.
func New(o Options) (*Unit, error) {
	if err := CheckUnit(o.Unit); err != nil {
		return nil, err
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Dial == nil {
		o.Dial = dial
	}
	return &Unit{opt: o, log: o.Logger.With("resource", o.ID)}, nil
}

// CheckUnit returns an error if name is not the name of a unit that the cluster may run. A name has at most 255
// bytes, and consists of letters, digits and the characters ":-_.\@" (see systemd.unit(5)). Only service units
// are accepted, because only their stop can be verified: whatever a socket, timer or target has started keeps
// running after that unit stops. Templates, and units that picket or the operating system depends on, are
// rejected too.
func CheckUnit(name string) error {
	base, isService := strings.CutSuffix(name, ".service")
	switch {
	case len(name) > 255:
		return clusterfile.NewValueError("use at most 255 bytes", "the unit name is too long (%d bytes)", len(name))
	case strings.IndexFunc(name, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune(`:-_.\@`, r))
	}) >= 0:
		return clusterfile.NewValueError("use only letters, digits and :-_.\\@", "%q is not a valid unit name", name)
	case !isService || base == "" || base[0] == '.':
		return clusterfile.NewValueError("specify a name such as nginx.service, because stopping another type of unit does not stop the services that it started",
			"%q is not a service unit", name)
	case strings.HasPrefix(base, "@"), strings.HasSuffix(base, "@"):
		return clusterfile.NewValueError("specify an instance, such as "+base+"1.service", "%s is a template", name)
	case base == "picket" || base == launcher.Unit || base == launcher.ServicesUnit,
		strings.HasPrefix(base, "systemd-") || base == "dbus":
		return clusterfile.NewValueError("choose another unit, because picket or the operating system depends on this one",
			"%s cannot be managed by the cluster", name)
	}
	return nil
}

// Describe returns a description such as "unit nginx.service".
func (u *Unit) Describe() string { return "unit " + u.opt.Unit }

// lock acquires u.mu, or returns an error if ctx ends first. An earlier operation may hold the lock beyond its
// own deadline.
func (u *Unit) lock(ctx context.Context) error {
	for !u.mu.TryLock() {
		if !bounded.Sleep(ctx, pollInterval/20) {
			return fmt.Errorf("an earlier operation on %s has not finished: %w", u.opt.Unit, ctx.Err())
		}
	}
	return nil
}

// withConnection is like withLock, but connects to systemd before it calls f.
func (u *Unit) withConnection(ctx context.Context, f func(Manager) error) error {
	return u.withLock(ctx, func(l *reconnectingManager) error {
		if err := l.connect(ctx); err != nil {
			return err
		}
		return f(l)
	})
}

// withLock calls f while holding u.mu. It passes a new manager, which connects on first use and is closed
// afterward.
func (u *Unit) withLock(ctx context.Context, f func(*reconnectingManager) error) error {
	if err := u.lock(ctx); err != nil {
		return err
	}
	defer u.mu.Unlock()
	l := &reconnectingManager{dial: u.opt.Dial}
	defer l.Close()
	return f(l)
}

// Start starts the unit and waits until its required services are active. It refuses a unit that is already
// running, or that something other than picket may start. If adopt is set, an active unit is taken over
// regardless, because an earlier daemon process started it with the cluster's permission.
func (u *Unit) Start(ctx context.Context, _ ids.Epoch, adopt bool) error {
	return u.withConnection(ctx, func(m Manager) error {
		u.running = nil
		u.needsSettling.Store(false)
		f, err := u.loadAndValidate(ctx, m)
		// The services behind a wrapper may be configured on a disk that has just been mounted. A reload makes
		// the generators run again.
		if errors.Is(err, errNoOwnProcess) {
			if err = m.Reload(ctx); err == nil {
				f, err = u.loadAndValidate(ctx, m)
			}
		}
		if err == nil {
			f, err = u.installDropIns(ctx, m, f)
		}
		if adopt && f.root.ActiveState == "active" && f.root.Job == 0 {
			if err != nil {
				u.log.Warn("the unit keeps running, but it could not be started again in its current configuration",
					"code", reason.UnitNotStartable, "unit", u.opt.Unit, "err", err)
			}
			return u.waitRunning(ctx, m, f)
		}
		if err != nil {
			return err
		}
		if p := f.firstActiveService(); p != "" {
			return fmt.Errorf("%s is already running, but this group did not start it (see systemctl status %s)", p, p)
		}
		// This also resets systemd's start limit, because the cluster decides how often to retry.
		if f.root.ActiveState == "failed" {
			if err := m.ResetFailed(ctx, u.opt.Unit); err != nil {
				return fmt.Errorf("cannot reset the failed state of %s: %w", u.opt.Unit, err)
			}
		}
		u.clearRunState(f)
		stopTracking := u.trackLoginSessions(ctx, f)
		done, err := m.Start(ctx, u.opt.Unit)
		if err != nil {
			stopTracking()
			return fmt.Errorf("cannot start %s: %w", u.opt.Unit, err)
		}
		p, result, err := u.waitForJob(ctx, m, u.opt.Unit, done, time.Time{})
		stopTracking()
		if err != nil {
			return fmt.Errorf("cannot start %s: %w", u.opt.Unit, err)
		}
		if p.ActiveState == "active" && (result == "done" || result == "") {
			u.needsSettling.Store(slices.ContainsFunc(f.requiredServices(), func(p familyMember) bool { return slices.Contains(typesWithoutReadiness, p.Type) }))
			return u.waitRunning(ctx, m, f)
		}
		if now, err := m.Unit(ctx, u.opt.Unit); err == nil { // This query and the next only improve the error message.
			p = now
		}
		_ = m.Service(ctx, u.opt.Unit, &p)
		return u.startError(p, result)
	})
}

// typesWithoutReadiness lists the service types that count as started as soon as a process has been forked (see
// Type= in systemd.service(5)).
var typesWithoutReadiness = []string{"simple", "exec", "idle", "forking"}

// Settles implements [resources.Settler]. It returns the delay after which a monitor must confirm the latest
// start. The delay is zero unless a service counted as started without reporting that it was ready.
func (u *Unit) Settles() time.Duration {
	if u.needsSettling.Load() {
		return minProcessLifetime
	}
	return 0
}

// startError explains why a start failed, given the unit's properties and the result of the start job.
func (u *Unit) startError(p Props, result string) error {
	switch {
	case p.ActiveState == "inactive" && result == "done" && !p.Condition, result == "assert":
		return fmt.Errorf("%s was not started because a condition of the unit is not met on this node (see systemctl status %s)",
			u.opt.Unit, u.opt.Unit)
	case p.ActiveState == "inactive" && p.Type == "oneshot" && !p.RemainAfterExit:
		return fmt.Errorf("%s has exited: a service with Type=oneshot needs RemainAfterExit=yes so that picket can monitor it",
			u.opt.Unit)
	case result == "dependency":
		return fmt.Errorf("%s was not started because a dependency failed (see systemctl list-dependencies %s)",
			u.opt.Unit, u.opt.Unit)
	case result == "canceled":
		return fmt.Errorf("%s was not started because another systemd job replaced the start job", u.opt.Unit)
	}
	return fmt.Errorf("the state of %s is %s%s: on that node, see journalctl -u %s", u.opt.Unit, p.ActiveState, p.resultSuffix(),
		u.opt.Unit)
}

// resultSuffix returns a suffix for a message that says how the service ended, such as " (exit status 3)". It
// returns "" if the service did not fail.
func (p Props) resultSuffix() string {
	if p.Result == "" || p.Result == "success" {
		return ""
	}
	if p.Result == "exit-code" {
		return fmt.Sprintf(" (exit status %d)", p.Exit)
	}
	return " (" + p.Result + ")"
}

// waitForJob waits until a unit's job has ended, and returns the unit's state and the job's result. If the
// result is lost, waitForJob returns an empty result once the unit has no job.
//
// Unless killAt is zero, waitForJob kills the unit's processes at that time. If they are still writing to disk,
// it may instead return an error that wraps [resources.ErrAdvancing].
func (u *Unit) waitForJob(ctx context.Context, m Manager, name string, done <-chan string, killAt time.Time) (
	p Props, result string, err error,
) {
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for result == "" {
		select {
		case result = <-done:
		case <-t.C:
			if p, err = m.State(ctx, name); err != nil {
				return p, "", err
			}
			if p.Job == 0 {
				select {
				case result = <-done: // The result arrives shortly after the job disappears, and is more informative.
				case <-time.After(pollInterval):
				}
				p, err = m.State(ctx, name)
				return p, result, err
			}
			if !killAt.IsZero() && time.Now().After(killAt) {
				if u.writeMeter != nil && u.grace.ShouldExtend(u.writeMeter) {
					return p, "", fmt.Errorf("%w: the unit's processes are writing to disk", resources.ErrAdvancing)
				}
				killAt = time.Time{}
				u.log.Warn("the unit did not stop in time; killing its processes", "code", reason.StopForced, "unit", name)
				if err := m.Kill(ctx, name); err != nil {
					u.log.Warn("failed to kill the processes of the unit", "code", reason.KillFailed, "unit", name, "err", err)
				}
			}
		case <-ctx.Done():
			return p, "", fmt.Errorf("the unit's systemd job has not finished: %w", ctx.Err())
		}
	}
	p, err = m.State(ctx, name)
	return p, result, err
}
