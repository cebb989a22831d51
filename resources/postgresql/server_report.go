package postgresql

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
)

// ServerReport describes the configuration of one node's server. It is the response to RequestReport.
type ServerReport struct {
	Node ids.Node `json:"node"`
	// Error is the reason why the server could not be inspected. The other fields may then be missing.
	Error     string `json:"error,omitempty"`
	Primary   bool   `json:"primary"`
	Version   string `json:"version,omitempty"`
	StartedAt string `json:"started_at,omitempty"`
	DataDir   string `json:"data_dir,omitempty"`
	ConfigDir string `json:"config_dir,omitempty"`
	BinDir    string `json:"bin_dir,omitempty"`
	// Restored is the reason why the data directory seems to have been restored from a backup.
	Restored string `json:"restored,omitempty"`
	// Async is set on an asynchronous replica.
	Async bool `json:"async,omitempty"`
	// Streaming is set on a standby that is receiving WAL.
	Streaming bool `json:"streaming"`
	// Applying is set while the node has not yet processed a change of the cluster configuration.
	Applying bool `json:"applying,omitempty"`
	// PendingRestart lists the changes that take effect only after a restart. Compare completes it.
	PendingRestart []string `json:"pending_restart,omitempty"`
	// ConfigErrors lists the mistakes with which the server would not start.
	ConfigErrors []string `json:"config_errors,omitempty"`
	// Rejected is the reason why the node does not use the parameters or the pg_hba rules of the cluster configuration.
	Rejected string `json:"rejected,omitempty"`
	// MissingLocales lists the locales that a database uses and the operating system lacks.
	MissingLocales []string   `json:"missing_locales,omitempty"`
	Overrides      []Override `json:"overrides,omitempty"`
	// ReplayPaused is set on a standby that receives WAL without applying it.
	ReplayPaused bool `json:"replay_paused,omitempty"`
	// Raised describes the declared limits for which picket must use a higher value.
	Raised []string `json:"raised,omitempty"`
	// Untried lists the settings with which the server has never started, and StartFailed is set if it fails to start now.
	Untried     UntriedSettings `json:"untried,omitzero"`
	StartFailed bool            `json:"start_failed,omitempty"`
	// ReadOnlyIn is the file that makes the sessions of a primary read-only, unless the cluster configuration asks for that.
	ReadOnlyIn string `json:"read_only_in,omitempty"`
	// Details is needed only by Compare, which removes it.
	Details *serverDetails `json:"details,omitempty"`
}

type serverDetails struct {
	// Values holds the effective parameters, and the versions of the installed extensions and of the collation libraries.
	Values settings `json:"values"`
	// Wanted and Next are the results of wantedLimits and standbyLimits.
	Wanted limits `json:"wanted"`
	Next   limits `json:"next"`
	// Declared lists the parameters that the cluster configuration sets, and Exempt the values that are not compared.
	Declared []string `json:"declared"`
	Exempt   []string `json:"exempt"`
}

const (
	extensionPrefix = "extension "
	// newExecutable is the element of PendingRestart that stands for an update of the package.
	newExecutable = "new executable"
)

const (
	// configErrorsQuery lists the invalid lines of the configuration files. Reading pg_file_settings also sets pending_restart
	// in this session for changes that have not been reloaded yet, so the view is read once beforehand. It reports a change
	// that needs a restart as an error too.
	configErrorsQuery = `select count(*) from pg_file_settings;
		select concat_ws(': ', sourcefile || ':' || sourceline, name, replace(error, 'setting could not be applied', 'invalid value'))
			from pg_file_settings f where error is not null and error not like '%without restarting the server'
			and not exists (select from pg_settings s where s.pending_restart and s.name = lower(f.name))
		union all select concat(current_setting('hba_file'), ':', line_number, ': ', error) from pg_hba_file_rules where type is null`

	// valuesQuery lists name, value and pending_restart. It takes the parameters that picket's own session sets from the files.
	// The server does not clear pending_restart when a line that never took effect is removed again.
	valuesQuery = `with files as materialized (select lower(name) as name, setting, applied from pg_file_settings)
		select lower(s.name), case when source = 'client' then coalesce((select max(setting) from files where applied and name = lower(s.name)), boot_val)
			else current_setting(s.name) end,
			pending_restart and (source = 'configuration file' or lower(s.name) in (select name from files))
			from pg_settings s where context <> 'internal'
		union all select '` + extensionPrefix + `' || name, default_version, false from pg_available_extensions`

	readOnlyParameter = "default_transaction_read_only"
	// readOnlyQuery finds the file that turns readOnlyParameter on. If a role or a database turns it off again, it is only a precaution.
	readOnlyQuery = `select sourcefile from pg_settings where name = '` + readOnlyParameter + `' and setting = 'on' and sourcefile is not null
		and not exists (select from pg_db_role_setting, unnest(setconfig) c where c ~* '^` + readOnlyParameter + `=(of|f|n|0)')`

	// collationsQuery finds the version of each collation library from one of its collations.
	collationsQuery = `select case collprovider when 'i' then 'ICU' else 'libc' end || ' collation version', pg_collation_actual_version(min(oid))
		from pg_collation where collname = 'und-x-icu' or collprovider = 'c' and collcollate !~ '^(C|POSIX)([.]|$)' group by collprovider`
)

// secretParameter matches the parameters whose values may contain a password.
var secretParameter = lazyregexp.New(`_command$|conninfo|[.].*(pass|secret|key|token|dsn|url|uri)`)

