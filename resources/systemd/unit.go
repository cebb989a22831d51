// Package systemd makes a service of systemd a resource: started, watched and stopped over D-Bus, by the results of
// systemd's jobs and by what the unit's cgroup holds, never by an exit code of systemctl(1).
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

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/launcher"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

// Manager is one connection to systemd (org.freedesktop.systemd1(5)). It is used by one operation and then closed.
// An error that is errNoResponse says that there was no answer.
type Manager interface {
	// Unit loads a unit, if it is not loaded yet, and says how it is, but for what Service and Group say.
	Unit(ctx context.Context, name string) (Props, error)
	// State says only ActiveState and Job of a unit: it is asked often, and each answer keeps PID 1 busy.
	State(ctx context.Context, name string) (Props, error)
	// Service adds what only services have, but for the cgroup.
	Service(ctx context.Context, name string, p *Props) error
	// Group is the cgroup of a service, below the root of the hierarchy, "" when it has none; and its main process,
	// or the one that starts it, 0 for none.
	Group(ctx context.Context, name string) (group string, main int, err error)
	// Limits are the time limits of a service's start and stop, 0 for none.
	Limits(ctx context.Context, name string) (start, stop time.Duration, err error)
	// Start and Stop queue a job. Its result comes on the channel; it may be lost with the connection.
	Start(ctx context.Context, name string) (<-chan string, error)
	Stop(ctx context.Context, name, mode string) (<-chan string, error)
	// Kill sends SIGKILL to every process of a unit.
	Kill(ctx context.Context, name string) error
	// ResetFailed forgets failures and the start limit of a unit.
	ResetFailed(ctx context.Context, name string) error
	// Reload reads all unit files anew.
	Reload(ctx context.Context) error
	// Stopping says whether the whole machine is being shut down.
	Stopping(ctx context.Context) (bool, error)
	Close()
}

// Props are the properties of a unit that matter here, named as systemd names them.
type Props struct {
	ID, LoadState, LoadError, ActiveState, SubState, UnitFileState string
	// File is the unit's own file, Source what a generator made that of, such as /etc/init.d/web.
	File, Source string
	// Job is the number of the job that is queued or under way, 0 for none.
	Job uint32
	// DropIns are the files beside the unit's own that are in force, in the order in which they are read.
	DropIns []string
	// NeedReload: a file of the unit has changed since it was read.
	NeedReload bool
	// PulledBy are the units that pull this one in (WantedBy, RequiredBy, UpheldBy), Triggers those that start it when
	// something happens (TriggeredBy).
	PulledBy, Triggers []string
	// Requires and Wants are what a start of the unit starts as well: what it needs (Requires, BindsTo), and what
	// it does not (Wants, Upholds).
	Requires, Wants []string
	// Parts are what says that it belongs to the unit (PartOf= there, ConsistsOf here), Stops what else is stopped
	// with it (BoundBy, RequiredBy, PropagatesStopTo).
	Parts, Stops []string
	// Tried: it was started in this life of the machine. Condition is how its conditions went then.
	Tried, Condition bool
	// Type, Result and Exit are of the service: how it starts, how it ended, the status of its main process.
	Type, Result string
	Exit         int32
	// RemainAfterExit: a service that has ended counts as active.
	RemainAfterExit bool
	// KillMode says which processes a stop ends.
	KillMode string
	// Restart says when systemd starts the service again by itself.
	Restart string
	// Programs are the command lines of a start and a stop.
	Programs [][]string
}

// Options describes a unit.
type Options struct {
	ID   ids.Resource
	Unit string // as CheckUnit takes it
	// Clone says that every node runs it: no harm comes of it if a boot starts it.
	Clone bool
	// Root is put before /run, /proc and /sys; empty but in tests.
	Root   string
	Dial   func(ctx context.Context) (Manager, error) // nil: the systemd of this machine
	Logger *slog.Logger
}

// Unit is a resources.Resource.
type Unit struct {
	opt Options
	log *slog.Logger
	mu  sync.Mutex // one operation at a time; locked by lock
	// lastRefresh is when the unit file was looked at; warned: it was said that something else may start the unit.
	lastRefresh     time.Time
	autostartWarned bool
	// running is what ran when the unit was started, or seen for the first time; nil: nothing is known.
	running []runningService
	// writeMeter follows what the unit's processes write during a stop; grace may then give it more time; nil otherwise.
	writeMeter *meter.Meter
	// needsSettling says that the newest start counted a service as started before its program had said anything.
	needsSettling atomic.Bool
	grace         meter.Grace
}

// pollInterval is the pause between two looks at a unit whose job's result did not come.
const pollInterval = 200 * time.Millisecond

