package postgresql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
)

// Examine reports what is missing on this node. If nothing is missing, it warns of the effects of taking over a
// database that is already running.
func (d *Database) Examine(ctx context.Context) *resources.Obstacle {
	return d.withEscape(d.findObstacle(ctx))
}

func (d *Database) findObstacle(ctx context.Context) *resources.Obstacle {
	if !exists(d.programPath("postgres")) || d.debian && !exists(ctlCluster) {
		text := fmt.Sprintf("PostgreSQL %d is not installed in %s: install the package postgresql-%[1]d (Debian) or "+
			"postgresql%[1]d-server (Red Hat), or set bin_dir", d.Version, d.binDir)
		return &resources.Obstacle{Text: text, Sure: true, Absent: true, Uninstalled: true}
	}
	if text := d.versionMismatch(ctx); text != "" {
		return &resources.Obstacle{Text: text, Sure: true}
	}
	if err := d.load(ctx); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: ctx.Err() == nil}
	}
	if o := d.misplacedDataObstacle(); o != nil {
		return o
	}
	if !maps.Equal(d.declared.Parameters, d.applied.Parameters) {
		if problem, _ := d.validateParameters(ctx, d.declared.Parameters); problem != "" { // The node checks again before it uses them.
			return &resources.Obstacle{Text: "PostgreSQL rejects the parameters: " + problem, Works: true, Invalid: true}
		}
	}
	if path := d.unmanagedRulesFile(); path != "" {
		return &resources.Obstacle{Text: fmt.Sprintf("picket cannot add its access rules to %s: move the file to %s", path, d.configDir)}
	}
	if o := d.exposureObstacle(); o != nil {
		return o
	}
	if o := d.tlsObstacle(); o != nil {
		return o
	}
	var restart string
	var notes []string
	var err error
	if d.isRunningPrimary() && !d.hasNoUserData() && d.rec.System == "" {
		restart, notes, err = d.adoptionSideEffects(ctx)
	}
	if err != nil {
		return &resources.Obstacle{Text: fmt.Sprintf("the user postgres cannot log in through the Unix socket (%v): "+
			"add 'local all postgres peer' as the first line of %s/pg_hba.conf", err, d.configDir)}
	}
	if o := d.durabilityObstacle(ctx); o != nil {
		return o
	}
	notes = slices.Concat(notes, d.missingProgramNotes(), d.versionNotes())
	onlyRestarts := len(notes) == 0 // The adoption of nearly every server with the default settings involves a restart.
	if restart != "" {
		notes = slices.Insert(notes, 0, d.Describe()+" will be restarted once, because replication requires a change to "+restart)
	}
	if len(notes) == 0 {
		return nil
	}
	return &resources.Obstacle{Text: strings.Join(notes, "; "), Works: true, Announces: onlyRestarts}
}

// missingProgramNotes returns a warning if programs are missing that some distributions do not package with the server.
func (p instanceConfig) missingProgramNotes() []string {
	missing := slices.DeleteFunc([]string{"pg_basebackup", "pg_rewind", "pg_waldump", "psql"}, func(name string) bool { return exists(p.programPath(name)) })
	if len(missing) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s lacks %s, which picket uses to set up and repair replicas: install the client package, and "+
		"postgresql-contrib (Red Hat) or postgresql%d-contrib (SUSE)", p.binDir, strings.Join(missing, ", "), p.Version)}
}

var programVersion = lazyregexp.New(`\(PostgreSQL\) ([0-9]+)`)

// versionMismatch describes programs or data of another major version than the configured one, or returns "".
func (d *Database) versionMismatch(ctx context.Context) string {
	if !d.debian {
		out, _ := d.runAsPostgres(ctx, d.id+"/check", d.programPath("postgres"), "--version") // A start reports a failure.
		if m := programVersion.FindStringSubmatch(out); m != nil && parseInt(m[1]) != int64(d.Version) {
			return fmt.Sprintf("%s has PostgreSQL %s instead of %d: correct the version, or set bin_dir", d.binDir, m[1], d.Version)
		}
	}
	d.readSettings()
	text, _ := readFileIn(d.dataDir, "PG_VERSION")
	if version := parseInt(strings.TrimSpace(text)); version != 0 && version != int64(d.Version) {
		return fmt.Sprintf("%s contains data of PostgreSQL %d instead of %d: correct the version, or set data_dir", d.dataDir, version, d.Version)
	}
	return ""
}

// adoptionSideEffects returns the settings for which taking over the running primary would restart it, and its other effects.
func (d *Database) adoptionSideEffects(ctx context.Context) (restart string, notes []string, err error) {
	if restart, err = d.settingsNeedingRestart(ctx); err != nil {
		return "", nil, err
	}
	r, err := d.psql(ctx, `select current_setting('synchronous_standby_names') <> '',
		current_setting('synchronous_commit') not in ('on', 'remote_apply')`)
	if err != nil {
		return "", nil, err
	}
	note := func(when bool, text string) {
		if when {
			notes = append(notes, text)
		}
	}
	note(restart == "" && !d.control.rewindable, d.Describe()+" runs without wal_log_hints until it is restarted or moved, "+
		"so after a crash this node would need a full base backup")
	note(r[0][0] == "t", "picket will replace the current synchronous_standby_names")
	note(r[0][1] == "t" && d.MaxLoss == 0, "picket will set synchronous_commit to on, unless you configure max_loss")
	required := requiredSettings(d.localSettings, nil, d.MaxLoss, 0)
	overrides := slices.DeleteFunc(d.findOverrides(required), func(o Override) bool { return o.Name == "synchronous_commit" })
	note(len(overrides) > 0, "picket will override "+joinOverrides(overrides))
	note(!d.debian && exists("/etc/systemd/system/multi-user.target.wants/"+d.unit),
		"picket starts the server from now on, so run on each node: systemctl disable "+d.unit)
	return restart, append(notes, d.slotAdoptionNotes(ctx)...), nil
}

// settingsNeedingRestart returns a comma-separated list of the running server's settings that prevent
// replication, or "" if there are none.
func (s *diskState) settingsNeedingRestart(ctx context.Context) (string, error) {
	r, err := s.psql(ctx, `select string_agg(name, ', ' order by name) from pg_settings where case
		when `+s.unsafeOptionCondition()+` then true
		when name = 'listen_addresses' then setting !~ '`+wildcardAddress.String()+`'
		when name = 'wal_level' then setting = 'minimal'
		when name in ('max_wal_senders', 'max_replication_slots') then setting::int < 4 end`)
	if err != nil {
		return "", err
	}
	return r[0][0], nil
}