// digest returns a short text that differs for different values and does not reveal them.
func digest(value string) string { return fmt.Sprintf("#%.4x", sha256.Sum256([]byte(value))) }

// inspectServer returns the report on this node's server.
func (s diskState) inspectServer(ctx context.Context, v resources.View) ServerReport {
	ctx, cancel := context.WithTimeout(ctx, 2*queryTimeout)
	defer cancel()
	s.readSettings()
	managed, _ := readFileIn(s.picketDir, confFile) // Tend reports an error.
	r := ServerReport{
		Node: v.Self, DataDir: s.dataDir, ConfigDir: s.configDir, BinDir: s.binDir, Async: isAsync(v.Node(v.Self)),
		Overrides: s.findOverrides(settings{}.addFromText(managed)),
		Raised:    s.raisedLimits(), Untried: s.untriedSettings(v), StartFailed: s.startFailed,
		Applying: v.Config.Other != nil && !v.Passive && string(v.Config.Other.Settings) != s.rejected.settings,
	}
	if v.Founded {
		r.Restored = s.restoreEvidence()
	}
	if s.rejected.err != nil {
		r.Rejected = s.rejected.err.Error()
	}
	c, err := s.connectWith(ctx, readSessionOptions)
	if err == nil {
		defer c.Close(ctx)
		err = s.queryReport(ctx, c, &r)
	} else if postmasterPID(s.processes()) == 0 {
		err = s.notRunningError()
	}
	if err != nil {
		r.Error, r.Details = err.Error(), nil
	}
	return r
}

func (s *diskState) queryReport(ctx context.Context, c *pgconn.PgConn, r *ServerReport) (err error) {
	query := func(sql string) [][]string {
		rows, e := execSQL(ctx, c, sql)
		err = cmp.Or(err, e)
		return rows
	}
	for _, row := range query(`select pg_is_in_recovery(), split_part(current_setting('server_version'), ' ', 1),
		to_char(pg_postmaster_start_time() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
		exists (select from pg_stat_wal_receiver where status = 'streaming'),
		case when pg_is_in_recovery() then pg_is_wal_replay_paused() end`) {
		r.ReplayPaused = row[4] == "t"
		r.Primary, r.Version, r.StartedAt, r.Streaming = row[0] == "f", row[1], row[2], row[3] == "t"
	}
	if r.Primary && canonicalValue(s.applied.Parameters[readOnlyParameter]) != "on" {
		for _, row := range query(readOnlyQuery) {
			r.ReadOnlyIn = row[0]
		}
	}
	r.ConfigErrors = slices.Concat(query(configErrorsQuery)...)
	if problem := cmp.Or(s.dataDirProblem(), s.startupProblem(s.localSettings)); problem != "" {
		r.ConfigErrors = append(r.ConfigErrors, problem)
	}
	r.Details = &serverDetails{
		Values: settings{}, Wanted: s.wantedLimits(), Next: s.standbyLimits(),
		Declared: s.applied.Parameters.names(), Exempt: slices.Clone(s.declared.MayDiffer),
	}
	for _, name := range []string{"max_slot_wal_keep_size", "wal_keep_size", "wal_receiver_timeout"} {
		if _, set := s.localSettings[name]; !set { // picket's default depends on the size of the disk, or on the role.
			r.Details.Exempt = append(r.Details.Exempt, name)
		}
	}
	for _, row := range query(valuesQuery) {
		name, value := row[0], row[1]
		if secretParameter.MatchString(name) && value != "" {
			value = digest(value)
		}
		r.Details.Values[name] = value
		// picket puts the limits and hot_standby on the command line, and the server's flag does not account for that. The target
		// of a finished recovery has no effect.
		if _, isLimit := assumedLimits[name]; row[2] == "t" && !isLimit && name != "hot_standby" && !(r.Primary && strings.HasPrefix(name, "recovery_target")) {
			r.PendingRestart = append(r.PendingRestart, name)
		}
	}
	if s.needsOwnCertificate() { // A client that verifies the user's certificate on another node would reject this one.
		r.Details.Values["ssl"] = "off"
	}
	if text, err := readFileIn(s.accessRulesFile(hbaFile)); err == nil {
		r.Details.Values[hbaFile] = networkRulesDigest(text)
	}
	collations, _ := execSQL(ctx, c, collationsQuery) // A build without ICU fails, and then differs from one that has it.
	for _, row := range collations {
		r.Details.Values[row[0]] = row[1]
	}
	for _, row := range query(`select locale, quote_literal(locale) from
		(select datcollate::text from pg_database union select datctype::text from pg_database) l (locale) order by 1`) {
		if _, e := execSQL(ctx, c, "select set_config('lc_time', "+row[1]+", true)"); sqlState(e) == "22023" { // invalid_parameter_value
			r.MissingLocales = append(r.MissingLocales, row[0])
		}
	}
	if s.runsOldExecutable() {
		r.PendingRestart = append(r.PendingRestart, newExecutable)
	}
	return err
}

// runsOldExecutable reports whether the postmaster's executable is no longer the installed one.
func (s *diskState) runsOldExecutable() bool {
	pidFile, _ := readFileIn(s.dataDir, "postmaster.pid")
	pid, _, _ := strings.Cut(pidFile, "\n")
	running, err1 := os.Readlink(fmt.Sprintf("/proc/%d/exe", parseInt(pid)))
	installed, err2 := filepath.EvalSymlinks(s.programPath("postgres"))
	return err1 == nil && err2 == nil && running != installed
}