// refreshInterval is the pause between two looks at whether a running unit was enabled at boot.
const refreshInterval = time.Minute

// New returns the resource.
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

// CheckUnit says what is wrong with the name of a unit that a cluster is to run (systemd.unit(5): at most 255 bytes of
// letters, digits, and ":-_.\@"). Only services can be seen to be stopped: what a socket, a timer or a target has
// started goes on after its stop.
func CheckUnit(name string) error {
	base, isService := strings.CutSuffix(name, ".service")
	switch {
	case len(name) > 255:
		return clusterfile.Invalid("use at most 255 bytes", "the unit name is too long (%d bytes)", len(name))
	case strings.IndexFunc(name, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune(`:-_.\@`, r))
	}) >= 0:
		return clusterfile.Invalid("use only letters, digits and :-_.\\@", "%q is not a valid unit name", name)
	case !isService || base == "" || base[0] == '.':
		return clusterfile.Invalid("specify a name such as nginx.service, because stopping another type of unit does not stop the services that it started",
			"%q is not a service unit", name)
	case strings.HasPrefix(base, "@"), strings.HasSuffix(base, "@"):
		return clusterfile.Invalid("specify an instance, such as "+base+"1.service", "%s is a template", name)
	case base == "picket" || base == launcher.Unit || base == launcher.ServicesUnit,
		strings.HasPrefix(base, "systemd-") || base == "dbus":
		return clusterfile.Invalid("choose another unit, because picket or the operating system depends on this one",
			"%s cannot be managed by the cluster", name)
	}
	return nil
}

// Describe names the unit for people.
func (u *Unit) Describe() string { return "unit " + u.opt.Unit }

// lock waits for an earlier operation, which may outlive its deadline, no longer than the context.
func (u *Unit) lock(ctx context.Context) error {
	for !u.mu.TryLock() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("an earlier operation on %s has not finished: %w", u.opt.Unit, ctx.Err())
		case <-time.After(pollInterval / 20):
		}
	}
	return nil
}

// withConnection runs f on a connection of its own.
func (u *Unit) withConnection(ctx context.Context, f func(Manager) error) error {
	return u.withLock(ctx, func(l *reconnectingManager) error {
		if err := l.connect(ctx); err != nil {
			return err
		}
		return f(l)
	})
}

// withLock runs f alone.
func (u *Unit) withLock(ctx context.Context, f func(*reconnectingManager) error) error {
	if err := u.lock(ctx); err != nil {
		return err
	}
	defer u.mu.Unlock()
	l := &reconnectingManager{dial: u.opt.Dial}
	defer l.Close()
	return f(l)
}

// Start starts the unit. It refuses a unit that something else than picket may start, unless an earlier daemon started
// it: that one runs by a grant.
func (u *Unit) Start(ctx context.Context, _ ids.Epoch, adopt bool) error {
	return u.withConnection(ctx, func(m Manager) error {
		u.running = nil
		u.needsSettling.Store(false)
		f, err := u.loadAndValidate(ctx, m)
		// What it stands for may be set up on a disk that has just been mounted: generators look again at a reload.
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
		// Also the start limit of systemd: how often to try is the cluster's to decide.
		if f.root.ActiveState == "failed" {
			if err := m.ResetFailed(ctx, u.opt.Unit); err != nil {
				return fmt.Errorf("cannot reset the failed state of %s: %w", u.opt.Unit, err)
			}
		}
		u.clearRunState(f)
		stopTracking := u.trackSessions(ctx, f)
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
		if now, err := m.Unit(ctx, u.opt.Unit); err == nil { // for the sentence only, as what follows
			p = now
		}
		_ = m.Service(ctx, u.opt.Unit, &p)
		return u.startError(p, result)
	})
}

// typesWithoutReadiness are the types of services that count as started as soon as a process has been forked (systemd.service(5),
// Type=).
var typesWithoutReadiness = []string{"simple", "exec", "idle", "forking"}

// Settles is when to look whether the service has stayed.
func (u *Unit) Settles() time.Duration {
	if u.needsSettling.Load() {
		return minProcessLifetime
	}
	return 0
}

// startError says what a start came to.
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

// resultSuffix says how a service ended, for the middle of a sentence.
func (p Props) resultSuffix() string {
	if p.Result == "" || p.Result == "success" {
		return ""
	}
	if p.Result == "exit-code" {
		return fmt.Sprintf(" (exit status %d)", p.Exit)
	}
	return " (" + p.Result + ")"
}

// waitForJob waits until the job has ended: its result on the channel, or, where that was lost, a unit without a job.
// At kill, unless it is zero, what still runs of the unit is killed.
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
				case result = <-done: // it was on its way, and says more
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
