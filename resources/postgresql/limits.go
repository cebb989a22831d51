package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/resources"
)

// limits maps the parameters of assumedLimits to values.
type limits map[string]int64

// assumedLimits lists the parameters that must be at least as high on a standby as on its primary, with the lowest defaults of any
// version. Those stand in for diskState.limitDefaults until the program has been asked.
var assumedLimits = limits{
	originsLimit:                10,
	"max_connections":           100,
	"max_locks_per_transaction": 64,
	"max_prepared_transactions": 0,
	"max_replication_slots":     10,
	"max_wal_senders":           10,
	"max_worker_processes":      8,
}

const (
	originsLimit = "max_active_replication_origins"
	// requestLimits asks a node for its wantedLimits.
	requestLimits = "limits"
	// limitsTimeout limits that request, which delays a restart of the primary.
	limitsTimeout = time.Second
)

// minimumLimit returns the lowest value of a limit that picket runs a server with.
func minimumLimit(name string) int64 {
	if name == "max_wal_senders" || name == "max_replication_slots" {
		return assumedLimits[name]
	}
	return 0
}

// configuredLimit returns the value that the configuration files give a limit.
func (s *diskState) configuredLimit(name string) int64 {
	if n, err := strconv.ParseInt(s.localSettings[name], 0, 64); err == nil {
		return n
	}
	return cmp.Or(s.limitDefaults[name], assumedLimits[name])
}

// wantedLimits returns the limits that this node would use if it were alone.
func (s *diskState) wantedLimits() limits {
	l := limits{}
	for _, name := range s.limitNames() {
		l[name] = max(s.configuredLimit(name), minimumLimit(name))
	}
	// A server does not start with more slots or prepared transactions on disk than it has room for.
	for name, dir := range map[string]string{"max_replication_slots": "pg_replslot", "max_prepared_transactions": "pg_twophase"} {
		entries, _ := os.ReadDir(filepath.Join(s.dataDir, dir))
		l[name] = max(l[name], int64(len(entries)))
	}
	return l
}

// raisedLimits describes the declared limits that no restart can put into effect.
func (s *diskState) raisedLimits() (list []string) {
	wanted := s.wantedLimits()
	for _, name := range s.applied.Parameters.names() {
		if n, isLimit := wanted[name]; isLimit && n > s.configuredLimit(name) {
			list = append(list, fmt.Sprintf("%s is raised from %d to %d, because that many are in use", name, s.configuredLimit(name), n))
		}
	}
	return list
}

// standbyLimits returns the limits with which the server can start as a hot standby and follow its primary.
func (s *diskState) standbyLimits() limits {
	l := s.wantedLimits()
	for name := range l {
		l[name] = max(l[name], parseInt(s.rec.Settings[name]), parseInt(s.control.limits[name]))
	}
	return l
}

// limitOptions returns the command-line settings that give a server the limits l. The command line takes precedence over
// every file, so the user's own lines can stay where they are, and take effect as soon as that is possible.
func (s *diskState) limitOptions(l limits) settings {
	options := settings{}
	for name, value := range l {
		if value != s.configuredLimit(name) {
			options[name] = strconv.FormatInt(value, 10)
		}
	}
	return options
}

// lowerLimits returns l with each limit lowered to the highest value that any node wants. wanted has an element for each
// node, which is nil if the node did not respond. Only the limits in declared are known to be the same on such a node.
func lowerLimits(l limits, wanted []limits, declared []string) limits {
	out := maps.Clone(l)
	for name := range l {
		var highest int64
		for _, w := range wanted {
			if w == nil && !slices.Contains(declared, name) {
				highest = l[name]
			}
			highest = max(highest, w[name])
		}
		out[name] = min(l[name], highest)
	}
	return out
}

// loweredLimits returns the limits for a promotion if any are lower than a hot standby's, and otherwise nil. Only the
// previous primary lowers its limits, because the additional restart would delay a failover.
func (d *dbServer) loweredLimits(ctx context.Context, v resources.View) limits {
	current, wanted := d.standbyLimits(), []limits{d.wantedLimits()}
	if d.rec.PrimaryEpoch == 0 || d.rec.PrimaryEpoch != d.rec.Epoch || maps.Equal(current, wanted[0]) || d.limitDefaults == nil || !d.isKnownVersion() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, limitsTimeout)
	defer cancel()
	wanted = append(wanted, askOtherNodes[limits](ctx, d.cluster, withoutAsyncNodes(v), requestLimits)...)
	if l := lowerLimits(current, wanted, d.applied.Parameters.names()); !maps.Equal(l, current) {
		return l
	}
	return nil
}

// startWithLoweredLimits starts the server for an immediate promotion. It is still a standby, but PostgreSQL compares the
// limits with those in pg_control only if hot_standby is on (CheckRequiredParameterValues in xlog.c).
func (d *dbServer) startWithLoweredLimits(ctx context.Context, l limits) error {
	d.disconnect()
	if err := d.createStandbySignal(); err != nil {
		return err
	}
	options, err := d.recordLoweredLimits(l)
	if err != nil {
		return err
	}
	if !d.has(decodingOnStandby) || len(d.logicalSlotsOnDisk()) == 0 {
		options["hot_standby"] = "off"
	} else if err := d.recordLimits(ctx, options); err != nil {
		return err
	}
	return d.startServerWith(ctx, options)
}

// recordLoweredLimits replaces the inherited limits in the record with l, and returns l as settings.
func (s *diskState) recordLoweredLimits(l limits) (settings, error) {
	options := settings{}
	for name, value := range l {
		options[name] = strconv.FormatInt(value, 10)
	}
	return options, s.updateRecord(func(r *replicaRecord) {
		r.Settings = settings{}
		maps.Copy(r.Settings, s.rec.Settings)
		maps.Copy(r.Settings, options)
	})
}

// recordLimits writes the previous primary's new limits to pg_control by running it in single-user mode, in which no client can
// connect. A standby with a logical slot does not start with hot_standby off (RestoreSlotFromDisk in slot.c).
func (d *dbServer) recordLimits(ctx context.Context, options settings) error {
	if err := d.stopServer(ctx); err != nil {
		return err
	}
	argv := []string{d.programPath("postgres"), "--single", "-D", d.configDir, "-c", "data_directory=" + d.dataDir}
	for _, name := range options.names() {
		argv = append(argv, "-c", name+"="+options[name])
	}
	err := removeFileIn(d.dataDir, "standby.signal")
	if err == nil {
		_, err = d.runAsPostgres(ctx, d.id, append(argv, "postgres")...)
	}
	signalErr := d.createStandbySignal() // Without it, the server could start as a primary, so it is restored even after an error.
	controlErr := d.refreshControlData(ctx)
	return cmp.Or(err, signalErr, controlErr)
}

// forgetInheritedLimits drops the previous primary's limits after a promotion. pg_control has those that are in use, and
// any higher one may be the mistake that kept the previous primary from starting.
func (d *dbServer) forgetInheritedLimits() {
	_ = d.updateRecord(func(r *replicaRecord) { // The next promotion tries again.
		r.Settings = maps.Clone(r.Settings)
		maps.DeleteFunc(r.Settings, func(name, _ string) bool { return d.control.limits[name] != "" })
	})
}

// hasInsufficientLimits reports whether the standby has replayed a limit that is higher than its own. It then pauses its
// replay until it is restarted.
func (d *dbServer) hasInsufficientLimits(ctx context.Context, st serverStatus) bool {
	if !st.paused || d.refreshControlData(ctx) != nil {
		return false
	}
	rows, _ := d.query(ctx, "select name, setting from pg_settings where name in ('"+strings.Join(d.control.limits.names(), "', '")+"')")
	return slices.ContainsFunc(rows, func(r []string) bool { return parseInt(r[1]) < parseInt(d.control.limits[r[0]]) })
}

// askedDefaults holds the limits that each server program uses without a configuration, by the program's path.
var askedDefaults sync.Map

// askDefaultsScript prints the defaults that the program $0 has for the parameters $@. No data directory is involved.
const askDefaultsScript = `for name; do
	"$0" -C "$name" -D / -c config_file=/dev/null -c data_directory=/nonexistent
done`

// limitNames returns the names of the limits that this version has.
func (o options) limitNames() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(assumedLimits)), func(name string) bool {
		return name == originsLimit && !o.has(separateOriginsLimit)
	})
}

// askLimitDefaults sets s.limitDefaults, unless the program cannot be run at the moment.
func (s *diskState) askLimitDefaults(ctx context.Context) {
	program, names := s.programPath("postgres"), s.limitNames()
	if cached, ok := askedDefaults.Load(program); ok {
		s.limitDefaults = cached.(limits)
		return
	}
	if !exists(program) {
		return
	}
	out, err := s.runAsPostgres(ctx, s.id+"/defaults", append([]string{"/bin/sh", "-ec", askDefaultsScript, program}, names...)...)
	values, defaults := strings.Fields(out), limits{}
	if err != nil || len(values) != len(names) {
		return
	}
	for i, name := range names {
		if defaults[name], err = strconv.ParseInt(values[i], 10, 64); err != nil {
			return
		}
	}
	askedDefaults.Store(program, defaults)
	s.limitDefaults = defaults
}
